import { inflateLzw } from "../codec/lzw-decoder.ts";
import { MsgpackWriter } from "../codec/msgpack-writer.ts";
import { Refused } from "../codec/refused.ts";
import { readStruct, STRUCTS, type StructOf, writeStruct } from "../codec/structs.ts";
import {
  type Ack,
  type ErrorAnswer,
  MESSAGE_TYPE,
  NODE_STATES,
  type PacketMessage,
  type Ping,
  type PushNodeState,
  type PushPull,
  type StreamMessage,
} from "./messages.ts";

/** A type byte, then the Go struct as a map with the Go field names in byte order. */
export function encodeMessage(message: PacketMessage | StreamMessage): Buffer {
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE[message.type]);
  if (message.type === "user") return writer.append(message.bytes).finish();
  if (message.type === "pushPull") return writePushPull(writer, message).finish();
  if (message.type === "error")
    return writeStruct(writer, STRUCTS.error, { error: Buffer.from(message.error) }).finish();
  return writeStruct(writer, STRUCTS[message.type], message).finish();
}

/** Encodes a message for a stream. It differs for user messages only, which have a length there. */
export function encodeStreamMessage(message: StreamMessage): Buffer {
  if (message.type !== "user") return encodeMessage(message);
  const writer = new MsgpackWriter().byte(MESSAGE_TYPE.user);
  return writeStruct(writer, STRUCTS.userMsgHeader, { userMsgLen: message.bytes.length })
    .append(message.bytes)
    .finish();
}

/** A header with the counts, then the nodes, then the user state as it is. */
function writePushPull(writer: MsgpackWriter, { join, nodes, userState }: PushPull): MsgpackWriter {
  writeStruct(writer, STRUCTS.pushPullHeader, { join, nodes: nodes.length, userStateLen: userState.length });
  for (const node of nodes) {
    writeStruct(writer, STRUCTS.pushNodeState, { ...node, state: NODE_STATES.indexOf(node.state) });
  }
  return writer.append(userState);
}

/** Decodes one message of a packet. Throws Refused for everything that Go rejects or crashes on. */
export function decodeMessage(bytes: Uint8Array): PacketMessage {
  const body = bytes.subarray(1);
  switch (bytes[0]) {
    case MESSAGE_TYPE.ping:
      return decodePing(body);
    case MESSAGE_TYPE.indirectPing:
      return { type: "indirectPing", ...withoutEmptySource(readStruct(body, STRUCTS.indirectPing)) };
    case MESSAGE_TYPE.ack:
      return decodeAck(body);
    case MESSAGE_TYPE.nack:
      return { type: "nack", ...readStruct(body, STRUCTS.nack) };
    case MESSAGE_TYPE.suspect:
      return { type: "suspect", ...readStruct(body, STRUCTS.suspect) };
    case MESSAGE_TYPE.dead:
      return { type: "dead", ...readStruct(body, STRUCTS.dead) };
    case MESSAGE_TYPE.alive:
      return { type: "alive", ...withCheckedVsn(readStruct(body, STRUCTS.alive)) };
    case MESSAGE_TYPE.user:
      return { type: "user", bytes: new Uint8Array(body) };
    case undefined:
      throw new Refused("short", "missing message type byte");
    default:
      throw new Refused("type", `msg type (${bytes[0]}) not supported`);
  }
}

/** `body` has no type byte. The same applies to the functions below. */
export function decodePing(body: Uint8Array): Ping {
  return { type: "ping", ...withoutEmptySource(readStruct(body, STRUCTS.ping)) };
}

export function decodeAck(body: Uint8Array): Ack {
  return { type: "ack", ...readStruct(body, STRUCTS.ack) };
}

export function decodeErrorAnswer(body: Uint8Array): ErrorAnswer {
  return { type: "error", error: Buffer.from(readStruct(body, STRUCTS.error).error ?? []).toString("utf8") };
}

export function decodeNodeState(body: Uint8Array): PushNodeState | null {
  const node = withCheckedVsn(readStruct(body, STRUCTS.pushNodeState));
  const state = NODE_STATES[node.state];
  return state === undefined ? null : { ...node, state };
}

/** Must not be accepted or forwarded: memberlist before 0.6 expects six bytes and crashes. */
function withCheckedVsn<T extends { readonly vsn: Uint8Array | null }>(struct: T): T {
  const { vsn } = struct;
  if (vsn !== null && vsn.length > 0 && vsn.length < 6) throw new Refused("vsn", `a Vsn of ${vsn.length} bytes`);
  return struct;
}

function withoutEmptySource<T extends StructOf<typeof STRUCTS.ping>>(struct: T) {
  const { sourceAddr, sourcePort, sourceNode, ...others } = struct;
  return {
    ...others,
    ...(sourceAddr?.length ? { sourceAddr } : {}),
    ...(sourcePort ? { sourcePort } : {}),
    ...(sourceNode ? { sourceNode } : {}),
  };
}

/** The number that memberlist has for LZW. */
const LZW = 0;

/** `body` has no type byte. Throws Refused before it allocates more than `maxBytes`. */
export function decompress(body: Uint8Array, maxBytes: number): Buffer {
  const { algo, buf } = readStruct(body, STRUCTS.compress);
  if (algo !== LZW) throw new Refused("lzw", `cannot decompress unknown algorithm ${algo}`);
  return inflateLzw(buf ?? new Uint8Array(), maxBytes);
}
