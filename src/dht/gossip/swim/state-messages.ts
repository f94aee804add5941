import { encodeMessage } from "../wire/message-codec.ts";
import type { Alive, Dead, Endpoint, NodeState, PushNodeState, Suspect } from "../wire/messages.ts";
import { isGone, type Member } from "./members.ts";
import type { SwimDependencies } from "./outbox.ts";
import { Suspicion } from "./suspicion.ts";
import { confirmationsWanted, suspicionTimeoutMs } from "./timing.ts";
import type { GossipMember } from "./types.ts";
import { aliveProblem, INCARNATION_MAX, sameBytes, trimmedVsn } from "./validation.ts";

/**
 * After this time another address may take a dead member's name, as a restarted container does. Delayed messages about
 * its former process have expired by then. Go nodes wait until they have removed the member.
 */
const DEAD_RECLAIM_MS = 1_000;

interface StateMessagesOptions extends SwimDependencies {
  readonly onChange: (nowMs: number) => void;
  readonly onJoined: (member: Member, nowMs: number) => void;
}

/** Applies state messages to the members, by incarnation, and broadcasts those it accepts. */
export class StateMessages {
  private readonly options: StateMessagesOptions;
  /** Rejected messages by reason, from a fixed list. */
  readonly refused: Record<string, number> = {};
  private leaving = false;

  constructor(options: StateMessagesOptions) {
    this.options = options;
  }

  alive(message: Alive, nowMs: number): void {
    const { members, outbox } = this.options;
    if (message.node === members.own.name && this.leaving) return;
    const problem = aliveProblem(message);
    if (problem) return void this.refuse(problem);
    // Old nodes send port 0. Like memberlist, assume that they listen on this node's port.
    const named = message.port === 0 ? { ...message, port: members.own.shown.endpoint.port } : message;
    const known = members.get(message.node);
    if (!known) return void this.firstSeen(named, nowMs);
    const moved = !sameBytes(named.addr, known.shown.endpoint.addr) || named.port !== known.shown.endpoint.port;
    if (moved && !canReclaim(known, nowMs)) {
      outbox.emit({ kind: "conflict", member: known.shown, otherMeta: new Uint8Array(named.meta ?? []) });
    } else if (known === members.own) this.aliveAboutUs(named, nowMs);
    else if (moved || named.incarnation > known.shown.incarnation) this.believeAlive(known, named, nowMs);
  }

  /** The member that suspects this node may miss the broadcast, so it is told directly. */
  refuteTo(message: Suspect | Dead, from: Endpoint): void {
    const { shown } = this.options.members.own;
    if (shown.state !== "alive" || message.node !== shown.name || message.incarnation >= shown.incarnation) return;
    this.options.outbox.sendBare(from, aliveOf(shown));
  }

  suspect(message: Suspect, nowMs: number): void {
    const { members } = this.options;
    const member = members.get(message.node);
    if (!member || message.incarnation < member.shown.incarnation) return;
    if (message.incarnation > INCARNATION_MAX) return void this.refuse("incarnation");
    if (member.suspicion) {
      if (member.suspicion.confirm(message.from)) this.broadcast(message, nowMs);
      return;
    }
    if (member.shown.state !== "alive") return;
    if (member === members.own) return void this.refute(message.incarnation, nowMs);
    this.broadcast(message, nowMs);
    member.suspicion = this.newSuspicion(message.from, nowMs);
    member.reprobeMs = nowMs;
    members.suspected.add(member);
    this.change(member, "suspect", message.incarnation, nowMs);
    this.options.outbox.emit({ kind: "state", member: member.shown });
  }

  /**
   * A push/pull does not name the suspecting member, so the suspicions of others do not confirm
   * that of a TCP-only member. Each further failed probe does: docs/internals/decisions/041.
   */
  probeFailed(member: Member, incarnation: number, nowMs: number): void {
    const own = this.options.members.own.name;
    const { suspicion } = member;
    if (suspicion && member.udp === "tcpOnly" && incarnation >= member.shown.incarnation)
      suspicion.confirm(`${own}/${suspicion.confirmations}`);
    else this.suspect({ type: "suspect", node: member.name, incarnation, from: own }, nowMs);
  }

  dead(message: Dead, nowMs: number): void {
    const { members, outbox } = this.options;
    const member = members.get(message.node);
    if (!member || message.incarnation < member.shown.incarnation) return;
    if (message.incarnation > INCARNATION_MAX) return void this.refuse("incarnation");
    this.noLongerSuspected(member);
    if (isGone(member)) return;
    if (member === members.own && !this.leaving) return void this.refute(message.incarnation, nowMs);
    this.broadcast(message, nowMs);
    const left = message.from === message.node;
    this.change(member, left ? "left" : "dead", message.incarnation, nowMs);
    outbox.emit({ kind: left ? "left" : "dead", member: member.shown });
  }

  /** A "dead" entry only starts a suspicion: the member may be reachable from here. */
  merge(entry: PushNodeState, nowMs: number): void {
    const { name: node, incarnation } = entry;
    const { members } = this.options;
    const from = members.own.name;
    const known = members.get(node);
    if (known && known !== members.own && isUnchanged(entry, known)) return;
    if (entry.state === "alive") this.alive({ ...entry, type: "alive", node }, nowMs);
    else if (entry.state === "left") this.dead({ type: "dead", node, incarnation, from: node }, nowMs);
    else this.suspect({ type: "suspect", node, incarnation, from }, nowMs);
  }

  suspicionsDue(nowMs: number): void {
    const from = this.options.members.own.name;
    for (const member of [...this.options.members.suspected]) {
      if (!member.suspicion || member.suspicion.dueMs() > nowMs) continue;
      this.dead({ type: "dead", node: member.name, incarnation: member.shown.incarnation, from }, nowMs);
    }
  }

  nextDueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const { suspicion } of this.options.members.suspected) dueMs = Math.min(dueMs, suspicion?.dueMs() ?? dueMs);
    return dueMs;
  }

  postpone(ms: number): void {
    for (const { suspicion } of this.options.members.suspected) suspicion?.postpone(ms);
  }

  /** Broadcasts this node's state under the next incarnation. */
  announce(change: Partial<Pick<GossipMember, "meta" | "endpoint">>, nowMs: number): void {
    const { own } = this.options.members;
    const incarnation = own.shown.incarnation + 1;
    if (incarnation > INCARNATION_MAX) return void this.incarnationsUsedUp(incarnation);
    own.shown = { ...own.shown, ...change, incarnation };
    this.broadcast(aliveOf(own.shown), nowMs);
    this.options.outbox.emit({ kind: "updated", member: own.shown });
  }

  introduce(nowMs: number): void {
    this.broadcast(aliveOf(this.options.members.own.shown), nowMs);
  }

  leave(nowMs: number): void {
    const { own } = this.options.members;
    this.leaving = true;
    this.dead({ type: "dead", node: own.name, incarnation: own.shown.incarnation, from: own.name }, nowMs);
  }

  private firstSeen(message: Alive, nowMs: number): void {
    if (message.incarnation === 0) return; // Invalid: a member's own incarnations begin at 1.
    const { members } = this.options;
    const member = members.add(memberOf(message, nowMs));
    if (!member) return void this.refuse("members");
    this.broadcast(message, nowMs);
    this.options.onJoined(member, nowMs);
    this.options.outbox.emit({ kind: "joined", member: member.shown });
  }

  private believeAlive(member: Member, message: Alive, nowMs: number): void {
    const before = member.shown;
    this.noLongerSuspected(member);
    this.broadcast(message, nowMs);
    const now = memberOf(message, nowMs);
    member.shown = before.state === "alive" ? { ...now, stateSinceMs: before.stateSinceMs } : now;
    const { outbox } = this.options;
    if (before.state === "dead" || before.state === "left") {
      member.udp = "unknown";
      this.options.onJoined(member, nowMs);
      outbox.emit({ kind: "joined", member: member.shown });
      return;
    }
    if (before.state === "suspect") outbox.emit({ kind: "state", member: member.shown });
    if (!sameBytes(before.meta, now.meta)) outbox.emit({ kind: "updated", member: member.shown });
  }

  private aliveAboutUs(message: Alive, nowMs: number): void {
    const { shown } = this.options.members.own;
    if (message.incarnation < shown.incarnation) return;
    const same =
      sameBytes(message.meta, shown.meta) && sameBytes(message.vsn?.subarray(0, shown.vsn.length), shown.vsn);
    if (message.incarnation === shown.incarnation && same) return;
    this.refute(message.incarnation, nowMs);
  }

  /** Raises the incarnation above the accused one. Nobody would accept 0, so it never wraps. */
  private refute(accused: number, nowMs: number): void {
    const { own } = this.options.members;
    const incarnation = Math.max(own.shown.incarnation, accused) + 1;
    if (incarnation > INCARNATION_MAX) return void this.incarnationsUsedUp(incarnation);
    own.shown = { ...own.shown, incarnation };
    this.options.healthScore.apply(1);
    this.broadcast(aliveOf(own.shown), nowMs);
  }

  private incarnationsUsedUp(incarnation: number): void {
    this.refuse("incarnation");
    this.options.outbox.emit({ kind: "unrefuted", member: this.options.members.own.shown, incarnation });
  }

  private newSuspicion(from: string, nowMs: number): Suspicion {
    const { suspicionMult, suspicionMaxTimeoutMult, probeIntervalMs } = this.options.profile;
    const n = this.options.members.count;
    const minMs = suspicionTimeoutMs(suspicionMult, n, probeIntervalMs);
    const maxMs = suspicionMaxTimeoutMult * minMs;
    return new Suspicion({ from, wanted: confirmationsWanted(suspicionMult, n), minMs, maxMs, nowMs });
  }

  private noLongerSuspected(member: Member): void {
    member.suspicion = null;
    this.options.members.suspected.delete(member);
  }

  private change(member: Member, state: NodeState, incarnation: number, nowMs: number): void {
    member.shown = { ...member.shown, state, incarnation, stateSinceMs: nowMs };
  }

  private broadcast(message: Alive | Suspect | Dead, nowMs: number): void {
    // not sent back to its member, which would be a quarter of the traffic of five nodes
    this.options.queue.add(message.node, encodeMessage(message), message.type === "alive" ? message.node : null);
    this.options.onChange(nowMs);
  }

  private refuse(reason: string): void {
    this.refused[reason] = (this.refused[reason] ?? 0) + 1;
  }
}

/** True if the entry only repeats what is known, as most entries do. */
function isUnchanged({ state, incarnation, addr, port }: PushNodeState, { shown }: Member): boolean {
  if (state !== "alive" || incarnation > shown.incarnation) return false;
  return port === shown.endpoint.port && sameBytes(addr, shown.endpoint.addr);
}

/** Copies the fields, because the message may be a view of a whole packet. */
function memberOf(message: Alive, nowMs: number): GossipMember {
  return {
    name: message.node,
    endpoint: { addr: new Uint8Array(message.addr ?? []), port: message.port },
    meta: new Uint8Array(message.meta ?? []),
    vsn: trimmedVsn(message.vsn),
    incarnation: message.incarnation,
    state: "alive",
    stateSinceMs: nowMs,
  };
}

function aliveOf({ name, endpoint, meta, vsn, incarnation }: GossipMember): Alive {
  return { type: "alive", node: name, ...endpoint, meta: meta.length > 0 ? meta : null, vsn, incarnation };
}

/** Whether another address may use the name. It is a UUID, so its next user is the same node. */
function canReclaim({ shown }: Member, nowMs: number): boolean {
  if (shown.state === "left") return true;
  return shown.state === "dead" && nowMs - shown.stateSinceMs >= DEAD_RECLAIM_MS;
}
