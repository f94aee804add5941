import type { Clock } from "../../../core/async/clock.ts";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { SharedRun } from "../../../core/async/shared-run.ts";
import type { Random } from "../../../core/random.ts";
import type { ClusterView, ViewNode } from "../../../dht/cluster/cluster-view.ts";
import { type Ballot, compareBallots, type Header, joinVectors, type Role } from "../protocol/replication-protocol.ts";
import { allowsDisjointQuorums, majorityOf } from "../quorums.ts";
import type { ClockView } from "../store/cluster-clock.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { isLearnerIn, type Seats, VOTERS_MAX_COUNT } from "./voters.ts";

/** How long an answer waits for the disk before it reports its header as unsaved. */
const SAVE_WAIT_MS = 500;

const INCARNATION_BYTES = 6;

export interface MembersOptions {
  readonly metastore: MetadataStore;
  readonly view: () => ClusterView;
  /** Whether an operator has removed the node. */
  readonly isRemoved: (uuid: string) => boolean;
  /** CASK_FILES_KEEP. */
  readonly keepMs?: number | undefined;
  /** CASK_NAMES_QUORUM=majority. */
  readonly needsMajority?: boolean | undefined;
  readonly clock: Clock;
  readonly random: Random;
}

/** What survives a restart. */
interface Saved {
  /** The nodes that may have confirmed changes. Only a full round takes a removed one off this list. */
  readonly members: readonly string[];
  /** Every acknowledged change is on at least this many members. */
  readonly leastQuorum: number;
  /** The quorum of this node that all members have stored. */
  readonly toldQuorum: number;
  readonly ballot: Ballot;
  /** CASK_FILES_KEEP of the other nodes, by UUID. */
  readonly keepMs?: Readonly<Record<string, number>>;
  readonly seats?: Seats;
  /** This node was a learner, and has not finished the rounds that make it a voter. */
  readonly isJoining?: boolean;
}

/** A snapshot of the membership at the start of a full round. */
export interface RoundStart {
  readonly removed: readonly string[];
  readonly quorum: number;
  readonly isListed: boolean;
  readonly seats: Seats;
}

/**
 * Who the members are, their quorums, and the greatest ballot. These travel in the header of each message.
 *
 * `quorum` follows from the settings: it is `writeQuorum`, raised to `majority` if CASK_NAMES_QUORUM asks for that. Two
 * more values keep reads and writes overlapping while nodes differ in it. Strict writes wait for `toldQuorum`, which
 * stays high until all members know of a lower quorum. Reads allow for `leastQuorum`, the lowest with which a change
 * may have been acknowledged.
 *
 * A *voter* confirms changes, and a *learner* only copies them. A voter is a *candidate* until it is listed as a
 * *member*, of which quorums are counted. In a *full round*, this node fetches all changes from every other voter that
 * is left. `Rounds` makes one at a time.
 *
 * Five lists name nodes. The first two have the nodes of the cluster view, and the others have saved UUIDs:
 *
 * | List | Has | This node | Removed nodes | Is for |
 * | --- | --- | --- | --- | --- |
 * | `everyone` | members, candidates and learners | no | no | what all copies of the metadata must get |
 * | `nodes` | members and candidates | no | no | whom a round or a barrier asks |
 * | `others` | members | no | until a full round | whose silence counts against a quorum |
 * | `voters` | members | if it is one | until a full round | telling health of whom a quorum is counted |
 * | `learners` | nodes with a learner's seat | if it is one | no | who must have an end before its row is purged |
 *
 * A member that has resigned is a learner at once, but also stays in `nodes`, `others` and `voters` until a full round.
 */
export class Members {
  /** Distinguishes this start of the node from all others. */
  readonly incarnation: string;
  private readonly options: MembersOptions;
  private readonly saving = new SharedRun(() => this.saveNow());
  private state: Saved;
  private onDisk: Saved;
  private cached: Derived | undefined;
  private unsavedSinceMs = 0;
  /** The smallest quorum in any header received since the full round began. */
  private reportedQuorum = Number.POSITIVE_INFINITY;

  constructor(options: MembersOptions) {
    this.options = options;
    this.incarnation = options.random.hex(INCARNATION_BYTES);
    this.state = options.metastore.table.recall<Saved>("members") ?? this.firstState();
    this.onDisk = this.state;
  }

  /** A complete database without saved membership predates version 0.3, in which every known node was a member. */
  private firstState(): Saved {
    const { writeQuorum, leastReplicas, self } = this.options.view();
    const fresh = { leastQuorum: writeQuorum, toldQuorum: writeQuorum, ballot: { number: 0, life: "" } };
    if (!this.options.metastore.isComplete) return { ...fresh, members: [] };
    const others = this.options.view().nodes.flatMap(({ uuid, peer }) => (peer.member ? uuid : []));
    return { ...fresh, members: [self, ...others], leastQuorum: leastReplicas };
  }

  /** False while this node may lack changes that it has confirmed: its database is new, was lost, or was restored. */
  get isComplete(): boolean {
    return this.options.metastore.isComplete && !this.state.isJoining;
  }

  /** The peers that hold metadata, which Go nodes do not. */
  get everyone(): readonly ViewNode[] {
    return this.derived.everyone;
  }

  /** The other members and candidates. A member that has resigned stays one until a full round. */
  get nodes(): readonly ViewNode[] {
    return this.derived.nodes;
  }

  /** The nodes whose clocks count. */
  get clockView(): ClockView {
    return this.derived.clockView;
  }

  /** Cached, because each request reads it several times. */
  private get derived(): Derived {
    const view = this.options.view();
    const { state } = this;
    if (this.cached?.view !== view || this.cached.state !== state) this.cached = derive(view, state);
    return this.cached;
  }

  /** Increases when this node resigns or applies to vote, which invalidates any quorum that it was counting. */
  get seat(): number {
    return this.state.seats?.[this.options.view().self] ?? 0;
  }

  get isLearner(): boolean {
    return this.learns(this.options.view().self);
  }

  learns(uuid: string): boolean {
    return isLearnerIn(this.state.seats, uuid);
  }

  lists(uuid: string): boolean {
    return this.state.members.includes(uuid);
  }

  /** Whether a voter must count quorums for this node. An incomplete node may not know who has just resigned. */
  get delegates(): boolean {
    return this.isLearner || (this.derived.learners.length > 0 && !this.isComplete);
  }

  /** Includes learners that gossip has not reported yet. */
  get learners(): string[] {
    return this.derived.learners.filter((uuid) => !this.options.isRemoved(uuid));
  }

  get allowsLearners(): boolean {
    return this.needsMajority && 2 * this.writeQuorum <= VOTERS_MAX_COUNT + 1;
  }

  changeSeat(): void {
    this.noteSeats({ [this.options.view().self]: this.seat + 1 });
  }

  private noteSeats(told: Seats): void {
    const { seats: known = {} } = this.state;
    const { view, isRemoved } = this.options;
    const joined = joinVectors(known, told);
    if (joined === known) return;
    const seats = Object.fromEntries(Object.entries(joined).filter(([uuid]) => !isRemoved(uuid)));
    const { self } = view();
    this.change({ seats, ...(seats[self] !== known[self] && { isJoining: !isLearnerIn(seats, self) }) });
  }

  async markComplete(): Promise<void> {
    const { metastore } = this.options;
    if (this.state.isJoining) this.change({ isJoining: false });
    if (!metastore.isComplete) await Promise.all([metastore.write("noteBirth"), metastore.write("markComplete")]);
  }

  /** The other members, also removed ones that still count. All nodes, as long as no member is known. */
  get others(): string[] {
    const view = this.options.view();
    if (this.state.members.length === 0) return this.nodes.map(({ uuid }) => uuid);
    return this.state.members.filter((uuid) => uuid !== view.self && !view.node(uuid)?.peer.isGo);
  }

  /** The nodes of which a quorum is counted, including those that have resigned since the last full round. */
  get voters(): string[] {
    return this.count > this.others.length ? [this.options.view().self, ...this.others] : this.others;
  }

  /** Whether this node is a member rather than a candidate. */
  get isListed(): boolean {
    return this.lists(this.options.view().self);
  }

  get count(): number {
    return this.others.length + Number(this.isListed || this.state.members.length === 0);
  }

  get majority(): number {
    return majorityOf(this.count);
  }

  /** False while a new node has met too few others to know the members. */
  get areKnown(): boolean {
    const { joined, nodes, leastReplicas } = this.options.view();
    return this.isComplete ? joined || this.others.length > 0 : joined && nodes.length >= leastReplicas;
  }

  /** Whether gossip says that more than half of the nodes run. */
  get areMostLive(): boolean {
    return this.areKnown && 2 * (this.nodes.filter(({ live }) => live).length + 1) > this.nodes.length + 1;
  }

  /** Whether two changes can be acknowledged by groups of nodes that have no node in common. */
  get isQuorumLow(): boolean {
    if (this.needsMajority && this.derived.learners.length > 0) return false;
    const voterCount = Math.max(this.count, this.nodes.length + 1);
    return !this.areKnown || allowsDisjointQuorums({ voterCount, leastQuorum: this.leastQuorum });
  }

  get needsMajority(): boolean {
    return this.options.needsMajority === true;
  }

  /** CASK_WRITE_QUORUM. */
  get writeQuorum(): number {
    return this.options.view().writeQuorum;
  }

  /** How many nodes must store a change. */
  get quorum(): number {
    return this.needsMajority ? Math.max(this.writeQuorum, this.majority) : this.writeQuorum;
  }

  /** The write quorum, except that a lowered one counts only when all members know of it. */
  get toldQuorum(): number {
    return Math.max(this.quorum, this.state.toldQuorum);
  }

  get leastQuorum(): number {
    return Math.min(this.state.leastQuorum, this.quorum);
  }

  get ballot(): Ballot {
    return this.state.ballot;
  }

  /** The longest CASK_FILES_KEEP of the other nodes, as they last said. */
  get othersKeepMs(): number {
    return Math.max(0, ...this.everyone.map(({ uuid }) => this.state.keepMs?.[uuid] ?? 0));
  }

  header(): Header {
    const { quorum, leastQuorum, ballot, isComplete, removed, state } = this;
    const roleOf = (uuid: string): Role => (state.members.includes(uuid) ? "member" : "candidate");
    const roles = [this.options.view().ownNode, ...this.nodes].map(({ uuid }) => [uuid, roleOf(uuid)]);
    const isSaved = state === this.onDisk;
    return {
      life: this.incarnation,
      quorum,
      leastQuorum,
      keepMs: this.options.keepMs,
      ballot,
      roles: Object.fromEntries(roles),
      ...(removed.length > 0 && { removed }),
      isComplete: isComplete && !this.isLearner,
      isSaved,
      seats: state.seats ?? {},
      allowsLearners: this.allowsLearners,
    };
  }

  /**
   * Merges a peer's header into the membership state. A peer that needs the result to survive a restart waits until
   * this node's own header says `isSaved`.
   *
   * Headers arrive late, twice and out of order. So on a voter, a header only ever makes the node more careful about
   * quorums: it adds members, lowers `leastQuorum` and raises the ballot. Going the other way takes a full round
   * (`endRound`), in which every node has been heard afresh. The sender's keep period is a fact about itself,
   * and replaces the former one.
   */
  note(from: string, header: Header): void {
    this.noteSeats(header.seats);
    const { keepMs } = this.state;
    if (header.keepMs !== undefined && header.keepMs !== keepMs?.[from]) {
      this.change({ keepMs: { ...keepMs, [from]: header.keepMs } });
    }
    // A learner confirms no change and counts no quorum. What it knows of the voters is hearsay, and may be outdated.
    if (this.learns(from) && !this.lists(from)) return;

    const quorum = this.learns(from) ? Number.POSITIVE_INFINITY : header.quorum;
    this.reportedQuorum = Math.min(this.reportedQuorum, quorum);
    const members = this.membersAfter(header);
    const merged = {
      members,
      leastQuorum: this.leastQuorumAfter(quorum, header),
      ballot: this.ballotAfter(header),
    };
    if (!this.isLearner) {
      this.change(merged);
      return;
    }
    // A learner has a voter count each quorum for it (`delegates`). Nothing rests on its own values, so it copies the
    // sender's.
    const voting = members.filter((uuid) => this.mayVote(uuid));
    this.change({ ...merged, members: voting, leastQuorum: header.leastQuorum, toldQuorum: header.quorum });
  }

  /**
   * Invariant: `members` has every node that may hold a confirmed change which this node lacks.
   *
   * A read counts the silent ones among the members. If a node that confirms writes were missing from the list, its
   * silence would go unnoticed, and the read could miss a write that only silent nodes have. So this node takes over
   * whomever the sender counts, and drops nobody. Listing a node too many only makes requests wait for it.
   *
   * Two kinds of node are not taken over, because they would return to the list after each full round that drops them:
   * one that has been removed or has resigned, and one of whose changes of seat the sender and this node know a
   * different number. A complete node has their changes already, or still lists them. For an incomplete one, see
   * `resignedIn` and `unlistedIn`.
   */
  private membersAfter(header: Header): readonly string[] {
    const { members, seats } = this.state;
    const agreesOnSeat = (uuid: string) => header.seats[uuid] === seats?.[uuid];
    const listed = Object.keys(header.roles).filter((uuid) => header.roles[uuid] !== "candidate" && this.mayVote(uuid));
    return union(members, [...listed, ...this.resignedIn(header)].filter(agreesOnSeat));
  }

  private mayVote(uuid: string): boolean {
    return !this.options.isRemoved(uuid) && !this.learns(uuid);
  }

  /**
   * Invariant: every acknowledged change that this node lacks is on at least `leastQuorum` members.
   *
   * A read succeeds while fewer members than that are silent. The sender acknowledges changes with `sendersQuorum`, so
   * the value must not stay above it. A sender with a strict quorum lowers it only after all members have stored this
   * (`toldQuorum`).
   *
   * The sender's own `leastQuorum` also covers the quorums of the past. A complete node has seen those itself, or has
   * fetched their changes in a full round. If it adopted that value nevertheless, two nodes would hand a former quorum
   * back and forth for ever. An incomplete node knows nothing of the past, and must adopt it.
   */
  private leastQuorumAfter(sendersQuorum: number, header: Header): number {
    const ofPast = this.isComplete ? Number.POSITIVE_INFINITY : header.leastQuorum;
    return Math.min(this.state.leastQuorum, sendersQuorum, ofPast);
  }

  /**
   * Invariant: the ballot never falls.
   *
   * It is this node's promise in Paxos. Each answer and each confirmation carries it, and so tells a decider with a
   * lower ballot that it was overtaken. If it could fall, two deciders could each believe that their proposal for one
   * slot was chosen.
   */
  private ballotAfter(header: Header): Ballot {
    const { ballot } = this.state;
    return compareBallots(header.ballot, ballot) > 0 ? header.ballot : ballot;
  }

  /**
   * Returns the former voters that an incomplete node must count because the sender still does.
   *
   * A complete voter stops counting a resigned one only when it has that one's changes, and others rely on this: a
   * drain ends on it, and a full round may then do without the former voter. A new node, or one with a new disk, has
   * never counted it. If it became complete like that, it could lack a change that only the former voter still has, and
   * yet vouch for it.
   */
  private resignedIn({ removed = [] }: Header): string[] {
    if (this.isComplete) return [];
    const { view, isRemoved } = this.options;
    return removed.filter((uuid) => uuid !== view().self && this.learns(uuid) && !isRemoved(uuid));
  }

  /** Returns the members that the sender still counts, and this node does not. They may have confirmed changes. */
  unlistedIn(header: Header | undefined): string[] {
    const { roles = {}, removed = [] } = header ?? {};
    const counted = [...Object.keys(roles).filter((uuid) => roles[uuid] !== "candidate"), ...removed];
    return counted.filter((uuid) => !this.lists(uuid));
  }

  /** Whether the sender knows that a node has resigned, and has stopped counting it. */
  isDroppedIn(header: Header | undefined, uuid: string): boolean {
    if (!header || !this.learns(uuid) || header.seats[uuid] !== this.state.seats?.[uuid]) return false;
    return !(uuid in header.roles) && !header.removed?.includes(uuid);
  }

  /** Whether the sender knows this node, and this node knows every node that the sender lists. */
  knowsSameAs({ roles }: Header): boolean {
    const view = this.options.view();
    return (
      (view.self in roles || this.isLearner) &&
      Object.keys(roles).every((uuid) => view.node(uuid) || this.options.isRemoved(uuid))
    );
  }

  /** Resolves when the membership state is on disk, or if the disk fails or is slow. */
  async saved(): Promise<void> {
    if (this.state === this.onDisk) return;
    const { clock } = this.options;
    const waitMs = this.unsavedSinceMs + SAVE_WAIT_MS - clock.nowMs();
    const saving = this.saving.run().catch(() => undefined);
    if (waitMs > 0) await withTimeout(clock, waitMs, saving, () => new Error("late")).catch(() => undefined);
  }

  /** Must resolve before a change is stored: after a restart with a higher quorum, reads must allow for this one. */
  async saveOwnQuorum(): Promise<void> {
    if (this.onDisk.leastQuorum <= this.quorum) return;
    this.change({ leastQuorum: this.leastQuorum });
    await this.saving.run();
  }

  /** Resolves with a ballot of this incarnation that exceeds all other known ballots, once it is on disk. */
  async takeBallot(): Promise<Ballot> {
    const { incarnation: life } = this;
    if (this.ballot.life !== life) this.change({ ballot: { number: this.ballot.number + 1, life } });
    const { ballot } = this;
    if (this.onDisk.ballot !== ballot) await this.saving.run();
    return ballot;
  }

  /** Whether something waits for a full round. */
  get needsRound(): boolean {
    const { leastQuorum, toldQuorum } = this.state;
    const hasQuorumChanged = toldQuorum !== this.quorum || leastQuorum < Math.min(this.quorum, this.reportedQuorum);
    return !this.isComplete || this.removed.length > 0 || hasQuorumChanged;
  }

  private get removed(): string[] {
    return this.others.filter((uuid) => !this.options.view().node(uuid) || this.learns(uuid));
  }

  beginRound(): RoundStart {
    this.reportedQuorum = this.quorum;
    return { removed: this.removed, quorum: this.quorum, isListed: this.isListed, seats: this.state.seats ?? {} };
  }

  /**
   * Call at the end of a full round. This node then has every change of a removed member that still exists anywhere, so
   * only now is it safe to stop counting that member, and to apply a new quorum.
   */
  async endRound({ removed, quorum, isListed, seats }: RoundStart): Promise<void> {
    const isGone = (uuid: string) => removed.includes(uuid) && seats[uuid] === this.state.seats?.[uuid];
    const members = union(this.others, [this.options.view().self]).filter((uuid) => !isGone(uuid));
    const leastQuorum = Math.min(this.reportedQuorum, this.quorum);
    this.change({ members: members.sort(), leastQuorum, toldQuorum: quorum });
    if (!isListed || !this.isComplete || this.state !== this.onDisk) await this.saving.run();
  }

  private change(changes: Partial<Saved>): void {
    const former = Object.keys(changes).map((name) => this.state[name as keyof Saved]);
    if (JSON.stringify(Object.values(changes)) === JSON.stringify(former)) return;
    if (this.state === this.onDisk) this.unsavedSinceMs = this.options.clock.nowMs();
    this.state = { ...this.state, ...changes };
    this.saving.run().catch(() => undefined); // `saved` tries again
  }

  private async saveNow(): Promise<void> {
    const { state } = this;
    await this.options.metastore.write("remember", "members", state);
    this.onDisk = state;
  }
}

type Derived = ReturnType<typeof derive>;

function derive(view: ClusterView, state: Saved) {
  const { self, joined } = view;
  const learners = Object.keys(state.seats ?? {}).filter((uuid) => isLearnerIn(state.seats, uuid));
  const counts = ({ uuid }: ViewNode) =>
    !isLearnerIn(state.seats, uuid) || (uuid !== self && state.members.includes(uuid));
  const everyone = view.nodes.filter(({ peer }) => peer.member);
  const clockView = { self, joined, nodes: view.nodes.filter(counts), isLearner: isLearnerIn(state.seats, self) };
  return { view, state, learners, everyone, nodes: everyone.filter(counts), clockView };
}

function union(a: readonly string[], b: readonly string[]): string[] {
  return [...new Set([...a, ...b])];
}
