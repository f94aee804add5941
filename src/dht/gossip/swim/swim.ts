import { GOSSIP_LAG_MIN_MS, MEMBERS_MAX_COUNT } from "../../../core/limits.ts";
import type { Random } from "../../../core/random.ts";
import type {
  Alive,
  Dead,
  Endpoint,
  PacketMessage,
  Ping,
  PushNodeState,
  PushPull,
  Source,
  Suspect,
} from "../wire/messages.ts";
import { BroadcastQueue } from "./broadcast-queue.ts";
import { GossipRound } from "./gossip-round.ts";
import { answerTo, IndirectProbes } from "./indirect-probes.ts";
import { isGone, type Member, Members } from "./members.ts";
import { Outbox, type SwimDependencies } from "./outbox.ts";
import { Prober } from "./probe.ts";
import { PushPullSchedule } from "./push-pull-schedule.ts";
import { StateMessages } from "./state-messages.ts";
import { HealthScore } from "./suspicion.ts";
import { TcpBroadcast } from "./tcp-broadcast.ts";
import type { Profile } from "./timing.ts";
import type { Effect, GossipMember, StreamPingOutcome } from "./types.ts";
import { checkVersions } from "./validation.ts";

export interface SwimOptions {
  readonly name: string;
  readonly endpoint: Endpoint;
  readonly meta: Uint8Array;
  readonly vsn: Uint8Array;
  readonly profile: Profile;
  readonly random: Random;
  readonly nowMs: number;
  /** Space for the parts of a packet, with a length prefix of two bytes each. */
  readonly packetBytes: number;
  readonly incarnation?: number;
  readonly graceMs?: number | undefined;
}

interface Parts extends SwimDependencies {
  readonly tcpBroadcast: TcpBroadcast;
  readonly stateMessages: StateMessages;
}

/** A node that leaves announces it in this many push/pulls, and waits for them. */
const LEAVE_EXCHANGES_COUNT = 4;
const LEAVE_LINGER_MS = 300;

/** Cluster membership compatible with hashicorp/memberlist. */
export class Swim {
  private readonly parts: Parts;
  private readonly prober: Prober;
  private readonly indirectProbes: IndirectProbes;
  private readonly gossip: GossipRound;
  private readonly schedule: PushPullSchedule;
  private seqNo: number;
  /** When the next action was due, as of the last call. */
  private plannedMs: number;
  private leaving = false;
  /** Push/pulls about the leave may be running until then. */
  private lingersUntilMs = Number.POSITIVE_INFINITY;

  constructor(options: SwimOptions) {
    const { name, endpoint, meta, vsn, profile, random, nowMs, incarnation = 1, graceMs = 0 } = options;
    const own = { name, endpoint, meta, vsn, incarnation, state: "alive", stateSinceMs: nowMs } as const;
    // A random start, so that acks for a former process do not match.
    this.seqNo = Math.floor(random.next() * 2 ** 32);
    const members = new Members(own, MEMBERS_MAX_COUNT, random);
    const queue = new BroadcastQueue(MEMBERS_MAX_COUNT);
    const healthScore = new HealthScore(profile.awarenessMaxMultiplier);
    const outbox = new Outbox({ queue, members, packetBytes: options.packetBytes });
    const asking = { source: () => this.source(), nextSeqNo: () => this.nextSeqNo() };
    const shared = { profile, random, nowMs, graceMs, members, queue, healthScore, outbox, ...asking };
    const tcpBroadcast = new TcpBroadcast(shared);
    const onChange = (atMs: number) => tcpBroadcast.heard(atMs);
    const onJoined = (member: Member, atMs: number) => {
      this.prober.joined(member);
      this.gossip.joined(member);
      if (members.count === 2) this.schedule.met(atMs);
    };
    const stateMessages = new StateMessages({ ...shared, onChange, onJoined });
    this.parts = { ...shared, tcpBroadcast, stateMessages };
    this.prober = new Prober(this.parts);
    this.indirectProbes = new IndirectProbes(shared);
    this.gossip = new GossipRound(shared);
    this.schedule = new PushPullSchedule(this.parts);
    stateMessages.introduce(nowMs);
    this.plannedMs = Math.max(nowMs, this.dueMs());
  }

  /** When `tick` must be called next. */
  nextDueMs(): number {
    return this.plannedMs;
  }

  tick(nowMs: number): Effect[] {
    const { stateMessages, tcpBroadcast } = this.parts;
    this.begin(nowMs);
    if (nowMs >= this.lingersUntilMs) this.lingersUntilMs = Number.POSITIVE_INFINITY;
    this.indirectProbes.tick(nowMs);
    if (!this.leaving) {
      stateMessages.suspicionsDue(nowMs);
      this.prober.tick(nowMs);
      this.schedule.tick(nowMs);
      tcpBroadcast.tick(nowMs);
    }
    this.gossip.tick(nowMs);
    return this.end(nowMs);
  }

  received(message: PacketMessage, from: Endpoint, nowMs: number): Effect[] {
    this.begin(nowMs);
    switch (message.type) {
      case "ping":
        this.pinged(message, from);
        break;
      case "indirectPing":
        this.indirectProbes.asked(message, from, nowMs);
        break;
      case "ack":
        if (!this.prober.acked(message.seqNo, from, nowMs)) this.indirectProbes.acked(message.seqNo);
        break;
      case "nack":
        this.prober.nacked(message.seqNo);
        break;
      case "user":
        break; // only other applications of memberlist send these
      default:
        this.onStateMessage(message, from, nowMs);
    }
    return this.end(nowMs);
  }

  streamPinged(seqNo: number, outcome: StreamPingOutcome, nowMs: number): Effect[] {
    this.begin(nowMs);
    this.prober.streamPinged(seqNo, outcome, nowMs);
    return this.end(nowMs);
  }

  /** This node's part of a push/pull. This node comes first. */
  localState(): readonly PushNodeState[] {
    const { members } = this.parts;
    const others = members.list().filter((member) => member !== members.own);
    return [members.own, ...others].map(({ shown }) => ({
      name: shown.name,
      addr: shown.endpoint.addr,
      port: shown.endpoint.port,
      meta: shown.meta.length > 0 ? shown.meta : null,
      incarnation: shown.incarnation,
      state: shown.state,
      vsn: shown.vsn,
    }));
  }

  /** Throws Refused if the protocol versions are incompatible. */
  merge(remote: PushPull, nowMs: number): Effect[] {
    checkVersions(remote.nodes);
    this.begin(nowMs);
    for (const entry of remote.nodes) this.parts.stateMessages.merge(entry, nowMs);
    return this.end(nowMs);
  }

  /** Broadcasts new metadata of this node under a higher incarnation. */
  updateMeta(meta: Uint8Array, nowMs: number): Effect[] {
    this.begin(nowMs);
    if (!this.leaving) this.parts.stateMessages.announce({ meta }, nowMs);
    return this.end(nowMs);
  }

  moveTo(endpoint: Endpoint, nowMs: number): Effect[] {
    this.begin(nowMs);
    if (!this.leaving) this.parts.stateMessages.announce({ endpoint }, nowMs);
    return this.end(nowMs);
  }

  /** Broadcasts that this node leaves. Done when `hasLeft()` returns true. */
  leave(nowMs: number): Effect[] {
    const { stateMessages, tcpBroadcast } = this.parts;
    this.begin(nowMs);
    if (!this.leaving) {
      this.leaving = true;
      stateMessages.leave(nowMs);
      this.gossip.run(nowMs);
      if (tcpBroadcast.exchangeNow(LEAVE_EXCHANGES_COUNT) > 0) this.lingersUntilMs = nowMs + LEAVE_LINGER_MS;
    }
    return this.end(nowMs);
  }

  hasLeft(): boolean {
    const { members, queue } = this.parts;
    if (!this.leaving) return false;
    const isAlone = members.list().every((member) => member === members.own || isGone(member));
    return isAlone || (!queue.has(members.own.name) && this.lingersUntilMs === Number.POSITIVE_INFINITY);
  }

  /** A stalled process hears nobody, so that time is added to all probes and suspicions. */
  lagged(lateMs: number, nowMs: number): void {
    const { healthScore, stateMessages, profile } = this.parts;
    this.plannedMs = Math.max(nowMs, this.plannedMs);
    if (!(lateMs > 0)) return;
    healthScore.apply(Math.ceil(lateMs / profile.probeIntervalMs));
    stateMessages.postpone(lateMs);
    this.prober.postpone(lateMs);
    this.indirectProbes.postpone(lateMs);
  }

  probeMs(name: string): number | null {
    return this.parts.members.get(name)?.probeMs ?? null;
  }

  own(): GossipMember {
    return this.parts.members.own.shown;
  }

  members(): readonly GossipMember[] {
    return this.parts.members.list().map((member) => member.shown);
  }

  member(name: string): GossipMember | undefined {
    return this.parts.members.get(name)?.shown;
  }

  status() {
    const { healthScore, queue, members, stateMessages } = this.parts;
    const tcpOnly = members.list().filter((member) => member.udp === "tcpOnly" && !isGone(member));
    return {
      /** 0 is good; the maximum is awarenessMaxMultiplier - 1. */
      healthScore: healthScore.score,
      queuedBroadcasts: queue.size,
      tcpOnlyMembers: tcpOnly.length,
      refused: { ...stateMessages.refused },
    };
  }

  private onStateMessage(message: Alive | Suspect | Dead, from: Endpoint, nowMs: number): void {
    const { stateMessages } = this.parts;
    if (message.type === "alive") return void stateMessages.alive(message, nowMs);
    if (message.type === "suspect") stateMessages.suspect(message, nowMs);
    else stateMessages.dead(message, nowMs);
    stateMessages.refuteTo(message, from);
  }

  /** Input may arrive before the late timer fires. */
  private begin(nowMs: number): void {
    const lateMs = nowMs - this.plannedMs;
    if (lateMs >= GOSSIP_LAG_MIN_MS) this.lagged(lateMs, nowMs);
  }

  /** Nothing is planned in the past: everything due has been done in this call. */
  private end(nowMs: number): Effect[] {
    this.plannedMs = Math.max(nowMs, this.dueMs());
    return this.parts.outbox.take();
  }

  private dueMs(): number {
    const { prober, indirectProbes, gossip, schedule, parts } = this;
    if (this.leaving) return Math.min(gossip.nextDueMs(), indirectProbes.nextDueMs(), this.lingersUntilMs);
    const all = [prober, indirectProbes, gossip, schedule, parts.stateMessages, parts.tcpBroadcast];
    return Math.min(...all.map((part) => part.nextDueMs()));
  }

  /** A ping for another name is ignored: its node has moved. An empty name matches any node. */
  isNamed(name: string): boolean {
    return name === "" || name === this.parts.members.own.name;
  }

  private pinged(ping: Ping, from: Endpoint): void {
    if (!this.isNamed(ping.node)) return;
    this.parts.outbox.send(answerTo(ping, from), ping.sourceNode, { type: "ack", seqNo: ping.seqNo, payload: null });
  }

  private source(): Required<Source> {
    const { name, endpoint } = this.parts.members.own.shown;
    return { sourceAddr: endpoint.addr, sourcePort: endpoint.port, sourceNode: name };
  }

  private nextSeqNo(): number {
    this.seqNo = (this.seqNo + 1) >>> 0;
    return this.seqNo;
  }
}
