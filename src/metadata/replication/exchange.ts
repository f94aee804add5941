import { untilAny } from "../../core/async/deadlines.ts";
import { withinLimit } from "../../core/async/request-limit.ts";
import { SharedRun } from "../../core/async/shared-run.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { lacks } from "../../peer/capabilities.ts";
import type { MemberRequests } from "../../peer/peer.ts";
import {
  type Announcement,
  type Answers,
  below,
  type ChangesEnd,
  type ChangesPart,
  type ChangesRequest,
  type Confirmation,
  covers,
  type Header,
  type Vector,
} from "../../peer/replication-protocol.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { marksIn } from "../store/version-vectors.ts";
import { IncomingChanges, type IncomingOptions, LONG_ANSWER_PARTS_COUNT } from "./incoming-changes.ts";
import { Link } from "./link.ts";
import type { Members, MembersOptions } from "./members.ts";
import type { Settled } from "./settled.ts";
import { isLearnerIn } from "./voters.ts";

/** An announcement carries rows with at most so many characters. Other nodes limit the size of requests. */
const CARRIED_MAX_CHARS = 40_000;

/** A node that stops waits so long for the others to take its leases back. */
const LEAVE_WAIT_MS = 300;

/** A node that may have been put back from a copy waits so long to find out, before it answers. */
export const OLD_COPY_WAIT_MS = 500;

export interface ExchangeOptions extends IncomingOptions, MembersOptions {
  readonly metastore: MetadataStore;
  readonly members: Members;
  readonly settled: Settled;
}

/** The two messages between nodes, from both sides: a node fetches the rows that it lacks, or announces its own. */
export class Exchange {
  readonly incoming: IncomingChanges;
  /** Grows with each `fetchUntil`. An answer counts for those that began before it was asked for. */
  turn = 0;
  /** True once this node has given its leases back. */
  hasLeft = false;
  /** Called when another node asks whose last answer did not count for a full round, but whose next one will. */
  onNews: () => void = () => undefined;
  /** Called when an announcement has changed settings. The confirmation waits for it. */
  onSettings: () => Promise<void> = async () => undefined;
  /** What this node does for one that delegates. They resolve as the methods of `Delegation` do. */
  forLearners = { readBarrier: async (_isOften: boolean) => false, settle: async () => 0 };
  private readonly options: ExchangeOptions;
  private readonly links = new Map<string, Link>();
  private readonly startedMs: number;

  constructor(options: ExchangeOptions) {
    this.options = options;
    this.startedMs = options.clock.nowMs();
    this.incoming = new IncomingChanges(options);
  }

  link(uuid: string): Link {
    let link = this.links.get(uuid);
    if (!link) {
      const fetch = new SharedRun(() => this.ask(uuid, (peer) => this.fetch(uuid, peer)));
      const announce = new SharedRun(() => this.ask(uuid, (peer) => this.announce(uuid, peer)));
      const settle = new SharedRun(() => this.ask(uuid, (peer) => this.announce(uuid, peer, { wantsSettled: true })));
      link = new Link(uuid, this.options.clock, { fetch, announce, settle });
      this.links.set(uuid, link);
    }
    return link;
  }

  /** The links to all nodes that have names. */
  get everyone(): Link[] {
    return this.options.members.everyone.map(({ uuid }) => this.link(uuid));
  }

  /** Like `everyone`, without learners. */
  get all(): Link[] {
    return this.options.members.nodes.map(({ uuid }) => this.link(uuid));
  }

  /** Which nodes answer this one. */
  get answers(): Answers {
    const known = this.all.filter((link) => (link.hasAnsweredLately && !link.isDoubtful) || link.isSilent);
    return Object.fromEntries(known.map((link) => [link.uuid, !link.isSilent]));
  }

  private header(): Header {
    return { ...this.options.members.header(), answers: this.answers };
  }

  /** Fetches from all nodes until `isDone`, or all have answered or failed, or the time is up. Returns `isDone`. */
  async fetchUntil(isDone: (turn: number) => boolean, patienceMs: number, links = this.all): Promise<boolean> {
    const turn = ++this.turn;
    const fetches = links.map((link) => link.fetch.run());
    return untilAny(this.options.clock, patienceMs, fetches, () => isDone(turn));
  }

  /** Fetches the changes of a node that has asked for that. Rejects with DONT_KNOW if it takes too long. */
  async fetchFrom(uuid: string): Promise<void> {
    this.assertKnown(uuid);
    this.incoming.noteAnnouncement(uuid);
    await withinLimit(this.options.clock, this.link(uuid).fetch.run());
  }

  /** Afterwards, changes don't wait for the leases of this node. */
  async leave(): Promise<void> {
    const { members, view, clock } = this.options;
    this.hasLeft = true;
    const announcement = { from: view().self, header: this.header(), isLeaving: true };
    const leasing = members.nodes.filter(({ uuid }) => this.link(uuid).answer?.hasLease);
    const told = leasing.map(async ({ peer }) => peer.member?.announceChanges(announcement));
    await untilAny(clock, LEAVE_WAIT_MS, told, () => false);
  }

  private async ask<T>(uuid: string, request: (peer: MemberRequests) => Promise<T>): Promise<T> {
    this.link(uuid).askedMs ??= this.options.clock.nowMs();
    try {
      const peer = this.options.view().node(uuid)?.peer.member;
      if (!peer || this.hasLeft) throw new CaskError("PEER_FAILED", `node ${uuid} was removed, or this one stops`);
      return await request(peer);
    } catch (error) {
      this.link(uuid).failure = messageOf(error);
      throw error;
    }
  }

  private async fetch(uuid: string, peer: MemberRequests): Promise<void> {
    const { metastore, members, settled, clock, view } = this.options;
    const link = this.link(uuid);
    const { wantsCurrent } = link;
    link.wantsCurrent = undefined;
    await this.incoming.store(uuid, async (use) => {
      const asked = { turn: this.turn, askedMs: clock.nowMs(), askedWallMs: clock.wallMs() };
      const [seen, lacksNames] = [this.seenFor(link), !members.isComplete];
      const request = { member: view().self, seen, wallMs: asked.askedWallMs, lacksNames, header: this.header() };
      let end!: ChangesEnd;
      let isComplete = false;
      const onEnd = (given: ChangesEnd) => {
        end = given;
        this.noteAnswer(uuid, end.header, end.seen);
        isComplete = !end.lacksNames && !members.learns(uuid) && !isLearnerIn(end.header?.seats, uuid);
        link.isComplete = isComplete;
        metastore.clock.compare(uuid, end.wallMs, asked.askedMs);
      };
      await peer.fetchChanges({ ...request, wantsCurrent }, (parts) => use(parts, onEnd));
      const { header, hasLease = false } = end;
      const knowsSame = header === undefined || members.knowsSameAs(header);
      link.answer = { ...asked, seen: end.seen, hasNames: !end.lacksNames, isComplete, hasLease, header, knowsSame };
      if (end.isCurrent) link.currentTurn = asked.turn;
      if (end.settled) void settled.add({ ...end.seen, ...end.settled });
    });
  }

  /** Names the retired series too, unless that node knows they are retired. It would send all their rows otherwise. */
  private seenFor(link: Link): Vector {
    const { table } = this.options.metastore;
    const seen = table.versionVector();
    const isKnown = (mark: string) => link.incarnation !== undefined && mark in link.versionVector;
    return marksIn(seen).every(isKnown) ? seen : table.expanded(seen);
  }

  private async announce(
    uuid: string,
    peer: MemberRequests,
    wish: Pick<Announcement, "wantsSettled"> = {},
  ): Promise<Confirmation> {
    const { metastore, settled, view } = this.options;
    const link = this.link(uuid);
    const { seen = metastore.table.versionVector(), ...carried } = this.rowsFor(link);
    const announcement = { from: view().self, header: this.header(), seen, settled: settled.below(seen) };
    try {
      const confirmation = await peer.announceChanges({ ...announcement, ...carried, ...wish });
      this.noteAnswer(uuid, confirmation.header, { ...seen, ...confirmation.seen }).isLate = false;
      return confirmation;
    } catch (error) {
      link.isLate = true;
      throw error;
    }
  }

  /** What a fetch of that node would get, if that is little. */
  private rowsFor(link: Link): Pick<Announcement, "seen" | "since" | "versions"> {
    if (link.incarnation === undefined || link.isLate) return {};
    const [first] = this.options.metastore.table.answer(link.versionVector, 0);
    const { versions = [], end } = first ?? {};
    const chars = versions.reduce((sum, { name, details }) => sum + name.length + details.length, 0);
    if (!end || end.isComplete || end.retired || chars > CARRIED_MAX_CHARS) return {};
    return { seen: end.seen, since: below(end.seen, link.versionVector), versions };
  }

  private noteAnswer(uuid: string, header: Header | undefined, seen: Vector): Link {
    this.assertKnown(uuid); // it may have been removed meanwhile
    const link = this.note(uuid, header);
    link.versionVector = seen;
    link.answeredMs = this.options.clock.nowMs();
    link.askedMs = undefined;
    link.failure = undefined;
    return link;
  }

  private note(uuid: string, header: Header | undefined): Link {
    const link = this.link(uuid);
    this.options.members.note(uuid, header);
    link.incarnation = header?.life;
    if (header) Object.assign(link, { isComplete: header.isComplete, answers: header.answers ?? {} });
    return link;
  }

  private assertKnown(uuid: string): void {
    if (this.options.view().node(uuid)?.peer.member) return;
    throw new CaskError("DONT_KNOW", `node ${uuid} is not a member that this node knows`);
  }

  /** Answers another node's `fetchChanges`. One that this node does not know gets rows, but no promise. */
  async answerFetch({ member, seen, header, wantsCurrent }: ChangesRequest): Promise<Generator<ChangesPart>> {
    const { metastore, members, view } = this.options;
    // An older node does not know what its marks stand for, so it gets the long vector.
    const since = header ? seen : { ...seen, ...Object.fromEntries(marksIn(seen).map((mark) => [mark, 0])) };
    if (!view().node(member)?.peer.member) return this.changesFor(undefined, since);
    const { answer } = this.link(member);
    const link = this.note(member, header);
    link.versionVector = seen;
    if (header && members.knowsSameAs(header) && !(answer?.knowsSame && answer.header?.life === header.life))
      this.onNews();
    // It reaches this node, so try the other direction again. An idle node would send no request by itself.
    if (link.isSilent) link.fetch.run().catch(() => undefined);
    // It has caught up. It gets leases again if it can also be reached.
    if (link.isLate && covers(seen, metastore.table.versionVector())) link.announce.run().catch(() => undefined);
    const isInDoubt = () => members.isComplete && this.mayBeOldCopy(link, seen);
    if (isInDoubt()) await untilAny(this.options.clock, OLD_COPY_WAIT_MS, [link.fetch.run()], () => !isInDoubt());
    const isCurrent =
      wantsCurrent && !members.delegates && (await this.forLearners.readBarrier(wantsCurrent === "often"));
    await members.saved();
    // An older node would take a learner for a witness.
    return this.changesFor(link, since, isInDoubt() || (members.isLearner && lacks("learners", { header })), isCurrent);
  }

  /**
   * Whether another node shows changes that began here and that this one lacks, perhaps behind a mark. Its first answer
   * reveals whether this list was put back from a copy, or a power cut has undone the begin of an upload.
   */
  private mayBeOldCopy({ answer }: Link, seen: Vector): boolean {
    const { owner, table } = this.options.metastore;
    if (answer) return false;
    const own = Object.keys(seen).filter((series) => series.startsWith(owner));
    return !table.has(Object.fromEntries([...own, ...marksIn(seen)].map((series) => [series, seen[series] ?? 0])));
  }

  /** `isInDoubt`: the answer must not count, like that of an incomplete list. */
  private *changesFor(
    link: Link | undefined,
    seen: Vector,
    isInDoubt = false,
    isCurrent = false,
  ): Generator<ChangesPart> {
    const { metastore, settled, members } = this.options;
    // Before the table is read: the ballot is a promise about later rows.
    const header = { ...this.header(), ...(isInDoubt && { isComplete: false }) };
    const lacksNames = isInDoubt || !members.isComplete;
    const areVoters = link?.incarnation !== undefined && !members.isLearner && !members.learns(link.uuid);
    // An incomplete list can't use a lease, but changes would wait for it.
    const hasLease = areVoters && link.isComplete && link.giveLease();
    if (areVoters && !link.isComplete && !lacksNames) link.noteNewcomer(this.startedMs);
    let count = 0;
    for (const { versions, end } of metastore.changes(seen)) {
      // It lets others answer for names meanwhile, so changes need not wait for it.
      if (link && !end && (++count === LONG_ANSWER_PARTS_COUNT || !link.isComplete)) link.isLate = true;
      const more = end && {
        header,
        hasLease,
        settled: settled.below(end.seen),
        lacksNames: end.lacksNames || lacksNames,
        ...(isCurrent && !isInDoubt && { isCurrent }),
      };
      yield end ? { versions, end: { ...end, ...more } } : { versions };
    }
  }

  /** Resolves when all that was announced is on the disk of this node. */
  async answerAnnouncement(announcement: Announcement): Promise<Confirmation> {
    const { metastore, members, settled } = this.options;
    const { from, header, seen } = announcement;
    this.assertKnown(from);
    const link = this.link(from);
    // A message of an earlier start may arrive after its rows were deleted and forgotten.
    const isProven =
      header !== undefined && header.life === link.incarnation && header.life === link.answer?.header?.life;
    if (announcement.isLeaving) {
      if (header?.life === link.incarnation) link.takeLeaseBack();
      return {};
    }
    this.note(from, header);
    const { recordChanges } = metastore;
    if (seen && isProven) await this.storeCarried(announcement, seen);
    if (!seen || !metastore.table.has(seen)) await this.fetchFrom(from);
    const own = metastore.table.versionVector();
    if (seen && !metastore.table.has(seen)) throw new CaskError("DONT_KNOW", `${from} no longer has what it announced`);
    if (recordChanges !== metastore.recordChanges) await this.onSettings();
    await Promise.all([seen && settled.add({ ...seen, ...announcement.settled }), members.saved()]);
    const more = Object.entries(own).filter(([series, number]) => number > (seen?.[series] ?? 0));
    const done = announcement.wantsSettled && !members.delegates && { settledCopies: await this.forLearners.settle() };
    return { header: this.header(), seen: Object.fromEntries(more), ...done }; // with the ballot as it is after storing
  }

  private async storeCarried({ from, since, versions }: Announcement, seen: Vector): Promise<void> {
    this.link(from).versionVector = seen;
    if (!versions || !this.options.metastore.table.has({ ...seen, ...since })) return;
    const end = { seen, purged: {}, isComplete: false, wallMs: 0, lacksNames: false };
    await this.incoming.storeCarried({ versions, end });
  }
}
