import type { Random } from "../../../core/random.ts";
import { encodeMessage } from "../wire/message-codec.ts";
import type { Endpoint, PacketMessage, Source } from "../wire/messages.ts";
import type { BroadcastQueue } from "./broadcast-queue.ts";
import { type Member, type Members, maxProtocol } from "./members.ts";
import type { HealthScore } from "./suspicion.ts";
import { type Profile, retransmitLimit } from "./timing.ts";
import type { Effect, MemberEvent } from "./types.ts";

/** Length prefix of each part of a compound message. */
const PART_OVERHEAD_BYTES = 2;
/** A compound message counts its parts in one byte. */
const PARTS_MAX_COUNT = 255;
/** With 2, as in memberlist's local profile, broadcasts often miss a member of a small cluster. */
const RETRANSMIT_MULT = 4;
/** Members verify checksums from this protocol version on. */
const CRC_PROTOCOL = 5;

/** What the parts of the state machine share. */
export interface SwimDependencies {
  readonly profile: Profile;
  readonly random: Random;
  /** When the node started. */
  readonly nowMs: number;
  /** A probe waits this much longer for a member that may only be stalled. See `withGrace`. */
  readonly graceMs: number;
  readonly members: Members;
  readonly queue: BroadcastQueue;
  readonly healthScore: HealthScore;
  readonly outbox: Outbox;
  /** Describes this node in its pings. */
  readonly source: () => Required<Source>;
  readonly nextSeqNo: () => number;
}

interface OutboxOptions extends Pick<SwimDependencies, "queue" | "members"> {
  /** For all parts of a packet, including a length prefix of two bytes each. */
  readonly packetBytes: number;
}

/** Collects the effects of one call. Broadcasts are piggybacked on packets. */
export class Outbox {
  private readonly options: OutboxOptions;
  private effects: Effect[] = [];

  constructor(options: OutboxOptions) {
    this.options = options;
  }

  take(): Effect[] {
    const { effects } = this;
    this.effects = [];
    return effects;
  }

  add(effect: Effect): void {
    this.effects.push(effect);
  }

  emit(event: MemberEvent): void {
    this.effects.push({ do: "event", event });
  }

  /** Adds as many broadcasts as fit. `name`: the receiver, if known. */
  send(to: Endpoint, name: string | undefined, message: PacketMessage): void {
    const first = encodeMessage(message);
    const parts = [first, ...this.news(this.options.packetBytes - first.length - PART_OVERHEAD_BYTES, name)];
    this.effects.push({ do: "packet", to, parts, crc: false });
  }

  sendBare(to: Endpoint, message: PacketMessage): void {
    this.effects.push({ do: "packet", to, parts: [encodeMessage(message)], crc: false });
  }

  sendTogether(member: Member, messages: readonly PacketMessage[]): void {
    this.packetTo(member, messages.map(encodeMessage));
  }

  /** Sends only broadcasts. Returns false if there are none. */
  sendNews(member: Member): boolean {
    const parts = this.news(this.options.packetBytes, member.name);
    if (parts.length > 0) this.packetTo(member, parts);
    return parts.length > 0;
  }

  private packetTo(member: Member, parts: readonly Uint8Array[]): void {
    const crc = maxProtocol(member) >= CRC_PROTOCOL;
    this.effects.push({ do: "packet", to: member.shown.endpoint, parts, crc });
  }

  private news(bytes: number, to: string | undefined): Uint8Array[] {
    const { queue, members } = this.options;
    if (queue.size === 0) return [];
    const sendsMax = retransmitLimit(RETRANSMIT_MULT, members.count);
    return queue.take({ bytes, overheadBytes: PART_OVERHEAD_BYTES, maxCount: PARTS_MAX_COUNT - 1, sendsMax, to });
  }
}
