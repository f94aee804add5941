/** Decrypts what MinIO has encrypted with its static master key. `../README.md` describes the chain of keys. */
import { createDecipheriv, createHmac } from "node:crypto";
import * as v from "valibot";
import { openFragments } from "../../../api/schemas/envelope.ts";
import { ByteReader } from "../../../core/byte-reader.ts";
import { mapOf, text } from "../../../core/json.ts";
import { Blocker, jsonParser } from "../problems.ts";
import { Cursor } from "./cursor.ts";
import type { XlVersion } from "./xl-meta.ts";

const HEAD_BYTES = 16;
const TAG_BYTES = 16;
const PAYLOAD_BYTES = 65_536;
const SEALED_KEY_BYTES = 76;
const SEAL = "DAREv2-HMAC-SHA256";

const base64 = v.pipe(
  text,
  v.transform((given) => Buffer.from(given, "base64")),
);
const olderKeyIn = jsonParser(v.object({ aead: text, bytes: base64, iv: base64, nonce: base64 }));
const fileHeadIn = jsonParser(v.object({ keyid: text, kmskey: base64, algorithm: text, nonce: base64 }));
const contextIn = jsonParser(mapOf(text));

export interface ObjectKey {
  readonly key: Buffer;
  /** The name of the master key, if the object uses `aws:kms`. */
  readonly kmsKeyId: string | undefined;
}

export class MasterKeys {
  private readonly keys: readonly Buffer[];

  /** `entries`: those of CASK_ENCRYPTION_KEYS. */
  constructor(entries: readonly string[]) {
    this.keys = entries.map((entry) => Buffer.from(entry.slice(entry.lastIndexOf(":") + 1), "base64"));
  }

  /** Returns undefined if the version is not encrypted. `path`: `BUCKET/KEY`, without a last slash. */
  objectKey(path: string, { internal }: XlVersion): ObjectKey | undefined {
    if (![...internal.keys()].some((name) => name.startsWith("server-side-encryption-"))) return undefined;
    const field = (name: string) => internal.get(`server-side-encryption-${name}`)?.toString();
    const bytes = (name: string) => Buffer.from(field(name) ?? "", "base64");
    if (field("sealed-key")) throw new Error("it is encrypted with a customer-provided key (SSE-C)");
    if (field("seal-algorithm") !== SEAL) throw unknownCipher();
    const kind = field("kms-sealed-key") ? "kms" : "s3";
    const keyId = field("s3-kms-key-id") ?? "";
    const context = kind === "kms" && field("context") ? contextIn(bytes("context")) : {};
    const dataKey = this.dataKey(bytes("s3-kms-sealed-key"), keyId, path, context);
    const sealingKey = hmac(
      dataKey,
      Buffer.concat([bytes("iv"), Buffer.from(`SSE-${kind.toUpperCase()}${SEAL}${path}`)]),
    );
    const key = openPackage(sealingKey, bytes(`${kind}-sealed-key`));
    if (!key) throw new Error("its encryption key is damaged");
    return { key, kmsKeyId: kind === "kms" ? keyId : undefined };
  }

  /** Returns the JSON in one of MinIO's configuration files, which may be encrypted. */
  openConfig(path: string, bytes: Buffer): Buffer {
    const input = new Cursor(bytes);
    if (input.byte() !== 1) return bytes;
    const head = input.take(input.littleEndian(4));
    const { keyid, kmskey, algorithm, nonce } = fileHeadIn(head);
    const isChaCha = algorithm === "ChaCha20-Poly1305";
    if (!isChaCha && algorithm !== "AES-256-GCM") throw unknownCipher();
    return openFragments(bytes.subarray(5 + head.length), { key: this.dataKey(kmskey, keyid, path), nonce, isChaCha });
  }

  private dataKey(sealed: Buffer, keyId: string, path: string, context: Readonly<Record<string, string>> = {}): Buffer {
    const { aead, bytes, iv, nonce } =
      sealed.length === SEALED_KEY_BYTES
        ? { aead: "AES", bytes: sealed.subarray(0, 48), iv: sealed.subarray(48, 64), nonce: sealed.subarray(64) }
        : olderKeyIn(sealed);
    if (!aead.startsWith("AES")) throw unknownCipher();
    const associated = Buffer.from(asGoJson({ [path.slice(0, path.indexOf("/"))]: path, ...context }));
    for (const master of this.keys) {
      const key = open(hmac(master, iv), nonce, associated, bytes);
      if (key) return key;
    }
    throw missingKey(keyId);
  }
}

export function missingKey(keyId: string): Blocker {
  return new Blocker(
    `it needs the master key ${keyId}, which is missing or wrong`,
    "Set MINIO_KMS_SECRET_KEY as it was for MinIO. If you set CASK_ENCRYPTION_KEYS, add the key there. With an external KMS, use `cask import`.",
  );
}

export function hmac(key: Buffer, message: Buffer | string): Buffer {
  return createHmac("sha256", key).update(message).digest();
}

export function plainSize(storedBytes: number): number {
  const overhead = HEAD_BYTES + TAG_BYTES;
  return storedBytes - overhead * Math.ceil(storedBytes / (PAYLOAD_BYTES + overhead));
}

export async function* decrypted(chunks: AsyncIterable<Buffer>, key: Buffer): AsyncGenerator<Buffer> {
  const reader = new ByteReader(chunks);
  try {
    for (let index = 0; await reader.hasMore(); index++) {
      const head = await reader.take(HEAD_BYTES);
      const plain = openPayload(key, head, await reader.take(head.readUInt16LE(2) + 1 + TAG_BYTES), index);
      if (!plain) throw head[1] === 0 ? new Error("its encrypted data is damaged") : unknownCipher();
      yield plain;
    }
  } finally {
    await reader.close();
  }
}

/** Decrypts the first package of a field. Returns null if the key does not open it. */
export function openPackage(key: Buffer, bytes: Buffer): Buffer | null {
  if (bytes.length <= HEAD_BYTES) return null;
  return openPayload(key, bytes, bytes.subarray(HEAD_BYTES, HEAD_BYTES + PAYLOAD_BYTES + TAG_BYTES), 0);
}

function openPayload(key: Buffer, head: Buffer, sealed: Buffer, index: number): Buffer | null {
  const nonce = Buffer.from(head.subarray(4, HEAD_BYTES));
  nonce.writeInt32LE(nonce.readInt32LE(8) ^ index, 8);
  return open(key, nonce, head.subarray(0, 4), sealed);
}

function open(key: Buffer, nonce: Buffer, associated: Buffer, sealed: Buffer): Buffer | null {
  try {
    const cipher = createDecipheriv("aes-256-gcm", key, nonce, { authTagLength: TAG_BYTES });
    const plain = cipher
      .setAAD(associated)
      .setAuthTag(sealed.subarray(-TAG_BYTES))
      .update(sealed.subarray(0, -TAG_BYTES));
    cipher.final();
    return plain;
  } catch (_notAuthentic) {
    return null;
  }
}

/** Go sorts the fields, and escapes more characters. */
function asGoJson(fields: Readonly<Record<string, string>>): string {
  const escaped = (sign: string) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(fields, Object.keys(fields).sort()).replaceAll(/[<>&\u2028\u2029]/g, escaped);
}

function unknownCipher(): Error {
  return new Error("it is encrypted with a cipher other than AES-256-GCM");
}
