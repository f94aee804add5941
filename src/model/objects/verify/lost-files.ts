import type { StepResult } from "../../../core/async/worker.ts";
import { hasCode } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { Services } from "../../../core/services.ts";
import type { ClusterView } from "../../../dht/cluster/cluster-view.ts";
import type { ForegroundLoad } from "../../../dht/repair/foreground-load.ts";
import { askNode, findLacks, type Lack, membersState, pauseMsAfter } from "../../../dht/repair/loss-search.ts";

/** If objects are unavailable, search time beyond this much per object counts as waiting for silent nodes. */
const FILE_MAX_MS = 10;

/**
 * A background search works for this long, and then rests REST_FACTOR times as long, because uncached listings are
 * slow.
 */
const SLICE_MS = 5;
const REST_FACTOR = 4;
const REST_MAX_MS = 500;

/** A search of millions of objects takes many minutes, and its worker can only be paused between steps. */
const STEP_PAGE_COUNT = 25;

export interface NamedFile {
  readonly id: string;
  readonly bucket: string;
  readonly name: string;
  readonly sizeBytes: number;
  readonly details: { readonly parts: readonly { readonly key: Key }[] };
}

export interface SearchedPage {
  /** Objects in the page. */
  readonly checked: number;
  readonly found: readonly { readonly file: NamedFile; readonly lack: Lack }[];
}

export interface LostFilesOptions extends Services {
  /** Returns all current objects, some at a time. Rejects with DONT_KNOW. */
  readonly pages: () => AsyncIterable<readonly NamedFile[]>;
  /** False if the object was deleted or replaced. */
  readonly isCurrent: (file: NamedFile) => boolean;
  readonly view: () => ClusterView;
  /** Changes when this node finds one of its replicas damaged or missing. */
  readonly ownLosses: () => number;
  readonly foreground: Pick<ForegroundLoad, "yieldTo">;
}

/** Finds objects whose metadata exists, but whose bytes no node has. Repair can't, because it begins at a replica. */
export class LostFiles {
  private readonly options: LostFilesOptions;
  /** What the last complete search has found, and whether it began while a member was down. */
  private result: { readonly counts: Readonly<Record<Lack, number>>; readonly lackedMembers: boolean } | undefined;
  /** The last search. It `isDue` again if it has left no result that can be trusted. */
  private last = { state: "", isDue: true, endedMs: Number.NEGATIVE_INFINITY, tookMs: 0 };
  /** Searches are numbered as they begin, because those of operators can overlap with the worker's. */
  private startedSearches = 0;
  /** The number of the search that `counts` is from. */
  private reportedSearch = 0;
  /** The worker's search, between two steps. */
  private running: AsyncGenerator<SearchedPage> | undefined;

  constructor(options: LostFilesOptions) {
    this.options = options;
  }

  /**
   * What the last complete search has found. Null before the first one.
   *
   * When a whole cluster starts, the first node finds objects unavailable because the others are not up yet. The next
   * search comes only after a pause, so that finding is withdrawn as soon as all members run: there is no node left to
   * start.
   */
  get counts(): Readonly<Record<Lack, number>> | null {
    if (!this.result) return null;
    const { counts, lackedMembers } = this.result;
    return lackedMembers && this.areAllLive() ? { ...counts, unavailable: 0 } : counts;
  }

  /** Searches soon after members or disks have changed, and while objects are lost. */
  async step(signal: AbortSignal): Promise<StepResult> {
    const { clock } = this.options;
    const { state, isDue, endedMs, tookMs } = this.last;
    const counts = this.result?.counts;
    const hasReason = isDue || this.state() !== state || !counts || counts.lost + counts.unavailable > 0;
    if (!this.running && clock.nowMs() - endedMs < pauseMsAfter(tookMs, hasReason ? "soon" : "always")) return "idle";
    const search = this.running ?? this.search(signal);
    this.running = undefined;
    try {
      if (await this.advance(search, signal)) this.running = search;
    } catch (error) {
      if (!hasCode(error, "DONT_KNOW")) throw error; // metadata may be missing here, and the dashboard says so
      this.last = { state, isDue: true, endedMs: clock.nowMs(), tookMs };
    }
    return this.running ? "busy" : "idle";
  }

  /** Continues a search for one step. Returns false once it has ended. */
  private async advance(search: AsyncGenerator<SearchedPage>, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.options;
    let begunMs = clock.nowMs();
    for (let pageCount = 0; pageCount < STEP_PAGE_COUNT; pageCount++) {
      const page = await search.next();
      if (page.done) return false;
      const workMs = clock.nowMs() - begunMs;
      if (workMs < SLICE_MS) continue;
      const hasWaited = page.value.found.some(({ lack }) => lack === "unavailable");
      if (!hasWaited) await clock.sleep(Math.min(REST_MAX_MS, REST_FACTOR * workMs), signal);
      begunMs = clock.nowMs();
    }
    return true;
  }

  /** Asks the members for the blobs of all objects. It reads none of them. */
  async *search(signal: AbortSignal): AsyncGenerator<SearchedPage> {
    const { pages, isCurrent, foreground, clock, log } = this.options;
    const searchNumber = ++this.startedSearches;
    const state = this.state();
    const lackedMembers = !this.areAllLive();
    const counts = { lost: 0, unavailable: 0 };
    let begunMs: number | undefined;
    let checked = 0;
    for await (const page of pages()) {
      await foreground.yieldTo(signal);
      const suspects = (await this.lacking(await this.notAtOwners(page, signal), signal)).map(({ file }) => file);
      // A replica may have moved between two answers.
      const found = (await this.lacking(suspects, signal)).filter(({ file }) => isCurrent(file));
      begunMs ??= clock.nowMs(); // the first page may wait for silent nodes, which is no work
      for (const { lack } of found) counts[lack]++;
      checked += page.length;
      const pausedMs = clock.nowMs();
      yield { checked: page.length, found };
      begunMs += clock.nowMs() - pausedMs;
    }
    if (searchNumber < this.reportedSearch) {
      // Its findings may predate a restore, or may be new. The worker finds out by searching again soon.
      if (counts.lost + counts.unavailable > 0) this.last = { ...this.last, isDue: true };
      return;
    }
    this.reportedSearch = searchNumber;
    if (counts.lost > (this.counts?.lost ?? 0)) {
      log.error(
        {},
        `no node has the bytes of ${counts.lost} objects: "cask lost" lists them, and "cask restore" restores them`,
      );
    }
    this.result = { counts, lackedMembers };
    const allMs = clock.nowMs() - (begunMs ?? clock.nowMs());
    const tookMs = counts.unavailable > 0 ? Math.min(allMs, checked * FILE_MAX_MS) : allMs;
    this.last = { state, isDue: false, endedMs: clock.nowMs(), tookMs };
  }

  /** Asks one owner for each key. A member without the replica would have to search its disk. */
  private async notAtOwners(files: readonly NamedFile[], signal: AbortSignal): Promise<NamedFile[]> {
    const view = this.options.view();
    const likely = (key: Key) => view.order(key)[0] ?? view.ownNode;
    const open = new Set<Key>();
    for (const [node, keys] of Map.groupBy(files.flatMap(keysOf), likely)) {
      const lacks = new Map<Key, Lack>(keys.map((key) => [key, "lost"]));
      await askNode(node, lacks, signal);
      for (const key of lacks.keys()) open.add(key);
    }
    return files.filter((file) => keysOf(file).some((key) => open.has(key)));
  }

  private async lacking(files: readonly NamedFile[], signal: AbortSignal): Promise<SearchedPage["found"]> {
    const lacks = await findLacks(this.options.view(), files.flatMap(keysOf), signal);
    return files.flatMap((file) => {
      const ofParts = keysOf(file).flatMap((key) => lacks.get(key) ?? []);
      return ofParts.length === 0 ? [] : { file, lack: ofParts.includes("lost") ? "lost" : "unavailable" };
    });
  }

  private areAllLive(): boolean {
    const { joined, nodes } = this.options.view();
    return joined && nodes.every(({ live }) => live);
  }

  private state(): string {
    return `${this.options.ownLosses()} ${membersState(this.options.view())}`;
  }
}

function keysOf(file: NamedFile): Key[] {
  return file.details.parts.map(({ key }) => key);
}
