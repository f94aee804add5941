import { type Member, MemberRound } from "./members.ts";
import type { SwimDependencies } from "./outbox.ts";

/** Sends waiting broadcasts to a few members in every interval. Idle while there are none. */
export class GossipRound {
  private readonly options: SwimDependencies;
  private readonly round: MemberRound;
  private nextMs: number;

  constructor(options: SwimDependencies) {
    this.options = options;
    this.round = new MemberRound(options.members, options.random);
    this.nextMs = options.nowMs + options.random.next() * options.profile.gossipIntervalMs;
  }

  joined(member: Member): void {
    this.round.joined(member);
  }

  nextDueMs(): number {
    return this.options.queue.size > 0 ? this.nextMs : Number.POSITIVE_INFINITY;
  }

  tick(nowMs: number): void {
    if (nowMs >= this.nextDueMs()) this.run(nowMs);
  }

  run(nowMs: number): void {
    const { members, outbox, profile, queue } = this.options;
    this.nextMs = nowMs + profile.gossipIntervalMs;
    // Recently dead members are included, so that a member that is alive can refute its death.
    const listens = (member: Member) =>
      member !== members.own &&
      (member.shown.state === "alive" ||
        member.shown.state === "suspect" ||
        (member.shown.state === "dead" && nowMs - member.shown.stateSinceMs <= profile.gossipToTheDeadMs));
    const recipients = [...this.nextRecipients(profile.gossipNodesCount, listens)].filter((member) =>
      outbox.sendNews(member),
    );
    // Nobody is left to inform: a node that joins later gets the full state anyway.
    if (recipients.length === 0) queue.clear();
  }

  /** Takes members in turn. memberlist draws them at random, which can miss one of a few. */
  private nextRecipients(count: number, eligible: (member: Member) => boolean): Set<Member> {
    const chosen = new Set<Member>();
    for (let rounds = 0; rounds < 2 && chosen.size < count; rounds++) {
      if (rounds > 0) this.round.again();
      const isNew = (member: Member) => eligible(member) && !chosen.has(member);
      for (let member = this.round.next(isNew); member; member = this.round.next(isNew)) {
        chosen.add(member);
        if (chosen.size === count) break;
      }
    }
    return chosen;
  }
}
