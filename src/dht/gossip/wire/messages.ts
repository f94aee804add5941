import { CaskError } from "../../../core/errors.ts";
import { GOSSIP_METADATA_BYTES } from "../../../core/limits.ts";
import type { STRUCTS, StructOf } from "../codec/structs.ts";

/** hashicorp/memberlist's, protocol 2. `null` bytes are Go's nil, which differs from empty. */

/** `addr`: 4 or 16 bytes, exactly as the node announced them, because Go compares them. */
export interface Endpoint {
  readonly addr: Uint8Array;
  /** 16 bits. */
  readonly port: number;
}

type Message<T extends keyof typeof STRUCTS> = { readonly type: T } & Omit<StructOf<(typeof STRUCTS)[T]>, keyof Source>;

/** The requester. Empty fields are omitted on the wire. */
export interface Source {
  readonly sourceAddr?: Uint8Array;
  readonly sourcePort?: number;
  readonly sourceNode?: string;
}

export type Ping = Message<"ping"> & Source;
/** `nack`: the requester understands nacks. */
export type IndirectPing = Message<"indirectPing"> & Source;
export type Ack = Message<"ack">;
export type Nack = Message<"nack">;
export type Suspect = Message<"suspect">;
/** The member left if `from` equals `node`. */
export type Dead = Message<"dead">;
/** `vsn`: protocol min, max, current, then delegate min, max, current. */
export type Alive = Message<"alive">;

export interface User {
  readonly type: "user";
  readonly bytes: Uint8Array;
}

export type PacketMessage = Ping | IndirectPing | Ack | Nack | Suspect | Dead | Alive | User;

export type NodeState = "alive" | "suspect" | "dead" | "left";

export type PushNodeState = Omit<StructOf<typeof STRUCTS.pushNodeState>, "state"> & { readonly state: NodeState };

export interface PushPull {
  readonly type: "pushPull";
  readonly join: boolean;
  readonly nodes: readonly PushNodeState[];
  readonly userState: Uint8Array;
}

export interface ErrorAnswer {
  readonly type: "error";
  readonly error: string;
}

/** Messages in streams: one per connection and direction. */
export type StreamMessage = Ping | Ack | User | PushPull | ErrorAnswer;

/** The versions that this node announces, the same as memberlist. */
export const VSN: Uint8Array = Uint8Array.of(1, 5, 2, 0, 0, 0);
/** Limit of a member's metadata. A Go sender panics above it. */
export const META_MAX_BYTES = GOSSIP_METADATA_BYTES;

/** The first byte of every message and layer, as in memberlist's `messageType`. */
export const MESSAGE_TYPE = {
  ping: 0,
  indirectPing: 1,
  ack: 2,
  suspect: 3,
  alive: 4,
  dead: 5,
  pushPull: 6,
  compound: 7,
  user: 8,
  compress: 9,
  /** In streams only: encrypted packets have no type byte. */
  encrypt: 10,
  nack: 11,
  crc: 12,
  error: 13,
} as const;

export type MessageTypeName = keyof typeof MESSAGE_TYPE;

const NAMES = new Map(Object.entries(MESSAGE_TYPE).map(([name, type]) => [type as number, name as MessageTypeName]));

export function typeNameOf(encoded: Uint8Array): MessageTypeName {
  const name = NAMES.get(encoded[0] ?? -1);
  if (!name) throw new CaskError("INTERNAL", "a message of an unknown type");
  return name;
}

/** Indexed by the number in a push/pull, as in memberlist's `NodeStateType`. */
export const NODE_STATES: readonly NodeState[] = ["alive", "suspect", "dead", "left"];
