/**
 * MinIO's admin clients encrypt messages with their secret key. The format is a salt, an algorithm byte, a nonce, and
 * fragments as in github.com/secure-io/sio-go.
 */

import { argon2, createCipheriv, createDecipheriv, pbkdf2Sync } from "node:crypto";
import { promisify } from "node:util";
import { Semaphore } from "../../core/async/semaphore.ts";
import { CaskError } from "../../core/errors.ts";
import { assertRoomFor } from "../../core/memory/container.ts";
import type { Random } from "../../core/random.ts";
import { decodeDocument } from "../../core/text.ts";

const SALT_BYTES = 32;
const NONCE_BYTES = 8;
const TAG_BYTES = 16;
const FRAGMENT_BYTES = 16_384;
const HEAD_BYTES = SALT_BYTES + 1 + NONCE_BYTES;
const ARGON_AES = 0;
const ARGON_CHACHA = 1;
const PBKDF_AES = 2;

/** The parameters of MinIO's clients. `memory` is in KiB. */
const ARGON_COST = { passes: 1, memory: 65_536, parallelism: 4, tagLength: 32 };

/** Each Argon2 key derivation takes that much memory, and a thread of the pool that also serves the disk. */
const DERIVATIONS = new Semaphore("encrypted requests of mc admin", 1, 64);

export async function sealEnvelope(text: string, password: string, random: Pick<Random, "hex">): Promise<Buffer> {
  const head = Buffer.from(random.hex(HEAD_BYTES), "hex");
  head[SALT_BYTES] = ARGON_AES;
  const fragments = fragmentsOf(Buffer.from(text), FRAGMENT_BYTES, await streamOf(head, password));
  const sealed = fragments.flatMap(({ bytes, parameters, context }) => {
    const cipher = createCipheriv(...parameters).setAAD(context);
    return [cipher.update(bytes), cipher.final(), cipher.getAuthTag()];
  });
  return Buffer.concat([head, ...sealed]);
}

/** Decrypts a message. Rejects with BAD_REQUEST if it is malformed or the password is wrong. */
export async function openEnvelope(envelope: Buffer, password: string): Promise<string> {
  const wrong = (cause?: unknown) =>
    new CaskError("BAD_REQUEST", "the body is not encrypted with the secret of the key", cause);
  if (envelope.length < HEAD_BYTES + TAG_BYTES || (envelope[SALT_BYTES] as number) > PBKDF_AES) throw wrong();
  const stream = await streamOf(envelope, password);
  let message: Buffer;
  try {
    message = openFragments(envelope.subarray(HEAD_BYTES), stream);
  } catch (error) {
    throw wrong(error);
  }
  return decodeDocument(message, "the document");
}

interface Stream {
  readonly key: Uint8Array;
  readonly nonce: Uint8Array;
  readonly isChaCha?: boolean;
}

async function streamOf(head: Buffer, password: string): Promise<Stream> {
  const nonce = head.subarray(SALT_BYTES + 1, HEAD_BYTES);
  return { key: await keyOf(head, password), nonce, isChaCha: head[SALT_BYTES] === ARGON_CHACHA };
}

/** Throws if the key is wrong, or the bytes are changed or truncated. */
export function openFragments(sealed: Buffer, stream: Stream): Buffer {
  const opened = fragmentsOf(sealed, FRAGMENT_BYTES + TAG_BYTES, stream).flatMap(({ bytes, parameters, context }) => {
    const cipher = createDecipheriv(...parameters)
      .setAAD(context)
      .setAuthTag(bytes.subarray(-TAG_BYTES));
    return [cipher.update(bytes.subarray(0, -TAG_BYTES)), cipher.final()];
  });
  return Buffer.concat(opened);
}

function fragmentsOf(all: Buffer, sizeBytes: number, { key, nonce: prefix, isChaCha }: Stream) {
  // Both ciphers have the same methods.
  const algorithm = (isChaCha ? "chacha20-poly1305" : "aes-256-gcm") as "aes-256-gcm";
  const parametersOf = (number: number) => {
    const nonce = Buffer.concat([prefix], NONCE_BYTES + 4);
    nonce.writeUInt32LE(number, NONCE_BYTES);
    return [algorithm, key, nonce, { authTagLength: TAG_BYTES }] as const;
  };
  const empty = createCipheriv(...parametersOf(0));
  empty.final();
  const tag = empty.getAuthTag();
  const length = Math.max(1, Math.ceil(all.length / sizeBytes));
  return Array.from({ length }, (_, i) => ({
    bytes: all.subarray(i * sizeBytes, (i + 1) * sizeBytes),
    parameters: parametersOf(i + 1),
    context: Buffer.concat([Buffer.of(i === length - 1 ? 0x80 : 0), tag]),
  }));
}

async function keyOf(head: Buffer, password: string): Promise<Uint8Array> {
  const salt = Uint8Array.from(head.subarray(0, SALT_BYTES));
  if (head[SALT_BYTES] === PBKDF_AES) return pbkdf2Sync(password, salt, 8_192, 32, "sha256");
  return DERIVATIONS.run(() => {
    assertRoomFor("an encrypted request of mc admin", 1_024 * ARGON_COST.memory);
    return promisify(argon2)("argon2id", { message: password, nonce: salt, ...ARGON_COST });
  });
}
