import { type Clock, withGrace } from "../../../core/async/clock.ts";
import { untilAny, withTimeout } from "../../../core/async/deadlines.ts";
import { WAIT_MAX_MS } from "../../../core/async/request-limit.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { SYSTEM_BUCKET } from "../object-version.ts";
import type { ChangesEnd, ChangesPart, VersionRecord } from "../protocol/replication-protocol.ts";
import { beginsBacklog } from "../store/backlog/backlog.ts";
import { SIDECARS } from "../store/format/predicates.ts";
import { BANS } from "../store/gc.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { catchingUp } from "../store/sqlite-file.ts";
import { LAST_PLACE_PURGE, LAST_PURGE } from "../store/versions/horizons.ts";

/** Received changes that take longer than this to store are tracked as unstored. */
const APPLY_SLOW_MS = 500;

/** The most object keys tracked for unstored changes. Beyond that, any object may be out of date. */
const UNSTORED_MAX_COUNT = 10_000;

/**
 * The sender of an interrupted backlog gets a second to come back for so many rows, about the time to fetch them again.
 */
const ROWS_PER_SECOND_OF_GRACE = 5_000;
const GRACE_MAX_MS = 30_000;

const ASK_RETRY_MS = 1_000;

export interface IncomingOptions {
  readonly metastore: Pick<MetadataStore, "apply" | "table" | "backlog">;
  /** Called when another node reports that an operator deleted a blob, or purged deleted objects. */
  readonly onRemoval: () => void;
  /** Called before an answer is stored. Rejects if the member's address leads to another cluster. */
  readonly assertSameCluster: (uuid: string) => Promise<void>;
  readonly clock: Clock;
}

/** Stores an answer. `onEnd` is called when all of it has arrived. */
type Use = (parts: AsyncIterable<ChangesPart>, onEnd: (end: ChangesEnd) => void) => Promise<unknown>;

/** Stores the changes that other members send, and knows which of them are not stored yet. */
export class IncomingChanges {
  private readonly options: IncomingOptions;
  /** For each member, its changes that this node has received and not stored yet. */
  private readonly unstored = new Map<string, ReceivedChanges>();
  /** Members that have announced changes after this node last asked them. */
  private readonly announcers = new Set<string>();
  /** All members would send the same rows, so only one long answer is stored at a time. */
  private long: ({ readonly uuid: string; readonly begunMs: number } & PromiseWithResolvers<void>) | undefined;
  /** The wait for the sender of an interrupted backlog, and what its rows were worth when that began. */
  private grace: { readonly worthMs: number; readonly untilMs: number } | undefined;

  constructor(options: IncomingOptions) {
    this.options = options;
  }

  /** For how long this node has been storing a long answer, or 0. */
  get longAnswerAgeMs(): number {
    return this.long ? this.options.clock.nowMs() - this.long.begunMs : 0;
  }

  get hasBacklog(): boolean {
    return this.long !== undefined || this.options.metastore.backlog.isHalfApplied;
  }

  /** Whether a known change to this object is not stored yet. Without arguments, a change to any object. */
  mayBeNewer(bucket?: string, name?: string): boolean {
    if (this.hasBacklog) return true;
    if (this.unstored.size === 0) return false;
    const has = (objectKeys: ObjectKeys) =>
      objectKeys === null || (name === undefined ? objectKeys.size > 0 : objectKeys.has(`${bucket}/${name}`));
    return [...this.unstored.values()].some(({ objectKeys, earlier }) => has(objectKeys) || has(earlier));
  }

  /**
   * Resolves with null when no long answer is being stored, or with what `askPeers` finds meanwhile. Rejects
   * with DONT_KNOW if that takes too long.
   */
  async afterLongAnswers<T>(fetchRest: () => Promise<unknown>, askPeers?: () => Promise<T | null>): Promise<T | null> {
    const { clock } = this.options;
    const endMs = clock.nowMs() + WAIT_MAX_MS;
    while (this.hasBacklog) {
      if (clock.nowMs() >= endMs) throw catchingUp();
      const stored = this.long?.promise ?? clock.sleep(ASK_RETRY_MS);
      await withTimeout(clock, ASK_RETRY_MS, stored, catchingUp).catch(() => undefined);
      const answer = this.hasBacklog && (await askPeers?.());
      if (answer) return answer;
      if (!this.hasBacklog) await fetchRest(); // later changes, or the rest if the sender has failed
    }
    return null;
  }

  noteAnnouncement(uuid: string): void {
    this.announcers.add(uuid);
    const stuck = this.unstored.get(uuid);
    if (stuck) stuck.objectKeys = null; // the member has more changes, to unknown objects
  }

  keepOnly(isMember: (uuid: string) => boolean): void {
    for (const uuid of this.unstored.keys()) if (!isMember(uuid)) this.unstored.delete(uuid);
    void this.options.metastore.backlog.abandonIf((sender) => !isMember(sender));
  }

  /** Goes on with a backlog that a restart or an error of the disk has left half applied. */
  async finishBacklog(): Promise<void> {
    await this.options.metastore.backlog.finish();
    this.options.onRemoval();
  }

  /** `ask` requests what this node lacks now. Must not run twice at the same time for one member. */
  async store(uuid: string, ask: (use: Use) => Promise<unknown>): Promise<void> {
    if (this.options.metastore.backlog.isHalfApplied) await this.finishBacklog();
    const received = new ReceivedChanges(this.unstored.get(uuid));
    try {
      await this.receive(uuid, received, ask);
    } catch (error) {
      if (!received.waitsFor) {
        const left = this.unstored.get(uuid);
        if (left) left.isBroken = !isOfDisk(error);
        throw error;
      }
      received.objectKeys = null; // the member has sent only some of its changes
      await received.waitsFor;
      return this.store(uuid, ask);
    }
    // Stop waiting for the changes of failed members: whatever this member also lacks, only they have.
    for (const [other, { isBroken }] of this.unstored) if (isBroken) this.unstored.delete(other);
    if (received.hasRemovals) this.options.onRemoval(); // only now are the removals in the database
  }

  /** Stores an announcement's inline rows. If the disk fails or is slow, the caller falls back to a fetch. */
  async storeCarried(part: ChangesPart): Promise<void> {
    const { metastore, clock, onRemoval } = this.options;
    const storing = metastore.apply([part]).then(() => part.versions.some(isRemoval) && onRemoval());
    await untilAny(clock, APPLY_SLOW_MS, [storing], () => false);
  }

  private async receive(uuid: string, received: ReceivedChanges, ask: (use: Use) => Promise<unknown>): Promise<void> {
    const { metastore, clock } = this.options;
    const { table } = metastore;
    this.announcers.delete(uuid);
    const noteUnstored = () => {
      if (this.announcers.has(uuid)) received.objectKeys = null;
      this.unstored.set(uuid, received);
    };
    let cancel: (() => void) | undefined;
    try {
      await ask((parts, onEnd) => {
        // Only now: a node that can't be reached is merely silent.
        cancel = clock.timer(withGrace(clock, APPLY_SLOW_MS), noteUnstored);
        return metastore.apply(this.noted(uuid, received, parts, onEnd), table, uuid);
      });
      // Changes that were announced while the disk was slow need another run, which has begun.
      if (this.unstored.has(uuid) && this.announcers.has(uuid)) noteUnstored();
      else this.unstored.delete(uuid);
    } catch (error) {
      if (isOfDisk(error)) noteUnstored();
      throw error;
    } finally {
      cancel?.();
      if (this.long?.uuid === uuid) {
        this.long.resolve();
        this.long = undefined;
      }
    }
  }

  private async *noted(uuid: string, received: ReceivedChanges, ...[parts, onEnd]: Parameters<Use>) {
    let count = 0;
    for await (const part of parts) {
      // Inside the loop, a rejection closes the response.
      if (count === 0) await this.options.assertSameCluster(uuid);
      received.add(part);
      if (part.end) onEnd(part.end);
      else this.unstored.set(uuid, received);
      if (beginsBacklog(part, ++count) && this.long?.uuid !== uuid) this.beginLong(uuid, received);
      yield part;
    }
  }

  private beginLong(uuid: string, received: ReceivedChanges): void {
    received.waitsFor = this.long?.promise;
    if (this.long || this.awaitsOtherSender(uuid))
      throw new CaskError("DONT_KNOW", "another node is sending the same metadata");
    this.long = { uuid, begunMs: this.options.clock.nowMs(), ...Promise.withResolvers<void>() };
  }

  /** Whether to keep an interrupted download rather than start over. The wait restarts only after progress. */
  private awaitsOtherSender(uuid: string): boolean {
    const { metastore, clock } = this.options;
    const { state } = metastore.backlog;
    if (!state) this.grace = undefined;
    if (!state?.bookmark || state.sender === uuid) return false;
    const worthMs = 1_000 * Math.floor(state.rowCount / ROWS_PER_SECOND_OF_GRACE);
    if (this.grace?.worthMs !== worthMs)
      this.grace = { worthMs, untilMs: clock.nowMs() + Math.min(worthMs, GRACE_MAX_MS) };
    return clock.nowMs() < this.grace.untilMs;
  }
}

function isRemoval({ bucket, name, state }: VersionRecord): boolean {
  const isEndedSidecar = state === "gone" && name.startsWith(SIDECARS);
  const isPurge = name === LAST_PURGE.prefix || name === LAST_PLACE_PURGE.prefix;
  return bucket === SYSTEM_BUCKET && (isEndedSidecar || name.startsWith(BANS.prefix) || isPurge);
}

function isOfDisk(error: unknown): boolean {
  return hasCode(error, "STORAGE_FAILED") || hasCode(error, "NO_SPACE");
}

/** Entries are `BUCKET/KEY`. Null stands for any object: the keys are unknown or too many. */
type ObjectKeys = Set<string> | null;

/** What an answer contains so far. */
class ReceivedChanges {
  hasRemovals = false;
  /** The member failed before these changes were stored. */
  isBroken = false;
  /** Resolves at the end of the long answer in favour of which this one was abandoned. */
  waitsFor: Promise<void> | undefined;
  objectKeys: ObjectKeys = new Set();
  /** The object keys of earlier answers that were not stored. They count until this answer is complete. */
  earlier: ObjectKeys = new Set();

  constructor(unstored: ReceivedChanges | undefined) {
    if (!unstored || unstored.isBroken) return;
    const { earlier, objectKeys } = unstored;
    this.earlier = earlier && objectKeys && new Set([...earlier, ...objectKeys]);
  }

  add({ versions, end, isResumed }: ChangesPart): void {
    if (end) this.earlier = new Set();
    this.hasRemovals ||= isResumed || versions.some(isRemoval);
    if (isResumed) this.objectKeys = null;
    for (const { bucket, name } of versions) this.objectKeys?.add(`${bucket}/${name}`);
    if ((this.objectKeys?.size ?? 0) > UNSTORED_MAX_COUNT) this.objectKeys = null;
  }
}
