/** The greatest difference between the right clocks of two nodes, with the time that a request needs. */
const CLOCKS_DIFFER_MS = 500;

/** When a request began and ended, in simulated time. */
export interface Span {
  readonly begunMs: number;
  readonly endedMs: number;
}

/** A client's request to change a name, with all its repeats. */
export class Change {
  /** What the name shows afterwards: an ETag, or null after a deletion. */
  readonly shows: string | null;
  readonly begunMs: number;
  /** The first time at which the file may expire. Infinity: never. */
  readonly expiresMs: number;
  /** When a client received a success. Infinity: never. */
  acknowledgedMs = Number.POSITIVE_INFINITY;
  /** How often the request was sent. */
  tries = 0;
  /** Its node knew too few clocks to outvote one that is ahead. */
  isDatedAhead = false;
  /** It was sent while a node had not got its lost list back. */
  hasMetLostList = false;
  private lastEndedMs: number;
  private running = 0;
  private isWithOthers = false;

  constructor(shows: string | null, begunMs: number, expiresMs = Number.POSITIVE_INFINITY) {
    this.shows = shows;
    this.begunMs = begunMs;
    this.lastEndedMs = begunMs;
    this.expiresMs = expiresMs;
  }

  get isAcknowledged(): boolean {
    return this.acknowledgedMs !== Number.POSITIVE_INFINITY;
  }

  /** From then on, no node works on the change any more. */
  get settledMs(): number {
    return this.running > 0 || this.isWithOthers ? Number.POSITIVE_INFINITY : this.lastEndedMs;
  }

  tryBegins(): void {
    this.running++;
    this.tries++;
  }

  /** `isWithOthers`: another node may still carry out the change. */
  tryEnded(nowMs: number, isWithOthers: boolean): void {
    this.running--;
    this.lastEndedMs = nowMs;
    this.isWithOthers ||= isWithOthers;
  }

  /** Called when all nodes were in order for some time, so none works on an old request. */
  allEnded(nowMs: number): void {
    if (!this.isWithOthers) return;
    this.isWithOthers = false;
    this.lastEndedMs = nowMs;
  }
}

/** All changes of one name, and what it may show because of them. */
export class NameHistory {
  private readonly changes: Change[] = [];
  private readonly hasRightClocks: boolean;

  /**
   * `hasRightClocks`: the clocks of all nodes are about right. Otherwise a change that failed may
   * have a later time than one that was acknowledged afterwards.
   */
  constructor(hasRightClocks: boolean) {
    this.hasRightClocks = hasRightClocks;
    const never = new Change(null, Number.NEGATIVE_INFINITY);
    never.acknowledgedMs = Number.NEGATIVE_INFINITY;
    this.changes.push(never);
  }

  add(change: Change): Change {
    this.changes.push(change);
    return change;
  }

  allEnded(nowMs: number): void {
    for (const change of this.changes) change.allEnded(nowMs);
  }

  get count(): number {
    return this.changes.length - 1;
  }

  /** Whether any request tried to make the name show this. */
  wasTried(shows: string | null): boolean {
    return this.changes.some((change) => change.shows === shows);
  }

  /** Whether any other request tried to change the name before this one. */
  wasTriedBefore({ begunMs }: Change): boolean {
    return this.changes.some((change) => change.shows !== null && change.begunMs < begunMs);
  }

  /** Whether the only upload of this content expired before this time. */
  hasExpired(shows: string | null, nowMs: number): boolean {
    return this.changes.some((change) => change.shows === shows && change.expiresMs < nowMs && !change.isDatedAhead);
  }

  /** Whether another change may have followed one that began at this time. */
  hasOthersSince(begunMs: number, except: Change): boolean {
    return this.changes.some(({ shows, settledMs }) => shows !== except.shows && settledMs >= begunMs);
  }

  /**
   * Returns all that the name may show to a request: what was changed while it ran, and before it
   * whatever no acknowledged change has replaced. `except`: leaves out one change.
   */
  possible(span: Span, except?: Change): Set<string | null> {
    const possible = new Set<string | null>();
    for (const change of this.changes) {
      if (change === except || change.begunMs > span.endedMs || this.isReplaced(change, span)) continue;
      possible.add(change.shows);
      if (change.expiresMs <= span.endedMs + CLOCKS_DIFFER_MS) possible.add(null);
    }
    return possible;
  }

  private isReplaced(change: Change, span: Span): boolean {
    return this.changes.some((later) => {
      if (later === change || !(later.acknowledgedMs < span.begunMs) || !this.isBefore(change, later)) return false;
      return change.isAcknowledged || this.hidesFailed(change, later, span);
    });
  }

  private isBefore(change: Change, later: Change): boolean {
    if (change.isAcknowledged) return change.settledMs < later.begunMs && !this.isUnordered(later);
    return this.hasRightClocks && change.settledMs + CLOCKS_DIFFER_MS < later.begunMs;
  }

  /**
   * After the loss of a list, two acknowledged changes may have no node in common, and only their times
   * order them (decision 096). A change inherits the time of one that it replaces, if that is ahead.
   */
  private isUnordered(later: Change): boolean {
    return later.hasMetLostList && this.wasDatedAhead(later.begunMs);
  }

  wasDatedAhead(untilMs: number): boolean {
    return this.changes.some(({ isDatedAhead, begunMs }) => isDatedAhead && begunMs < untilMs);
  }

  /**
   * A file that a client stored with success stays, whatever failed before it. A deletion promises
   * less: only a node that was away may know of a failed upload, and it shows that when it returns.
   */
  private hidesFailed({ shows }: Change, later: Change, span: Span): boolean {
    if (shows === null) return true;
    if (later.shows === null || later.expiresMs <= span.endedMs + CLOCKS_DIFFER_MS) return false;
    return !this.changes.some(
      (deletion) => deletion.shows === null && deletion.begunMs <= span.endedMs && deletion.settledMs >= later.begunMs,
    );
  }
}
