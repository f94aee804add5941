import type { StepResult } from "../../core/async/worker.ts";
import { messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { type KeyDigest, sameDigest, splitRange } from "../../core/key-range.ts";
import { DIGEST_RANGES_MAX_COUNT, HAS_KEYS_MAX_COUNT } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { Epochs } from "../cluster/homes/epochs.ts";
import type { HomeCheck } from "../cluster/homes/home-check.ts";
import type { Deletion, Peer } from "../peer/peer.ts";
import { askOwners, groupByNode, type IsInUse, type ReplicaStatuses } from "./ask-nodes.ts";
import {
  compareKeys,
  type Difference,
  eachPage,
  inParts,
  lackingOf,
  RECONCILE_FINDINGS_MAX_COUNT,
} from "./compare-keys.ts";
import { Division, type Part } from "./division.ts";
import { IdlePasses } from "./idle-passes.ts";
import type { Refusals } from "./refusals.ts";
import type { RepairQueue } from "./repair-queue.ts";
import { ReplicationWatermark } from "./replication-watermark.ts";
import { HELP_AFTER_MS, HELPED_MAX_COUNT, isSender, shuffled } from "./senders.ts";
import { evenShortfall, needsReplica, plannedShortfall, type Shortfall } from "./shortfall.ts";

/** Wait after a comparison that found missing replicas or a peer that did not respond. */
export const RECONCILE_RETRY_MS = 2_000;

const REST_MIN_MS = 100;

/** A rebuilding node repeats so many passes at the short interval while its replicas arrive. */
const HURRIED_PASSES_COUNT = 30;

export interface ReconcileOptions extends Services {
  readonly view: () => ClusterView;
  readonly epochs: Pick<Epochs, "check">;
  readonly own: Pick<Peer, "digests" | "keysIn">;
  /** What this node's own metadata says about a blob. */
  readonly deletionOf: (key: Key) => Deletion | null;
  /** Fetches the bans that other nodes know. */
  readonly fetchBans: () => Promise<unknown>;
  readonly isInUse: IsInUse;
  /** Whether this node is receiving a blob, or sending the replicas of its upload. */
  readonly isInTransit: (key: Key) => boolean;
  readonly isReady: () => boolean;
  readonly queue: Pick<RepairQueue, "add" | "helpWith" | "isFull" | "isBusy">;
  /** Reports a possible surplus replica. Returns whether it was accepted. */
  readonly onSurplus: (key: Key) => boolean;
  /** Called after a pass if this node has everything that it should have. */
  readonly onRebuilt: () => Promise<void>;
  /** Called after such a pass that also found every blob of this node on all of its owners. */
  readonly onFullyReplicated: () => Promise<void>;
  /** Called when the owners have the blobs of this node, with the least number of failure domains that hold each. */
  readonly onCaughtUp: (spread: number) => void;
  readonly isRebuilding: () => boolean;
  readonly refusals: Refusals;
  readonly random: Random;
}

/** Below the limit of one comparison, so that a truncated result never counts as complete. */
const LACKING_MAX_COUNT = RECONCILE_FINDINGS_MAX_COUNT / 2;

const SURPLUS_AGAIN_PASSES = 32;

const PIECES_COUNT = 16;

/**
 * A pass stops asking owners why they lack blobs once it has found so many missing replicas, or postponed ones. The
 * warning is then true in any case, and repair asks for itself before it sends anything.
 */
const CONFIRMED_MAX_COUNT = 1_000;

interface PeerDigest {
  readonly node: ViewNode;
  readonly digest: KeyDigest;
}

/** Segments that one step adds: with 50 nodes, all of them would block requests for too long. */
export const DIVIDED_PER_STEP_COUNT = 100;

/** What the comparison of a part has found, or that of all parts. */
interface Findings {
  /** Blobs that need a replica for which no node has room. */
  postponed: number;
  /** Replicas on this node of blobs that have CASK_REPLICATION others, in better places. */
  extra: number;
  /**
   * The fewest failure domains that any blob will be in after repair. Only blobs that an owner lacks in a range with
   * read-only or nearly full owners count. Infinite if there are none.
   */
  spread: number;
  /** Blobs with too few replicas at home. They are only looked for during a `HomeCheck`. */
  astray: number;
}

const NO_FINDINGS: Readonly<Findings> = { postponed: 0, extra: 0, spread: Number.POSITIVE_INFINITY, astray: 0 };

interface Pass extends Findings {
  readonly view: ClusterView;
  readonly parts: readonly Part[];
  next: number;
  readonly begunMs: number;
  /** Every member was alive and responded, and this node lacks none of their keys. */
  complete: boolean;
  unanswered: boolean;
  missing: number;
  /** Those of the missing replicas that are new and in transit. They hold the watermark back, but raise no warning. */
  arriving: number;
  /** This node is being rebuilt, and expects replicas soon. */
  expectsReplicas: boolean;
  /** The keys of missing replicas. Null if they are too many, or some may not have been found. */
  lacking: Set<Key> | null;
  /** The keys of missing replicas that other nodes should send. */
  readonly leftToOthers: Key[];
  readonly check: HomeCheck | null;
  /** The keys of the blobs that are astray. Null if they are too many, or some may not have been found. */
  strays: Set<Key> | null;
}

/** The owners that lack each key. */
type LackingOwners = ReadonlyMap<Key, readonly ViewNode[]>;

/** A blob of this node that a comparison did not find on some owners. */
interface Discrepancy {
  readonly key: Key;
  readonly shortfall: Shortfall;
  readonly isInTransit?: boolean;
}

type ShortfallOf = (key: Key, lacking: readonly ViewNode[]) => Shortfall;

function addFindings(pass: Pass, { postponed, extra, spread }: Findings): void {
  pass.postponed += postponed;
  pass.extra += extra;
  pass.spread = Math.min(pass.spread, spread);
}

/** `spareCount`: by how many the compared nodes, with this one, exceed CASK_REPLICATION. */
function countExtra(ownCount: number, lacking: LackingOwners, spareCount: number): number {
  if (spareCount <= 0) return 0;
  const neededCount = [...lacking.values()].filter((nodes) => nodes.length >= spareCount).length;
  return Math.max(0, ownCount - neededCount);
}

function noteLacking(pass: Pass, key: Key): void {
  if (pass.lacking && pass.lacking.add(key).size > LACKING_MAX_COUNT) pass.lacking = null;
}

/**
 * Returns how many of these blobs are astray. No others can be: the owners are compared, and the first of them are at
 * home. Replicas on other nodes are left out, which can only hold the check up.
 */
function noteStrays(pass: Pass, found: readonly Discrepancy[], compared: ViewNode[], lacking: LackingOwners): number {
  const holdersOf = (key: Key) => compared.filter((node) => !lacking.get(key)?.includes(node));
  const homes = pass.check?.homes;
  const strays = homes ? found.filter(({ key }) => !homes.isAtHome(key, holdersOf(key))) : [];
  for (const { key } of strays) if (pass.strays && pass.strays.add(key).size > LACKING_MAX_COUNT) pass.strays = null;
  return strays.length;
}

/** Finds missing replicas by comparing digests of key ranges, and queues them for repair. */
export class Reconcile {
  private readonly options: ReconcileOptions;
  private pass: Pass | null = null;
  private division: Division | null = null;
  private lastPass: Pass | null = null;
  private caughtUpWith: ClusterView | null = null;
  private watermark = new ReplicationWatermark();
  private passes = 0;
  private hurriedCount = 0;
  private lastMissing: number | null = null;
  private lastPassSeconds: number | null = null;
  /** The digests of each complete part. While they are unchanged, it is compared only for postponed replicas. */
  private settled = new Map<Key, { readonly state: string; readonly findings: Findings }>();
  private settledRing = "";
  /** Since when every pass has left missing replicas to other senders. */
  private leftToOthersMs: number | null = null;
  private readonly idlePasses: IdlePasses;
  private isRequested = false;

  constructor(options: ReconcileOptions) {
    this.options = options;
    this.idlePasses = new IdlePasses(options.own);
  }

  status() {
    const { passes, pass, lastMissing, lastPassSeconds } = this;
    return {
      passes,
      parts: pass?.parts.length ?? 0,
      partsDone: pass?.next ?? 0,
      /** Replicas that the last complete pass found missing on owners. */
      missingCopies: lastMissing,
      /** Blobs of this node that need another replica, for which no node has room. */
      postponedBlobs: this.lastPass?.postponed ?? null,
      extraReplicas: this.lastPass?.extra ?? null,
      lastPassSeconds,
      /** The owners with room have all blobs that this node had when a member last started, failed or changed. */
      caughtUp: this.caughtUpWith === this.options.view(),
    };
  }

  /** See `ReplicationWatermark`. It is unknown until this node has caught up with the current members. */
  progress(): Pick<ReplicationWatermark, "untilMs" | "hasOverdue"> {
    const { untilMs, hasOverdue } = this.watermark;
    return { untilMs: this.caughtUpWith === this.options.view() ? untilMs : null, hasOverdue };
  }

  /** Whether a pass ahead of schedule would keep comparisons below half of the time. */
  get hasRested(): boolean {
    if (this.pass || !this.lastPass) return false;
    const tookMs = 1_000 * (this.lastPassSeconds ?? 0);
    return this.options.clock.nowMs() >= this.lastPass.begunMs + tookMs + Math.max(tookMs, REST_MIN_MS);
  }

  /** Makes the next pass take place even if nothing has changed. */
  request(): void {
    this.isRequested = true;
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    if (!this.options.isReady()) return { afterMs: 500 };
    if (this.options.queue.isFull || (!this.pass && this.options.queue.isBusy)) return { afterMs: 500 };
    const view = this.options.view();
    if (this.division?.view !== view) this.division = new Division(view);
    if (!this.division.advance(DIVIDED_PER_STEP_COUNT)) return "busy";
    const { division } = this;
    if (this.pass?.view !== view && IdlePasses.appliesTo(view) && (await this.skipsPass(view))) return "idle";
    const pass = this.passOf(division);
    const parts = pass.parts.slice(pass.next, pass.next + DIGEST_RANGES_MAX_COUNT);
    await this.compareAll(pass, parts, signal);
    pass.next += parts.length;
    if (pass.next < pass.parts.length) return "busy";
    await this.end(pass);
    const { check } = this.options.epochs;
    if (check && check !== pass.check) return "busy";
    // Replicas are being sent, or a peer has just started, so look again soon.
    return pass.missing > 0 || pass.unanswered || pass.expectsReplicas ? { afterMs: RECONCILE_RETRY_MS } : "idle";
  }

  private skipsPass(view: ClusterView): Promise<boolean> {
    const { lastPass: last, isRequested } = this;
    const { epochs, isRebuilding } = this.options;
    this.isRequested = false;
    const wasClean = this.caughtUpWith === view && last?.missing === 0 && last.postponed === 0;
    const hasNewCheck = epochs.check !== null && epochs.check !== last?.check;
    return this.idlePasses.skips(view, isRequested || !wasClean || hasNewCheck || isRebuilding());
  }

  /** Starts a new pass, also if the cluster changed during the last one. */
  private passOf({ view, parts }: Division): Pass {
    if (this.pass?.view === view) return this.pass;
    const awaited = view.nodes.filter((node) => node.awaited).map(({ uuid }) => uuid);
    const ring = `${view.ringDigest} ${view.replication} ${view.keptReplicas} ${awaited}`;
    const { check } = this.options.epochs;
    if (ring !== this.settledRing || (check && check !== this.lastPass?.check)) this.settled.clear();
    this.settledRing = ring;
    // Nodes start at different places, so that they seldom send the same blob at the same time.
    const turn = Math.floor(this.options.random.next() * parts.length);
    const turned = [...parts.slice(turn), ...parts.slice(0, turn)];
    // Each step asks all peers of its parts, so those that need peers come together.
    if (parts.length > DIGEST_RANGES_MAX_COUNT) turned.sort((a, b) => Number(b.isOwner) - Number(a.isOwner));
    this.pass = {
      view,
      parts: turned,
      next: 0,
      begunMs: this.options.clock.nowMs(),
      complete: view.joined && view.nodes.every((node) => node.live),
      unanswered: false,
      missing: 0,
      arriving: 0,
      ...NO_FINDINGS,
      expectsReplicas: false,
      lacking: new Set(),
      leftToOthers: [],
      check,
      strays: new Set(),
    };
    return this.pass;
  }

  private helpOtherSenders({ leftToOthers }: Pass): void {
    const { clock, queue, random } = this.options;
    this.leftToOthersMs = leftToOthers.length > 0 ? (this.leftToOthersMs ?? clock.nowMs()) : null;
    const isOverdue = this.leftToOthersMs !== null && clock.nowMs() >= this.leftToOthersMs + HELP_AFTER_MS;
    queue.helpWith(isOverdue ? shuffled(leftToOthers, random) : []);
  }

  private async end(pass: Pass): Promise<void> {
    this.helpOtherSenders(pass);
    if (pass.strays && !pass.unanswered) pass.check?.noteStrays(pass.strays);
    if (this.lastPass?.view !== pass.view) this.watermark = new ReplicationWatermark();
    const allLacking = pass.unanswered ? null : pass.lacking;
    if (allLacking) this.watermark.advance(pass.begunMs, allLacking);
    this.caughtUpWith = allLacking && this.watermark.untilMs !== null ? pass.view : null;
    if (this.division && this.caughtUpWith === this.options.view())
      this.options.onCaughtUp(Math.min(this.division.spread, pass.spread));
    this.hurriedCount = this.lastPass?.view === pass.view ? this.hurriedCount + Number(pass.expectsReplicas) : 0;
    this.lastPass = pass;
    this.passes++;
    this.pass = null;
    this.lastMissing = pass.missing - pass.arriving;
    this.lastPassSeconds = (this.options.clock.nowMs() - pass.begunMs) / 1_000;
    // Members that joined during the pass were not compared with.
    if (!pass.complete || pass.view !== this.options.view()) return;
    if (pass.missing === 0 && pass.postponed === 0) await this.options.onFullyReplicated();
    // A node on its own has no source for lost blobs.
    if (pass.view.nodes.length > 1) await this.options.onRebuilt();
  }

  private async compareAll(pass: Pass, parts: readonly Part[], signal: AbortSignal): Promise<void> {
    const own = await this.options.own.digests(
      parts.map(({ range }) => range),
      signal,
    );
    const worth = parts.map((part, i) => part.isOwner || (own[i] as KeyDigest).count > 0);
    const digests = await this.askPeers(
      pass,
      parts.filter((_, i) => worth[i]),
      signal,
    );
    for (const [i, part] of parts.entries()) {
      if (!worth[i]) continue;
      if (this.options.queue.isFull) {
        pass.complete = false;
        pass.lacking = null;
        pass.strays = null;
      } else await this.comparePart(pass, { part, own: own[i] as KeyDigest, digests }, signal);
    }
  }

  private async askPeers(
    pass: Pass,
    parts: readonly Part[],
    signal: AbortSignal,
  ): Promise<Map<ViewNode, Map<Part, KeyDigest>>> {
    const answers = new Map<ViewNode, Map<Part, KeyDigest>>();
    const asks = [...groupByNode(parts, ({ peers }) => peers)].map(async ([node, asked]) => {
      try {
        const digests = await node.peer.digests(
          asked.map(({ range }) => range),
          signal,
        );
        answers.set(node, new Map(asked.map((part, i) => [part, digests[i] as KeyDigest])));
      } catch (error) {
        if (signal.aborted) throw error;
        pass.complete = false;
        pass.unanswered = true;
        this.options.log.debug(
          { node: node.uuid, err: error },
          `could not compare blobs with ${node.baseUrl}: ${messageOf(error)}`,
        );
      }
    });
    await Promise.all(asks);
    return answers;
  }

  private async comparePart(
    pass: Pass,
    { part, own, digests }: { part: Part; own: KeyDigest; digests: Map<ViewNode, Map<Part, KeyDigest>> },
    signal: AbortSignal,
  ): Promise<void> {
    if (part.divide) return this.compareAll(pass, part.divide(), signal);
    const answered = part.peers.flatMap((node) => {
      const digest = digests.get(node)?.get(part);
      return digest ? [{ node, digest }] : [];
    });
    const mostKeys = Math.max(own.count, ...answered.map(({ digest }) => digest.count));
    const areAllSame = answered.every(({ digest }) => sameDigest(own, digest));
    if (part.isUneven && !areAllSame && mostKeys >= RECONCILE_FINDINGS_MAX_COUNT) {
      // Differences that are meant to stay would use up the limit in every pass, and hide those behind them.
      return this.compareInPieces(pass, part, signal);
    }
    const stateOf = ({ node, digest }: PeerDigest) => `${nameOf(digest)} ${node.writeable} ${node.shortage}`;
    const state = [{ node: pass.view.ownNode, digest: own }, ...answered].map(stateOf).join(" ");
    const all = answered.length === part.peers.length;
    // reported again occasionally, because another node's file may have been missing
    const again = part.maybeSurplus && own.count > 0 && this.passes % SURPLUS_AGAIN_PASSES === SURPLUS_AGAIN_PASSES - 1;
    const settled = this.settled.get(part.range.from);
    const isUnchanged = all && !again && settled?.state === state;
    // A rebuild may wait long for room. Skipping the part would end it, although replicas are missing.
    const mayHoldUpRebuild = part.isUneven && this.options.isRebuilding();
    if (isUnchanged && settled.findings.postponed === 0 && !mayHoldUpRebuild) {
      if (settled.findings.astray > 0) pass.strays = null;
      return addFindings(pass, settled.findings);
    }
    const lacking = new Map<Key, ViewNode[]>();
    const missingByPeer = new Map<ViewNode, ReadonlySet<Key>>();
    const compared = [pass.view.ownNode];
    let isMissingHere = false;
    let isTruncated = false;
    let inOrder = all;
    for (const { node, digest } of answered) {
      const difference = await this.differenceWith(node, part, { own, peer: digest }, signal);
      if (!difference) {
        pass.complete = false;
        pass.unanswered = true;
        inOrder = false;
        continue;
      }
      isMissingHere ||= part.isOwner && difference.missingHere > 0;
      if (difference.truncated) inOrder = false;
      missingByPeer.set(node, new Set(difference.missingThere));
      if (!part.owners.has(node)) continue;
      compared.push(node);
      isTruncated ||= difference.truncated;
      for (const key of difference.missingThere) lacking.set(key, [...(lacking.get(key) ?? []), node]);
    }
    const shortfallOf: ShortfallOf = part.isUneven
      ? (key, nodes) => plannedShortfall(key, { compared, lacking: nodes }, pass.view, this.options.refusals)
      : (_key, nodes) => evenShortfall(nodes, 1 + answered.length);
    const { confirmed, hasDismissed } = await this.confirm(pass, lacking, shortfallOf, signal);
    // Deleted blobs have used up the limit, and may hide replicas that are really missing.
    if (isTruncated && hasDismissed) return this.compareInPieces(pass, part, signal);
    if (isMissingHere && (await this.needsReplicas(pass, { part, own, answered }, signal))) {
      pass.complete = false;
      if (this.isHurried) {
        pass.expectsReplicas = true;
        inOrder = false;
      }
    }
    const missingBefore = pass.missing;
    const holdersOf = (key: Key) => [...missingByPeer].flatMap(([node, missing]) => (missing.has(key) ? [] : node));
    const findings = this.queueRepairs(pass, confirmed, (key) =>
      isSender(key, pass.view.ownNode, part.isOwner, holdersOf(key)),
    );
    findings.astray = noteStrays(pass, confirmed, compared, lacking);
    if (isTruncated) pass.strays = null;
    if (!part.isPreferred) findings.extra = countExtra(own.count, lacking, compared.length - pass.view.replication);
    addFindings(pass, findings);
    // Trimming must not wait for postponed replicas: it may be what makes room for them.
    const needsOffer = part.maybeSurplus && !isUnchanged;
    const isOffered =
      inOrder && pass.missing === missingBefore && (!needsOffer || (await this.offerSurplus(part, signal)));
    // The same digests can mean a missing replica later, for example after a ban was lifted.
    if (isOffered && !hasDismissed) this.settled.set(part.range.from, { state, findings });
    else this.settled.delete(part.range.from);
  }

  private compareInPieces(pass: Pass, part: Part, signal: AbortSignal): Promise<void> {
    const pieces = splitRange(part.range, PIECES_COUNT).map((range) => ({ ...part, range }));
    return this.compareAll(pass, pieces, signal);
  }

  /**
   * Whether this node needs any of the blobs that only its peers have. It needs none that it has garbage-collected, and
   * among uneven owners only those with too few replicas. Finding them takes another comparison, which is worth it only
   * to end a rebuild.
   */
  private async needsReplicas(
    pass: Pass,
    { part, own, answered }: { part: Part; own: KeyDigest; answered: readonly PeerDigest[] },
    signal: AbortSignal,
  ): Promise<boolean> {
    const { isRebuilding, deletionOf } = this.options;
    if (!isRebuilding()) return true;
    if (!part.isUneven && !pass.complete) return true;
    const replicaCounts = new Map<Key, number>();
    for (const { node, digest } of answered) {
      const reversed = { own: node.peer, peer: this.options.own };
      const difference = await this.unlessFailed(node, signal, () =>
        compareKeys(part.range, { own: digest, peer: own }, reversed, signal),
      );
      if (!difference || difference.truncated) return true;
      for (const key of difference.missingThere) replicaCounts.set(key, (replicaCounts.get(key) ?? 0) + 1);
    }
    const enoughCount = part.isUneven ? pass.view.replication : Number.POSITIVE_INFINITY;
    return [...replicaCounts].some(([key, count]) => count < enoughCount && deletionOf(key) !== "collected");
  }

  private get isHurried(): boolean {
    return this.hurriedCount < HURRIED_PASSES_COUNT && this.options.isRebuilding();
  }

  /** Returns null if the peer failed in the meantime. */
  private async differenceWith(
    node: ViewNode,
    part: Part,
    digests: { own: KeyDigest; peer: KeyDigest },
    signal: AbortSignal,
  ): Promise<Difference | null> {
    if (sameDigest(digests.own, digests.peer)) return { missingThere: [], missingHere: 0, truncated: false };
    return this.unlessFailed(node, signal, () => {
      // a node that is not an owner has few of the keys, so all digests would differ
      if (!part.isOwner && digests.peer.count > 0) return lackingOf(part.range, this.options.own, node.peer, signal);
      return compareKeys(part.range, digests, { own: this.options.own, peer: node.peer }, signal);
    });
  }

  private async unlessFailed(
    node: ViewNode,
    signal: AbortSignal,
    compare: () => Promise<Difference>,
  ): Promise<Difference | null> {
    try {
      return await compare();
    } catch (error) {
      if (signal.aborted) throw error;
      this.options.log.debug({ node: node.uuid, err: error }, "a comparison ended early");
      return null;
    }
  }

  /**
   * Asks the owners about the blobs that they lack, and dismisses those that they have deleted or just received. Each
   * node collects garbage by its own timer, so the inventories of a healthy cluster differ most of the time.
   */
  private async confirm(pass: Pass, lacking: LackingOwners, shortfallOf: ShortfallOf, signal: AbortSignal) {
    const { deletionOf, fetchBans, isInUse, isInTransit, clock, log } = this.options;
    const confirmed: Discrepancy[] = [];
    let hasDismissed = false;
    let missingCount = pass.missing;
    let postponedCount = pass.postponed;
    const isWorthAsking = ({ shortfall }: Discrepancy) =>
      (shortfall.missingCount > 0 && missingCount < CONFIRMED_MAX_COUNT) ||
      (shortfall.isPostponed && postponedCount < CONFIRMED_MAX_COUNT);
    for (const batch of inParts([...lacking], HAS_KEYS_MAX_COUNT)) {
      const found = batch.map(([key, nodes]) => ({ key, shortfall: shortfallOf(key, nodes) }));
      confirmed.push(...found.filter((discrepancy) => !isWorthAsking(discrepancy)));
      const asked = found.filter(isWorthAsking).map(({ key }) => key);
      const sending = new Set(asked.filter((key) => isInTransit(key))); // first, because uploads may end meanwhile
      const ownersLacking = (key: Key) => lacking.get(key) ?? [];
      const answers = await askOwners(asked, ownersLacking, { isInUse, clock, log, signal });
      // A ban reaches the nodes one after the other, so an owner may have acted on one that is on its way here.
      if ([...answers].some(([key, statuses]) => reportsBan(statuses) && deletionOf(key) === null)) await fetchBans();
      for (const [key, statuses] of answers) {
        const ownDeletion = deletionOf(key);
        const nodes = ownersLacking(key).filter(({ uuid }) => needsReplica(statuses.get(uuid), ownDeletion));
        hasDismissed ||= nodes.length < ownersLacking(key).length;
        if (nodes.length === 0) continue;
        const shortfall = shortfallOf(key, nodes);
        const areReceiving = nodes.every(({ uuid }) => statuses.get(uuid)?.inTransit);
        confirmed.push({ key, shortfall, isInTransit: sending.has(key) || areReceiving });
        missingCount += shortfall.missingCount;
        postponedCount += Number(shortfall.isPostponed);
      }
    }
    return { confirmed, hasDismissed };
  }

  private queueRepairs(pass: Pass, discrepancies: readonly Discrepancy[], isOwnTask: (key: Key) => boolean): Findings {
    const findings = { ...NO_FINDINGS };
    for (const { key, shortfall, isInTransit } of discrepancies) {
      const isNew = this.caughtUpWith === pass.view && !this.watermark.wasLacking(key);
      pass.missing += shortfall.missingCount;
      if (isInTransit && isNew) pass.arriving += shortfall.missingCount;
      if (shortfall.missingCount > 0) {
        if (isOwnTask(key)) this.options.queue.add(key, shortfall.replicaCount);
        else if (pass.leftToOthers.length < HELPED_MAX_COUNT) pass.leftToOthers.push(key);
      }
      if (shortfall.expectsRepair) noteLacking(pass, key);
      if (shortfall.isPostponed) findings.postponed++;
      findings.spread = Math.min(findings.spread, shortfall.spread);
    }
    return findings;
  }

  /** Returns whether all of them were accepted. If so, they need not be reported again. */
  private async offerSurplus(part: Part, signal: AbortSignal): Promise<boolean> {
    let all = true;
    await eachPage(this.options.own, part.range, signal, (keys) => {
      for (const key of keys) all = this.options.onSurplus(key) && all;
      return all;
    });
    return all;
  }
}

function reportsBan(statuses: ReplicaStatuses): boolean {
  return [...statuses.values()].some(({ deleted }) => deleted === "banned");
}

function nameOf({ count, sum }: KeyDigest): string {
  return `${count} ${sum}`;
}
