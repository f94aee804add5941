import { crc32 } from "node:zlib";
import { CaskError } from "../../../core/errors.ts";
import { KIB } from "../../../core/limits.ts";
import type { Random } from "../../../core/random.ts";
import { Refused } from "../codec/refused.ts";
import { decrypt, ENCRYPTION_OVERHEAD_BYTES, encrypt, type Keyring } from "./encryption.ts";
import { decodeMessage, decompress } from "./message-codec.ts";
import { MESSAGE_TYPE, type PacketMessage } from "./messages.ts";

/* Limits for incoming packets, checked before anything is allocated: docs/internals/decisions/030. */

/** Size of a received packet, as in memberlist. */
const PACKET_MAX_BYTES = 64 * KIB;
/** Total size of all layers of a packet after decompression. */
const PACKET_INFLATED_MAX_BYTES = 256 * KIB;
/** Nested compounds and compressions. memberlist compresses compounds. */
const PACKET_NESTING_MAX_COUNT = 8;
/** Messages in a packet. memberlist's receive queue has the same size. */
const PACKET_MESSAGES_MAX_COUNT = 1_024;
/** A compound counts its parts in one byte, and the length of each in two. */
export const COMPOUND_PARTS_MAX_COUNT = 255;
const COMPOUND_PART_MAX_BYTES = 65_535;

/** A message and its encoded length, without the layers around it. */
export interface ReadMessage {
  readonly message: PacketMessage;
  readonly bytes: number;
}

const CRC_HEADER_BYTES = 5;
const COMPOUND_HEADER_BYTES = 2;
const COMPOUND_PART_HEADER_BYTES = 2;

/** Packets authenticate nothing beside their content. */
const NOTHING = new Uint8Array();

/** In memberlist's layers: compound, checksum (if the receiver verifies it), encryption. */
export function encodePacket(
  keyring: Keyring | null,
  parts: readonly Uint8Array[],
  { crc }: { readonly crc: boolean },
  random: Random,
): Buffer {
  const [first] = parts;
  if (!first) throw new CaskError("INTERNAL", "a packet without a message");
  const message = parts.length === 1 ? first : makeCompound(parts);
  const checked = Buffer.concat(crc ? [crcHeader(message), message] : [message]);
  return keyring ? encrypt(keyring, checked, NOTHING, random) : checked;
}

/** Returns the maximum size of all layers around the messages, so that callers can fill packets. */
export function packetOverheadBytes(keyring: Keyring | null, partCount: number): number {
  const compound = partCount > 1 ? COMPOUND_HEADER_BYTES + partCount * COMPOUND_PART_HEADER_BYTES : 0;
  return (keyring ? ENCRYPTION_OVERHEAD_BYTES : 0) + CRC_HEADER_BYTES + compound;
}

/** Throws Refused. As in Go, an invalid part affects no others, unless it exceeds a `limit`. */
export function decodePacket(
  keyring: Keyring | null,
  bytes: Uint8Array,
  onRefusedPart: (refused: Refused) => void = () => undefined,
): ReadMessage[] {
  if (bytes.length > PACKET_MAX_BYTES) throw new Refused("limit", `a packet of ${bytes.length} bytes`);
  const opening = new PacketDecoding(onRefusedPart);
  opening.read(withoutCrc(keyring ? decrypt(keyring, bytes, NOTHING) : bytes), 0);
  return opening.messages;
}

function withoutCrc(message: Uint8Array): Uint8Array {
  if (message.length < CRC_HEADER_BYTES || message[0] !== MESSAGE_TYPE.crc) return message;
  const body = message.subarray(CRC_HEADER_BYTES);
  if (!crcHeader(body).equals(message.subarray(0, CRC_HEADER_BYTES)))
    throw new Refused("crc", "invalid checksum for UDP packet");
  return body;
}

function crcHeader(message: Uint8Array): Buffer {
  const header = Buffer.alloc(CRC_HEADER_BYTES);
  header[0] = MESSAGE_TYPE.crc;
  header.writeUInt32BE(crc32(message), 1);
  return header;
}

class PacketDecoding {
  readonly messages: ReadMessage[] = [];
  private readonly onRefusedPart: (refused: Refused) => void;
  private inflatedBytes = 0;
  private partsCount = 0;

  constructor(onRefusedPart: (refused: Refused) => void) {
    this.onRefusedPart = onRefusedPart;
  }

  read(message: Uint8Array, depth: number): void {
    if (depth > PACKET_NESTING_MAX_COUNT) throw new Refused("limit", "layers are nested too deep");
    if (message[0] === MESSAGE_TYPE.compound) this.readParts(message.subarray(1), depth + 1);
    else if (message[0] === MESSAGE_TYPE.compress) this.read(this.inflate(message.subarray(1)), depth + 1);
    else this.messages.push({ message: decodeMessage(message), bytes: message.length });
  }

  private readParts(body: Uint8Array, depth: number): void {
    const { parts, missingCount } = readCompound(body);
    this.partsCount += parts.length;
    if (this.partsCount > PACKET_MESSAGES_MAX_COUNT) throw new Refused("limit", "too many messages in a packet");
    for (const part of parts) this.readPart(part, depth);
    if (missingCount > 0) this.onRefusedPart(new Refused("compound", `${missingCount} truncated messages`));
  }

  private readPart(part: Uint8Array, depth: number): void {
    try {
      this.read(part, depth);
    } catch (error) {
      if (!(error instanceof Refused) || error.reason === "limit") throw error;
      this.onRefusedPart(error);
    }
  }

  private inflate(body: Uint8Array): Uint8Array {
    const plain = decompress(body, PACKET_INFLATED_MAX_BYTES - this.inflatedBytes);
    this.inflatedBytes += plain.length;
    return plain;
  }
}

/** Format: number of parts (1 byte), length of each (2 bytes), the parts. */
export function makeCompound(parts: readonly Uint8Array[]): Buffer {
  if (parts.length > COMPOUND_PARTS_MAX_COUNT) throw new CaskError("INTERNAL", `a compound of ${parts.length} parts`);
  const header = Buffer.alloc(2 + 2 * parts.length);
  header[0] = MESSAGE_TYPE.compound;
  header[1] = parts.length;
  parts.forEach(({ length }, i) => {
    if (length > COMPOUND_PART_MAX_BYTES) throw new CaskError("INTERNAL", `a compound with a part of ${length} bytes`);
    header.writeUInt16BE(length, 2 + 2 * i);
  });
  return Buffer.concat([header, ...parts]);
}

/** `bytes` has no type byte. Like Go, accepts the parts before a truncated one. */
export function readCompound(bytes: Uint8Array) {
  const count = bytes[0];
  if (count === undefined) throw new Refused("compound", "missing compound length byte");
  let start = 1 + 2 * count;
  if (bytes.length < start) throw new Refused("compound", "truncated len slice");
  const parts: Uint8Array[] = [];
  for (let i = 0; i < count; i++) {
    const length = (bytes[1 + 2 * i] as number) * 256 + (bytes[2 + 2 * i] as number);
    if (length > bytes.length - start) return { parts, missingCount: count - i };
    parts.push(bytes.subarray(start, start + length));
    start += length;
  }
  return { parts, missingCount: 0 };
}
