import { sameEndpoint } from "../wire/endpoint.ts";
import type { Endpoint, PacketMessage } from "../wire/messages.ts";
import { isGone, type Member, MemberRound, maxProtocol } from "./members.ts";
import type { SwimDependencies } from "./outbox.ts";
import type { StateMessages } from "./state-messages.ts";
import type { TcpBroadcast } from "./tcp-broadcast.ts";
import { confirmationsWanted } from "./timing.ts";
import type { StreamPingOutcome } from "./types.ts";

/** Protocol versions from which members answer pings over TCP, and send nacks. */
const STREAM_PING_PROTOCOL = 3;
const NACK_PROTOCOL = 4;
/** Concurrent checks whether members that are new or answered over TCP only answer over UDP. */
const UDP_CHECKS_CONCURRENCY = 4;
/** With more members than this, new ones are not checked separately: regular probes are enough. */
const UDP_CHECKS_MAX_MEMBERS = 16;
/** A suspected member is notified this many times within the shortest suspicion timeout. */
const SUSPECT_NOTIFICATIONS = 4;
/** Limit of concurrent re-probes of suspected TCP-only members. */
const REPROBES_CONCURRENCY = 16;

/** memberlist sends nacks after a whole timeout, often just after this node's verdict. */
const NACKS_WITHIN_TIMEOUTS = 1.5;

/** `second`: another probe of a suspected TCP-only member. `udpCheck`: without a verdict. */
type ProbeKind = "regular" | "second" | "udpCheck";

interface Probe {
  readonly kind: ProbeKind;
  readonly member: Member;
  readonly seqNo: number;
  /** The member's incarnation when the probe began. A verdict applies to this one only. */
  readonly incarnation: number;
  beganMs: number;
  /** When indirect probes start, and when they have failed. */
  indirectMs: number;
  endsMs: number;
  streamPinged: boolean;
  streamAnswered: boolean;
  streamRefused: boolean;
  nacksWanted: number;
  nacks: number;
  nacksUntilMs: number;
  /** The verdict is final; `endsMs` is when the nacks are counted. */
  isDecided: boolean;
}

interface ProberOptions extends SwimDependencies {
  readonly stateMessages: StateMessages;
  readonly tcpBroadcast: TcpBroadcast;
}

/** Probes each member directly, through others and over TCP. Suspects it if none is answered. */
export class Prober {
  private readonly options: ProberOptions;
  private readonly probes = new Map<number, Probe>();
  /** There is one regular probe at a time. */
  private current: Probe | null = null;
  private readonly round: MemberRound;
  private readonly unknownUdp = new Set<Member>();
  private knownCount = 0;
  private nextMs: number;

  constructor(options: ProberOptions) {
    this.options = options;
    this.round = new MemberRound(options.members, options.random);
    this.nextMs = options.nowMs + options.random.next() * options.profile.probeIntervalMs;
  }

  joined(member: Member): void {
    this.round.joined(member);
    if (member.udp === "unknown" && this.knownCount < UDP_CHECKS_MAX_MEMBERS) this.unknownUdp.add(member);
  }

  nextDueMs(): number {
    let dueMs = this.current ? Number.POSITIVE_INFINITY : this.nextMs;
    for (const { indirectMs, endsMs } of this.probes.values()) dueMs = Math.min(dueMs, indirectMs, endsMs);
    return Math.min(dueMs, this.nextReprobeMs(), this.nextUdpCheckMs());
  }

  tick(nowMs: number): void {
    for (const probe of this.probes.values()) {
      if (nowMs >= probe.endsMs) this.end(probe, nowMs);
      else if (nowMs >= probe.indirectMs) this.probeIndirectly(probe, nowMs);
    }
    if (!this.current && nowMs >= this.nextMs) {
      this.nextMs = Math.max(this.nextMs + this.options.profile.probeIntervalMs, nowMs);
      const member = this.nextInRound(nowMs);
      if (member) this.current = this.begin("regular", member, nowMs);
    }
    if (nowMs >= this.nextReprobeMs()) this.reprobeSuspects(nowMs);
    if (nowMs >= this.nextUdpCheckMs()) this.checkUdp(nowMs);
  }

  /** Returns false if the ack belongs to no probe of this node. */
  acked(seqNo: number, from: Endpoint, nowMs: number): boolean {
    const probe = this.probes.get(seqNo);
    if (!probe) return false;
    if (sameEndpoint(from, probe.member.shown.endpoint)) this.udpAnswers(probe.member);
    if (probe.isDecided) {
      probe.nacks++; // Too late for the verdict, but as good as a nack.
      return true;
    }
    this.probes.delete(seqNo);
    probe.member.probeMs = nowMs - probe.beganMs;
    this.succeeded(probe);
    return true;
  }

  nacked(seqNo: number): void {
    const probe = this.probes.get(seqNo);
    if (probe) probe.nacks++;
  }

  streamPinged(seqNo: number, outcome: StreamPingOutcome, nowMs: number): void {
    const probe = this.probes.get(seqNo);
    if (!probe || probe.streamAnswered || probe.isDecided) return;
    if (outcome === "refused" && !probe.streamRefused) {
      probe.streamRefused = true;
      // The process has ended, so it needs no grace.
      probe.endsMs -= this.options.graceMs;
    }
    if (outcome !== "answered") return;
    probe.streamAnswered = true;
    probe.member.probeMs = nowMs - probe.beganMs;
    if (probe.kind !== "udpCheck") probe.indirectMs = Number.POSITIVE_INFINITY;
    // The probe stays open: a response over UDP may still arrive and show that the path works.
    this.succeeded(probe);
  }

  postpone(ms: number): void {
    for (const probe of this.probes.values()) {
      probe.beganMs += ms;
      probe.indirectMs += ms;
      probe.endsMs += ms;
      probe.nacksUntilMs += ms;
    }
  }

  private begin(kind: ProbeKind, member: Member, nowMs: number): Probe {
    const { profile, graceMs, nextSeqNo } = this.options;
    const lastsMs = kind === "udpCheck" ? 2 * profile.probeTimeoutMs : this.scaledIntervalMs();
    const probe: Probe = {
      kind,
      member,
      seqNo: nextSeqNo(),
      incarnation: member.shown.incarnation,
      beganMs: nowMs,
      indirectMs: nowMs + (kind === "udpCheck" ? profile.probeTimeoutMs / 2 : profile.probeTimeoutMs),
      endsMs: nowMs + lastsMs + graceMs,
      streamPinged: false,
      streamAnswered: false,
      streamRefused: false,
      nacksWanted: 0,
      nacks: 0,
      nacksUntilMs: nowMs,
      isDecided: false,
    };
    this.probes.set(probe.seqNo, probe);
    this.ping(probe);
    if (member.udp === "tcpOnly") this.pingStream(probe, nowMs);
    return probe;
  }

  private ping({ kind, member, seqNo, incarnation }: Probe): void {
    const { outbox, source, members } = this.options;
    const ping: PacketMessage = { type: "ping", seqNo, node: member.name, ...source() };
    const { name, shown } = member;
    if (kind === "udpCheck") outbox.sendTogether(member, [ping]);
    else if (shown.state === "alive") outbox.send(shown.endpoint, name, ping);
    // Sent in one packet, so that the member can refute immediately.
    else outbox.sendTogether(member, [ping, { type: "suspect", node: name, incarnation, from: members.own.name }]);
  }

  private pingStream(probe: Probe, nowMs: number): void {
    const { member, seqNo, endsMs } = probe;
    if (probe.streamPinged || maxProtocol(member) < STREAM_PING_PROTOCOL) return;
    probe.streamPinged = true;
    const { endpoint, name } = member.shown;
    this.options.outbox.add({ do: "streamPing", to: endpoint, node: name, seqNo, timeoutMs: endsMs - nowMs });
  }

  private probeIndirectly(probe: Probe, nowMs: number): void {
    probe.indirectMs = Number.POSITIVE_INFINITY;
    if (probe.kind === "udpCheck") return void this.checkUdpAgain(probe, nowMs);
    this.askRelays(probe);
    probe.nacksUntilMs = nowMs + NACKS_WITHIN_TIMEOUTS * this.options.profile.probeTimeoutMs;
    this.pingStream(probe, nowMs);
  }

  /** Sends four pings in total, so that a lossy path is not mistaken for a blocked one. */
  private checkUdpAgain(probe: Probe, nowMs: number): void {
    const { probeTimeoutMs } = this.options.profile;
    this.ping(probe);
    this.pingStream(probe, nowMs);
    if (nowMs + probeTimeoutMs / 2 < probe.endsMs) probe.indirectMs = nowMs + probeTimeoutMs / 2;
  }

  private askRelays(probe: Probe): void {
    const { members, profile, outbox, source } = this.options;
    const { member, seqNo } = probe;
    const { addr: target, port } = member.shown.endpoint;
    // a member without UDP can't relay, and its silence says nothing about this node
    const canRelay = (m: Member) =>
      m.shown.state === "alive" && m !== member && m !== members.own && m.udp !== "tcpOnly";
    for (const other of members.pick(profile.indirectChecksCount, canRelay)) {
      const nack = maxProtocol(other) >= NACK_PROTOCOL;
      if (nack) probe.nacksWanted++;
      const request = { type: "indirectPing", seqNo, target, port, node: member.name, nack, ...source() } as const;
      outbox.send(other.shown.endpoint, other.name, request);
    }
  }

  private succeeded(probe: Probe): void {
    if (this.current === probe) this.current = null;
    if (probe.kind === "udpCheck") return;
    this.options.healthScore.apply(-1);
    // A ping over UDP carries the suspicion; over TCP an exchange does.
    if (probe.member.suspicion && probe.member.udp === "tcpOnly") this.options.tcpBroadcast.exchange(probe.member);
  }

  private end(probe: Probe, nowMs: number): void {
    this.probes.delete(probe.seqNo);
    if (this.current === probe) this.current = null;
    if (probe.isDecided) this.doubtOwnHealth(probe);
    else if (probe.streamAnswered) this.udpMissed(probe, nowMs);
    else this.failed(probe, nowMs);
  }

  private failed(probe: Probe, nowMs: number): void {
    this.assumeTcpOnly(probe.member, nowMs);
    if (probe.kind === "udpCheck") return;
    if (missingNacks(probe) > 0 && nowMs < probe.nacksUntilMs) this.awaitNacks(probe);
    else this.doubtOwnHealth(probe);
    this.options.stateMessages.probeFailed(probe.member, probe.incarnation, nowMs);
  }

  /** Without nacks the fault may be this node's. A refused connection counts like a nack. */
  private doubtOwnHealth(probe: Probe): void {
    if (probe.nacksWanted > 0) this.options.healthScore.apply(missingNacks(probe));
    else if (!probe.streamRefused) this.options.healthScore.apply(1);
  }

  private awaitNacks(probe: Probe): void {
    probe.isDecided = true;
    probe.endsMs = probe.nacksUntilMs;
    this.probes.set(probe.seqNo, probe);
  }

  /** Missing nacks count as failures here: a slow node must not suspect twice before it notices. */
  private scaledIntervalMs(): number {
    let doubts = 0;
    for (const probe of this.probes.values()) if (probe.isDecided) doubts += missingNacks(probe);
    return this.options.healthScore.scale(this.options.profile.probeIntervalMs, doubts);
  }

  private udpAnswers(member: Member): void {
    if (member.udp === "unknown") this.knownCount++;
    this.unknownUdp.delete(member);
    member.udp = "answers";
  }

  private udpMissed({ kind, member }: Probe, nowMs: number): void {
    if (member.udp === "tcpOnly") return;
    if (kind !== "udpCheck")
      this.unknownUdp.add(member); // reachability is checked immediately
    else this.foundTcpOnly(member, nowMs);
  }

  /** A member may have died before its UDP was checked. If most members answer only over TCP, assume that of it too. */
  private assumeTcpOnly(member: Member, nowMs: number): void {
    const { members, profile } = this.options;
    if (member.udp !== "unknown") return;
    let answering = 0;
    let tcpOnly = 0;
    for (const other of members.list()) {
      if (other === members.own || isGone(other) || other.udp === "unknown") continue;
      if (other.udp === "tcpOnly") tcpOnly++;
      else answering++;
    }
    if (tcpOnly > 0 && answering < confirmationsWanted(profile.suspicionMult, members.count))
      this.foundTcpOnly(member, nowMs);
  }

  private foundTcpOnly(member: Member, nowMs: number): void {
    if (member.udp === "unknown") this.knownCount++;
    this.unknownUdp.delete(member);
    member.udp = "tcpOnly";
    this.options.tcpBroadcast.found(member, nowMs);
  }

  /** At the end of a round, removes members that have been dead for long. */
  private nextInRound(nowMs: number): Member | null {
    const { members, profile } = this.options;
    for (let rounds = 0; rounds < 2; rounds++) {
      const member = this.round.next((candidate) => !isGone(candidate) && candidate !== members.own);
      if (member) return member;
      members.forget(nowMs - profile.gossipToTheDeadMs);
      this.round.again();
    }
    return null;
  }

  private nextReprobeMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const { reprobeMs } of this.options.members.suspected) dueMs = Math.min(dueMs, reprobeMs);
    return dueMs;
  }

  /** Repeated until the suspicion is decided: a single lost refutation would be a false death. */
  private reprobeSuspects(nowMs: number): void {
    for (const member of this.options.members.suspected) {
      if (!member.suspicion || member.reprobeMs > nowMs) continue;
      member.reprobeMs = nowMs + member.suspicion.minMs / SUSPECT_NOTIFICATIONS;
      if (member.udp !== "tcpOnly") this.tellAccused(member);
      else if (
        this.running("second").length < REPROBES_CONCURRENCY &&
        !this.running("regular", "second").some((probe) => probe.member === member)
      ) {
        member.reprobeMs = nowMs + this.scaledIntervalMs();
        this.begin("second", member, nowMs);
      }
    }
  }

  private tellAccused(member: Member): void {
    const { name: node, shown } = member;
    const { outbox, members } = this.options;
    outbox.sendTogether(member, [{ type: "suspect", node, incarnation: shown.incarnation, from: members.own.name }]);
  }

  private running(...kinds: ProbeKind[]): readonly Probe[] {
    return [...this.probes.values()].filter(({ kind, isDecided }) => kinds.includes(kind) && !isDecided);
  }

  private nextUdpCheckMs(): number {
    return this.unknownUdp.size > 0 && this.running("udpCheck").length < UDP_CHECKS_CONCURRENCY
      ? 0
      : Number.POSITIVE_INFINITY;
  }

  private checkUdp(nowMs: number): void {
    for (const member of this.unknownUdp) {
      if (this.running("udpCheck").length >= UDP_CHECKS_CONCURRENCY) return;
      this.unknownUdp.delete(member);
      if (!isGone(member) && member.udp !== "tcpOnly") this.begin("udpCheck", member, nowMs);
    }
  }
}

function missingNacks({ nacksWanted, nacks }: Probe): number {
  return Math.max(0, nacksWanted - nacks);
}
