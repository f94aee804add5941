import { hostOf } from "../wire/endpoint.ts";
import type { Endpoint, IndirectPing, Source } from "../wire/messages.ts";
import type { SwimDependencies } from "./outbox.ts";

/** Limit of pings on behalf of other members; further requests are ignored. */
const INDIRECT_PROBES_MAX_COUNT = 1_024;
/**
 * A nack is sent after this part of the probe timeout, or of the rest of the requester's interval
 * if that is shorter. memberlist waits for the whole timeout. With its LAN and WAN timing the nack
 * then arrives after the requester's verdict, and every death lowers the health score of all who
 * detect it.
 */
const NACK_AFTER_SHARE = 0.8;

interface Relay {
  readonly asker: Endpoint;
  readonly askerName: string | undefined;
  readonly askerSeqNo: number;
  /** Infinite if no nack is wanted, or once it was sent. */
  nackMs: number;
  endsMs: number;
}

/** Pings members on behalf of others. A nack shows the requester that its own network works. */
export class IndirectProbes {
  private readonly options: SwimDependencies;
  /** The pings that this node relays for others, keyed by its own sequence number. */
  private readonly pending = new Map<number, Relay>();

  constructor(options: SwimDependencies) {
    this.options = options;
  }

  asked(request: IndirectPing, from: Endpoint, nowMs: number): void {
    const { outbox, nextSeqNo, source, profile } = this.options;
    const { probeTimeoutMs, probeIntervalMs } = profile;
    const target = { addr: request.target ?? new Uint8Array(), port: request.port || source().sourcePort };
    if (hostOf(target.addr) === "" || this.pending.size >= INDIRECT_PROBES_MAX_COUNT) return;
    const seqNo = nextSeqNo();
    this.pending.set(seqNo, {
      asker: answerTo(request, from),
      askerName: request.sourceNode,
      askerSeqNo: request.seqNo,
      nackMs: request.nack
        ? nowMs + NACK_AFTER_SHARE * Math.min(probeTimeoutMs, probeIntervalMs - probeTimeoutMs)
        : Number.POSITIVE_INFINITY,
      endsMs: nowMs + probeTimeoutMs,
    });
    outbox.send(target, request.node, { type: "ping", seqNo, node: request.node, ...source() });
  }

  acked(seqNo: number): boolean {
    const relay = this.pending.get(seqNo);
    if (!relay) return false;
    this.pending.delete(seqNo);
    this.options.outbox.send(relay.asker, relay.askerName, { type: "ack", seqNo: relay.askerSeqNo, payload: null });
    return true;
  }

  tick(nowMs: number): void {
    for (const [seqNo, relay] of this.pending) {
      if (nowMs >= relay.nackMs) {
        relay.nackMs = Number.POSITIVE_INFINITY;
        this.options.outbox.send(relay.asker, relay.askerName, { type: "nack", seqNo: relay.askerSeqNo });
      }
      if (nowMs >= relay.endsMs) this.pending.delete(seqNo);
    }
  }

  nextDueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const { nackMs, endsMs } of this.pending.values()) dueMs = Math.min(dueMs, nackMs, endsMs);
    return dueMs;
  }

  postpone(ms: number): void {
    for (const relay of this.pending.values()) {
      relay.nackMs += ms;
      relay.endsMs += ms;
    }
  }
}

/** The address that the requester named for its response, or the sender's. */
export function answerTo({ sourceAddr, sourcePort }: Source, from: Endpoint): Endpoint {
  if (!sourceAddr || !sourcePort || hostOf(sourceAddr) === "") return from;
  return { addr: new Uint8Array(sourceAddr), port: sourcePort };
}
