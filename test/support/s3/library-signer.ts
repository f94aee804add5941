import { createHash, createHmac, type Hash, type Hmac } from "node:crypto";
import { SignatureV4 } from "@smithy/signature-v4";
import type { Credentials } from "./signed-request.ts";

/** node:crypto as the library expects it. */
class Sha256 {
  private readonly hash: Hash | Hmac;

  constructor(secret?: string | ArrayBuffer | ArrayBufferView) {
    this.hash = secret === undefined ? createHash("sha256") : createHmac("sha256", secret as Uint8Array);
  }

  update(data: Uint8Array): void {
    this.hash.update(data);
  }

  async digest(): Promise<Uint8Array> {
    return this.hash.digest();
  }

  reset(): void {
    throw new Error("not needed");
  }
}

/** The library with which the SDK for JavaScript signs. */
export function librarySigner({ name, secret }: Credentials, service = "s3"): SignatureV4 {
  return new SignatureV4({
    credentials: { accessKeyId: name, secretAccessKey: secret },
    region: "us-east-1",
    service,
    sha256: Sha256,
    uriEscapePath: false,
    applyChecksum: false,
  });
}
