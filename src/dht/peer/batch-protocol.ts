import { CaskError } from "../../core/errors.ts";
import { KEY_BYTES, type Key, readKey, writeKey } from "../../core/key.ts";
import { BATCH_MAX_BYTES, BATCH_MAX_COUNT, TINY_BLOB_MAX_BYTES } from "../../core/limits.ts";
import type { PutReceipt } from "./peer.ts";
import { fieldsOf, type Json } from "./protocol.ts";

export interface BatchItem {
  readonly key: Key;
  readonly bytes: Uint8Array;
}

export type BatchOutcome = PutReceipt | { readonly error: { readonly code: string; readonly message: string } };

const HEAD_BYTES = KEY_BYTES + 4;

/** For each blob its key (20 bytes), its size (4 bytes, little-endian), and its bytes. */
export function encodeBatch(items: readonly BatchItem[]): Buffer {
  const size = items.reduce((sum, { bytes }) => sum + HEAD_BYTES + bytes.length, 0);
  const body = Buffer.allocUnsafe(size);
  let at = 0;
  for (const { key, bytes } of items) {
    writeKey(key, body, at);
    body.writeUInt32LE(bytes.length, at + KEY_BYTES);
    body.set(bytes, at + HEAD_BYTES);
    at += HEAD_BYTES + bytes.length;
  }
  return body;
}

/** The bytes are views of the body. Throws BAD_REQUEST. */
export function decodeBatch(body: Buffer): BatchItem[] {
  const items: BatchItem[] = [];
  for (let at = 0; at < body.length;) {
    if (items.length === BATCH_MAX_COUNT) throw malformed(`more than ${BATCH_MAX_COUNT} blobs`);
    if (at + HEAD_BYTES > body.length) throw malformed("it ends within the header of a blob");
    const size = body.readUInt32LE(at + KEY_BYTES);
    const begin = at + HEAD_BYTES;
    if (begin + size > body.length) throw malformed("it ends within the bytes of a blob");
    items.push({ key: readKey(body.subarray(at, at + KEY_BYTES)), bytes: body.subarray(begin, begin + size) });
    at = begin + size;
  }
  if (items.length === 0) throw malformed("it is empty");
  return items;
}

export const BATCH_BODY_MAX_BYTES = BATCH_MAX_BYTES + BATCH_MAX_COUNT * HEAD_BYTES;

export const ASKED_MAX_BYTES = BATCH_MAX_COUNT * KEY_BYTES;
export const COPIES_MAX_BYTES = BATCH_MAX_COUNT * (4 + TINY_BLOB_MAX_BYTES);
/** In place of a size: no statement about this blob, request it on its own. */
const ASK_ALONE = 0xffff_ffff;

/** Body of `POST /local/fetch/`: the key of each blob (20 bytes). */
export function encodeAsked(keys: readonly Key[]): Buffer {
  const body = Buffer.allocUnsafe(keys.length * KEY_BYTES);
  for (const [i, key] of keys.entries()) writeKey(key, body, i * KEY_BYTES);
  return body;
}

/** Throws BAD_REQUEST. */
export function decodeAsked(body: Buffer): Key[] {
  if (body.length === 0) throw malformed("it is empty");
  if (body.length % KEY_BYTES !== 0) throw malformed("it ends within a key");
  const count = body.length / KEY_BYTES;
  if (count > BATCH_MAX_COUNT) throw malformed(`more than ${BATCH_MAX_COUNT} keys`);
  return Array.from({ length: count }, (_, i) => readKey(body.subarray(i * KEY_BYTES, (i + 1) * KEY_BYTES)));
}

/** For each key its size (4 bytes, little-endian) and bytes. Null: request the blob on its own. */
export function encodeReplicas(copies: ReadonlyArray<Uint8Array | null>): Buffer {
  const size = copies.reduce((sum, bytes) => sum + 4 + (bytes?.length ?? 0), 0);
  const body = Buffer.allocUnsafe(size);
  let at = 0;
  for (const bytes of copies) {
    at = body.writeUInt32LE(bytes ? bytes.length : ASK_ALONE, at);
    if (!bytes) continue;
    body.set(bytes, at);
    at += bytes.length;
  }
  return body;
}

/** Returns unverified views of the body. Throws PEER_FAILED. */
export function decodeReplicas(body: Buffer, expected: number): Array<Buffer | null> {
  const copies: Array<Buffer | null> = [];
  let at = 0;
  while (copies.length < expected && at + 4 <= body.length) {
    const size = body.readUInt32LE(at);
    at += 4;
    if (size !== ASK_ALONE && at + size > body.length) break;
    copies.push(size === ASK_ALONE ? null : body.subarray(at, at + size));
    if (size !== ASK_ALONE) at += size;
  }
  if (copies.length === expected && at === body.length) return copies;
  throw new CaskError("PEER_FAILED", `did not send the ${expected} requested blobs`);
}

/** Body of the response to a batch: `{"copies": [...]}`, in the order of the blobs. */
export function parseOutcomes({ copies }: Json, expected: number): BatchOutcome[] {
  if (!Array.isArray(copies) || copies.length !== expected)
    throw new CaskError("PEER_FAILED", `did not report a result for each of ${expected} blobs`);
  return copies.map(parseOutcome);
}

function parseOutcome(value: unknown): BatchOutcome {
  const { store, outcome, error } = fieldsOf(value);
  if (typeof store === "string" && (outcome === "stored" || outcome === "known" || outcome === "replaced"))
    return { store: store.slice(0, 64), outcome };
  const { code, message } = fieldsOf(error);
  return { error: { code: String(code ?? ""), message: String(message ?? "unexpected response").slice(0, 300) } };
}

function malformed(what: string): CaskError {
  return new CaskError("BAD_REQUEST", `invalid batch: ${what}`);
}
