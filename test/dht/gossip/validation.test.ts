import { aliveProblem, checkVersions, sameBytes, trimmedVsn } from "../../../src/dht/gossip/swim/validation.ts";
import { stub } from "../../support/fakes/stub.ts";

const vsn = Uint8Array.of(1, 5, 2, 0, 0, 0);

test.each([
  [{ node: "x".repeat(255), addr: Buffer.alloc(16), meta: Buffer.alloc(512), incarnation: 0xffff_0000 }, null],
  [{ node: "" }, "name"],
  [{ node: "x".repeat(256) }, "name"],
  [{ addr: Buffer.alloc(5) }, "address"],
  [{ meta: Buffer.alloc(513) }, "metadata"],
  [{ incarnation: 0xffff_0001 }, "incarnation"],
  [{ vsn: Uint8Array.of(2, 2, 1, 0, 9, 0) }, null],
  [{ vsn: Uint8Array.of(1, 5, 5, 0, 0, 0) }, null],
])("an alive message is accepted up to each limit (%#)", (fields, problem) => {
  expect(aliveProblem(stub({ node: "a", addr: Buffer.alloc(4), incarnation: 1, vsn, ...fields }))).toBe(problem);
});

test.each([
  [null, "announces 0 bytes"],
  [[1, 5, 2, 0, 0], "announces 5 bytes"],
  [[0, 5, 2, 0, 0, 0], "supports protocols 0 to 5"],
  [[3, 5, 2, 0, 0, 0], "supports protocols 3 to 5"],
  [[1, 1, 2, 0, 0, 0], "supports protocols 1 to 1"],
  [[1, 5, 0, 0, 0, 0], "uses protocol 0"],
  [[1, 5, 6, 0, 0, 0], "uses protocol 6"],
  [[1, 5, 2, 1, 0, 0], "uses delegate protocol 0"],
  [[1, 5, 2, 0, 0, 1], "uses delegate protocol 1"],
])("a member with the versions %j is refused, because it %s", (bytes, reason) => {
  expect(() => checkVersions([stub({ name: "a", vsn: bytes && Uint8Array.from(bytes) })])).toThrow(`"a" ${reason}`);
});

test("missing bytes equal empty ones, and bytes after the versions are not kept", () => {
  const none = new Uint8Array();
  expect(sameBytes(null, none)).toBe(true);
  expect(sameBytes(none, null)).toBe(true);
  expect(sameBytes(null, vsn)).toBe(false);
  expect(sameBytes(vsn, vsn.with(0, 2))).toBe(false);
  expect(trimmedVsn(Uint8Array.of(...vsn, 7))).toBe(trimmedVsn(vsn));
});
