import { Buckets } from "../../src/files/buckets.ts";
import type { Directory } from "../../src/files/directory/directory.ts";
import type { ChangesPart } from "../../src/peer/directory-protocol.ts";
import { openDirectory } from "../conformance/directory.ts";

async function* later(parts: Iterable<ChangesPart>): AsyncGenerator<ChangesPart> {
  yield* parts;
}

test("changes of different settings through two nodes at the same moment both count", async () => {
  const directories = [await openDirectory(":memory:"), await openDirectory(":memory:")] as const;
  const [a, b] = directories;
  const buckets = [new Buckets(a), new Buckets(b)] as const;
  await buckets[0].set("photos", { createdMs: 1, acl: "public-read" });
  await b.apply(later(a.changes(b.table.seen())));
  await buckets[0].set("photos", { acl: "private" });
  await buckets[1].set("photos", { tags: { team: "web" } });
  await buckets[1].set("photos", { ttlSeconds: 60 });
  await b.apply(later(a.changes(b.table.seen())));
  await a.apply(later(b.changes(a.table.seen())));
  const expected = { createdMs: 1, acl: "private", tags: { team: "web" }, ttlSeconds: 60 };
  expect(buckets.map((each) => each.settings("photos"))).toMatchObject([expected, expected]);
  await buckets[0].remove("photos");
  expect([buckets[0].exists("photos"), buckets[0].settings("photos").tags]).toEqual([false, null]);
  for (const directory of directories) await directory.close();
});

const CORS = [{ origins: ["*"], methods: ["GET"], headers: [], exposed: [] }];

/** Sets a ttl as version 0.1 does: in the common row, which has no stamp. */
async function setAsOlderVersion(directory: Directory, ttlSeconds: number): Promise<void> {
  const details = JSON.stringify({ parts: [], metadata: { settings: JSON.stringify({ ttlSeconds }) } });
  const row = { id: directory.newId(), bucket: "", name: "buckets/photos", expiresMs: null, sizeBytes: 0, details };
  await directory.write("restore", row);
  directory.settingsChanges++;
}

test.each([0, 1])("a rule stays removed if another node changes CORS at the same moment (order %i)", async (first) => {
  const [a, b] = [await openDirectory(":memory:"), await openDirectory(":memory:")];
  await setAsOlderVersion(a, 60);
  await b.apply(later(a.changes({})));
  const changes = [{ ttlSeconds: null }, { cors: CORS, maxBytes: 5 }];
  await new Buckets(a).set("photos", changes[first]!);
  await new Buckets(b).set("photos", changes[1 - first]!);
  await b.apply(later(a.changes(b.table.seen())));
  await a.apply(later(b.changes(a.table.seen())));
  for (const each of [a, b])
    expect(new Buckets(each).settings("photos")).toMatchObject({ ...changes[0], ...changes[1] });
});

test("a rule of an older version counts, and applies to older files only when it is set again", async () => {
  const directory = await openDirectory(":memory:");
  const buckets = new Buckets(directory);
  await buckets.set("photos", { ttlSeconds: 1 });
  await setAsOlderVersion(directory, 60);
  expect(buckets.rule("photos")).toMatchObject({ ttlSeconds: 60, isForAll: false });
  await buckets.set("photos", { cors: CORS });
  expect(buckets.rule("photos")).toMatchObject({ ttlSeconds: 60, isForAll: false });
  await buckets.set("photos", { ttlSeconds: 90 });
  expect(buckets.rule("photos")).toMatchObject({ ttlSeconds: 90, isForAll: true });
  const common = directory.table.find("", "buckets/photos")!.details.metadata["settings"]!;
  expect(JSON.parse(common)).toEqual({ ttlSeconds: 90, maxBytes: null, createdMs: null, cors: CORS });
});

test("a bucket is not listed for a deletion that waits for a node that is down", async () => {
  const directory = await openDirectory(":memory:");
  await directory.write("hide", "photos", "cat.jpg", directory.newId());
  expect(new Buckets(directory).list()).toEqual([]);
});
