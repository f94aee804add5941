import { ADMIT_ONE_IN } from "../../../../src/core/memory/admission.ts";
import type { ObjectVersion } from "../../../../src/model/metadata/object-version.ts";
import { LookupCache } from "../../../../src/model/metadata/store/writer/lookup-cache.ts";
import type { TableCall } from "../../../../src/model/metadata/store/writer/thread.ts";
import { stub } from "../../../support/fakes/stub.ts";

const publication = { order: {}, clockReadingsMs: [] };

function setUp() {
  const recent = new LookupCache();
  let reads = 0;
  const table = {
    find: () => ({ id: String(++reads), name: "a", publication, details: { parts: [] } }) as unknown as ObjectVersion,
  };
  return { recent, find: (bucket = "docs", name = "a") => recent.find(table, bucket, name)?.id };
}

test("reads each key once while the metadata does not change", () => {
  const { find } = setUp();
  expect(find()).toBe("1");
  expect(find()).toBe("1");
  expect(find("docs", "a/b")).toBe("2");
  expect(find("docs/a", "b")).toBe("3");
  expect(find()).toBe("1");
});

test.each(["resolve", "reject"] as const)("remembers nothing from before or during a write: %s", async (end) => {
  const { recent, find } = setUp();
  const write = Promise.withResolvers<unknown>();
  find();
  const written = recent.watching({ call: () => write.promise, close: async () => undefined }).call({} as TableCall);
  expect(find()).toBe("2");
  expect(find()).toBe("3");
  write[end](null);
  await written.catch(() => undefined);
  expect(find()).toBe("4");
  expect(find()).toBe("4");
});

test.each([
  [0, 0, 2_048],
  [100, 0, 232],
  [10_000, 0, 2],
  [0, 1_024, 1_024],
])("remembers objects with %i parts and %i characters of metadata up to a number of %i", (parts, chars, count) => {
  const recent = new LookupCache();
  const details = { parts: Array(parts), metadata: { "": "m".repeat(chars) } };
  const table = { find: () => stub<ObjectVersion>({ name: "", details, publication }) };
  const find = (name: number) => recent.find(table, "docs", `${name}`);
  const [first, second] = Array.from({ length: count + ADMIT_ONE_IN }, (_, i) => find(i));
  expect(find(1) === second).toBe(true);
  expect(find(0) === first).toBe(false);
  recent.clear();
  expect(find(1)).not.toBe(second);
});

test("a full cache soon admits a key that is read often", () => {
  const { find } = setUp();
  for (let i = 0; i < 2_044; i++) find("docs", `${i}`);
  const reads = Array.from({ length: 100 }, () => find("docs", "popular"));
  expect(new Set(reads).size).toBe(ADMIT_ONE_IN);
});
