import { keyOfBytes } from "../../../src/core/key.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { stub } from "../../support/fakes/stub.ts";
import { type ObjectNode, openObjectNodes } from "../../support/metadata/object-nodes.ts";
import { addObject, failingAfter } from "../../support/metadata/rows.ts";

const HASH = keyOfBytes(Buffer.from("a"));

interface Change {
  readonly name: string;
  readonly prepare: (node: ObjectNode) => Promise<unknown>;
  readonly make: (node: ObjectNode) => Promise<unknown>;
  readonly isKnownTo: (node: ObjectNode) => boolean;
}

const upload = (node: ObjectNode) => node.put("old");
const setTtl = ({ objects }: ObjectNode) => objects.bucketRequests.set("docs", { ttlSeconds: 100 });

describe.each<Change>([
  {
    name: "an upload",
    prepare: upload,
    make: (node) => node.put("newer"),
    isKnownTo: (node) => node.current()?.sizeBytes === 5,
  },
  {
    name: "deleting an object",
    prepare: upload,
    make: ({ objects }) => objects.remove("docs", "a"),
    isKnownTo: (node) => node.current() === null,
  },
  {
    name: "a new ACL",
    prepare: upload,
    make: (node) => node.objects.setAttributes(async () => node.current()!, { acl: "private" }),
    isKnownTo: (node) => node.current()?.details.acl === "private",
  },
  {
    name: "deleting a blob",
    prepare: ({ objects }) => objects.bans.allow(HASH),
    make: ({ objects }) => objects.bans.add(HASH),
    isKnownTo: ({ objects }) => objects.bans.has(HASH),
  },
  {
    name: "allowing a blob",
    prepare: ({ objects }) => objects.bans.add(HASH),
    make: ({ objects }) => objects.bans.allow(HASH),
    isKnownTo: ({ objects }) => !objects.bans.has(HASH),
  },
  {
    name: "a purge",
    prepare: upload,
    make: ({ objects }) => objects.history.purgeDeleted(),
    isKnownTo: ({ metastore }) => metastore.table.lastPurgeMs() > 0,
  },
  {
    name: "a bucket setting",
    prepare: setTtl,
    make: ({ objects }) => objects.bucketRequests.set("docs", { maxBytes: 1 }),
    isKnownTo: ({ objects }) => {
      const { maxBytes, ttlSeconds } = objects.buckets.settings("docs");
      return maxBytes === 1 && ttlSeconds === 100;
    },
  },
  {
    name: "deleting a bucket",
    prepare: setTtl,
    make: ({ objects }) => objects.bucketRequests.remove("docs"),
    isKnownTo: ({ objects }) => !objects.buckets.exists("docs"),
  },
])("$name", ({ prepare, make, isKnownTo }) => {
  test("follows the changes that its node has missed, and is on a quorum when it is acknowledged", async () => {
    const { a, b, network, clock, withoutA } = await openObjectNodes({ names: "abc" });
    await a.put("first", { bucket: "other" }); // the first write after a start always pulls
    await withoutA(() => prepare(b).then(() => b.put("missed", { bucket: "missed" })));
    network.apart = "c";
    await clock.advance(10_000);
    expect(isKnownTo(b)).toBe(false);
    await make(a);
    expect(isKnownTo(b)).toBe(true);
    expect(a.objects.findUnguarded("missed", "a")).not.toBeNull();
  });

  test("is refused if its own disk is full, and if too few nodes store it", async () => {
    const { a, b, finish } = await openObjectNodes();
    await prepare(a);
    a.disk.isFull = true;
    await expect(make(a)).rejects.toMatchObject({ code: "NO_SPACE" });
    a.disk.isFull = false;
    b.disk.isFull = true;
    await expect(finish(make(a))).rejects.toMatchObject({ code: "TOO_FEW_COPIES" });
  });
});

test("a deletion that finds no object replicates the failed deletion before it", async () => {
  const { a, b } = await openObjectNodes();
  await a.put("old");
  await a.metastore.write("remove", "docs", "a");
  expect(await a.objects.remove("docs", "a")).toBe(false);
  expect(b.current()).toBeNull();
});

describe("with a low quorum and an unreachable node", () => {
  test("a deletion leaves a marker, because that node may know the object", async () => {
    const { a, partition, finish } = await openObjectNodes({ quorum: 1 });
    expect(await a.objects.remove("docs", "a")).toBe(false);
    expect(a.metastore.table.hasDeleteMarker("docs", "a")).toBe(false);
    await partition();
    expect(await finish(a.objects.remove("docs", "a"))).toBe(true);
    expect(a.metastore.table.hasDeleteMarker("docs", "a")).toBe(true);
  });

  test("the ACL private is refused, and another one is written even if it looks unchanged", async () => {
    const { a, partition, finish } = await openObjectNodes({ quorum: 1 });
    const { version } = await a.put("old", { acl: "public-read" });
    await partition();
    const set = (acl: "private" | "public-read") => finish(a.objects.setAttributes(async () => version, { acl }));
    await expect(set("private")).rejects.toMatchObject({ code: "DONT_KNOW" });
    const before = a.metastore.table.versionVector();
    await set("public-read");
    expect(a.metastore.table.versionVector()).not.toEqual(before);
  });

  test.each(["file", "list"])(
    "a peer's query for a %s, and a full listing, fail with that node's address",
    async (kind) => {
      const { a, partition, finish } = await openObjectNodes({ quorum: 1 });
      const answer = () => finish(a.objects.lookup.answer(stub({ kind, bucket: "docs", prefix: "a", limit: 1 })));
      expect(await answer()).toMatchObject({ files: [], folders: [], next: null });
      await partition();
      await expect(answer()).rejects.toThrow(": b");
      await expect(finish(a.objects.listForBackup({ withNoncurrent: false }))).rejects.toThrow(": b");
    },
  );
});

test.each<[string, (node: ObjectNode) => Promise<void>]>([
  ["its TTL is lifted", ({ objects }) => objects.bucketRequests.set("docs", { ttlSeconds: null })],
  ["it is deleted", ({ objects }) => objects.bucketRequests.remove("docs")],
])("the expired objects of a bucket do not return when %s", async (_when, change) => {
  const { a, b, clock, network } = await openObjectNodes();
  await setTtl(a);
  await a.put("expired");
  await clock.advance(101_000);
  await network.round();
  await expect(failingAfter(a.metastore, 0, () => change(a))).rejects.toThrow("full");
  expect(a.current()).toBeNull();
  await change(a);
  expect((await b.objects.list("docs", { limit: 1 })).files).toEqual([]);
});

test("lifting a TTL ends 200 expired objects at a time, and waits for peers in between", async () => {
  const { a, b, clock, network } = await openObjectNodes();
  await setTtl(a);
  await Promise.all(Array.from({ length: 201 }, (_, i) => addObject(a.metastore, "docs", `${i}`)));
  await clock.advance(101_000);
  await network.round();
  const peerDisk = slow(b.metastore.write);
  b.metastore.write = peerDisk;
  await whileBlocked(
    peerDisk,
    () => a.objects.bucketRequests.set("docs", { ttlSeconds: null }),
    () => expect(a.metastore.table.list("docs", { limit: 2 }).files).toHaveLength(1),
  );
  expect((await b.objects.list("docs", { limit: 1 })).files).toEqual([]);
});

test("deleting a blob and purging start the garbage collector at once", async () => {
  const { a, drives, idle } = await openObjectNodes();
  const { blobs } = drives[0];
  await a.put("old");
  await a.objects.remove("docs", "a");
  blobs.set(HASH, Buffer.from("a"));
  const worker = a.workers.find(({ name }) => name === "removal")!;
  worker.start();
  await idle();
  await a.objects.bans.add(HASH);
  await idle();
  expect(blobs.size).toBe(1);
  await a.objects.history.purgeDeleted();
  await idle();
  expect(blobs.size).toBe(0);
  await worker.stop();
});

test("a node that is out of date asks a peer whether a blob was deleted", async () => {
  const { a } = await openObjectNodes();
  const { bans } = a.objects;
  const askPeers = jest.spyOn(a.replicator, "askPeers").mockResolvedValue(stub({ files: [{}] }));
  expect(bans.mayHave(HASH)).toBe(false);
  await bans.assertAllowed(HASH);
  jest.spyOn(a.replicator, "mayBeNewer").mockImplementation((_bucket, name) => name === `blobs/${HASH}`);
  expect(bans.mayHave(HASH)).toBe(true);
  await expect(bans.assertAllowed(HASH)).rejects.toMatchObject({ code: "DELETED" });
  expect(askPeers.mock.lastCall).toMatchObject([{ kind: "file", prefix: `blobs/${HASH}`, limit: 1 }]);
  askPeers.mockResolvedValue(stub({ files: [] }));
  await bans.assertAllowed(HASH);
  askPeers.mockResolvedValue(null);
  await bans.assertAllowed(HASH);
});
