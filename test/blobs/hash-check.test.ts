import { randomBytes } from "node:crypto";
import { replicate } from "../../src/blobs/replicate.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { MemoryBackend } from "../../src/storage/memory.ts";
import { FakePeer } from "../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../support/fakes/manual-clock.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { IDLE } from "../support/fakes/unwired.ts";
import { viewOf } from "../support/fakes/views.ts";

const BYTES = randomBytes(2 * 2 ** 20);
const KEY = keyOfBytes(BYTES);
const WRONG_KEY = keyOfBytes(Buffer.from("computed by a faulty processor"));

/** Replicates from n0. `second`: what n1 does, which is the first receiver. */
async function upload(key: typeof KEY, second: "works" | "fails" | "hangs", nodeCount = 3) {
  const hashedAt: string[] = [];
  const peers = Array.from({ length: nodeCount }, (_, i) => new FakePeer(`n${i}`));
  for (const peer of peers) {
    peer.put = async (_key, source, signal) => {
      if (peer.uuid === "n1" && second === "fails") throw new Error("down");
      if (peer.uuid === "n1" && second === "hangs")
        await new Promise((_, reject) => signal?.addEventListener("abort", reject));
      if (peer.uuid !== "n0" && source.fingerprintsDigest === undefined) {
        hashedAt.push(peer.uuid);
        if (key !== KEY) throw new Error("the hash of the body differs");
      }
      return { store: peer.store, outcome: "stored" };
    };
  }
  const stage = await new MemoryBackend(new SeededRandom(1)).stage();
  await stage.write(BYTES);
  const read = jest.spyOn(stage, "read");
  const clock = new ManualClock();
  const view = viewOf({ peers, replication: 3, writeQuorum: 2 });
  const outcome = replicate(
    { upload: { key, hasFooter: false, stage, fingerprintsDigest: "abc" }, view, clock },
    IDLE.put,
  ).then(
    ({ success }) => success,
    ({ code }) => code,
  );
  await settle();
  await clock.advance(1_000);
  return { outcome: await outcome, hashedAt: [...hashedAt, ...read.mock.calls.map(() => "n0")] };
}

test.each([
  ["works", 3, "n1"],
  ["fails", 4, "n3"],
  ["fails", 3, "n0"],
  ["hangs", 3, "n0"],
] as const)("if the first receiver %s among %i nodes, only %s checks the key", async (second, nodeCount, checker) => {
  expect(await upload(KEY, second, nodeCount)).toEqual({ outcome: true, hashedAt: [checker] });
  expect((await upload(WRONG_KEY, second, nodeCount)).outcome).toBe("STORAGE_FAILED");
});
