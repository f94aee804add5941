import { isGone, type Member } from "./members.ts";
import type { SwimDependencies } from "./outbox.ts";
import { retransmitLimit } from "./timing.ts";

/** Each broadcast reaches this many members times the logarithm of their number. */
const FAN_OUT_MULT = 4;
/** Minimum time between two exchanges, each of which carries the full state. */
const SPACING_MS = 150;

/** Delivers changes to TCP-only members soon. In memberlist they wait for a push/pull. */
export class TcpBroadcast {
  private readonly options: SwimDependencies;
  private version = 0;
  private budget = 0;
  private nextMs = Number.POSITIVE_INFINITY;
  private notBeforeMs = 0;

  constructor(options: SwimDependencies) {
    this.options = options;
  }

  heard(nowMs: number): void {
    const { members, random, profile } = this.options;
    this.version++;
    this.budget = retransmitLimit(FAN_OUT_MULT, members.count);
    const soonMs = nowMs + random.next() * profile.gossipIntervalMs;
    this.nextMs = Math.max(this.notBeforeMs, Math.min(this.nextMs, soonMs));
  }

  /** The member turned out to be TCP-only, so it has missed the latest broadcasts. */
  found(member: Member, nowMs: number): void {
    member.sentVersion = -1;
    this.budget++;
    this.nextMs = Math.max(this.notBeforeMs, Math.min(this.nextMs, nowMs));
  }

  nextDueMs(): number {
    return this.nextMs;
  }

  tick(nowMs: number): void {
    if (nowMs < this.nextMs) return;
    this.nextMs = Number.POSITIVE_INFINITY;
    if (this.budget === 0) return;
    const [member] = this.options.members.pick(1, (candidate) => this.isOwed(candidate));
    if (!member) return;
    this.budget--;
    this.exchange(member);
    this.notBeforeMs = nowMs + SPACING_MS;
    this.nextMs = this.notBeforeMs;
  }

  /** Starts exchanges immediately, also with members reachable over UDP. Returns their number. */
  exchangeNow(count: number): number {
    const { members } = this.options;
    const listens = (m: Member) => m !== members.own && !isGone(m);
    const first = members.pick(count, (m) => listens(m) && m.udp === "tcpOnly");
    const others = members.pick(count - first.length, (m) => listens(m) && m.udp !== "tcpOnly");
    for (const member of [...first, ...others]) this.exchange(member);
    return first.length + others.length;
  }

  exchange(member: Member): void {
    member.sentVersion = this.version;
    this.options.outbox.add({ do: "pushPull", to: member.shown.endpoint });
  }

  private isOwed(member: Member): boolean {
    return (
      member.udp === "tcpOnly" &&
      member.sentVersion < this.version &&
      !isGone(member) &&
      member !== this.options.members.own
    );
  }
}
