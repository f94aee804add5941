import { SystemClock } from "../../src/core/async/clock.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import type { ChangesPart, VersionRecord } from "../../src/model/metadata/protocol/replication-protocol.ts";
import type { NewVersion } from "../../src/model/metadata/store/format/stored-row.ts";
import { MetadataStore } from "../../src/model/metadata/store/metadata-store.ts";
import { noneSpared } from "../support/fakes/unwired.ts";
import { unwiredNode } from "../support/fakes/unwired-node.ts";

/** What every directory must do. `open`: returns an empty one. */
export function metadataStoreConformance(open: () => Promise<MetadataStore>): void {
  let metastore: MetadataStore;
  beforeEach(async () => {
    metastore = await open();
  });
  afterEach(() => metastore.close());

  const put = async (name: string, bucket = "docs", more: Partial<NewVersion> = {}) => {
    const version = newVersion(metastore.newId(), bucket, name, more);
    await metastore.write("begin", version);
    await metastore.write("publish", version.id);
    return version.id;
  };
  const names = (prefix: string, delimiter = "", from = "", limit = 1_000) => {
    const { files, folders, next } = metastore.table.list("docs", { prefix, delimiter, from, limit });
    return { files: files.map(({ name }) => name), folders, next };
  };

  it("finds nothing for a key that was never written", () => {
    expect(metastore.table.find("docs", "a")).toBeNull();
  });

  it("finds the newest version of an object", async () => {
    await put("a");
    const id = await put("a");
    expect(metastore.table.find("docs", "a")).toMatchObject({ id, name: "a", bucket: "docs", state: "live" });
  });

  it("keeps an incomplete upload invisible", async () => {
    await metastore.write("begin", newVersion(metastore.newId(), "docs", "a"));
    expect(metastore.table.find("docs", "a")).toBeNull();
    expect(names("").files).toEqual([]);
  });

  it("does not publish an upload that was abandoned", async () => {
    const version = newVersion(metastore.newId(), "docs", "a");
    await metastore.write("begin", version);
    expect(await metastore.write("abandon", version.id)).toBe(true);
    expect(await metastore.write("publish", version.id)).toBeNull();
    expect(metastore.table.find("docs", "a")).toBeNull();
  });

  it("does not abandon an upload that was published", async () => {
    const id = await put("a");
    expect(await metastore.write("abandon", id)).toBe(false);
    expect(metastore.table.find("docs", "a")?.id).toBe(id);
  });

  it("finds nothing after a deletion, and a new version after that", async () => {
    await put("a");
    expect(await metastore.write("remove", "docs", "a")).toBe(1);
    expect(await metastore.write("remove", "docs", "a")).toBe(0);
    expect(metastore.table.find("docs", "a")).toBeNull();
    const id = await put("a");
    expect(metastore.table.find("docs", "a")?.id).toBe(id);
  });

  it("makes ids that grow, also if the clock goes back", () => {
    const ids = Array.from({ length: 100 }, () => metastore.newId());
    expect([...ids].sort()).toEqual(ids);
  });

  it("supersedes versions that it does not know yet", async () => {
    const other = await open();
    const version = newVersion(metastore.newId(), "docs", "a");
    await metastore.write("begin", version);
    await metastore.write("publish", version.id);
    await new Promise((resolve) => setTimeout(resolve, 2)); // of two changes, the later one wins
    await other.write("putDeleteMarker", "docs", "a", other.newId());
    await other.apply(later(metastore.changes(other.table.versionVector())));
    expect(other.table.find("docs", "a")).toBeNull();
    expect(other.table.list("docs", { delimiter: "/", limit: 9 })).toMatchObject({ files: [], folders: [] });
    await other.write("endDeleteMarkers", other.table.versionVector());
    expect([...other.changes({})].flatMap(({ versions }) => versions.map(({ state }) => state))).toEqual([
      "gone",
      "gone",
    ]);
    await other.close();
  });

  it("ends the older one of two concurrent versions", async () => {
    const other = await open();
    const older = await put("a");
    await new Promise((resolve) => setTimeout(resolve, 2));
    const newer = newVersion(other.newId(), "docs", "a");
    await other.write("begin", newer);
    await other.write("publish", newer.id);
    await metastore.apply(later(other.changes(metastore.table.versionVector())));
    expect(metastore.table.find("docs", "a")?.id).toBe(newer.id);
    expect(metastore.table.version(older)?.state).toBe("gone");
    expect(metastore.table.totals()).toMatchObject([{ bucket: "docs", files: 1 }]);
    await other.close();
  });

  it("orders uploads by the time when they were published, not by their begin", async () => {
    const other = await open();
    const long = newVersion(metastore.newId(), "docs", "a");
    await metastore.write("begin", long);
    await new Promise((resolve) => setTimeout(resolve, 2));
    const short = newVersion(other.newId(), "docs", "a");
    await other.write("begin", short);
    await other.write("publish", short.id); // no other node learns of it
    await new Promise((resolve) => setTimeout(resolve, 2));
    await metastore.write("publish", long.id);
    await other.apply(later(metastore.changes(other.table.versionVector())));
    await metastore.apply(later(other.changes(metastore.table.versionVector())));
    for (const each of [metastore, other]) expect(each.table.find("docs", "a")?.id).toBe(long.id);
    await other.close();
  });

  it("takes the content of an upload that began on a node whose clock is ahead, and publishes none without", async () => {
    const other = await open();
    const details = (modifiedMs: number) => JSON.stringify({ parts: [], modifiedMs });
    const version = newVersion(metastore.newId(), "docs", "a", { sizeBytes: -2, details: details(9_000) });
    await metastore.write("begin", version);
    await other.apply(later(metastore.changes(other.table.versionVector())));
    expect(await other.write("publish", version.id)).toBeNull();
    await metastore.write("finish", version.id, { sizeBytes: 7, expiresMs: null, details: details(1_000) });
    await other.apply(later(metastore.changes(other.table.versionVector())));
    expect(await other.write("publish", version.id)).toMatchObject({ row: { id: version.id } });
    expect(other.table.find("docs", "a")?.sizeBytes).toBe(7);
    await other.close();
  });

  it("keeps an object that one node published and another one abandoned", async () => {
    const other = await open();
    const version = newVersion(metastore.newId(), "docs", "a");
    await metastore.write("begin", version);
    await other.apply(later(metastore.changes(other.table.versionVector())));
    await other.write("publish", version.id);
    await metastore.write("abandon", version.id);
    await other.apply(later(metastore.changes(other.table.versionVector())));
    await metastore.apply(later(other.changes(metastore.table.versionVector())));
    for (const each of [metastore, other]) expect(each.table.find("docs", "a")?.id).toBe(version.id);
    await other.close();
  });

  it("lets a deletion win where keys are used once, except against an object that was stored after it", async () => {
    const other = await open();
    await metastore.write("putDeleteMarker", "cockatiel", "a", metastore.newId());
    await new Promise((resolve) => setTimeout(resolve, 2));
    const unaware = newVersion(other.newId(), "cockatiel", "a");
    await metastore.write("begin", { ...unaware, id: metastore.newId() });
    await other.write("begin", unaware);
    await other.write("publish", unaware.id);
    await metastore.apply(later(other.changes(metastore.table.versionVector())));
    expect(metastore.table.find("cockatiel", "a")).toBeNull();
    const deletion = metastore.table.knownDeletion("cockatiel", "a");
    const aware = await put("a", "cockatiel", { details: JSON.stringify({ parts: [], deletion }) });
    await other.apply(later(metastore.changes(other.table.versionVector())));
    for (const each of [metastore, other]) expect(each.table.find("cockatiel", "a")?.id).toBe(aware);
    await other.close();
  });

  it("pages through all rows, and knows which of a peer's it lacks", async () => {
    const ids = [await put("a"), await put("b"), await put("a", "photos")];
    const start = { bucket: "", name: "" };
    const all = metastore.table.page(start, 9).versions;
    expect(all.map(({ id }) => id)).toEqual(ids);
    expect(metastore.table.page(all[0] as VersionRecord, 1).versions).toEqual([all[1]]);
    expect(metastore.table.page(start, 9, { bucket: "docs", name: "a" }).versions).toEqual([all[0]]);
    const [first] = all as [VersionRecord];
    expect(metastore.table.isDamaged(first)).toBe(false);
    const missing = { ...first, id: "0".repeat(32), details: '{"parts":[]}' };
    expect(metastore.table.isDamaged(missing)).toBe(true);
    await metastore.write("restoreDamaged", [{ ...missing, name: "missing" }]);
    expect(names("").files).toEqual(["a", "b", "missing"]);
    await metastore.write("remove", "docs", "b");
    expect(metastore.table.isDamaged(all[1] as VersionRecord)).toBe(false); // it was deleted since
  });

  it("ends the oldest objects of a bucket until the others fit", async () => {
    for (const name of ["a", "b", "c"]) await put(name, "docs", { sizeBytes: 10 });
    expect(await metastore.write("shrink", "docs", 30)).toBe(0);
    expect(await metastore.write("shrink", "docs", 19)).toBe(2);
    expect(names("").files).toEqual(["c"]);
  });

  it("passes uses of an object on, which do not bring it back after its deletion", async () => {
    const other = await open();
    const id = await put("a");
    await other.apply(later(metastore.changes(other.table.versionVector())));
    await other.write("use", new Map([[id, 5_000]]));
    await metastore.apply(later(other.changes(metastore.table.versionVector())));
    expect(metastore.table.find("docs", "a")?.lastAccessMs).toBe(5_000);
    await metastore.write("remove", "docs", "a");
    await other.write("use", new Map([[id, 6_000]]));
    await other.apply(later(metastore.changes(other.table.versionVector())));
    await metastore.apply(later(other.changes(metastore.table.versionVector())));
    expect(metastore.table.find("docs", "a")).toBeNull();
    expect(other.table.find("docs", "a")).toBeNull();
    await other.close();
  });

  it("replicates attributes: the latest ones win, and none brings a deleted object back", async () => {
    const other = await open();
    const exchange = async () => {
      await other.apply(later(metastore.changes(other.table.versionVector())));
      await metastore.apply(later(other.changes(metastore.table.versionVector())));
    };
    const shown = () => [metastore, other].map(({ table }) => table.find("docs", "a")?.details);
    const id = await put("a");
    await exchange();
    await metastore.write("setAttributes", id, { acl: "private" });
    await other.write("setAttributes", id, { tags: { k: "0" } }); // without knowing of the other change
    await exchange();
    await exchange();
    const both = expect.objectContaining({ acl: "private", tags: { k: "0" } });
    expect(shown()).toEqual([both, both]);
    await metastore.write("setAttributes", id, { acl: "public-read", tags: { k: "1" } });
    await exchange();
    await metastore.write("use", new Map([[id, 9_000_000_000_000]])); // without knowing of the next change
    await other.write("setAttributes", id, { acl: "private" });
    await exchange();
    const expected = { acl: "private", tags: { k: "1" } };
    expect(shown()).toEqual([expect.objectContaining(expected), expect.objectContaining(expected)]);
    await metastore.write("remove", "docs", "a");
    await other.write("setAttributes", id, { acl: "public-read" });
    await exchange();
    expect(shown()).toEqual([undefined, undefined]);
    expect(await other.write("setAttributes", id, { acl: "public-read" })).toBe(false);
    await other.close();
  });

  it("keeps objects that were used, and ends results of Bazel before blobs of the same age", async () => {
    const old = { sizeBytes: 10, details: JSON.stringify({ parts: [], modifiedMs: 1_000 }) };
    const ids = new Map<string, string>();
    for (const name of ["cas/1", "ac/1", "ac/2", "cas/2", "b"]) ids.set(name, await put(name, "docs", old));
    const use = (usedMs: number, ...used: string[]) =>
      metastore.write("use", new Map(used.map((name) => [ids.get(name) as string, usedMs])));
    await use(3_000, "ac/1", "cas/1");
    await use(2_000, "b");
    await use(2_500, "b");
    expect(metastore.table.leastUsedMs("docs")).toBe(1_000);
    const left: string[][] = [];
    for (const maxBytes of [40, 30, 20, 10]) {
      await metastore.write("shrink", "docs", maxBytes);
      left.push([...names("").files]);
    }
    expect(left).toEqual([["ac/1", "b", "cas/1", "cas/2"], ["ac/1", "b", "cas/1"], ["ac/1", "cas/1"], ["cas/1"]]);
    expect(
      metastore.table.isDamaged(metastore.table.page({ bucket: "", name: "" }, 1).versions[0] as VersionRecord),
    ).toBe(false);
  });

  it("finds objects that are older than the rule of their bucket allows", async () => {
    const details = (modifiedMs: number) => JSON.stringify({ parts: [], modifiedMs });
    const old = await put("old", "docs", { details: details(1_000) });
    await put("new", "docs", { details: details(3_000) });
    await put("with an expiry of its own", "docs", { details: details(1_000), expiresMs: 9_000 });
    const untilMs = Date.now() + 1_000;
    expect(metastore.table.expired("docs", { untilMs, coversLegacyObjects: false }, 9)).toHaveLength(2);
    expect(metastore.table.expired("photos", { untilMs, coversLegacyObjects: false }, 9)).toEqual([]);
    expect(await metastore.write("endAll", [old])).toBeUndefined();
    expect(names("").files).toEqual(["new", "with an expiry of its own"]);
  });

  it("lets an upload pass while many objects end", async () => {
    const ids = await Promise.all(Array.from({ length: 100 }, (_, i) => put(`old/${i}`)));
    // If the disk stalled for a second, the upload would count as over, and all objects would end at once.
    const nowMs = new SystemClock().nowMs();
    const stoppedClock = jest.spyOn(SystemClock.prototype, "nowMs").mockReturnValue(nowMs);
    const uploading = put("new");
    const ending = metastore.endObjects(ids);
    await uploading.finally(() => stoppedClock.mockRestore());
    expect(names("old/").files).not.toEqual([]);
    await ending;
    expect(names("").files).toEqual(["new"]);
  });

  it("keeps an object that replaced one whose id is greater, because a clock was ahead", async () => {
    const other = await open();
    const former = newVersion("f".repeat(32), "docs", "a");
    await metastore.write("begin", former);
    await metastore.write("publish", former.id);
    await other.apply(later(metastore.changes(other.table.versionVector())));
    const current = newVersion("e".repeat(32), "docs", "a");
    await other.write("begin", current);
    await other.write("publish", current.id);
    const changes = [...other.changes(metastore.table.versionVector())];
    const inOtherOrder = changes.map((part) => ({ ...part, versions: part.versions.toReversed() }));
    await metastore.apply(later(inOtherOrder));
    expect(metastore.table.find("docs", "a")?.id).toBe(current.id);
    await other.close();
  });

  it("can restore what was deleted, but no upload that was never published", async () => {
    const id = await put("a");
    const rejected = newVersion(metastore.newId(), "docs", "a");
    await metastore.write("begin", rejected);
    await metastore.write("abandon", rejected.id);
    await metastore.write("remove", "docs", "a");
    expect(metastore.table.deletedVersion("docs", "a")?.id).toBe(id);
  });

  it("knows which keys have a delete marker, until they are written again", async () => {
    await put("a");
    await metastore.write("remove", "docs", "a");
    expect(metastore.table.hasDeleteMarker("docs", "a")).toBe(false);
    await metastore.write("putDeleteMarker", "docs", "a", metastore.newId());
    expect(metastore.table.hasDeleteMarker("docs", "a")).toBe(true);
    await metastore.write("endDeleteMarkers", metastore.table.versionVector());
    expect(metastore.table.hasDeleteMarker("docs", "a")).toBe(true);
    await put("a");
    expect(metastore.table.hasDeleteMarker("docs", "a")).toBe(false);
  });

  it("lists keys in byte order, with common prefixes", async () => {
    for (const name of ["b/2", "a", "b/1", "b", "b0", "c/d/e", "é", "z", "😀/x"]) await put(name);
    expect(names("").files).toEqual(["a", "b", "b/1", "b/2", "b0", "c/d/e", "z", "é", "😀/x"]);
    expect(names("", "/")).toEqual({ files: ["a", "b", "b0", "z", "é"], folders: ["b/", "c/", "😀/"], next: null });
    expect(names("b/", "/")).toEqual({ files: ["b/1", "b/2"], folders: [], next: null });
    expect(names("b").files).toEqual(["b", "b/1", "b/2", "b0"]);
  });

  it("lists in pages of any size", async () => {
    const all = ["a", "b/1", "b/2", "b/3", "c", "d/1", "e"];
    for (const name of all) await put(name);
    for (const delimiter of ["", "/"]) {
      const whole = names("", delimiter);
      for (let limit = 1; limit < 9; limit++) {
        const files: string[] = [];
        const folders: string[] = [];
        for (let from: string | null = ""; from !== null;) {
          const page = names("", delimiter, from, limit);
          expect(page.files.length + page.folders.length).toBeLessThanOrEqual(limit);
          files.push(...page.files);
          folders.push(...page.folders);
          from = page.next;
        }
        expect({ files, folders, next: null }).toEqual(whole);
      }
    }
  });

  it("lists the buckets that have objects", async () => {
    await put("a", "one");
    await put("a", "two");
    await put("b", "two");
    await put("a", "three");
    await metastore.write("remove", "three", "a");
    expect(metastore.table.buckets()).toEqual(["one", "two"]);
  });

  it("knows the number and size of the objects in each bucket", async () => {
    await put("replaced", "docs", { sizeBytes: 1 });
    await put("replaced", "docs", { sizeBytes: 10 });
    await put("deleted", "docs", { sizeBytes: 100 });
    await put("kept", "docs", { sizeBytes: 1_000 });
    await put("a", "photos", { sizeBytes: 5 });
    await metastore.write("begin", newVersion(metastore.newId(), "docs", "not complete", { sizeBytes: 9 }));
    await metastore.write("remove", "docs", "deleted");
    await metastore.write("remove", "photos", "a");
    expect(metastore.table.totals()).toEqual([{ bucket: "docs", files: 2, bytes: 1_010 }]);
  });

  it("lists deleted objects that can be restored, in pages", async () => {
    for (const name of ["a", "b", "c", "d"]) await put(name);
    for (const name of ["a", "b", "c"]) await metastore.write("remove", "docs", name);
    const newest = await put("b");
    await metastore.write("remove", "docs", "b");
    await put("c");
    const first = metastore.table.listDeleted("docs", { limit: 1 });
    expect(first).toMatchObject({ files: [{ name: "a" }], last: "a" });
    const rest = metastore.table.listDeleted("docs", { limit: 9, from: first.next as string });
    expect(rest).toMatchObject({ files: [{ name: "b", id: newest }], next: null });
    expect(metastore.table.listDeleted("docs", { limit: 9, prefix: "b" }).files).toHaveLength(1);
  });

  it("sends a peer what it lacks, in parts that are applied together", async () => {
    const other = await open();
    for (let i = 0; i < 450; i++) await put(`file ${i}`);
    await other.apply(later(metastore.changes(other.table.versionVector())));
    expect(other.table.totals()).toMatchObject([{ files: 450 }]);
    expect(other.table.versionVector()).toEqual(metastore.table.versionVector());
    await metastore.write("remove", "docs", "file 7");
    const parts = [...metastore.changes(other.table.versionVector())];
    expect(parts.flatMap(({ versions }) => versions)).toMatchObject([{ name: "file 7", state: "gone" }]);
    await other.apply(later(parts));
    expect(other.table.find("docs", "file 7")).toBeNull();
    await other.close();
  });

  it("applies nothing of an answer that ends early", async () => {
    const other = await open();
    for (let i = 0; i < 450; i++) await put(`file ${i}`);
    const parts = [...metastore.changes({})].slice(0, 2);
    await expect(other.apply(later(parts))).rejects.toMatchObject({ code: "PEER_FAILED" });
    expect(other.table.find("docs", "file 1")).toBeNull();
    expect(other.table.versionVector()).toEqual({});
    await other.close();
  });

  it("ends expired objects and abandoned uploads", async () => {
    const expired = await put("a", "docs", { expiresMs: 1_000 });
    await put("b", "docs", { expiresMs: Date.now() + 1e9 });
    const abandoned = newVersion(metastore.newId(), "docs", "c");
    await metastore.write("begin", abandoned);
    expect(metastore.table.ended(Date.now(), Date.now() - 60_000, 10, noneSpared)).toEqual([expired]);
    expect(metastore.table.ended(Date.now(), Date.now() + 60_000, 10, noneSpared)).toEqual([expired, abandoned.id]);
    expect(await metastore.write("end", expired)).toBe(true);
    expect(await metastore.write("end", expired)).toBe(false);
    expect(metastore.table.find("docs", "a")).toBeNull();
  });

  it("purges a version when its bytes are removed and every member has seen it", async () => {
    const key = "sha1:0000000000000000000000000000000000000001" as never;
    const details = JSON.stringify({ parts: [{ key }] });
    const id = await put("a", "docs", { details });
    await metastore.write("remove", "docs", "a");
    const laterMs = Date.now() + 1_000;
    expect(await metastore.write("beginRemoval", Date.now() - 60_000, 10)).toEqual([]);
    expect(metastore.isDeleted(key)).toBe(false);
    expect(await metastore.write("beginRemoval", laterMs, 10)).toMatchObject([{ id }]);
    expect(metastore.isDeleted(key)).toBe(true);
    expect(await metastore.write("purge", laterMs, metastore.table.versionVector(), 10)).toBe(0);
    await metastore.write("endRemoval", [id]);
    expect(await metastore.write("beginRemoval", laterMs, 10)).toEqual([]);
    expect(await metastore.write("purge", laterMs, {}, 10)).toBe(0);
    expect(await metastore.write("purge", laterMs, metastore.table.versionVector(), 10)).toBe(1);
    expect(metastore.isDeleted(key)).toBe(true); // a replica may appear again
    expect([...metastore.changes({})][0]?.versions).toMatchObject([{ name: "registers/removed/docs" }]);
  });
}

export function openMetadataStore(path: string): Promise<MetadataStore> {
  return MetadataStore.open({
    hooks: unwiredNode().metastore,
    path,
    clock: new SystemClock(),
    random: new SystemRandom(),
    log: silentLogger(),
  });
}

function newVersion(id: string, bucket: string, name: string, more: Partial<NewVersion> = {}): NewVersion {
  return { id, bucket, name, expiresMs: null, sizeBytes: 1, details: '{"parts":[]}', ...more };
}

async function* later(parts: Iterable<ChangesPart>): AsyncGenerator<ChangesPart> {
  yield* parts;
}
