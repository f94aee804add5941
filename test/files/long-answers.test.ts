import { setImmediate as turn } from "node:timers/promises";
import type { ClusterView } from "../../src/cluster/cluster-view.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { Replication } from "../../src/files/agreement/replication.ts";
import { Buckets } from "../../src/files/buckets.ts";
import { Directory } from "../../src/files/directory/directory.ts";
import { Files } from "../../src/files/files.ts";
import { currentSettings } from "../../src/http/s3/buckets/buckets.ts";
import type { ChangesPart, ChangesRequest } from "../../src/peer/directory-protocol.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { withAgreement } from "../support/files/agreement.ts";

const FILES_COUNT = 2_000;
const parts = { clock: new ManualClock(), random: new SystemRandom(), log: silentLogger() };
const open = () => Directory.open({ path: ":memory:", ...parts });
let full: Directory;

beforeAll(async () => {
  full = await open();
  await full.write("markComplete");
  for (let i = 0; i < FILES_COUNT; i++) await full.add("docs", `file ${i}`);
});

function replicationOf(directory: Directory, memberOf: (uuid: string) => object): Replication {
  const nodes = ["a", "b", "c"].map((uuid) => ({ uuid, baseUrl: uuid, live: true, peer: { member: memberOf(uuid) } }));
  const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
  const view = () => ({ self: "a", nodes, node, joined: true, writeQuorum: 2 }) as unknown as ClusterView;
  return new Replication({ directory, view, onRemoval: () => undefined, ...parts });
}

test.each([
  ["from one member", "", { b: FILES_COUNT, c: 1_000 }, []],
  ["from the next member if the first one fails", "b", { b: FILES_COUNT, c: 1_000 + FILES_COUNT }, ["b"]],
])("fetches many names %s", async (_name, failing, expected, silent) => {
  const directory = await open();
  const sent: Record<string, number> = {};
  async function* answer(uuid: string, { seen }: ChangesRequest) {
    for (const part of full.changes(seen)) {
      await turn();
      sent[uuid] = (sent[uuid] ?? 0) + part.versions.length;
      if (part.end && uuid === failing) throw new Error("connection reset");
      yield part;
    }
  }
  const replication = replicationOf(directory, (uuid) => ({
    fetchChanges: (request: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => unknown) =>
      use(answer(uuid, request)),
  }));
  expect(await replication.fetchFromAll()).toEqual(silent);
  expect(sent).toEqual(expected);
  expect(directory.table.totals()).toMatchObject([{ files: FILES_COUNT }]);
  expect(replication.mayBeNewer()).toBe(false);
});

test("does not wait for a member that is fetching many names, until it has them", async () => {
  const replication = replicationOf(full, (uuid) => ({
    announceChanges: () => (uuid === "b" ? Promise.resolve() : new Promise(() => undefined)),
  }));
  const spreadAfter = (seen: ChangesRequest["seen"]) => {
    Array.from(replication.answer({ member: "c", seen, wallMs: 0, lacksNames: false }));
    return Promise.race([replication.spread(), turn("waits")]);
  };
  expect(await spreadAfter({})).toMatchObject({ copies: 2 });
  expect(["b", "c"].map((uuid) => replication.isLate({ uuid } as never))).toEqual([false, true]);
  expect(await spreadAfter(full.table.seen())).toBe("waits");
});

test("stops waiting for a member when that begins to fetch many names", async () => {
  const replication = replicationOf(full, (uuid) => ({
    announceChanges: () => (uuid === "b" ? Promise.resolve() : new Promise(() => undefined)),
  }));
  const spread = replication.spread();
  expect(await Promise.race([spread, turn("waits")])).toBe("waits");
  replication.answer({ member: "c", seen: {}, wallMs: 0, lacksNames: true }).next();
  expect(await Promise.race([spread, turn("waits")])).toMatchObject({ copies: 2 });
});

test("lets requests that no other node answers wait for many names, for 20 seconds", async () => {
  const [directory, last] = [await open(), Promise.withResolvers<void>()];
  async function* answer({ seen }: ChangesRequest) {
    for (const part of full.changes(seen)) yield part.end ? last.promise.then(() => part) : part;
  }
  const replication = replicationOf(directory, () => ({
    fetchChanges: (request: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => unknown) =>
      use(answer(request)),
  }));
  const fetched = replication.fetchFrom("b").catch((error) => error.code);
  await turn();
  expect(await Promise.race([replication.ready(), turn("waits")])).toBeUndefined();
  expect(replication.mayBeNewer()).toBe(true);
  const early = replication.readyForChanges().catch((error) => error.code);
  await turn();
  await parts.clock.advance(20_000);
  expect([await early, await fetched]).toEqual(["DONT_KNOW", "DONT_KNOW"]);
  const late = replication.readyForChanges().then(() => directory.table.totals());
  const elsewhere = { ask: jest.fn().mockResolvedValue(null) }; // as with nodes of version 0.1
  const files = new Files(
    withAgreement({ directory, replication, elsewhere, buckets: new Buckets(directory) }) as never,
  );
  const answeredLater = files.find("docs", "file 1");
  await turn();
  elsewhere.ask.mockResolvedValueOnce({ files: ["of another node"] });
  await parts.clock.advance(1_000);
  expect(await answeredLater).toBe("of another node");
  const found = files.find("docs", "file 1999");
  const key = keyOfBytes(Buffer.from("blob"));
  await files.deletedBlobs.assertAllowed(key);
  await turn();
  expect(files.deletedBlobs.mayHave(key)).toBe(true);
  elsewhere.ask.mockResolvedValue({ files: [{}] });
  await expect(files.deletedBlobs.assertAllowed(key)).rejects.toMatchObject({ code: "DELETED" });
  last.resolve();
  expect(await found).toMatchObject({ name: "file 1999" });
  expect(await late).toMatchObject([{ files: FILES_COUNT }]);
});

test("refuses a change that needs a majority until it knows the time of one", async () => {
  const [directory, other] = [await open(), await open()];
  let isUp = false;
  const replication = replicationOf(directory, () => ({
    fetchChanges: async (_: unknown, use: (parts: Iterable<ChangesPart>) => unknown) =>
      isUp ? use(other.changes({})) : Promise.reject(new Error("connection refused")),
  }));
  await expect(replication.readyForChanges()).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
  await parts.clock.advance(60_000);
  isUp = true;
  await expect(replication.readyForChanges()).resolves.toBeUndefined();
});

test("lets another node list if it learns meanwhile that it lacks many names", async () => {
  const directory = await open();
  const replication = {
    isCurrent: true,
    ready: async () => undefined,
    async catchUp() {
      this.isCurrent = false;
      return []; // enough other members have responded
    },
  };
  const listing = full.table.list("docs", { limit: 1 });
  const elsewhere = { ask: async () => listing };
  const files = new Files(
    withAgreement({ directory, replication, elsewhere, buckets: new Buckets(directory) }) as never,
  );
  expect(await files.list("docs", { limit: 1 })).toBe(listing);
});

test("counts a new list as complete only after it has asked members that it met meanwhile", async () => {
  const [directory, other, asked] = [await open(), await open(), new Set<string>()];
  let uuids = ["a", "b"];
  const memberOf = (uuid: string) => ({
    async fetchChanges(_: unknown, use: (parts: Iterable<ChangesPart>) => unknown) {
      if (asked.has(uuid)) uuids = ["a", "b", "c"];
      asked.add(uuid);
      return use(other.changes({}));
    },
  });
  const view = () => {
    const nodes = uuids.map((uuid) => ({ uuid, live: true, peer: { member: memberOf(uuid) } }));
    const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
    return { self: "a", nodes, node, joined: true, leastReplicas: 2 } as unknown as ClusterView;
  };
  const replication = new Replication({ directory, view, onRemoval: () => undefined, ...parts });
  expect([await replication.step(), replication.isComplete, asked.has("c")]).toEqual(["busy", false, false]);
  expect([await replication.step(), replication.isComplete, asked.has("c")]).toEqual(["idle", true, true]);
});

test("neither shows nor removes settings and deletions while it may lack newer ones", async () => {
  const replication = { isCurrent: false, ready: async () => undefined, catchUp: async () => ["b", "c"] };
  const files = new Files(withAgreement({ directory: full, replication, buckets: new Buckets(full) }) as never);
  const settings = currentSettings({ context: { files }, request: { bucket: "docs" } } as never);
  const requests = [
    settings,
    files.bucketRequests.remove("docs"),
    files.deletedBlobs.allow(keyOfBytes(Buffer.from("blob"))),
  ];
  expect(await Promise.allSettled(requests)).toMatchObject(requests.map(() => ({ reason: { code: "DONT_KNOW" } })));
});
