import type { ClusterView, ViewNode } from "../../cluster/cluster-view.ts";
import { withTimeout } from "../../core/async/deadlines.ts";
import { WAIT_MAX_MS, withinLimit } from "../../core/async/request-limit.ts";
import { SharedRun } from "../../core/async/shared-run.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import {
  type ChangesEnd,
  type ChangesPart,
  type ChangesRequest,
  covers,
  type Vector,
} from "../../peer/directory-protocol.ts";
import type { Directory } from "../directory/directory.ts";
import { IncomingChanges, type IncomingOptions, LONG_ANSWER_PARTS_COUNT } from "./incoming-changes.ts";
import { hasMetOthers, type Member, majorityOf } from "./members.ts";

/** A change is acknowledged when enough nodes have it, and the others had this time. */
const OTHERS_WAIT_MS = 1_000;

/** Time for a member to send its changes before it counts as silent. */
const CATCH_UP_TIMEOUT_MS = 1_000;

/** After a start, nodes announce changes to each other only when gossip knows who is alive. */
const NEW_FOR_MS = 5_000;

export interface ReplicationOptions extends IncomingOptions {
  readonly directory: Directory;
  readonly view: () => ClusterView;
  readonly random: Random;
}

export interface Spread {
  /** Nodes that have the change on disk. */
  readonly copies: number;
  /** CASK_WRITE_QUORUM. */
  readonly needed: number;
  readonly failures: readonly string[];
  /** The other nodes that have it. */
  readonly confirmed: readonly ViewNode[];
}

export type Asker = Pick<ChangesRequest, "member" | "seen" | "lacksNames">;

/**
 * Keeps the directories of all nodes equal. Nodes ask each other for the changes that they have not
 * seen: after each change, before a name is said to be absent, and every second.
 */
export class Replication {
  private readonly options: ReplicationOptions;
  private readonly members = new Map<string, Member>();
  /** For each change that waits for members: checks whether it still must. */
  private readonly spreading = new Set<() => void>();
  private readonly incoming: IncomingChanges;
  private readonly startedMs: number;
  private readonly seenAtStart: Vector;
  private started: Promise<unknown> | undefined;

  constructor(options: ReplicationOptions) {
    this.options = options;
    this.incoming = new IncomingChanges(options);
    this.startedMs = options.clock.nowMs();
    this.seenAtStart = options.directory.table.seen();
    options.directory.clock.view = options.view;
  }

  /**
   * Resolves when every member has sent its changes or is silent. Otherwise a node that has just
   * started would show files that were deleted while it was down.
   */
  async ready(): Promise<void> {
    if (this.incoming.longAnswer) return; // `mayBeNewer` is true meanwhile
    if (this.isNew || !this.started) this.started = this.fetchFromAll();
    await this.started;
  }

  /**
   * Like `ready`. A change needs the settings of its bucket, what it replaces, and the time. Rejects with
   * DONT_KNOW or TOO_FEW_COPIES.
   */
  async readyForChanges(): Promise<void> {
    await this.ready();
    await this.afterLongAnswers();
    const { directory, view } = this.options;
    const { writeQuorum, nodes } = view();
    // One clock may be wrong. If the change needs a majority anyway, ask that for the time first.
    if (writeQuorum < Math.max(2, majorityOf(nodes)) || directory.clock.newMs() !== null) return;
    await this.fetchFromAll();
    if (directory.clock.newMs() !== null) return;
    throw new CaskError(
      "TOO_FEW_COPIES",
      `${writeQuorum} nodes are needed (CASK_WRITE_QUORUM), but fewer have responded`,
    );
  }

  /** See `IncomingChanges`. */
  afterLongAnswers<T>(askOthers?: () => Promise<T | null>): Promise<T | null> {
    return this.incoming.afterLongAnswers(() => this.fetchFromAll(), askOthers);
  }

  private get isNew(): boolean {
    return this.options.clock.nowMs() - this.startedMs < NEW_FOR_MS;
  }

  /** Lets the live members fetch the newest changes of this node. */
  spread(writeQuorum = this.options.view().writeQuorum): Promise<Spread> {
    const { clock } = this.options;
    const others = this.others().filter((node) => node.live || this.isNew);
    return new Promise((resolve) => {
      const failures: string[] = [];
      const waiting = new Set(others);
      const confirmed: ViewNode[] = [];
      const settle = () => {
        const copies = 1 + confirmed.length;
        const isRestAway = [...waiting].every((node) => this.isAway(node));
        if (waiting.size > 0 && !(isRestAway && copies >= writeQuorum)) return;
        end();
      };
      const end = () => {
        const copies = 1 + confirmed.length;
        cancel();
        this.spreading.delete(settle);
        const late = [...waiting].map(({ baseUrl }) => `${baseUrl} did not respond in time`);
        resolve({ copies, needed: writeQuorum, failures: [...failures, ...late], confirmed: [...confirmed] });
      };
      let cancel = clock.timer(OTHERS_WAIT_MS, () => {
        cancel = clock.timer(WAIT_MAX_MS - OTHERS_WAIT_MS, end);
        for (const node of waiting) this.memberOf(node).isLate = true;
        settle();
      });
      for (const node of others) {
        this.memberOf(node)
          .announce.run()
          .then(
            () => confirmed.push(node),
            (error: unknown) => failures.push(`${node.baseUrl}: ${messageOf(error)}`),
          )
          .then(() => {
            waiting.delete(node);
            settle();
          });
      }
      this.spreading.add(settle);
      settle();
    });
  }

  /** Whether a member is fetching many names, or did not store the last changes in time. */
  readonly isLate = (node: ViewNode): boolean => this.members.get(node.uuid)?.isLate === true;

  private isAway(node: ViewNode): boolean {
    return this.isLate(node) || node.peer.unreachableBecause != null;
  }

  /** A member that is away may be the only one that knows a change which failed. */
  get isAnyAway(): boolean {
    return this.others().some((node) => !node.live || this.isAway(node));
  }

  /**
   * Fetches changes until this node has every acknowledged one, which may need no request.
   * Otherwise resolves with what it could not ask. `asker`: a member that has just said which
   * changes it has.
   */
  async catchUp(asker?: Asker): Promise<readonly string[]> {
    await this.ready();
    const view = this.options.view();
    // An acknowledged change is on that many nodes. This one does not count if its list was lost.
    const maySilent = Math.max(0, view.leastReplicas - (this.isComplete ? 1 : 2));
    if (!hasMetOthers(view)) return ["the other members, which this node has not met yet"];
    const begunMs = this.options.clock.nowMs();
    const silent = await this.fetchFromMost(maySilent, asker);
    // After a suspension of this node, time is up before it reads what the others have sent.
    const wasSuspended = this.options.clock.nowMs() - begunMs > 2 * CATCH_UP_TIMEOUT_MS;
    return silent.length > 0 && wasSuspended ? this.fetchFromMost(maySilent, asker) : silent;
  }

  /**
   * Fetches the changes of more than half of all members, with this one, and of all but `maySilent`.
   * Rejects with DONT_KNOW if too few respond.
   */
  async fetchFromMajority(maySilent = Number.POSITIVE_INFINITY): Promise<void> {
    const { nodes } = this.options.view();
    const most = Math.min(nodes.length - majorityOf(nodes), maySilent);
    const silent = await this.fetchFromMost(most - (this.isComplete ? 0 : 1));
    if (silent.length === 0) return;
    throw new CaskError("DONT_KNOW", `too few nodes respond to decide; these do not: ${silent.join(", ")}`);
  }

  /**
   * Resolves with the nodes that may know more, if these are more than `maySilent`: those that did
   * not respond, and those that lack names themselves. If all responded, nobody knows more.
   */
  private async fetchFromMost(maySilent: number, asker?: Asker): Promise<readonly string[]> {
    const hasNews = !asker || !covers(this.options.directory.table.seen(), asker.seen);
    const others = this.others();
    const silent = new Set(others.filter(({ uuid }) => hasNews || uuid !== asker.member));
    const lacksNames = (node: ViewNode) => (node.uuid === asker?.member ? asker : this.memberOf(node)).lacksNames;
    const unsure = new Set(others.filter((node) => silent.has(node) || lacksNames(node)));
    const isEnough = () => silent.size === 0 || unsure.size <= maySilent;
    if (isEnough()) return [];
    await new Promise<void>((resolve) => {
      let open = silent.size;
      for (const node of [...silent]) {
        this.fetchInTime(node)
          .then(
            () => {
              silent.delete(node);
              if (!this.memberOf(node).lacksNames) unsure.delete(node);
            },
            () => undefined,
          )
          .then(() => {
            if (--open === 0 || isEnough()) resolve();
          });
      }
    });
    return isEnough() ? [] : [...unsure].map(({ baseUrl }) => baseUrl);
  }

  /** False while this node may lack names that others have. */
  get isComplete(): boolean {
    return this.options.directory.isComplete;
  }

  /** False also while it knows of changes that it could not store. */
  get isCurrent(): boolean {
    return this.isComplete && !this.mayBeNewer();
  }

  /** Whether a change of this name could not be stored. Default: of any name. */
  mayBeNewer(bucket?: string, name?: string): boolean {
    return this.incoming.mayBeNewer(bucket, name);
  }

  /** Fetches the changes of one member, which has asked for that. Rejects with DONT_KNOW if it takes too long. */
  async fetchFrom(uuid: string): Promise<void> {
    const node = this.options.view().node(uuid);
    if (!node) throw new CaskError("DONT_KNOW", `node ${uuid} is not a member that this node knows`);
    this.incoming.noteAnnouncement(uuid);
    await this.withinLimit(this.memberOf(node).fetch.run());
  }

  /** Rejects with DONT_KNOW when a client has waited for other nodes long enough. The work goes on. */
  withinLimit<T>(work: Promise<T>): Promise<T> {
    return withinLimit(this.options.clock, work);
  }

  /** Fetches the changes of all members. Returns false if one did not respond, or is unknown. */
  async catchUpWithAll(): Promise<boolean> {
    const silent = await this.fetchFromAll();
    return silent.length === 0 && hasMetOthers(this.options.view());
  }

  /** Answers another node's `fetchChanges`. */
  answer(request: ChangesRequest): Generator<ChangesPart> {
    this.note(request.member, request); // not its clock: the request may have waited for any time
    const member = this.members.get(request.member);
    if (member?.isLate && covers(request.seen, this.options.directory.table.seen())) member.isLate = false;
    return this.changesFor(member, request.seen);
  }

  /** A member that gets a long answer lets others answer for names, so changes need not wait for it. */
  private *changesFor(member: Member | undefined, seen: Vector): Generator<ChangesPart> {
    let count = 0;
    for (const part of this.options.directory.changes(seen)) {
      if (member && (++count === LONG_ANSWER_PARTS_COUNT || (member.lacksNames && !part.end))) {
        member.isLate = true;
        for (const settle of this.spreading) settle();
      }
      yield part;
    }
  }

  /** Compares with one live member. */
  async step(): Promise<StepResult> {
    await this.ready();
    const { directory, random, view } = this.options;
    this.incoming.keepOnly((uuid) => Boolean(view().node(uuid)));
    if (!this.isComplete) {
      const asked = view();
      const silent = await this.fetchFromMost(asked.leastReplicas - 2);
      if (view().nodes.some(({ uuid }) => !asked.node(uuid))) return "busy"; // a new member may know more
      if (silent.length === 0 && hasMetOthers(view())) await directory.write("markComplete");
      return "idle";
    }
    const others = this.others().filter((node) => node.live);
    const node = others[Math.floor(random.next() * others.length)];
    if (node) await this.fetchInTime(node).catch(() => undefined); // gossip finds out about dead nodes
    return "idle";
  }

  /** The changes that every member has, dead or alive. */
  seenByAll(): Vector {
    const told = this.others().map((node) => this.memberOf(node).seen);
    const own = Object.entries(this.options.directory.table.seen());
    return Object.fromEntries(
      own.map(([series, number]) => [series, Math.min(number, ...told.map((seen) => seen[series] ?? 0))]),
    );
  }

  /** Returns on how many nodes all changes are that were made with other settings than today's. */
  nameReplicas(): number {
    return 1 + this.membersWith(this.seenAtStart).length;
  }

  /** Returns the other members that have these changes. */
  membersWith(changes: Vector): ViewNode[] {
    return this.others().filter((node) => covers(this.memberOf(node).seen, changes));
  }

  /**
   * Returns how many changed files of a bucket each other member lacks. After a start of this node
   * that is all of them, until the member responds.
   */
  missingChanges(bucket: string): ReadonlyArray<{ readonly baseUrl: string; readonly count: number }> {
    return this.others().map((node) => ({
      baseUrl: node.baseUrl,
      count: this.options.directory.table.countChanges(bucket, this.memberOf(node).seen),
    }));
  }

  /** Fetches the changes of all members. Resolves with those that did not respond. */
  fetchFromAll(): Promise<readonly string[]> {
    return this.fetchFromMost(0);
  }

  private others(): ViewNode[] {
    const { nodes, self } = this.options.view();
    return nodes.filter(({ uuid }) => uuid !== self);
  }

  fetchInTime(node: ViewNode, ms = CATCH_UP_TIMEOUT_MS): Promise<void> {
    const late = () => new CaskError("PEER_SLOW", `${node.baseUrl} did not respond in time`);
    return withTimeout(this.options.clock, ms, this.memberOf(node).fetch.run(), late);
  }

  private memberOf({ uuid }: ViewNode): Member {
    let member = this.members.get(uuid);
    if (!member) {
      const announce = new SharedRun(() => this.announceTo(uuid));
      const fetch = new SharedRun(() => this.fetch(uuid));
      member = { seen: {}, lacksNames: true, isLate: false, announce, fetch };
      this.members.set(uuid, member);
    }
    return member;
  }

  private async announceTo(uuid: string): Promise<void> {
    const node = this.nodeOf(uuid);
    const { peer } = node;
    if (!peer.member) throw withoutFiles();
    const seen = this.options.directory.table.seen();
    await peer.member.announceChanges(this.options.view().self);
    Object.assign(this.memberOf(node), { seen, isLate: false }); // it has fetched them
  }

  private async fetch(uuid: string): Promise<void> {
    const { directory, clock, view } = this.options;
    const { member } = this.nodeOf(uuid).peer;
    if (!member) throw withoutFiles();
    await this.incoming.store(uuid, (use) => {
      const askedMs = clock.nowMs();
      const lacksNames = !this.isComplete;
      const request = { member: view().self, seen: directory.table.seen(), wallMs: clock.wallMs(), lacksNames };
      const onEnd = (end: ChangesEnd) => {
        this.note(uuid, end);
        directory.clock.compare(uuid, end.wallMs, askedMs);
      };
      return member.fetchChanges(request, (parts) => use(parts, onEnd));
    });
  }

  private note(uuid: string, { seen, lacksNames }: Omit<Asker, "member">): void {
    const node = this.options.view().node(uuid);
    if (node) Object.assign(this.memberOf(node), { seen, lacksNames });
  }

  private nodeOf(uuid: string): ViewNode {
    const node = this.options.view().node(uuid);
    if (!node) throw new CaskError("PEER_FAILED", `node ${uuid} was removed`);
    return node;
  }
}

function withoutFiles(): CaskError {
  return new CaskError("NOT_BUILT", "this node has no named files: upgrade it");
}
