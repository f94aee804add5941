import { randomBytes } from "node:crypto";
import { partsOf } from "../../../src/metadata/internal-objects.ts";
import { idAt } from "../../../src/metadata/store/order.ts";
import { footerOf } from "../../../src/objects/new-object.ts";

/** Returns the content as a concurrent UploadPartCopy of its first `offset` bytes left it in version 0.5. */
export function withStrayFooter(content: Buffer, offset: number, modifiedMs: number): Buffer {
  const id = idAt(modifiedMs) + randomBytes(10).toString("hex");
  const { bucket, name } = partsOf(id).at("00001");
  const part = { bucket, name, type: null, headers: {}, metadata: {}, expiresMs: null };
  const description = {
    id,
    name,
    sha1: "0".repeat(40),
    sizeBytes: offset,
    modifiedMs,
    digests: undefined,
    history: {},
  };
  const damaged = Buffer.from(content);
  damaged.set(footerOf(part, description), offset);
  return damaged;
}
