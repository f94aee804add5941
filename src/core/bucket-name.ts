import { CaskError } from "./errors.ts";

/** As in S3, so that every client can use every bucket. */
const BUCKET_PATTERN = /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/;

const IP_ADDRESS = /^(\d+\.){3}\d+$/;

/** Throws BAD_REQUEST for a bucket that no API could address. */
export function checkBucket(bucket: string): void {
  if (BUCKET_PATTERN.test(bucket) && !IP_ADDRESS.test(bucket)) return;
  throw new CaskError(
    "BAD_REQUEST",
    "the bucket needs a name of 3 to 63 lower-case letters, digits, dots and dashes, with a letter or digit at both ends, and it must not look like an IP address",
  );
}
