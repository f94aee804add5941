import type { Clock } from "../../../core/async/clock.ts";
import { untilAny } from "../../../core/async/deadlines.ts";
import { withinLimit } from "../../../core/async/request-limit.ts";
import { SharedRun } from "../../../core/async/shared-run.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { lastSignOfLife, lenient } from "../../../dht/peer/lenient-clock.ts";
import type { Messenger } from "../../../dht/peer/messages.ts";
import { ANNOUNCE_CHANGES } from "../protocol/messages.ts";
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
} from "../protocol/replication-protocol.ts";
import { LONG_ANSWER_PARTS_COUNT } from "../store/backlog/backlog.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { marksIn } from "../store/version-vectors.ts";
import { Doubt } from "./doubt.ts";
import { IncomingChanges, type IncomingOptions } from "./incoming-changes.ts";
import { Link } from "./link.ts";
import type { Members, MembersOptions } from "./members.ts";
import { PeerSpeeds, type PeerSpeedsOptions } from "./peer-speeds.ts";
import type { Settled } from "./settled.ts";
import { isLearnerIn } from "./voters.ts";

/** The most row data that an announcement carries inline, because peers limit the size of requests. */
const CARRIED_MAX_CHARS = 40_000;

/** How long a stopping node waits for its peers to take back its leases. */
const LEAVE_WAIT_MS = 300;

/** How long a node delays an answer to find out whether its data folder was restored from an old copy. */
export const OLD_COPY_WAIT_MS = 500;

export interface ExchangeHooks {
  /** Called when a peer whose last answer did not count toward a full round is ready to give one that does. */
  onPeerReady(): void;
  /** Called when an announcement has changed settings. The confirmation waits for it. */
  onSettings(): Promise<void>;
}

/** Serves the requests that learners delegate to this node. The results are those of `Delegation`. */
export interface LearnerRequests {
  readBarrier(isOften: boolean): Promise<boolean>;
  settle(): Promise<number>;
}

export interface ExchangeOptions extends ExchangeHooks, IncomingOptions, MembersOptions, PeerSpeedsOptions {
  readonly metastore: MetadataStore;
  readonly members: Members;
  readonly settled: Settled;
}

/** Both sides of the two replication messages: a node fetches the rows that it lacks, or announces its own. */
export class Exchange {
  readonly incoming: IncomingChanges;
  readonly speeds: PeerSpeeds;
  readonly doubt: Doubt;
  /** For waits whose end fails a request. They go on while a fetch is unanswered, but its peer shows signs of life. */
  readonly lenientClock: Clock;
  /** A logical clock that each `fetchUntil` advances. A call counts only answers requested in its turn or later. */
  turn = 0;
  /** True once this node has given its leases back. */
  hasLeft = false;
  private readonly forLearners: LearnerRequests;
  private readonly options: ExchangeOptions;
  private readonly links = new Map<string, Link>();
  private readonly startedMs: number;

  constructor(options: ExchangeOptions, forLearners: LearnerRequests) {
    this.forLearners = forLearners;
    this.options = options;
    this.startedMs = options.clock.nowMs();
    this.incoming = new IncomingChanges(options);
    this.speeds = new PeerSpeeds(options);
    this.doubt = new Doubt(options.metastore, options.members);
    this.lenientClock = lenient(options.clock, () => {
      // If this node is slow to store changes, the link is not to blame.
      const fetching = this.incoming.mayBeNewer() ? [] : this.everyone.filter((link) => link.isFetching);
      return lastSignOfLife(fetching.map(({ uuid }) => options.view().node(uuid)));
    });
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

  /** The links to all peers that hold metadata. */
  get everyone(): Link[] {
    return this.options.members.everyone.map(({ uuid }) => this.link(uuid));
  }

  /** The links to all peers that hold metadata, except learners. */
  get all(): Link[] {
    return this.options.members.nodes.map(({ uuid }) => this.link(uuid));
  }

  /** Which nodes answer this one. */
  get answers(): Answers {
    const known = this.all.filter((link) => (link.hasAnsweredLately && !link.isUnresponsive) || link.isSilent);
    return Object.fromEntries(known.map((link) => [link.uuid, !link.isSilent]));
  }

  private header(): Header {
    return { ...this.options.members.header(), answers: this.answers };
  }

  /** Fetches from all nodes until `isDone`, or all have answered or failed, or the time is up. Returns `isDone`. */
  async fetchUntil(
    isDone: (turn: number) => boolean,
    patienceMs: number,
    links = this.all,
    clock = this.options.clock,
  ): Promise<boolean> {
    const turn = ++this.turn;
    const fetches = links.map((link) => link.fetch.run());
    this.speeds.compare("fetch", links, fetches);
    return untilAny(clock, patienceMs, fetches, () => isDone(turn));
  }

  /** Fetches a peer's changes at its request. Rejects with DONT_KNOW on timeout. */
  async fetchFrom(uuid: string): Promise<void> {
    this.assertKnown(uuid);
    this.incoming.noteAnnouncement(uuid);
    await withinLimit(this.options.clock, this.link(uuid).fetch.run());
  }

  /** Returns this node's leases, so that writes on other nodes need not wait for them to expire. */
  async leave(): Promise<void> {
    const { members, view, clock } = this.options;
    this.hasLeft = true;
    const announcement = { from: view().self, header: this.header(), isLeaving: true };
    const leasing = members.nodes.filter(({ uuid }) => this.link(uuid).answer?.hasLease);
    const told = leasing.map(async ({ peer }) => peer.member?.ask(ANNOUNCE_CHANGES, announcement));
    await untilAny(clock, LEAVE_WAIT_MS, told, () => false);
  }

  private async ask<T>(uuid: string, request: (peer: Messenger) => Promise<T>): Promise<T> {
    this.link(uuid).askedMs ??= this.options.clock.nowMs();
    try {
      const peer = this.options.view().node(uuid)?.peer.member;
      if (!peer) throw new CaskError("PEER_FAILED", `node ${uuid} is no longer a member of the cluster`);
      if (this.hasLeft) throw new CaskError("PEER_FAILED", "this node is shutting down: use another one");
      return await request(peer);
    } catch (error) {
      this.link(uuid).failure = messageOf(error);
      throw error;
    }
  }

  private async fetch(uuid: string, peer: Messenger): Promise<void> {
    const { metastore, members, settled, clock, view } = this.options;
    const link = this.link(uuid);
    const { wantsCurrent } = link;
    link.wantsCurrent = undefined;
    await this.incoming.store(uuid, async (use) => {
      const asked = { turn: this.turn, askedMs: clock.nowMs(), askedWallMs: clock.wallMs() };
      const seen = this.versionVectorFor(link);
      const lacksNames = !members.isComplete;
      const request = { member: view().self, seen, wallMs: asked.askedWallMs, lacksNames, header: this.header() };
      let end!: ChangesEnd;
      let isComplete = false;
      const onEnd = (given: ChangesEnd) => {
        end = given;
        link.isFetching = false;
        link.tookMs.fetch = clock.nowMs() - asked.askedMs;
        this.noteAnswer(uuid, headerOf(uuid, end), end.seen);
        isComplete = !end.lacksNames && !members.learns(uuid) && !isLearnerIn(end.header?.seats, uuid);
        link.isComplete = isComplete;
        metastore.clock.compare(uuid, end.wallMs, asked.askedMs);
      };
      const bookmark = metastore.backlog.bookmarkFor(uuid);
      link.isFetching = true;
      try {
        await link.repeatedFetches.ask(peer, { ...request, wantsCurrent, bookmark }, (parts) => use(parts, onEnd));
      } finally {
        link.isFetching = false;
      }
      const { hasLease = false } = end;
      const header = headerOf(uuid, end);
      const knowsSame = members.knowsSameAs(header);
      const hasMetadata = !end.lacksNames;
      link.answer = { ...asked, versionVector: end.seen, hasMetadata, isComplete, hasLease, header, knowsSame };
      link.isInDoubt = end.isInDoubt === true;
      this.doubt.end(uuid);
      if (end.isCurrent) link.currentTurn = asked.turn;
      if (end.settled) void settled.add({ ...end.seen, ...end.settled });
    });
  }

  /** Expands retired series unless the peer knows that they are retired. It would otherwise resend all their rows. */
  private versionVectorFor(link: Link): Vector {
    const { table } = this.options.metastore;
    const seen = table.versionVector();
    const isKnown = (mark: string) => link.incarnation !== undefined && mark in link.versionVector;
    return marksIn(seen).every(isKnown) ? seen : table.expanded(seen);
  }

  private async announce(uuid: string, peer: Messenger, wish?: { wantsSettled: true }): Promise<Confirmation> {
    const { metastore, settled, view, clock } = this.options;
    const link = this.link(uuid);
    const sentMs = clock.nowMs();
    const { recordChanges } = metastore;
    const recall = this.speeds.withholdsLease(link) && sentMs < link.givenUntilMs && { wantsLeaseBack: true };
    const { seen = metastore.table.versionVector(), ...carried } = this.rowsFor(link);
    const announcement = { from: view().self, header: this.header(), seen, settled: settled.below(seen) };
    try {
      const confirmation = await peer.ask(ANNOUNCE_CHANGES, { ...announcement, ...carried, ...wish, ...recall });
      this.noteAnswer(uuid, headerOf(uuid, confirmation), { ...seen, ...confirmation.seen }).isLate = false;
      link.tookMs.announcement = clock.nowMs() - sentMs;
      link.confirmedRecordChanges = recordChanges;
      link.confirmedUntilMs = sentMs;
      if (confirmation.hasReturnedLease) link.noteLeaseReturned(sentMs);
      return confirmation;
    } catch (error) {
      link.isLate = true;
      throw error;
    }
  }

  /** Returns the rows that the peer lacks, if they fit into an announcement. That saves it a fetch. */
  private rowsFor(link: Link): Pick<Announcement, "seen" | "since" | "versions"> {
    if (link.incarnation === undefined || link.isLate) return {};
    const { table, backlog } = this.options.metastore;
    if (backlog.isHalfApplied) return {};
    const [first] = table.answer(link.versionVector, 0, { partCount: backlog.sizes.partCount });
    const { versions = [], end } = first ?? {};
    const chars = versions.reduce((sum, { name, details }) => sum + name.length + details.length, 0);
    if (!end || end.isComplete || end.retired || chars > CARRIED_MAX_CHARS) return {};
    return { seen: end.seen, since: below(end.seen, link.versionVector), versions };
  }

  private noteAnswer(uuid: string, header: Header, seen: Vector): Link {
    this.assertKnown(uuid); // it may have been removed meanwhile
    const link = this.note(uuid, header);
    this.noteVersionVector(link, seen);
    link.answeredMs = this.options.clock.nowMs();
    link.askedMs = undefined;
    link.failure = undefined;
    return link;
  }

  private note(uuid: string, header: Header): Link {
    const link = this.link(uuid);
    this.options.members.note(uuid, header);
    link.incarnation = header.life;
    link.isComplete = header.isComplete;
    link.answers = header.answers ?? {};
    return link;
  }

  private noteVersionVector(link: Link, seen: Vector): void {
    link.versionVector = seen;
    if (!link.answer) this.doubt.examine(link.uuid, seen);
  }

  private assertKnown(uuid: string): void {
    if (this.options.view().node(uuid)?.peer.member) return;
    throw new CaskError("DONT_KNOW", `node ${uuid} is not a member that this node knows`);
  }

  /** Answers a peer's FETCH_CHANGES. An unknown peer gets rows, but neither a lease nor a ballot promise. */
  async answerFetch({ member, seen, header, wantsCurrent, bookmark }: ChangesRequest): Promise<Generator<ChangesPart>> {
    const { metastore, members, view } = this.options;
    if (!view().node(member)?.peer.member) return this.changesFor(undefined, { seen, bookmark });
    const { answer } = this.link(member);
    const link = this.note(member, header);
    this.noteVersionVector(link, seen);
    if (members.knowsSameAs(header) && !(answer?.knowsSame && answer.header.life === header.life))
      this.options.onPeerReady();
    // The peer reaches this node, so retry the other direction. An idle node would not do so by itself.
    if (link.isSilent) link.fetch.run().catch(() => undefined);
    // The peer has caught up. It gets leases again once it confirms an announcement.
    if (link.isLate && covers(seen, metastore.table.versionVector())) link.announce.run().catch(() => undefined);
    const isDoubtedByPeer = () => members.isComplete && this.doubt.isRaisedBy(member);
    if (isDoubtedByPeer()) {
      await untilAny(this.options.clock, OLD_COPY_WAIT_MS, [link.fetch.run()], () => !isDoubtedByPeer());
    }
    const isCurrent =
      wantsCurrent && !members.delegates && (await this.forLearners.readBarrier(wantsCurrent === "often"));
    await members.saved();
    return this.changesFor(link, { seen, bookmark }, isDoubtedByPeer(), isCurrent);
  }

  /** `countsAsIncomplete` marks the answer as incomplete, so that the peer does not count it toward a quorum. */
  private *changesFor(
    link: Link | undefined,
    { seen, bookmark }: Pick<ChangesRequest, "seen" | "bookmark">,
    countsAsIncomplete = false,
    isCurrent = false,
  ): Generator<ChangesPart> {
    const { metastore, settled, members } = this.options;
    // Build the header before reading the table: its ballot is a promise about all rows stored afterwards.
    const header = { ...this.header(), ...(countsAsIncomplete && { isComplete: false }) };
    const lacksNames = countsAsIncomplete || !members.isComplete;
    const areVoters = link?.incarnation !== undefined && !members.isLearner && !members.learns(link.uuid);
    // A peer with incomplete metadata can't use a lease, yet writes would wait for it.
    const hasLease = areVoters && link.isComplete && !this.speeds.withholdsLease(link) && link.giveLease();
    // Keeping the assumed lease only costs time. So it is shortened only in the clear case: a voter that is new among
    // complete ones.
    if (areVoters && !link.isComplete && !lacksNames) link.noteNewcomer(this.startedMs);
    let count = 0;
    for (const { end, ...part } of metastore.changes(seen, bookmark)) {
      // A peer that is catching up forwards its reads to other nodes, so writes need not wait for it.
      if (link && !end && (++count === LONG_ANSWER_PARTS_COUNT || !link.isComplete)) link.isLate = true;
      const more = end && {
        header,
        hasLease,
        settled: settled.below(end.seen),
        lacksNames: end.lacksNames || lacksNames,
        ...(isCurrent && !countsAsIncomplete && { isCurrent }),
        ...(this.doubt.isOpen && { isInDoubt: true }),
      };
      yield end ? { ...part, end: { ...end, ...more } } : part;
    }
  }

  /** Resolves when all that was announced is on the disk of this node. */
  async answerAnnouncement(announcement: Announcement): Promise<Confirmation> {
    const { metastore, members, settled } = this.options;
    const { from, header, seen } = announcement;
    this.assertKnown(from);
    const link = this.link(from);
    // A delayed message from an earlier incarnation could resurrect rows that have since been purged.
    const isProven = header.life === link.incarnation && header.life === link.answer?.header.life;
    if (announcement.isLeaving) {
      if (header.life === link.incarnation) link.takeLeaseBack();
      return {};
    }
    this.note(from, header);
    if (announcement.wantsLeaseBack) link.returnLease();
    const { recordChanges } = metastore;
    if (seen && isProven) await this.storeCarried(announcement, seen);
    if (!seen || !metastore.table.has(seen)) await this.fetchFrom(from);
    const own = metastore.table.versionVector();
    if (seen && !metastore.table.has(seen)) throw new CaskError("DONT_KNOW", `${from} no longer has what it announced`);
    if (recordChanges !== metastore.recordChanges) await this.options.onSettings();
    await Promise.all([seen && settled.add({ ...seen, ...announcement.settled }), members.saved()]);
    const more = Object.entries(own).filter(([series, number]) => number > (seen?.[series] ?? 0));
    const done = announcement.wantsSettled && !members.delegates && { settledCopies: await this.forLearners.settle() };
    const returned = announcement.wantsLeaseBack && { hasReturnedLease: true };
    return { header: this.header(), seen: Object.fromEntries(more), ...done, ...returned }; // with the ballot as it is after storing
  }

  private async storeCarried({ from, since, versions }: Announcement, seen: Vector): Promise<void> {
    this.noteVersionVector(this.link(from), seen);
    if (!versions || !this.options.metastore.table.has({ ...seen, ...since })) return;
    const end = { seen, purged: {}, isComplete: false, wallMs: 0, lacksNames: false };
    await this.incoming.storeCarried({ versions, end });
  }
}

/** The types allow an answer without a header, because the store builds it, and a leaving node gets an empty one. */
function headerOf(uuid: string, { header }: Pick<Confirmation, "header">): Header {
  if (!header) throw new CaskError("PEER_FAILED", `the answer of ${uuid} has no header`);
  return header;
}
