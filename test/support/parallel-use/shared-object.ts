import { createHash } from "node:crypto";
import { Judge } from "./judge.ts";
import type { Register } from "./register.ts";

export const UNVERSIONED = "unversioned";
export const VERSIONED = "versioned";

/** An archive can't include SSE-C objects, so those lie outside this prefix. */
export const ARCHIVED_PREFIX = "shared/";

export const MASTER_KEY = Buffer.alloc(32, "master key");
export const CUSTOMER_KEY = Buffer.alloc(32, "customer key");

const SSE_C = {
  SSECustomerAlgorithm: "AES256",
  SSECustomerKey: CUSTOMER_KEY.toString("base64"),
  SSECustomerKeyMD5: createHash("md5").update(CUSTOMER_KEY).digest("base64"),
};

const SSE_C_OF_SOURCE = {
  CopySourceSSECustomerAlgorithm: SSE_C.SSECustomerAlgorithm,
  CopySourceSSECustomerKey: SSE_C.SSECustomerKey,
  CopySourceSSECustomerKeyMD5: SSE_C.SSECustomerKeyMD5,
};

export type Encryption = "none" | "SSE-S3" | "SSE-C";

/** An object that all clients use. Its encryption is fixed, because a reader must know whether to send a key. */
export class SharedObject {
  readonly bucket: string;
  readonly key: string;
  readonly name: string;
  readonly encryption: Encryption;
  readonly judge: Judge;
  /** The acknowledged uploads that got a version id. */
  readonly versions: { readonly id: string; readonly label: string }[] = [];
  /** The value of the tag, by version id. */
  readonly tags = new Map<string, Register<string | undefined>>();

  constructor(bucket: string, key: string, encryption: Encryption) {
    this.bucket = bucket;
    this.key = key;
    this.name = `${bucket}/${key}`;
    this.encryption = encryption;
    this.judge = new Judge(this.name);
  }

  get isEncrypted(): boolean {
    return this.encryption !== "none";
  }

  /** In cask's own API. */
  get path(): string {
    return `/files/${this.name}`;
  }

  /** The SDK's parameters for a request that does not touch the content. */
  get address() {
    return { Bucket: this.bucket, Key: this.key };
  }

  /** The SDK's parameters for a download or a part. */
  get access() {
    return { ...this.address, ...(this.encryption === "SSE-C" && SSE_C) };
  }

  noteVersion(id: string | undefined, label: string): void {
    if (id !== undefined) this.versions.push({ id, label });
  }

  asDestination(label: string) {
    const encryption = this.encryption === "SSE-S3" && { ServerSideEncryption: "AES256" as const };
    return { ...this.access, ...encryption, Metadata: { label } };
  }

  asSource(versionId?: string) {
    const query = versionId === undefined ? "" : `?versionId=${versionId}`;
    return { CopySource: this.name + query, ...(this.encryption === "SSE-C" && SSE_C_OF_SOURCE) };
  }
}

export function sharedObjects(hasMasterKey: boolean): SharedObject[] {
  return [UNVERSIONED, VERSIONED].flatMap((bucket) => [
    new SharedObject(bucket, `${ARCHIVED_PREFIX}a`, "none"),
    new SharedObject(bucket, `${ARCHIVED_PREFIX}b`, hasMasterKey ? "SSE-S3" : "none"),
    new SharedObject(bucket, "private/c", "SSE-C"),
  ]);
}
