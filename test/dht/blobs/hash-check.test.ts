import { randomBytes } from "node:crypto";
import { keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { replicate } from "../../../src/dht/blobs/replicate.ts";
import { UncheckedReplicas } from "../../../src/dht/blobs/unchecked-replicas.ts";
import { parseVouchRequest, vouchJson } from "../../../src/dht/peer/repair-protocol.ts";
import { TrimMarks } from "../../../src/dht/replica/trim-marks.ts";
import { VouchServer } from "../../../src/dht/replica/vouch-server.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { viewOf } from "../../support/fakes/views.ts";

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
  const unchecked: string[] = [];
  const outcome = replicate(
    { upload: { key, hasFooter: false, stage, fingerprintsDigest: "abc" }, view, clock },
    { ...IDLE.put, onUnchecked: ({ uuid }) => void unchecked.push(uuid) },
  ).then(
    ({ success }) => success,
    ({ code }) => code,
  );
  await settle();
  await clock.advance(1_000);
  await outcome;
  await settle();
  return { outcome: await outcome, hashedAt: [...hashedAt, ...read.mock.calls.map(() => "n0")], unchecked };
}

test.each([
  ["works", 3, "n1"],
  ["fails", 4, "n3"],
  ["fails", 3, "n0"],
  ["hangs", 3, "n0"],
] as const)("if the first receiver %s among %i nodes, only %s checks the key", async (second, nodeCount, checker) => {
  expect(await upload(KEY, second, nodeCount)).toEqual({ outcome: true, hashedAt: [checker], unchecked: [] });
  expect((await upload(WRONG_KEY, second, nodeCount)).outcome).toBe("STORAGE_FAILED");
});

test.each(["works", "fails", "hangs"] as const)(
  "if the key is wrong and the first receiver %s, the replicas that nobody has hashed are reported",
  async (second) => {
    expect((await upload(WRONG_KEY, second)).unchecked).toEqual(["n0", "n2"]);
  },
);

test("a node hashes a reported replica, even while it is too new to vouch", async () => {
  const hashed = jest.fn();
  async function* chunks() {
    yield Buffer.from(BYTES);
  }
  const openReplica = async () => ({ body: { chunks: chunks(), close: () => undefined, hashed } });
  const other = new FakePeer("n1");
  const view = viewOf({ peers: [new FakePeer("n0"), other], replication: 2 });
  const vouchServer = new VouchServer({
    view: () => view,
    ...IDLE.localPeer,
    replicas: stub({ marks: new TrimMarks(), openReplica }),
    writes: { isDraining: false, inConflict: false },
    trimGraceMs: 300_000,
    clock: new ManualClock(),
  });
  other.vouch = (request) => vouchServer.vouch(parseVouchRequest(vouchJson(request)));
  const unchecked = new UncheckedReplicas({ view: () => view, vouchServer, log: silentLogger() });

  for (const node of view.nodes) await unchecked.check(node, WRONG_KEY, BYTES.length);

  expect(hashed.mock.calls).toEqual([["corrupt"], ["corrupt"]]);
});
