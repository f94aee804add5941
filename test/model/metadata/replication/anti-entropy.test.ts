import { CaskError } from "../../../../src/core/errors.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import type { ClusterView } from "../../../../src/dht/cluster/cluster-view.ts";
import { MetadataAntiEntropy } from "../../../../src/model/metadata/replication/anti-entropy.ts";
import type { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { openMetadataStore } from "../../../conformance/metadata-store.ts";
import { messengerOf } from "../../../support/fakes/messenger.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { noneSpared } from "../../../support/fakes/unwired.ts";
import { versionsIn } from "../../../support/metadata/listed-versions.ts";
import { addObject } from "../../../support/metadata/rows.ts";

/** Two nodes with the same names. `damage` changes a row on the first one, as a disk would. */
async function setUp(names: readonly string[]) {
  const own = await openMetadataStore(":memory:");
  const other = await openMetadataStore(":memory:");
  for (const name of names) await addObject(other, "docs", name);
  await own.apply(changesOf(other));
  const log = silentLogger();
  const logged = jest.spyOn(log, "error");
  const asked: number[] = [];
  const comparisonOf = (metastore: MetadataStore, nodes: unknown[]) => {
    const view = () => ({ self: "own", nodes }) as unknown as ClusterView;
    return new MetadataAntiEntropy({
      metastore,
      replicator: { provides: () => true },
      view,
      random: new SeededRandom(1),
      log,
    });
  };
  const answering = comparisonOf(other, []);
  const failures: Error[] = [];
  const compareMetadata = async (...[compared]: Parameters<MetadataAntiEntropy["answer"]>) => {
    const failure = failures.pop();
    if (failure) throw failure;
    const answer = await answering.answer(compared);
    asked.push(answer?.length ?? 0);
    return answer;
  };
  const comparison = comparisonOf(own, [
    { uuid: "other", live: true, peer: { member: messengerOf({ compareMetadata }) } },
  ]);
  const damage = (set: string, name: string) =>
    (own.table as unknown as { run(sql: string, name: string): void }).run(
      `UPDATE versions SET ${set} WHERE name = ?`,
      name,
    );
  return { own, other, comparison, damage, logged, asked, failures };
}

const FLIPPED = "details = replace(details, 'parts', 'partr')";

async function* changesOf(metastore: MetadataStore) {
  yield* metastore.changes({});
}

const idsOf = ({ table }: MetadataStore, names: readonly string[]) => names.map((name) => table.find("docs", name)?.id);

test("corrupt rows are restored from a peer, and reported", async () => {
  const names = ["a", "b", "c", "d", "e"];
  const { own, other, comparison, damage, logged, asked } = await setUp(names);
  expect(await comparison.step()).toBe("idle");
  expect(asked).toEqual([0]);
  for (const name of ["a", "b", "c", "d"]) damage(FLIPPED, name);
  await comparison.step();
  expect(idsOf(own, names)).toEqual(idsOf(other, names));
  expect(logged).toHaveBeenCalledWith(
    { names: ["docs/a", "docs/b", "docs/c"] },
    "4 entries of the metadata database are damaged on disk, and are being restored",
  );
  await comparison.step();
  expect(asked).toEqual([0, 5, 0]);
  expect(logged.mock.calls.length).toBe(1);
});

test("a database that has lost a row gives no backup until the row is restored", async () => {
  const { own, comparison } = await setUp(["a", "b"]);
  const { db } = own.table as unknown as { db: { exec(sql: string): void } };
  db.exec("DELETE FROM versions WHERE name = 'a'; UPDATE totals SET files = 2"); // a disk fires no trigger
  expect(() => versionsIn(own.listForBackup({ withNoncurrent: false }))).toThrow("damaged");
  await comparison.step();
  expect(versionsIn(own.listForBackup({ withNoncurrent: false })).map(({ name }) => name)).toEqual(["a", "b"]);
});

test.each([
  new CaskError("PEER_FAILED", "answered 503: the metadata of this node is not complete"),
  new CaskError("PEER_SLOW", "made no progress for 3000 ms"),
  new CaskError("OVERLOADED", "too many requests are waiting"),
])("a peer that can't compare metadata now is asked again soon, and that is no failure: $code", async (failure) => {
  const { comparison, asked, failures } = await setUp(["a"]);
  failures.push(failure);
  expect(await comparison.step()).toEqual({ afterMs: 2_000 });
  expect(await comparison.step()).toBe("idle");
  expect(asked).toEqual([0]);
  failures.push(new CaskError("INTERNAL", "a defect"));
  await expect(comparison.step()).rejects.toThrow("a defect");
});

test("changes that one node has not seen yet are no damage", async () => {
  const { own, other, comparison, logged } = await setUp(["a"]);
  await addObject(other, "docs", "b");
  await addObject(own, "docs", "c");
  await comparison.step();
  expect([logged.mock.calls, own.table.find("docs", "b")]).toEqual([[], null]);
});

test("a large database is compared page by page", async () => {
  const names = Array.from({ length: 201 }, (_, i) => `${1_000 + i}`);
  const { own, other, comparison, damage, asked } = await setUp(names);
  damage(FLIPPED, "1200");
  expect(await comparison.step()).toEqual({ afterMs: expect.any(Number) });
  expect(asked).toEqual([0]);
  expect(await comparison.step()).toBe("idle");
  expect(asked).toEqual([0, 1]);
  expect(idsOf(own, names)).toEqual(idsOf(other, names));
});

test("a node whose metadata is out of date neither asks nor answers", async () => {
  const { own, comparison, asked } = await setUp([]);
  const options = (comparison as unknown as { options: { replicator: { provides: () => boolean } } }).options;
  options.replicator.provides = () => false;
  expect(await comparison.step()).toEqual({ afterMs: expect.any(Number) });
  expect(asked).toEqual([]);
  const start = { bucket: "", name: "" };
  await expect(comparison.answer({ after: start, until: null, digest: "" })).rejects.toThrow("not complete");
  await own.close();
});

test.each(["expires_ms = 1", "size = 4", "state = 0", "state = 3"])(
  "a row with the damage %s is restored, not ended",
  async (set) => {
    const { own, other, comparison, damage } = await setUp(["a"]);
    damage(set, "a");
    expect(own.table.ended(Date.now(), 0, 10, noneSpared)).toEqual([]);
    await comparison.step();
    expect(own.table.find("docs", "a")).toEqual({ ...other.table.find("docs", "a"), changedMs: expect.any(Number) });
  },
);

test("a backup has the same object key in each of two buckets", async () => {
  const { own } = await setUp(["a"]);
  await addObject(own, "photos", "a");
  expect(
    versionsIn(own.listForBackup({ withNoncurrent: false })).map(({ bucket, name }) => `${bucket}/${name}`),
  ).toEqual(["docs/a", "photos/a"]);
});

test("continues 50 ms later after the last key of an answer that may lack the rest, with a random live peer", async () => {
  const last = { bucket: "docs", name: "z", details: "{}", series: "unknown", number: 1 };
  const compareMetadata = jest.fn().mockResolvedValueOnce(Array(2_000).fill(last)).mockResolvedValue(null);
  const nodes = ["a", "b", "c", "own", "dead"].map((uuid) => ({
    uuid,
    live: uuid !== "dead",
    peer: { member: messengerOf(uuid === "c" ? { compareMetadata } : {}) },
  }));
  const comparison = new MetadataAntiEntropy(
    stub({
      metastore: await openMetadataStore(":memory:"),
      replicator: { provides: () => true },
      view: () => ({ self: "own", nodes }),
      random: { next: () => 0.9 },
    }),
  );
  expect([await comparison.step(), await comparison.step()]).toEqual([{ afterMs: 50 }, "idle"]);
  expect(compareMetadata.mock.lastCall).toMatchObject([{ after: last }]);
});

test("on a slow disk, it pauses within a page, and still finds only real differences", async () => {
  const { own, other, comparison, damage, asked } = await setUp([..."abcdefg"]);
  const pacer = { mustPause: () => true, pause: jest.fn() };
  jest.spyOn(own, "pacer").mockReturnValue(stub(pacer));
  expect(await comparison.step()).toBe("idle");
  expect(asked).toEqual([0]);
  expect(pacer.pause).toHaveBeenCalledTimes(6);
  jest.spyOn(other, "pacer").mockReturnValue(stub(pacer));
  damage("size = 4", "f");
  expect([await comparison.step(), asked, own.table.find("docs", "f")?.sizeBytes]).toEqual(["idle", [0, 7], 0]);
});

test("a pass makes a node accept the blobs of a live row that it still takes for collected", async () => {
  const { own, comparison } = await setUp([]);
  const key = keyOfBytes(Buffer.from("revived"));
  const details = JSON.stringify({ parts: [{ key, sizeBytes: 1, blobBytes: 2 }], sha1: "", modifiedMs: 1 });
  await own.write("restore", { id: own.newId(), bucket: "docs", name: "a", expiresMs: null, sizeBytes: 1, details });
  own.table.run("INSERT INTO deleted_blobs VALUES (?, 0)", key);
  expect(own.deletionOf(key)).toBe("collected");
  await comparison.step();
  expect(own.deletionOf(key)).toBeNull();
});
