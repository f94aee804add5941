import { spaceByNode, sumOfDisks } from "../../../src/api/status/drives.ts";
import { stub } from "../../support/fakes/stub.ts";

const space = (freeBytes: number | null, totalBytes: number | null) => ({ freeBytes, totalBytes });

test("a node without a disk has no space, rather than none free", () => {
  const overviews = new Map([
    ["disk", space(1, 2)],
    ["s3", space(null, null)],
  ]);
  const spaces = spaceByNode(stub({ cluster: { uuid: "self" }, writes: space(3, 4) }), stub({ overviews }));
  expect(Object.fromEntries(spaces)).toEqual({ self: space(3, 4), disk: space(1, 2) });
});

test("a disk that nodes share counts once", () => {
  const spaces = new Map(["a", "b", "c", "d"].map((uuid) => [uuid, { freeBytes: 10, totalBytes: 100 }]));
  const reports = new Map(["a", "b"].map((uuid) => [uuid, { disk: "shared" }]));
  expect(sumOfDisks(spaces, stub({ reports }))).toEqual(space(30, 300));
  expect(sumOfDisks(new Map(), stub({ reports }))).toBeNull();
});
