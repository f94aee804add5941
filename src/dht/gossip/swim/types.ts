import type { Endpoint, NodeState } from "../wire/messages.ts";

/** The state machine has no sockets and no timers: its caller carries out these effects. */

export interface GossipMember {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly meta: Uint8Array;
  readonly vsn: Uint8Array;
  readonly incarnation: number;
  readonly state: NodeState;
  readonly stateSinceMs: number;
}

export type MemberEvent =
  /** `joined`: new, or back. `updated`: new metadata or address. `state`: any other change. */
  | { readonly kind: "joined" | "updated" | "state" | "dead" | "left"; readonly member: GossipMember }
  /** Two processes use one name. `otherMeta`: the metadata of the second one. */
  | { readonly kind: "conflict"; readonly member: GossipMember; readonly otherMeta: Uint8Array }
  /** A message calls this node dead with an incarnation that is too high to refute. */
  | { readonly kind: "unrefuted"; readonly member: GossipMember; readonly incarnation: number };

export type Effect =
  /** Send one packet with these messages. `crc`: the receiver verifies checksums. */
  | { readonly do: "packet"; readonly to: Endpoint; readonly parts: readonly Uint8Array[]; readonly crc: boolean }
  /** Ping over TCP. Pass the outcome to `Swim.streamPinged(seqNo, …)`. */
  | {
      readonly do: "streamPing";
      readonly to: Endpoint;
      readonly node: string;
      readonly seqNo: number;
      readonly timeoutMs: number;
    }
  /** Exchange the full state over TCP. */
  | { readonly do: "pushPull"; readonly to: Endpoint }
  | { readonly do: "event"; readonly event: MemberEvent };

/** `refused` counts against the member, but shows that this node's network works. */
export type StreamPingOutcome = "answered" | "refused" | "silent";
