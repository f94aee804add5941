import { createHash } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { CaskError } from "../../../core/errors.ts";

const MD5_BYTES = 16;

export const INVALID_MD5 = "Content-MD5 is not the base64 form of an MD5";

/** Returns the digest in `Content-MD5` in hexadecimal, or undefined without that header. */
export function expectedMd5(
  headers: IncomingHttpHeaders,
  invalid: () => Error = () => new CaskError("BAD_REQUEST", INVALID_MD5),
): string | undefined {
  const header = headers["content-md5"]?.toString();
  if (header === undefined) return undefined;
  const digest = Buffer.from(header, "base64");
  // The decoder skips what it does not understand.
  if (digest.length !== MD5_BYTES || digest.toString("base64") !== header) throw invalid();
  return digest.toString("hex");
}

export function md5Of(bytes: Uint8Array): string {
  return createHash("md5").update(bytes).digest("hex");
}

export function md5Mismatch(): CaskError {
  return new CaskError("KEY_MISMATCH", "the body does not match Content-MD5; nothing was stored");
}
