import { untilAny } from "../../../core/async/deadlines.ts";
import { WAIT_MAX_MS, withinLimit } from "../../../core/async/request-limit.ts";
import { CaskError, hasCode, messageOf } from "../../../core/errors.ts";
import type { ViewNode } from "../../../dht/cluster/cluster-view.ts";
import { lastSignOfLife } from "../../../dht/peer/lenient-clock.ts";
import { DECIDE_CHANGE } from "../protocol/messages.ts";
import type { Ballot, ConditionalChange } from "../protocol/replication-protocol.ts";
import type { Condition, Verdict } from "../store/decisions.ts";
import type { KeyScope } from "../store/version-vectors.ts";
import { type Freshness, type FreshnessOptions, PATIENCE_MS } from "./freshness.ts";
import { type Link, UNRESPONSIVE_MS } from "./link.ts";
import type { Settling } from "./settling.ts";

/** The most changes in one proposal, and the most that may queue for later proposals. */
const BATCH_MAX_COUNT = 200;
const WAITING_MAX_COUNT = 10_000;

/** Upper bound of the random backoff after losing to a greater ballot. It doubles up to the second value. */
const PAUSE_MS = 100;
const PAUSE_MAX_MS = 800;

/** While a node waits for the decider, it checks at this interval that the decider still answers. */
const PROBE_EVERY_MS = 200;

export interface DeciderOptions extends FreshnessOptions {
  readonly freshness: Freshness;
  readonly settling: Settling;
  /** Adds the context that the SQLite writer thread needs to evaluate the condition. */
  readonly conditionOf: (change: ConditionalChange) => Condition;
}

interface Waiting extends PromiseWithResolvers<number> {
  readonly change: ConditionalChange;
  readonly endMs: number;
}

/**
 * Decides conditional writes by Paxos. Any voter can do so, but all nodes forward their writes to the same one, which
 * is faster than competing for ballots.
 */
export class Decider {
  private readonly options: DeciderOptions;
  private readonly waiting: Waiting[] = [];
  private running: Promise<void> | undefined;
  private pauseMs = PAUSE_MS;

  constructor(options: DeciderOptions) {
    this.options = options;
  }

  /**
   * Resolves with the number of nodes that have the change. Rejects with PRECONDITION_FAILED. After any other
   * error the change may take effect later, so it is never sent a second time.
   */
  async make(asked: Omit<ConditionalChange, "from">): Promise<number> {
    const { view } = this.options;
    await this.assertReachable();
    if (this.options.members.isLearner) await this.meetVoters();
    const change = { ...asked, from: view().self };
    const node = await this.respondingDecider();
    return node.uuid === view().self ? this.decide(change) : this.forward(change, node);
  }

  /** A learner usually talks to one voter, but needs reports from all to choose the same decider as other nodes. */
  private async meetVoters(): Promise<void> {
    const { exchange } = this.options;
    const areKnown = () => exchange.all.every((link) => link.hasAnsweredLately || link.isUnresponsive);
    if (!areKnown()) await exchange.fetchUntil(areKnown, UNRESPONSIVE_MS);
  }

  /** Retries briefly, because the nodes of a new cluster need a moment until their metadata is complete. */
  private async assertReachable(): Promise<void> {
    const { settling, exchange, members, clock } = this.options;
    const endMs = clock.nowMs() + PATIENCE_MS;
    for (;;) {
      try {
        return await settling.assertReachable("ballot");
      } catch (error) {
        const isBeginning = exchange.all.every((link) => link.hasAnsweredLately) && members.count >= members.quorum;
        if (!isBeginning || clock.nowMs() > endMs) throw error;
      }
      await clock.sleep(PAUSE_MS);
    }
  }

  /** A conditional write can't be retried on another node, so it goes only to a decider that has just answered. */
  private async respondingDecider(): Promise<ViewNode> {
    const { exchange, view, clock } = this.options;
    const endMs = clock.nowMs() + PATIENCE_MS;
    for (;;) {
      const node = this.chooseDecider();
      if (node.uuid === view().self || clock.nowMs() > endMs) return node;
      const link = exchange.link(node.uuid);
      const hasAnswered = () => clock.nowMs() < link.answeredMs + UNRESPONSIVE_MS;
      if (hasAnswered()) return node;
      const probe = link.fetch.run().catch(() => clock.sleep(PAUSE_MS));
      await untilAny(clock, PAUSE_MS, [probe], hasAnswered);
    }
  }

  /** The first node by UUID among those that have the fewest broken connections. */
  private chooseDecider(): ViewNode {
    const { members, exchange } = this.options;
    const view = this.options.view();
    const answering = exchange.all.filter((link) => link.hasAnsweredLately);
    const own = { uuid: view.self, answers: exchange.answers };
    const reports = [own, ...answering];
    // Connections to a failed node don't count. Nodes notice a failure at different times, and would disagree
    // meanwhile.
    const running = [view.self, ...members.others].filter((uuid) => reports.some(({ answers }) => answers[uuid]));
    const brokenCount = ({ uuid, answers }: Pick<Link, "uuid" | "answers">) =>
      running.filter((other) => answers[other] === false).length +
      reports.filter((report) => report.answers[uuid] === false).length;
    const isAble = members.isComplete && !members.isLearner && !exchange.incoming.mayBeNewer();
    const able = [...answering.filter((link) => link.isComplete && !link.isLate), ...(isAble ? [own] : [])];
    const [first = own] = able.sort((a, b) => brokenCount(a) - brokenCount(b) || (a.uuid < b.uuid ? -1 : 1));
    return view.node(first.uuid) as ViewNode;
  }

  private async forward(change: ConditionalChange, { uuid, baseUrl, peer }: ViewNode): Promise<number> {
    const { exchange, clock } = this.options;
    if (!peer.member) throw new CaskError("NOT_BUILT", `${baseUrl} is a node of Go Cask, which has no objects`);
    const link = exchange.link(uuid);
    const begunMs = clock.nowMs();
    const unknown = (why: string) => new CaskError("DONT_KNOW", `${baseUrl} decides about conditions, but ${why}`);
    let hasEnded = false;
    const asking = peer.member.ask(DECIDE_CHANGE, change).finally(() => {
      hasEnded = true;
    });
    while (!(await untilAny(clock, PROBE_EVERY_MS, [asking], () => hasEnded))) {
      const heardMs = Math.max(begunMs, link.answeredMs, lastSignOfLife([{ peer }]));
      if (clock.nowMs() > heardMs + PATIENCE_MS) throw unknown("does not respond");
      link.fetch.run().catch(() => undefined);
    }
    return asking.catch((error: unknown) => {
      throw hasCode(error, "PRECONDITION_FAILED") ? error : unknown(`has failed: ${messageOf(error)}`);
    });
  }

  /** Decides on this node. Resolves as `make` does. */
  async decide(change: ConditionalChange): Promise<number> {
    const { exchange, view, clock } = this.options;
    if (change.id !== null && change.from !== view().self) await exchange.fetchFrom(change.from); // the pending version
    if (this.waiting.length >= WAITING_MAX_COUNT)
      throw new CaskError("OVERLOADED", "too many conditional writes are waiting");
    const waiting = { change, endMs: clock.nowMs() + WAIT_MAX_MS / 2, ...Promise.withResolvers<number>() };
    this.waiting.push(waiting);
    this.running ??= this.decideAll();
    return withinLimit(clock, waiting.promise);
  }

  /** Finishes the proposal of a decider that has failed. */
  async finishProposal(): Promise<void> {
    if (!this.options.metastore.table.hasOpenProposal()) return;
    this.running ??= this.decideAll();
    await this.running;
  }

  private async decideAll(): Promise<void> {
    const { clock } = this.options;
    do {
      const batch = this.waiting.splice(0, BATCH_MAX_COUNT);
      const untouched = await this.decideBatch(batch).catch((error: unknown) => {
        for (const { reject } of batch) reject(error);
        return [];
      });
      const isLate = ({ endMs }: Waiting) => clock.nowMs() > endMs;
      for (const { reject } of untouched.filter(isLate)) reject(overtaken());
      this.waiting.unshift(...untouched.filter((each) => !isLate(each)));
      if (untouched.length < batch.length) this.pauseMs = PAUSE_MS;
      else if (batch.length > 0) await this.giveWay();
    } while (this.waiting.length > 0);
    this.running = undefined;
  }

  /** Called after another node took a greater ballot. Forwards waiting changes if this node should no longer decide. */
  private async giveWay(): Promise<void> {
    const { self } = this.options.view();
    const node = this.chooseDecider();
    for (const each of node.uuid === self ? [] : this.waiting.splice(0)) {
      if (each.change.isPassedOn) this.waiting.push(each);
      else each.resolve(this.forward({ ...each.change, from: self, isPassedOn: true }, node));
    }
    if (this.waiting.length > 0) await this.pause();
  }

  /** Lets another decider finish. */
  private async pause(): Promise<void> {
    const { clock, random } = this.options;
    await clock.sleep(random.next() * this.pauseMs);
    this.pauseMs = Math.min(2 * this.pauseMs, PAUSE_MAX_MS);
  }

  /** Resolves or rejects the writes of a batch. Returns those that must be evaluated again. */
  private async decideBatch(batch: readonly Waiting[]): Promise<readonly Waiting[]> {
    const { metastore, members, settling, settled, conditionOf } = this.options;
    if (settled.needsLongSearch()) await settling.shortenSearch();
    const ballot = await this.prepare();
    if (ballot === "overtaken") return batch;
    const conditions = batch.map(({ change }) => conditionOf(change));
    const { verdicts, slot } = await metastore.write("propose", conditions, ballot);
    const isOvertaken = verdicts.includes("done") && ballot && !(await this.choose(ballot));
    if (isOvertaken && !(await this.wasChosen(slot, (batch[0] as Waiting).endMs))) return batch;
    // A failed condition also depends on rows. They must be settled, or a later read could contradict the failure.
    const isSettled = verdicts.every(
      (verdict, i) => verdict !== "done" && settled.has(scopeOf(conditions[i] as Condition)),
    );
    const copies = isSettled ? members.quorum : await settling.settle("majority");
    for (const [i, verdict] of verdicts.entries()) answer(batch[i] as Waiting, verdict, copies);
    return batch.slice(verdicts.length);
  }

  /**
   * Another decider may have finished the proposal of this node, or replaced it for good. Rejects if that is unknown.
   */
  private async wasChosen(slot: number, endMs: number): Promise<boolean> {
    const { metastore, members, clock } = this.options;
    while (clock.nowMs() < endMs) {
      await this.pause();
      const isFinished = metastore.table.proposerOf(slot) !== undefined || (await this.prepare()) !== "overtaken";
      const proposer = metastore.table.proposerOf(slot);
      if (proposer !== undefined) return proposer === members.incarnation;
      if (isFinished) break;
    }
    throw overtaken();
  }

  /**
   * Paxos phase 1: a majority promises to accept no lower ballot. Also finishes any open proposal. Returns null if no
   * ballot is used, because this node is alone.
   */
  private async prepare(): Promise<Ballot | null | "overtaken"> {
    const { metastore, members, freshness, settling } = this.options;
    if (members.isLearner) return "overtaken";
    const { seat } = members;
    const isAlone = members.nodes.length === 0;
    if (!isAlone && !members.isComplete) throw new CaskError("DONT_KNOW", "this node lacks metadata: use another one");
    await settling.assertReachable(isAlone ? "majority" : "ballot");
    const ballot = isAlone ? null : await members.takeBallot();
    const counts = ({ answer, isInDoubt }: Link) => !isInDoubt && (isAlone || answer?.header.isSaved === true);
    const silent = await freshness.pull("deciding", counts);
    if (silent.length > 0) {
      throw new CaskError("DONT_KNOW", `too few nodes respond to decide; these do not: ${silent.join(", ")}`);
    }
    if (seat !== members.seat || members.delegates || (ballot && ballot !== members.ballot)) return "overtaken";
    if (!metastore.table.hasOpenProposal()) return ballot;
    if (ballot) await metastore.write("proposeAgain", ballot);
    else await metastore.write("choose", null);
    return !ballot || (await this.choose(ballot)) ? ballot : "overtaken";
  }

  /** The proposal is chosen if a majority has stored it, and none of them knew a greater ballot by then. */
  private async choose(ballot: Ballot): Promise<boolean> {
    const { metastore, members, settling } = this.options;
    await settling.settle("ballot");
    return ballot === members.ballot && metastore.write("choose", ballot);
  }
}

function answer({ resolve, reject }: Waiting, verdict: Verdict, copies: number): void {
  if (verdict === "done" || verdict === "repeated") resolve(copies);
  else if (verdict === "ended")
    reject(new CaskError("DONT_KNOW", "the upload has ended, or its bucket is being deleted: try again"));
  else if ("refusal" in verdict) reject(new CaskError("PRECONDITION_FAILED", verdict.refusal));
  else {
    const shown = verdict.etag === null ? "there is no such object" : `the object has the ETag "${verdict.etag}"`;
    reject(new CaskError("PRECONDITION_FAILED", `nothing was changed, because ${shown}`));
  }
}

function scopeOf({ bucket, name, isOfHistory = false }: Condition): KeyScope {
  return { bucket, name, hasHistory: () => isOfHistory };
}

function overtaken(): CaskError {
  return new CaskError("DONT_KNOW", "another node began to coordinate conditional writes at the same time: try again");
}
