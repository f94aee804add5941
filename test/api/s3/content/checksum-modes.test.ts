import { hash } from "node:crypto";
import { checkAlgorithm, checksumOf, combined, isChecksum, modeIn } from "../../../../src/api/s3/content/checksums.ts";
import { hasherOf } from "../../../../src/core/hashing/hashers.ts";
import { outcomeOf, stub } from "../../../support/fakes/stub.ts";

test.each([
  ...["crc32", "crc32c"].map((name) => [name, "COMPOSITE,COMPOSITE,FULL_OBJECT"]),
  ["crc64nvme", "FULL_OBJECT,400 InvalidRequest,FULL_OBJECT"],
  ...["md5", "sha1", "sha256", "sha512", "xxhash3", "xxhash64", "xxhash128"].map((name) => [
    name,
    "COMPOSITE,COMPOSITE,400 InvalidRequest",
  ]),
])("%s has checksums of its own length, and the types that S3 allows", async (algorithm, types) => {
  const sum = await checksumOf(hasherOf(algorithm));
  expect([sum, `AAAA${sum}`, ` ${sum}`].map((text) => isChecksum(algorithm, text))).toEqual([true, false, false]);
  const typeFor = (type?: string) =>
    outcomeOf(() => modeIn({ "x-amz-checksum-algorithm": algorithm, "x-amz-checksum-type": type })?.type);
  expect([undefined, "composite", "FULL_OBJECT"].map(typeFor).join()).toBe(types);
});

test("a composite checksum is that of the checksums of the parts", async () => {
  const parts = ["a", "b"].map((sum) => ({ details: { checksums: { "x-amz-checksum-sha1": btoa(sum) } } }));
  expect(await combined({ algorithm: "sha1", type: "COMPOSITE" }, stub(parts))).toEqual({
    "x-amz-checksum-sha1": `${hash("sha1", "ab", "base64")}-2`,
    "x-amz-checksum-type": "COMPOSITE",
  });
});

test("an unknown algorithm is named with 20 characters", () => {
  expect(() => checkAlgorithm("x".repeat(21), "header")).toThrow(/ x{20}$/);
});
