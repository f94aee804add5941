import { CaskError } from "../../../../src/core/errors.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { sourceOfBytes } from "../../../../src/dht/peer/peer.ts";
import type { BlobFates } from "../../../../src/dht/replica/blob-fates.ts";
import { LocalPeer } from "../../../../src/dht/replica/local-peer.ts";
import { VouchServer } from "../../../../src/dht/replica/vouch-server.ts";
import { Inventory } from "../../../../src/dht/storage/inventory.ts";
import { MemoryBackend } from "../../../../src/dht/storage/memory.ts";
import { BlobReads } from "../../../../src/model/objects/standalone/clean-up/blob-reads.ts";
import { HEALTHY_WRITES } from "../../../support/fakes/healthy-writes.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { NO_FATES, unwired } from "../../../support/fakes/unwired.ts";

const BYTES = Buffer.from("an unlisted blob");
const KEY = keyOfBytes(BYTES);

describe("a replica whose tombstone a clean-up has written", () => {
  async function setUp() {
    let hasTombstone = false;
    const fates: BlobFates = {
      ...NO_FATES,
      tombstoneOf: () => (hasTombstone ? { run: 1, memberCount: 3 } : null),
      isEndangered: () => hasTombstone,
      async noteUse() {
        hasTombstone = false;
      },
    };
    const clock = new ManualClock();
    const backend = new Inventory({ ...unwired().inventory, inner: new MemoryBackend(new SeededRandom(1)) });
    const parts = { backend, fates, clock, writes: HEALTHY_WRITES, log: silentLogger(), isIncomplete: () => false };
    const replicas = new LocalPeer(stub(parts));
    await backend.load();
    await replicas.put(KEY, sourceOfBytes(BYTES));
    hasTombstone = true;
    return { replicas, vouchServer: new VouchServer(stub({ ...parts, replicas, view: () => ({}), trimGraceMs: 0 })) };
  }

  test.each<[string, (parts: Awaited<ReturnType<typeof setUp>>) => Promise<unknown>]>([
    ["an upload", ({ replicas }) => replicas.put(KEY, sourceOfBytes(BYTES))],
    ["a download", ({ replicas }) => replicas.spare(KEY, "read")],
    ["a vouch", ({ vouchServer }) => vouchServer.vouch(stub({ keys: [KEY] }))],
  ])("stays after %s", async (_use, use) => {
    const parts = await setUp();
    await use(parts);
    expect(await parts.replicas.removeCondemned(KEY)).toBe(false);
    expect(await parts.replicas.has([KEY])).toMatchObject([{ state: "present" }]);
  });

  test("is not reported as spared once its deletion has begun", async () => {
    const { replicas } = await setUp();
    const removal = replicas.removeCondemned(KEY);
    expect(await replicas.spare(KEY, "read")).toBe(false);
    expect(await removal).toBe(true);
  });
});

test.each([
  { other: "has spared its replica", answer: { isSpared: true }, isFull: false, outcome: "served", writes: 1 },
  { other: "has spared its replica", answer: { isSpared: true }, isFull: true, outcome: "served", writes: 1 },
  { other: "has deleted its replica", answer: { isSpared: false }, isFull: false, outcome: "DONT_KNOW", writes: 0 },
  { other: "keeps no marks", answer: undefined, isFull: false, outcome: "served", writes: 1 },
  { other: "keeps no marks", answer: undefined, isFull: true, outcome: "DONT_KNOW", writes: 1 },
])(
  "a marked blob is $outcome by a node without a replica if the other node $other; own disk full: $isFull",
  async ({ answer, isFull, outcome, writes }) => {
    const noteUse = jest.fn(() => (isFull ? Promise.reject(new CaskError("NO_SPACE", "full")) : Promise.resolve()));
    const nodes = ["own", "other"].map((uuid) => ({ uuid, live: true, peer: { cleanUp: async () => answer } }));
    const reads = new BlobReads(
      stub({
        view: () => ({ self: "own", nodes }),
        participant: { answer: async () => ({ isSpared: false }) },
        fates: { isEndangered: () => true, noteUse },
        get: { size: async () => BYTES.length },
      }),
    );
    const read = () =>
      reads.note(KEY).then(
        () => "served",
        ({ code }: CaskError) => code,
      );
    expect(await Promise.all([read(), read()])).toEqual([outcome, outcome]);
    expect(noteUse).toHaveBeenCalledTimes(writes);
  },
);
