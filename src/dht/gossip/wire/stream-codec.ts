import { KIB, MEMBERS_MAX_COUNT, MIB } from "../../../core/limits.ts";
import type { Random } from "../../../core/random.ts";
import { MsgpackScanner } from "../codec/msgpack-scanner.ts";
import { Refused } from "../codec/refused.ts";
import { checkedCount, readStruct, STRUCTS } from "../codec/structs.ts";
import { ByteQueue } from "./byte-queue.ts";
import { decrypt, ENCRYPTION_OVERHEAD_BYTES, encrypt, type Keyring } from "./encryption.ts";
import {
  decodeAck,
  decodeErrorAnswer,
  decodeNodeState,
  decodePing,
  decompress,
  encodeStreamMessage,
} from "./message-codec.ts";
import { MESSAGE_TYPE, type PushNodeState, type StreamMessage } from "./messages.ts";

/* Limits for incoming streams, checked before anything is allocated: docs/internals/decisions/030. */

/** One message of a stream, also after decompression. A member takes up to 900 bytes. */
export const STREAM_MESSAGE_MAX_BYTES = 2 * MIB;
/** One MessagePack value in a stream: a header or a member. */
const STREAM_VALUE_MAX_BYTES = 64 * KIB;
/** Members in a push/pull, including dead ones. */
export const STREAM_NODES_MAX_COUNT = 4 * MEMBERS_MAX_COUNT;
/** User state in a push/pull, and user messages. Go Cask sends less than 1 KiB of JSON. */
const STREAM_USER_MAX_BYTES = 256 * KIB;

/** This node's side of the connection: the dialer opened it. */
type StreamRole = "dialer" | "listener";

/** The messages that each side accepts, as in memberlist. */
const TYPES: Readonly<Record<StreamRole, readonly number[]>> = {
  dialer: [MESSAGE_TYPE.pushPull, MESSAGE_TYPE.ack, MESSAGE_TYPE.error],
  listener: [MESSAGE_TYPE.ping, MESSAGE_TYPE.pushPull, MESSAGE_TYPE.user],
};

/** A parser that yields whenever it needs more bytes. */
type Parse<T> = Generator<void, T, void>;

/** Type byte and length. Both are authenticated. */
const ENCRYPTED_HEADER_BYTES = 5;
const SEALED_MAX_BYTES = STREAM_MESSAGE_MAX_BYTES + ENCRYPTION_OVERHEAD_BYTES;
const STREAM_MAX_BYTES = ENCRYPTED_HEADER_BYTES + SEALED_MAX_BYTES;

export function encodeStream(keyring: Keyring | null, message: StreamMessage, random: Random): Buffer {
  const bytes = encodeStreamMessage(message);
  if (!keyring) return bytes;
  const header = encryptedHeader(bytes.length + ENCRYPTION_OVERHEAD_BYTES);
  return Buffer.concat([header, encrypt(keyring, bytes, header, random)]);
}

export class StreamReader {
  private readonly queue = new ByteQueue(STREAM_MAX_BYTES);
  private readonly parse: Parse<StreamMessage>;
  private done = false;

  /** `role`: this node's side. */
  constructor(keyring: Keyring | null, role: StreamRole) {
    this.parse = parseStream(keyring, this.queue, role);
  }

  /** Returns the message once it is complete. Throws Refused as soon as the input is invalid. */
  push(chunk: Uint8Array): StreamMessage | null {
    if (this.done) return null;
    try {
      this.queue.append(chunk);
      const { done, value } = this.parse.next();
      this.done = done === true;
      return done ? value : null;
    } catch (error) {
      this.done = true;
      throw error;
    }
  }
}

function* parseStream(keyring: Keyring | null, queue: ByteQueue, role: StreamRole): Parse<StreamMessage> {
  while (queue.length === 0) yield;
  if (queue.peek()[0] !== MESSAGE_TYPE.encrypt) {
    if (keyring) throw new Refused("key", "encryption is configured but remote state is not encrypted");
    return yield* parseStreamBody(queue, role);
  }
  if (!keyring) throw new Refused("key", "remote state is encrypted and encryption is not configured");
  const decrypted = new ByteQueue(0, yield* takeDecrypted(keyring, queue));
  // an empty message crashes Go; here it is too short
  return parseWhole(parseStreamBody(decrypted, role));
}

function* takeDecrypted(keyring: Keyring, queue: ByteQueue): Parse<Buffer> {
  // A copy, because the view is not valid after the next yield.
  const header = Buffer.from(yield* takeBytes(queue, ENCRYPTED_HEADER_BYTES));
  const length = header.readUInt32BE(1);
  if (length > SEALED_MAX_BYTES) throw new Refused("limit", `remote node state is larger than limit (${length})`);
  if (length < ENCRYPTION_OVERHEAD_BYTES) throw new Refused("short", `payload is too small to decrypt: ${length}`);
  return decrypt(keyring, yield* takeBytes(queue, length), header);
}

function encryptedHeader(length: number): Buffer {
  const header = Buffer.alloc(ENCRYPTED_HEADER_BYTES);
  header[0] = MESSAGE_TYPE.encrypt;
  header.writeUInt32BE(length, 1);
  return header;
}

/** Parses the message after decryption. Throws Refused. */
function* parseStreamBody(queue: ByteQueue, role: StreamRole): Parse<StreamMessage> {
  const type = yield* takeByte(queue);
  if (type !== MESSAGE_TYPE.compress) return yield* parseMessage(queue, type, role);
  const plain = decompress(yield* takeValue(queue, STREAM_MESSAGE_MAX_BYTES), STREAM_MESSAGE_MAX_BYTES);
  // streams have one layer of compression; an empty message crashes memberlist before 0.6
  if (plain.length === 0) throw new Refused("short", "decompressed message is empty");
  const inflated = new ByteQueue(0, plain);
  return parseWhole(parseMessage(inflated, yield* takeByte(inflated), role));
}

/** Runs a parser whose input is complete. */
function parseWhole<T>(parse: Parse<T>): T {
  const { done, value } = parse.next();
  if (done) return value;
  throw new Refused("short", "the message ends too early");
}

function* parseMessage(queue: ByteQueue, type: number, role: StreamRole): Parse<StreamMessage> {
  if (!TYPES[role].includes(type)) throw new Refused("type", `Received invalid msgType (${type})`);
  switch (type) {
    case MESSAGE_TYPE.ping:
      return decodePing(yield* takeValue(queue));
    case MESSAGE_TYPE.ack:
      return decodeAck(yield* takeValue(queue));
    case MESSAGE_TYPE.error:
      return decodeErrorAnswer(yield* takeValue(queue));
    case MESSAGE_TYPE.user:
      return yield* parseUser(queue);
    default:
      return yield* parsePushPull(queue);
  }
}

function* parseUser(queue: ByteQueue): Parse<StreamMessage> {
  const { userMsgLen } = readStruct(yield* takeValue(queue), STRUCTS.userMsgHeader);
  const length = checkedCount("user message length", userMsgLen, STREAM_USER_MAX_BYTES);
  return { type: "user", bytes: new Uint8Array(yield* takeBytes(queue, length)) };
}

/** Each member is decoded as soon as it has arrived. */
function* parsePushPull(queue: ByteQueue): Parse<StreamMessage> {
  const header = readStruct(yield* takeValue(queue), STRUCTS.pushPullHeader);
  const count = checkedCount("number of nodes in header", header.nodes, STREAM_NODES_MAX_COUNT);
  const length = checkedCount("user state length", header.userStateLen, STREAM_USER_MAX_BYTES);
  const nodes: PushNodeState[] = [];
  for (let i = 0; i < count; i++) {
    const node = decodeNodeState(yield* takeValue(queue));
    if (node) nodes.push(node);
  }
  return { type: "pushPull", join: header.join, nodes, userState: new Uint8Array(yield* takeBytes(queue, length)) };
}

function* takeByte(queue: ByteQueue): Parse<number> {
  return (yield* takeBytes(queue, 1))[0] as number;
}

/** Returns exactly `count` bytes, as a view that is valid until the next yield. */
function* takeBytes(queue: ByteQueue, count: number): Parse<Buffer> {
  while (queue.length < count) yield;
  return queue.take(count);
}

/** Returns one MessagePack value, as a view that is valid until the next yield. */
function* takeValue(queue: ByteQueue, maxBytes = STREAM_VALUE_MAX_BYTES): Parse<Buffer> {
  const scanner = new MsgpackScanner(maxBytes);
  for (;;) {
    const length = scanner.scan(queue.peek());
    if (length !== null) return queue.take(length);
    yield;
  }
}
