import type { Key } from "../../../src/core/key.ts";
import {
  encodeFooter,
  endsWithFooter,
  type Footer,
  FooterCheck,
  readFooter,
  tailOf,
} from "../../../src/dht/replica/footer.ts";
import { streamOf } from "../../support/fakes/stub.ts";

const FOOTER: Footer = {
  id: "an id",
  part: 1,
  bucket: "docs",
  name: "a",
  type: null,
  headers: {},
  metadata: {},
  modifiedMs: 1,
  expiresMs: null,
  sizeBytes: 0,
  sha1: "0".repeat(40),
};

/** Replaces the format by one of the same length. */
function withFormat(digit: number): Buffer {
  return Buffer.from(encodeFooter(FOOTER).toString("latin1").replace('"format":1', `"format":${digit}`), "latin1");
}

test("a footer is read as it was written, also one of older versions, which has no format", () => {
  expect(readFooter(encodeFooter(FOOTER))).toEqual(FOOTER);
  const { format, ...older } = { format: 1, ...FOOTER };
  expect(format).toBe(1);
  const json = Buffer.from(JSON.stringify(older));
  const end = encodeFooter(FOOTER).subarray(-16);
  const length = Buffer.alloc(4);
  length.writeUInt32BE(json.length);
  expect(readFooter(Buffer.concat([json, length, end]))).toEqual(FOOTER);
});

test("a footer of a later format is recognised, but not read", () => {
  expect(endsWithFooter(withFormat(2))).toBe(true);
  expect(() => readFooter(withFormat(3))).toThrow("the footer of docs/a was written by a newer version of cask");
});

test("a footer is read only if it is complete, and needs a length before its magic", () => {
  const bytes = encodeFooter(FOOTER);
  expect(readFooter(bytes.subarray(1))).toBeNull();
  expect(endsWithFooter(bytes.subarray(-19))).toBe(false);
  expect([19, 21].map((length) => Buffer.from(tailOf(bytes.subarray(0, -length), bytes.subarray(-length))))).toEqual(
    Array(2).fill(bytes.subarray(-20)),
  );
});

test("the results for 10,000 blobs are remembered", async () => {
  const check = new FooterCheck();
  const starts: number[] = [];
  const look = (i: number) =>
    check.has(`${i}` as Key, 1, (start) => {
      starts.push(start);
      return streamOf();
    });
  for (let i = 0; i <= 10_000; i++) await look(i);
  await look(1);
  await look(0);
  expect(starts.slice(10_001)).toEqual([0]);
});
