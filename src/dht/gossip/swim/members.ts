import type { Random } from "../../../core/random.ts";
import type { Suspicion } from "./suspicion.ts";
import type { GossipMember } from "./types.ts";

/** `shown` is replaced, never modified, so callers may keep it. */
export interface Member {
  readonly name: string;
  shown: GossipMember;
  suspicion: Suspicion | null;
  /** `tcpOnly`: answers pings over TCP, but not over UDP. Decides how broadcasts reach it. */
  udp: "unknown" | "answers" | "tcpOnly";
  /** The version of the broadcasts that it last received over TCP. */
  sentVersion: number;
  /** Round-trip time of the last successful probe, direct or indirect. */
  probeMs: number | null;
  /** While the member is suspect: when to notify or probe it again. */
  reprobeMs: number;
}

/** All known members. Limited to `maxCount`: new ones replace dead members, never live ones. */
export class Members {
  readonly own: Member;
  readonly suspected = new Set<Member>();
  private readonly byName = new Map<string, Member>();
  /** Unordered: `pick` shuffles it. */
  private readonly all: Member[] = [];
  private readonly maxCount: number;
  private readonly random: Random;

  constructor(own: GossipMember, maxCount: number, random: Random) {
    this.maxCount = maxCount;
    this.random = random;
    this.own = this.insert(own);
  }

  /** Includes this node, and dead members that are still remembered. */
  get count(): number {
    return this.all.length;
  }

  get(name: string): Member | undefined {
    return this.byName.get(name);
  }

  list(): readonly Member[] {
    return this.all;
  }

  /** Returns null if `maxCount` members are alive. */
  add(shown: GossipMember): Member | null {
    if (this.all.length >= this.maxCount && !this.removeLongestGone()) return null;
    return this.insert(shown);
  }

  pick(count: number, eligible: (member: Member) => boolean): Member[] {
    const picked: Member[] = [];
    for (let i = 0; i < this.all.length && picked.length < count; i++) {
      const j = i + Math.floor(this.random.next() * (this.all.length - i));
      const member = this.all[j] as Member;
      this.all[j] = this.all[i] as Member;
      this.all[i] = member;
      if (eligible(member)) picked.push(member);
    }
    return picked;
  }

  /** Removes members that have been dead or left since before `ms`. */
  forget(ms: number): void {
    for (const member of this.gone()) if (member.shown.stateSinceMs < ms) this.remove(member);
  }

  private insert(shown: GossipMember): Member {
    const member: Member = {
      name: shown.name,
      shown,
      suspicion: null,
      udp: "unknown",
      sentVersion: -1,
      probeMs: null,
      reprobeMs: 0,
    };
    this.byName.set(shown.name, member);
    this.all.push(member);
    return member;
  }

  private removeLongestGone(): boolean {
    const [longest] = this.gone().sort((a, b) => a.shown.stateSinceMs - b.shown.stateSinceMs);
    if (longest) this.remove(longest);
    return longest !== undefined;
  }

  private gone(): Member[] {
    return this.all.filter((member) => isGone(member) && member !== this.own);
  }

  private remove(member: Member): void {
    this.byName.delete(member.name);
    this.suspected.delete(member);
    this.all.splice(this.all.indexOf(member), 1);
  }
}

export function isGone(member: Member): boolean {
  return member.shown.state === "dead" || member.shown.state === "left";
}

/** The newest protocol version that the member understands. */
export function maxProtocol(member: Member): number {
  return member.shown.vsn[1] ?? 0;
}

/** Iterates over all members in an order that is shuffled for each round. */
export class MemberRound {
  private readonly members: Members;
  private readonly random: Random;
  /** The rest of the round; the last element is next. */
  private ahead: Member[] = [];

  constructor(members: Members, random: Random) {
    this.members = members;
    this.random = random;
  }

  /** A new member is probed in the current round already. */
  joined(member: Member): void {
    const place = Math.floor(this.random.next() * (this.ahead.length + 1));
    if (!this.ahead.includes(member)) this.ahead.splice(place, 0, member);
  }

  next(eligible: (member: Member) => boolean): Member | null {
    for (let member = this.ahead.pop(); member; member = this.ahead.pop())
      if (this.members.get(member.name) === member && eligible(member)) return member;
    return null;
  }

  again(): void {
    this.ahead = this.members.pick(this.members.count, (member) => member !== this.members.own);
  }
}
