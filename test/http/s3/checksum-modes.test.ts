import { checksumOf, hasherOf, isChecksum, modeIn } from "../../../src/http/s3/content/checksums.ts";
import { outcomeOf } from "../../support/fakes/stub.ts";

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
