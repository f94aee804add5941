import type { StoredVersion } from "../../../src/api/schemas/import.ts";
import { planObject } from "../../../src/cli/import/plan.ts";
import type { ListedVersion } from "../../../src/cli/import/source/listing.ts";

function listed(versionId: string, modifiedMs: number, etag: string | null = "etag"): ListedVersion {
  return { name: "a", versionId, modifiedMs, etag, sizeBytes: 0, isLatest: false, attributes: {} };
}

function stored(version: ListedVersion, more: Partial<StoredVersion> = {}): StoredVersion {
  return { ...version, id: "", attributes: {}, order: { baseMs: version.modifiedMs, baseId: "", step: 0 }, ...more };
}

const kindsOf = (...given: Parameters<typeof planObject>) => planObject(...given).map(({ kind }) => kind);

test("a new version follows a stored one of the same millisecond, whose predecessors were deleted", () => {
  const kept = listed("b", 5);
  const steps = planObject([listed("c", 5), kept], [stored(kept, { order: { baseMs: 5, baseId: "", step: 3 } })], -1);
  expect(steps).toMatchObject([{ kind: "copy", order: { baseMs: 5, step: 4 } }, { kind: "keep" }]);
});

test("an expired null version does not return, but its successor is copied", () => {
  const expired = [stored(listed("null", 5), { endedBy: "lifecycle" })];
  expect(kindsOf([listed("null", 5)], expired, -1)).toEqual(["expired"]);
  expect(kindsOf([listed("null", 6)], expired, -1)).toEqual(["copy"]);
});

test("a null version that a client has deleted gets no successor", () => {
  expect(kindsOf([listed("null", 6)], [stored(listed("null", 5), { endedBy: "client" })], -1)).toEqual(["refuse"]);
});

test("once deletions are forgotten, only versions from after the last complete run are copied", () => {
  expect(kindsOf([listed("b", 6), listed("a", 5)], [], 5)).toEqual(["copy", "refuse"]);
});

test("a delete marker that replaces the null version counts as a deletion", () => {
  expect(planObject([listed("null", 6, null)], [stored(listed("null", 5))], -1)).toMatchObject([{ isDeletion: true }]);
});

test("the latest version follows all others, even if a stored one is listed out of order", () => {
  const kept = listed("null", 1);
  const [latest] = planObject([listed("b", 5, null), kept, listed("a", 5)], [stored(kept)], -1);
  expect(latest).toMatchObject({ order: { baseMs: 5, step: 1 } });
});

test("an expired delete marker returns only for a version that it hides", () => {
  const marker = listed("m", 6, null);
  const expired = [stored(marker, { endedBy: "lifecycle" })];
  expect(kindsOf([marker], expired, -1)).toEqual(["expired"]);
  expect(kindsOf([marker, listed("a", 5)], expired, -1)).toEqual(["copy", "copy"]);
});

test("no version is copied below one that has expired, because it would become current", () => {
  const latest = listed("b", 6);
  const expired = [stored(latest, { endedBy: "lifecycle" })];
  expect(kindsOf([latest, listed("a", 5)], expired, -1)).toEqual(["expired", "refuse"]);
});
