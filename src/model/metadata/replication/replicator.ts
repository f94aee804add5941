import { untilAny } from "../../../core/async/deadlines.ts";
import { CaskError } from "../../../core/errors.ts";
import { SIGNATURE_SKEW_MAX_MS } from "../../../core/limits.ts";
import type { Random } from "../../../core/random.ts";
import type { Services } from "../../../core/services.ts";
import type { ClusterView, ViewNode } from "../../../dht/cluster/cluster-view.ts";
import type { StaleReads } from "../object-version.ts";
import { type ConditionalChange, covers, type Vector } from "../protocol/replication-protocol.ts";
import { isStrictQuorum, type PullScope } from "../quorums.ts";
import { MARKS } from "../store/bucket-deletions.ts";
import type { ClockView } from "../store/cluster-clock.ts";
import type { Listing } from "../store/lists.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { sumInSteps } from "../store/steps.ts";
import { Decider, type DeciderOptions } from "./decider.ts";
import { Delegation } from "./delegation.ts";
import { Exchange, type ExchangeHooks } from "./exchange.ts";
import { Freshness, PATIENCE_MS } from "./freshness.ts";
import type { IncomingOptions } from "./incoming-changes.ts";
import { laggingVoters } from "./lagging-voters.ts";
import type { Link } from "./link.ts";
import { Members, type MembersOptions } from "./members.ts";
import type { PeerSpeedsOptions } from "./peer-speeds.ts";
import { type Query, type ReadOptions, Reads } from "./reads.ts";
import { askPeers, type Question } from "./remote-reads.ts";
import { pendingResignation } from "./resignation.ts";
import { Rounds, type RoundsOptions } from "./rounds.ts";
import { Settled } from "./settled.ts";
import { Settling } from "./settling.ts";
import { type Need, Sync } from "./sync-state.ts";

/** The dashboard and `/readyz` mention stale answers for this time. */
const STALE_SHOWN_MS = 60_000;

/** How long, and at which interval, `exchangeWithRunning` tries a node that gossip reports as running. */
const EXCHANGE_MAX_MS = 5_000;
const EXCHANGE_RETRY_MS = 200;

export interface ReplicatorOptions
  extends MembersOptions,
    ExchangeHooks,
    IncomingOptions,
    PeerSpeedsOptions,
    Pick<DeciderOptions, "conditionOf">,
    Pick<RoundsOptions, "spareSeriesCount"> {
  readonly metastore: MetadataStore;
  readonly staleReads: StaleReads;
}

/** What the layers above need to work with the cluster's metadata. */
export interface MetadataServices extends Services {
  readonly metastore: MetadataStore;
  readonly replicator: Replicator;
  readonly view: () => ClusterView;
  readonly random: Random;
}

/** What must happen before a change is stored. */
export interface Preparation {
  /**
   * - `current`: this node has every acknowledged change. Otherwise the change is refused with DONT_KNOW.
   * - `order`: the same, except with a low quorum and CASK_STALE_READS=always. Clocks then order the change.
   * - `nothing`: no earlier change can matter, as for a unique object key. With CASK_STALE_READS=never, it means
   *   `current`.
   * - `decider`: the change has a condition.
   */
  readonly needs: "current" | "order" | "nothing" | "decider";
  /** The caller replicates object data between `begin` and `admit`, which may take long. */
  readonly hasBytes?: boolean;
}

/** The keys of all marks that this node knows. */
interface Marks {
  readonly keys: readonly string[];
}

/** A write whose read barrier has been started. */
export interface Begun extends Preparation {
  readonly begunMs: number;
  readonly marks: Marks;
  readonly silent: Promise<readonly string[]>;
  /** True until `silent` has a result. */
  readonly isRunning: boolean;
}

/** What a change may rely on. */
export interface Known {
  /** Nodes that may have acknowledged changes which this one lacks. */
  readonly silent: readonly string[];
}

export interface Write extends Pick<Preparation, "needs"> {
  /** Stores the rows on this node. */
  readonly store?: (known: Known) => Promise<unknown>;
  /**
   * How many nodes must store the change, by default CASK_WRITE_QUORUM. `majority` also needs more than half of the
   * members. With 1, the change is not settled.
   */
  readonly quorum?: 1 | "majority" | undefined;
}

/**
 * Settles existing rows before a response that depends on them, such as "it exists already". The request that stored
 * them may have failed, leaving them on too few nodes.
 */
export const NO_CHANGE: Write = { needs: "nothing" };

/** The entry point to replicated metadata. `read`, `write`, `decide` and `pull` choose which nodes to ask. */
export class Replicator {
  /** CASK_STALE_READS, which may change. */
  staleReads: StaleReads;
  /** The exchange, the decider and the rounds are public for the node's routes and workers. */
  readonly exchange: Exchange;
  readonly decider: Decider;
  readonly rounds: Rounds;
  private readonly options: ReplicatorOptions;
  private readonly sync: Sync;
  private readonly members: Members;
  private readonly settled: Settled;
  private readonly freshness: Freshness;
  private readonly delegation: Delegation;
  private readonly settling: Settling;
  private readonly reads: Reads;
  private readonly marks: () => Marks;
  private started: Promise<unknown> | undefined;

  constructor(options: ReplicatorOptions) {
    this.options = options;
    this.staleReads = options.staleReads;
    const { records } = options.metastore;
    this.marks = records.cached(() => ({ keys: [...records.allKeys(MARKS)] }));
    this.members = new Members(options);
    this.settled = new Settled(options.metastore, this.members);

    // Messages to and from single peers.
    const peerOptions = { ...options, members: this.members, settled: this.settled };
    this.exchange = new Exchange(peerOptions, {
      readBarrier: (isOften) => this.readBarrierForLearner(isOften),
      settle: () => this.settling.settle("majority"),
    });
    this.delegation = new Delegation({ ...peerOptions, exchange: this.exchange, isBusy: () => this.rounds.isBusy });

    // Read and write quorums.
    const quorumOptions = this.quorumOptions();
    this.freshness = new Freshness(quorumOptions);
    const isStrict = () => {
      const { needsMajority, writeQuorum } = this.members;
      return isStrictQuorum({ needsMajority, writeQuorum, staleReads: this.staleReads });
    };
    this.settling = new Settling({ ...quorumOptions, isStrict });
    this.sync = new Sync({ ...quorumOptions, freshness: this.freshness });

    // The operations that use these quorums.
    const operationOptions = { ...quorumOptions, freshness: this.freshness, settling: this.settling, sync: this.sync };
    this.rounds = new Rounds(operationOptions);
    this.decider = new Decider(operationOptions);
    this.reads = new Reads({ ...operationOptions, staleReads: () => this.staleReads });
  }

  private quorumOptions() {
    const { members, settled, exchange, delegation } = this;
    return { ...this.options, members, settled, exchange, delegation };
  }

  private async readBarrierForLearner(isOften: boolean): Promise<boolean> {
    if (isOften) this.rounds.noteUse();
    const silentNodes = await this.freshness.readBarrier();
    return silentNodes.length === 0 && (await this.freshness.withoutDoubters()).length === 0;
  }

  /** The nodes whose clocks make up the cluster time. */
  get clockView(): ClockView {
    return this.members.clockView;
  }

  /** Resolves with what a drain of this node waits for, or null. */
  pendingResignation(): Promise<string | null> {
    return pendingResignation(this.quorumOptions());
  }

  /** See `laggingVoters`. */
  lagging(cutoffMs: number, patienceMs: number): Promise<string[]> {
    const { freshness, sync } = this;
    return laggingVoters({ ...this.quorumOptions(), freshness, sync }, cutoffMs, patienceMs);
  }

  /** Runs a query once the local metadata has every acknowledged change. Rejects with DONT_KNOW. */
  async read<T>(query: Query<T>, options: ReadOptions<T> = {}): Promise<T> {
    this.rounds.noteUse();
    const marks = this.marks();
    const result = await this.reads.read(query, options);
    this.assertNoNewMark(marks);
    return result;
  }

  /**
   * A request is authorized before its read barrier. Writers of a policy wait for the other nodes, so that is enough.
   * But the restrictions of a deleted bucket return without any writer, in the same pull that brings the object which
   * they protect (`store/bucket-deletions.ts`). A request that was waiting for that pull must begin again.
   */
  private assertNoNewMark(before: Marks): void {
    if (this.marks().keys.every((key) => before.keys.includes(key))) return;
    throw new CaskError("DONT_KNOW", "a deleted bucket has just got its restrictions back: try again");
  }

  /**
   * Resolves with the number of nodes that have the change, when it is settled. Rejects with TOO_FEW_COPIES or
   * DONT_KNOW; the change may then take effect later.
   */
  async write({ store, quorum, needs }: Write): Promise<number> {
    const { members, exchange } = this;
    const { metastore } = this.options;
    const recordChangesBefore = metastore.recordChanges;
    // Nodes read settings, access keys and the build cache without a read barrier, so learners must be told of them.
    const mustReachLearners = () => {
      if (store) return metastore.recordChanges !== recordChangesBefore;
      return quorum !== undefined;
    };

    if (quorum === 1) {
      await store?.({ silent: [] });
      const recipients = mustReachLearners() ? exchange.everyone : exchange.all;
      return this.settling.spread(recipients);
    }

    if (store) {
      const begun = await this.begin({ needs });
      const known = await this.admit(begun, quorum);
      await store(known);
    } else {
      // The rows are stored already, so they need no read barrier, only a quorum that can settle them.
      await this.settling.assertReachable(quorum ?? "quorum");
      this.assertOrdered({ silent: [] }, { needs });
      await this.members.saveOwnQuorum();
    }

    const copies = await this.settle(quorum);
    if (members.learners.length === 0 || !mustReachLearners()) return copies;
    const copiesWithLearners = await this.settling.spread(exchange.everyone);
    return Math.max(copies, copiesWithLearners);
  }

  /** A conditional `write`. Rejects with PRECONDITION_FAILED unless the current version is the expected one. */
  async decide(change: Omit<ConditionalChange, "from">): Promise<number> {
    await this.admit(await this.begin({ needs: "decider" }));
    return this.propose(change);
  }

  /** The first step of `write` and `decide`. An upload calls the steps itself, and stores its data after this one. */
  async begin({ needs, hasBytes = false }: Preparation): Promise<Begun> {
    const { exchange, rounds, freshness } = this;
    const { metastore } = this.options;
    rounds.noteUse();
    const marks = this.marks();
    await this.awaitSettings();
    const knowsTime = () => metastore.clock.newMs() !== null;
    if (!knowsTime() && !this.members.isQuorumLow) await exchange.fetchUntil(knowsTime, freshness.patienceMs);
    if (metastore.clock.disagreeingMs()) await this.compareClocks();
    return this.startBarrier({ needs, hasBytes, marks });
  }

  /**
   * A write needs its bucket's settings and the cluster time, which a node may lack if it has just started or has a
   * backlog. Rejects with DONT_KNOW if the backlog takes too long.
   */
  async awaitSettings(): Promise<void> {
    this.started ??= this.freshness.readBarrier();
    await this.started;
    await this.exchange.incoming.afterLongAnswers(() => this.freshness.pull("all"));
  }

  /** Starts the read barrier of a write again, unless it is still running. */
  renew(begun: Begun): Begun {
    return begun.isRunning ? begun : this.startBarrier(begun);
  }

  private startBarrier({ needs, hasBytes = false, marks }: Preparation & Pick<Begun, "marks">): Begun {
    const begun = {
      needs,
      hasBytes,
      marks,
      begunMs: this.options.clock.nowMs(),
      silent: this.ask(needs),
      isRunning: true,
    };
    const noteEnd = () => {
      begun.isRunning = false;
    };
    begun.silent.then(noteEnd, noteEnd); // `admit` rejects with any error
    return begun;
  }

  /** The step after `begin`. Rejects unless the change may be stored now. */
  async admit(begun: Begun, quorum?: "majority"): Promise<Known> {
    const { members, settling, exchange, freshness } = this;
    const { needs, hasBytes, begunMs } = begun;
    let silent = await begun.silent;
    if (silent.length > 0 || (hasBytes && this.options.clock.nowMs() > begunMs + PATIENCE_MS)) {
      await exchange.incoming.afterLongAnswers(() => freshness.pull("all"));
      silent = await this.ask(needs);
    }
    this.assertNoNewMark(begun.marks);
    if (needs === "decider") return { silent };
    // An upload needs no fresh probe: replicating its data has just reached enough nodes.
    await settling.assertReachable(quorum ?? "quorum", !hasBytes && members.leastQuorum >= members.count);
    this.assertOrdered({ silent }, begun);
    await members.saveOwnQuorum();
    return { silent };
  }

  /** The last step of `write`, when the rows are stored on this node. */
  settle(quorum?: "majority"): Promise<number> {
    return this.settling.settle(quorum ?? "quorum");
  }

  /** The last step of `decide`. The pending version must already be stored on this node. */
  propose(change: Omit<ConditionalChange, "from">): Promise<number> {
    return this.decider.make(change);
  }

  private async ask(needs: Preparation["needs"]): Promise<readonly string[]> {
    return needs === "nothing" && this.staleReads !== "never" ? [] : this.freshness.readBarrier();
  }

  private assertOrdered({ silent }: Known, { needs }: Preparation): void {
    if (this.staleReads === "never" && !this.members.isComplete)
      throw new CaskError("DONT_KNOW", "this node lacks metadata: use another one");
    const mayGoByClock = needs === "order" && this.staleReads === "always" && this.members.isQuorumLow;
    if (silent.length === 0 || mayGoByClock) return;
    const why = "nothing was changed, because these nodes did not respond, and may know of other changes";
    throw new CaskError("DONT_KNOW", `${why}: ${silent.join(", ")}`);
  }

  /**
   * Fetches changes from peers, for workers and access keys. Resolves with an empty array if enough answered, and
   * otherwise with the silent ones. Unlike `read` and `write`, it does not make the node renew its leases.
   */
  pull(scope: Exclude<PullScope, "deciding">): Promise<readonly string[]> {
    return scope === "quorum" ? this.freshness.readBarrier() : this.freshness.pull(scope);
  }

  /**
   * Like `pull`, for workers that act on what is absent. Resolves with whether the local metadata can now show that.
   */
  async catchUpWith(scope: "quorum" | "majority"): Promise<boolean> {
    // The pull may reveal that the database is an old copy.
    return this.members.isComplete && (await this.pull(scope)).length === 0 && this.members.isComplete;
  }

  /**
   * Pushes this node's changes to a peer, then pulls the peer's. If the peer was removed or has lost its metadata, any
   * node may have its changes, so all are asked. Resolves with the nodes that did not answer.
   */
  async exchangeWith(uuid: string): Promise<readonly string[]> {
    if (uuid === this.self) return this.members.isComplete ? [] : this.pull("all");
    const node = this.members.everyone.find((each) => each.uuid === uuid);
    if (!node) return this.pull("all");
    const link = this.exchange.link(uuid);
    let hasAnswered = false;
    const exchanging = link.announce.run().then(async () => {
      await link.fetch.run();
      hasAnswered = true;
    });
    if (!(await untilAny(this.options.clock, PATIENCE_MS, [exchanging], () => hasAnswered))) return [node.baseUrl];
    return link.answer?.hasMetadata ? [] : this.pull("all");
  }

  /** Resolves with whether the peer has stored all changes that this node has now. It needs no room on this node. */
  async pushTo(uuid: string): Promise<boolean> {
    if (!this.members.everyone.some((each) => each.uuid === uuid)) return false;
    let isStored = false;
    const announcing = this.exchange
      .link(uuid)
      .announce.run()
      .then(() => {
        isStored = true;
      });
    return untilAny(this.options.clock, PATIENCE_MS, [announcing], () => isStored);
  }

  /** Like `exchangeWith`, for all nodes that gossip reports as running. It gives up on those that stay silent. */
  async exchangeWithRunning(): Promise<void> {
    const { view, clock } = this.options;
    const endMs = clock.nowMs() + EXCHANGE_MAX_MS;
    const exchanges = this.members.everyone.map(async ({ uuid }) => {
      while (view().node(uuid)?.live && clock.nowMs() < endMs) {
        const silent = await this.exchangeWith(uuid);
        if (silent.length === 0) return;
        await clock.sleep(EXCHANGE_RETRY_MS);
      }
    });
    await Promise.all(exchanges);
  }

  /**
   * Whether `decide` would probably find its majority now. A write that is only *better* with a condition asks this
   * first, and otherwise checks its condition on this node alone, so that it keeps working wherever a plain write does.
   */
  async canDecide(): Promise<boolean> {
    if (this.isAlone) return false;
    const hasMajority = await this.settling.assertReachable("ballot").then(
      () => true,
      () => false,
    );
    // With a low quorum, a majority may still lack acknowledged rows.
    return hasMajority && (!this.members.isQuorumLow || (await this.freshness.pull("deciding")).length === 0);
  }

  /** On clock skew, asks more nodes for their time, so that they can outvote the wrong clock. */
  async compareClocks(): Promise<void> {
    const { exchange, freshness } = this;
    const isAsked = (link: Link) => link.isSilent || (link.answer !== undefined && link.hasAnsweredLately);
    const isDone = () => !this.options.metastore.clock.disagreeingMs() || exchange.all.every(isAsked);
    if (!isDone()) await exchange.fetchUntil(isDone, freshness.patienceMs);
  }

  /** Whether a quorum responds. Workers delete nothing otherwise: an unsettled row blocks listings of its prefix. */
  canSettle(): Promise<boolean> {
    return this.settling.assertReachable("quorum").then(
      () => true,
      () => false,
    );
  }

  /** Finishes the proposal of a failed decider. No delete marker is removed while one is open. */
  finishDecisions(): Promise<void> {
    return this.decider.finishProposal();
  }

  // The remaining members report local knowledge. None waits for a quorum.

  /** The UUID of this node. */
  get self(): string {
    return this.options.view().self;
  }

  /** CASK_NAMES_QUORUM=majority. */
  get needsMajority(): boolean {
    return this.members.needsMajority;
  }

  /** A learner holds a full copy of the metadata, but gets changes only by pulling them from a voter. */
  get isLearner(): boolean {
    return this.members.isLearner;
  }

  /** Whether no other node holds metadata. */
  get isAlone(): boolean {
    return this.members.isComplete && this.members.everyone.length === 0 && this.members.others.length === 0;
  }

  /** Whether the local metadata is current enough for a need. */
  provides(need: Need): boolean {
    return this.sync.provides(need);
  }

  /** Whether `pull("keys")` would have succeeded within this time. */
  hasPulledIamWithin(ms: number): boolean {
    const sinceMs = this.options.clock.nowMs() - ms;
    if (this.delegation.currentMs > sinceMs) return true;
    if (this.members.delegates) return this.freshness.iamPulledMs > sinceMs;
    const isRecent = ({ answer }: Link) => answer !== undefined && answer.askedMs > sinceMs;
    return this.freshness.lacking("keys", isRecent).length === 0;
  }

  /** The longest CASK_FILES_KEEP that a peer has reported. */
  get othersKeepMs(): number {
    return this.members.othersKeepMs;
  }

  /**
   * Whether this node may have an old copy of the metadata, and too few peers answer to serve without that copy. The
   * peer that raised the doubt has not answered, and the others count unless they have failed.
   */
  get isStuckInDoubt(): boolean {
    const mayAnswer = (link: Link) => link.answer !== undefined && link.failure === undefined && !link.isSilent;
    return this.exchange.doubt.isOpen && this.freshness.lacking("quorum", mayAnswer).length > 0;
  }

  /** Whether gossip says that more than half of the nodes run. */
  get areMostLive(): boolean {
    return this.members.areMostLive;
  }

  /** Whether this node may lack a change to one record, which is more precise than `provides("localSettings")`. */
  mayBeNewer(bucket: string, name: string): boolean {
    return !this.provides("clientService") || this.exchange.incoming.mayBeNewer(bucket, name);
  }

  /** Returns null if no other node can answer. */
  askPeers(question: Question): Promise<Listing | null> {
    return askPeers(this.options, question);
  }

  /** Whether a node is catching up, or did not store the last changes in time. */
  readonly isLate = (node: ViewNode): boolean =>
    (!this.isLearner && !this.members.learns(node.uuid) && this.exchange.link(node.uuid).isLate) || this.isSilent(node);

  /** Whether a node has stopped answering, and a busy link does not explain it. */
  readonly isSilent = ({ uuid, peer }: ViewNode): boolean =>
    !this.members.learns(uuid) && this.exchange.link(uuid).isSilent && !peer.isLinkBusy;

  /** Returns the changes that all nodes are known to have. */
  stable(): Vector {
    return this.rounds.stable();
  }

  /** Returns the other voters that had these changes when they last said so. */
  nodesWith(changes: Vector): ViewNode[] {
    return this.members.nodes.filter(({ uuid }) => covers(this.exchange.link(uuid).versionVector, changes));
  }

  /**
   * Returns how many of a bucket's changed objects each peer lacks. A peer that has not responded since this node
   * started counts as lacking all of them.
   */
  missingChanges(bucket: string): Promise<ReadonlyArray<{ readonly baseUrl: string; readonly count: number }>> {
    const counts = this.members.nodes.map(async ({ uuid, baseUrl }) => {
      const stored = await this.changesStoredBy(this.exchange.link(uuid));
      return { baseUrl, count: await sumInSteps(this.options.metastore.table.countChanges(bucket, stored)) };
    });
    return Promise.all(counts);
  }

  /** Asks a peer that seems to be behind, because a delayed request from it may have replaced its latest report. */
  private async changesStoredBy(link: Link): Promise<Vector> {
    const own = this.options.metastore.table.versionVector();
    if (link.isSilent || covers(link.versionVector, own)) return link.versionVector;
    const isAnswered = (turn: number) => link.answer !== undefined && link.answer.turn >= turn;
    const answer = (await this.exchange.fetchUntil(isAnswered, PATIENCE_MS, [link])) ? link.answer : undefined;
    return answer?.versionVector ?? link.versionVector;
  }

  /** How this node counts quorums. */
  voting() {
    const { voters, quorum, leastQuorum } = this.members;
    return { voters, quorum, leastQuorum, isChanging: this.rounds.reconfiguration.isChanging };
  }

  status() {
    const { members, freshness, reads } = this;
    const { progress } = this.sync;
    const { metastore, view, clock } = this.options;
    const slow = view().nodes.filter(({ uuid, live }) => live && this.exchange.speeds.isSlow(uuid));
    const skewMs = metastore.clock.ownSkewMs;
    return {
      complete: members.isComplete,
      ...(progress !== null && { catching_up: progress }),
      majority: members.needsMajority,
      learners: members.learners.toSorted(),
      quorum: members.quorum,
      least_quorum: members.leastQuorum,
      clock_wrong: metastore.clock.isOwnWrong,
      ...(skewMs > SIGNATURE_SKEW_MAX_MS && { clock_skew_seconds: Math.round(skewMs / 1_000) }),
      cut_off: freshness.isCutOff,
      stale_reads: reads.stale.count,
      serves_stale: clock.nowMs() < reads.stale.lastMs + STALE_SHOWN_MS,
      ...(slow.length > 0 && { slow_nodes: slow.map(({ baseUrl }) => baseUrl) }),
    };
  }
}
