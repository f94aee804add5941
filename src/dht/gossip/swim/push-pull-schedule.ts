import type { Member } from "./members.ts";
import type { SwimDependencies } from "./outbox.ts";
import type { TcpBroadcast } from "./tcp-broadcast.ts";
import { pushPullScaleMs } from "./timing.ts";

/** A dead member is contacted once in this many probe intervals. */
const CALL_ON_DEAD_PROBES = 5;

/** Time from joining to the next exchange, because changes during the join may be missed. */
const AFTER_JOIN_MS = 1_000;

interface PushPullScheduleOptions extends SwimDependencies {
  readonly tcpBroadcast: TcpBroadcast;
}

/** Regular exchanges of the full state. They repair what broadcasts missed, and join partitions. */
export class PushPullSchedule {
  private readonly options: PushPullScheduleOptions;
  private nextMs: number;
  private callOnDeadMs: number;
  private afterJoinMs = Number.POSITIVE_INFINITY;

  constructor(options: PushPullScheduleOptions) {
    this.options = options;
    const { nowMs, random, profile } = options;
    this.nextMs = nowMs + (1 + random.next()) * profile.pushPullIntervalMs;
    this.callOnDeadMs = nowMs + (1 + random.next()) * this.callOnDeadEveryMs();
  }

  met(nowMs: number): void {
    this.afterJoinMs = nowMs + (0.5 + this.options.random.next()) * AFTER_JOIN_MS;
  }

  nextDueMs(): number {
    return Math.min(this.nextMs, this.callOnDeadMs, this.afterJoinMs);
  }

  tick(nowMs: number): void {
    const { members, profile } = this.options;
    if (nowMs >= this.nextMs) {
      this.nextMs = nowMs + pushPullScaleMs(profile.pushPullIntervalMs, members.count);
      this.exchangeWith((member) => member.shown.state === "alive");
    }
    if (nowMs >= this.afterJoinMs) {
      this.afterJoinMs = Number.POSITIVE_INFINITY;
      this.exchangeWith((member) => member.shown.state === "alive");
    }
    if (nowMs >= this.callOnDeadMs) {
      this.callOnDeadMs = nowMs + this.callOnDeadEveryMs();
      this.exchangeWith((member) => member.shown.state === "dead");
    }
  }

  private exchangeWith(eligible: (member: Member) => boolean): void {
    const { members, tcpBroadcast } = this.options;
    const [member] = members.pick(1, (candidate) => candidate !== members.own && eligible(candidate));
    if (member) tcpBroadcast.exchange(member);
  }

  private callOnDeadEveryMs(): number {
    return CALL_ON_DEAD_PROBES * this.options.profile.probeIntervalMs;
  }
}
