import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { type ReplicaStatus, sourceOfBytes, type Tombstone } from "../../../../src/dht/peer/peer.ts";
import type { RepairPermit } from "../../../../src/dht/repair/repair.ts";
import { LocalPeer } from "../../../../src/dht/replica/local-peer.ts";
import { RecentUses } from "../../../../src/dht/replica/recent-uses.ts";
import { Inventory } from "../../../../src/dht/storage/inventory.ts";
import { MemoryBackend } from "../../../../src/dht/storage/memory.ts";
import { Participant } from "../../../../src/model/objects/standalone/clean-up/participant.ts";
import { Tombstones } from "../../../../src/model/objects/standalone/clean-up/tombstones.ts";
import { HEALTHY_WRITES } from "../../../support/fakes/healthy-writes.ts";
import { ManualClock, settle } from "../../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { IDLE, unwired } from "../../../support/fakes/unwired.ts";

const BYTES = Buffer.from("an unused blob");
const KEY = keyOfBytes(BYTES);

/** Three members took part in the clean-up. */
const COLLECTED: ReplicaStatus = { state: "absent", tombstone: { run: 1, memberCount: 3 } };
const PRESENT = stub<ReplicaStatus>({ state: "present" });
const ABSENT: ReplicaStatus = { state: "absent" };
const QUARANTINED: ReplicaStatus = { state: "unknown", reason: "damaged", lacking: true, wasStored: true };

test.each<[string, ReplicaStatus[], boolean]>([
  ["all members have a tombstone", [COLLECTED, COLLECTED, COLLECTED], true],
  ["one member is new", [COLLECTED, COLLECTED, COLLECTED, ABSENT], true],
  ["one member has a new disk", [COLLECTED, COLLECTED, ABSENT], true],
  ["two members have new disks", [COLLECTED, ABSENT, ABSENT], false],
  ["two members were removed", [COLLECTED], false],
  ["two new members may have held an upload", [COLLECTED, COLLECTED, COLLECTED, ABSENT, ABSENT], false],
  ["a new member has lost a replica", [COLLECTED, COLLECTED, COLLECTED, QUARANTINED], false],
])(
  "with uploads of two replicas, if %s, a missing blob counts as collected or not",
  async (_name, statuses, expected) => {
    const nodes = statuses.map((status, i) => ({ uuid: `node${i}`, live: true, peer: { has: async () => [status] } }));
    const blobs = new Tombstones(stub({ view: () => ({ nodes, leastReplicas: 2 }) }));
    const collected = await blobs.among([KEY], new AbortController().signal);
    expect(collected.has(KEY)).toBe(expected);
  },
);

describe("an old copy of a disk, in a cluster whose uploads have two replicas,", () => {
  type Other = ReplicaStatus | "restarting" | "long gone";

  test.each<[RepairPermit, string, Other[], number?]>([
    ["deleted", "both others have their tombstones", [COLLECTED, COLLECTED]],
    ["now", "another member has the blob again", [COLLECTED, PRESENT]],
    ["now", "a member that may have had it again was removed", [COLLECTED]],
    ["now", "a member that may have had it again has a new disk", [COLLECTED, ABSENT]],
    ["now", "a member has come and gone since, which has lowered leastReplicas", [COLLECTED, COLLECTED], 1],
    ["now", "a member has lost it", [COLLECTED, QUARANTINED]],
    ["later", "a member may soon answer", [COLLECTED, "restarting"]],
    ["now", "a member has been down for longer than repair waits", [COLLECTED, "long gone"]],
  ])(
    'gets the permit "%s" for its replica of a collected blob if %s',
    async (expected, _name, others, leastReplicas = 2) => {
      const nodes = [PRESENT, ...others].map((status, i) => ({
        uuid: `node${i}`,
        live: typeof status !== "string",
        awaited: status === "restarting",
        peer: { has: async () => [status] },
      }));
      const deleteUnused = jest.fn(async () => new Set([KEY]));
      const blobs = new Tombstones(
        stub({
          view: () => ({ self: "node0", nodes, leastReplicas, writeQuorum: 2 }),
          localPeer: { uses: new RecentUses(new ManualClock(), 256), knownTombstone: () => null },
          participant: { deleteUnused },
          runNumbers: { atStart: 0 },
          log: silentLogger(),
        }),
      );
      const statuses = new Map(Object.entries({ node0: PRESENT, node1: COLLECTED }));
      expect(await blobs.permitRepair(KEY, statuses, new AbortController().signal)).toBe(expected);
      expect(deleteUnused).toHaveBeenCalledTimes(expected === "deleted" ? 1 : 0);
    },
  );
});

describe("a repair that meets a clean-up", () => {
  const TOMBSTONE = { run: 1, memberCount: 2 };

  /** One node of two. Its repair has asked both for their replicas before the clean-up has reached either. */
  async function setUp({ isHolder }: { isHolder: boolean }) {
    const clock = new ManualClock();
    const log = silentLogger();
    const tombstones = new Map<Key, Tombstone>();
    const disk = new MemoryBackend(new SeededRandom(1));
    const backend = new Inventory({ ...unwired().inventory, inner: disk });
    const localPeer = new LocalPeer({
      ...IDLE.localPeer,
      uuid: "own",
      backend,
      isIncomplete: () => false,
      writes: HEALTHY_WRITES,
      onQuarantined: () => undefined,
      tombstoneOf: (key) => tombstones.get(key) ?? null,
      clock,
      log,
    });
    await backend.load();
    if (isHolder) await localPeer.put(KEY, sourceOfBytes(BYTES));
    await clock.advance(1_000);
    const cutoffMs = clock.nowMs();

    const write = async (name: string) => {
      if (name === "addTombstones") tombstones.set(KEY, TOMBSTONE);
      else tombstones.delete(KEY);
    };
    const parts = { localPeer, backend, inventory: backend, metastore: { write }, cache: new Map(), log };
    const participant = new Participant(stub(parts));
    const blobs = new Tombstones(stub({ localPeer, view: () => ({ self: "own" }), log }));
    const statuses = new Map(
      Object.entries(isHolder ? { own: PRESENT, other: ABSENT } : { own: ABSENT, other: PRESENT }),
    );
    return {
      disk,
      tombstones,
      askPermit: () => blobs.permitRepair(KEY, statuses, new AbortController().signal),
      isDeleted: async () => (await participant.deleteUnused([KEY], TOMBSTONE, cutoffMs)).has(KEY),
    };
  }

  test.each([true, false])("makes the clean-up keep the blob if it comes first; holder: %s", async (isHolder) => {
    const { askPermit, isDeleted } = await setUp({ isHolder });
    expect(await askPermit()).toBe("now");
    expect(await isDeleted()).toBe(false);
  });

  test("does not send a replica that the disk is deleting", async () => {
    const { disk, askPermit, isDeleted } = await setUp({ isHolder: true });
    const diskAnswers = Promise.withResolvers<boolean>();
    const deleteOnDisk = jest.spyOn(disk, "delete").mockReturnValue(diskAnswers.promise);
    const deleting = isDeleted();
    await settle();
    expect(deleteOnDisk).toHaveBeenCalled();
    expect(await askPermit()).toBe("later");
    diskAnswers.resolve(true);
    expect(await deleting).toBe(true);
  });

  test("does not fetch a blob that this node has just reported as gone", async () => {
    const { askPermit, isDeleted } = await setUp({ isHolder: false });
    expect(await isDeleted()).toBe(true);
    expect(await askPermit()).toBe("later");
  });

  test("sends a replica whose tombstone a crash has left behind", async () => {
    const { tombstones, askPermit } = await setUp({ isHolder: true });
    tombstones.set(KEY, TOMBSTONE);
    expect(await askPermit()).toBe("now");
  });
});
