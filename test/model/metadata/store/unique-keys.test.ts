import { COCKATIEL_BUCKET } from "../../../../src/model/metadata/object-version.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";

let table: MetadataTable;
beforeEach(() => {
  table = openTable(":memory:", "own");
  table.nowMs = 100;
});
afterEach(() => table.close());

/** Returns the id of the version that is current afterwards. */
function deleteDuringUpload(bucket: string): string | undefined {
  const object = { bucket, name: "a.txt", expiresMs: null, sizeBytes: 0, details: JSON.stringify({ parts: [] }) };
  table.begin({ ...object, id: "first" });
  table.publish("first");
  table.begin({ ...object, id: "second" });
  table.putDeleteMarker(bucket, object.name, "marker");
  table.publish("second");
  return table.find(bucket, object.name)?.id;
}

test("a Cockatiel object stays deleted although an upload of its key was running", () => {
  expect(deleteDuringUpload(COCKATIEL_BUCKET)).toBeUndefined();
});

test("in any other bucket, an upload that finishes after a deletion becomes current", () => {
  expect(deleteDuringUpload("docs")).toBe("second");
});
