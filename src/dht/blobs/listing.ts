import type { Clock } from "../../core/async/clock.ts";
import { forEachOf } from "../../core/async/concurrently.ts";
import { Pacer } from "../../core/async/steps.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { FIRST_KEY, keyAfter } from "../../core/key-range.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { ReplicaDescription } from "../peer/peer.ts";
import { endsWithFooter } from "../replica/footer.ts";
import { keyPages, notJoined } from "./all-keys.ts";
import type { Get } from "./get.ts";
import { readTail } from "./tail.ts";

/** Keys in one step of a walk. Each takes a disk read. */
const STEP_COUNT = 250;

/** A page ends after this time however short it is, because the data of many objects may lie between two blobs. */
const PAGE_MAX_MS = 2_000;

const DOWNLOADS_CONCURRENCY = 4;

export interface BlobListingOptions {
  readonly view: () => ClusterView;
  /** Returns the UUIDs of the nodes that have a new disk or have lost blobs, and are not refilled yet. */
  readonly rebuilding: () => readonly string[];
  readonly get: Pick<Get, "size" | "openRange">;
  readonly isDeleted: (key: Key) => boolean;
  readonly clock: Clock;
}

export interface ListedBlob {
  readonly key: Key;
  readonly size: number;
}

export interface BlobPage {
  readonly blobs: readonly ListedBlob[];
  /** The key after which the listing goes on, or null at its end. */
  readonly next: Key | null;
}

export interface WalkStep extends BlobPage {
  /** Keys that a node lists, but that none could read. They may be standalone blobs. */
  readonly unreadable: readonly Key[];
  /** A DONT_KNOW, if nodes that did not respond may have further blobs. */
  readonly doubt: CaskError | undefined;
}

type Holders = Map<ViewNode, ReadonlySet<Key>>;

/** Lists the standalone blobs. They have no metadata, so it walks all replicas, and leaves out those with a footer. */
export class BlobListing {
  private readonly options: BlobListingOptions;

  constructor(options: BlobListingOptions) {
    this.options = options;
  }

  /** Returns all blobs between `after` and the page's `next`. Rejects with DONT_KNOW rather than leave one out. */
  async page(after: Key | undefined, limit: number, signal: AbortSignal): Promise<BlobPage> {
    const { clock } = this.options;
    const endMs = clock.nowMs() + PAGE_MAX_MS;
    const blobs: ListedBlob[] = [];
    for await (const step of this.walk(signal, { after })) {
      if (step.doubt) throw step.doubt;
      const [unreadable] = step.unreadable;
      blobs.push(...step.blobs.filter(({ key }) => unreadable === undefined || key < unreadable));
      if (blobs.length > limit || unreadable !== undefined) {
        const fitting = blobs.slice(0, limit);
        const last = fitting.at(-1);
        if (last) return { blobs: fitting, next: last.key };
        throw new CaskError("DONT_KNOW", `no node can read ${unreadable} now: try again, or list the blobs after it`);
      }
      if (blobs.length === limit || clock.nowMs() >= endMs) return { blobs, next: step.next };
    }
    return { blobs, next: null };
  }

  /** Yields what the reachable nodes have, in the order of the keys. */
  async *walk(signal: AbortSignal, { after }: { readonly after?: Key | undefined } = {}): AsyncGenerator<WalkStep> {
    const from = after === undefined ? FIRST_KEY : keyAfter(after);
    if (from === undefined) return;
    const pacer = new Pacer(this.options.clock, signal);
    const view = this.options.view();
    for await (const page of keyPages(view, signal, { from, rebuilding: this.options.rebuilding() })) {
      const ownFirst = page.holdings.toSorted(
        (a, b) => Number(b.node === view.ownNode) - Number(a.node === view.ownNode),
      );
      const holders: Holders = new Map(ownFirst.map(({ node, keys }) => [node, new Set(keys)]));
      const rest = page.keys;
      do {
        const keys = rest.splice(0, STEP_COUNT);
        const found = await this.findBlobs(keys, holders, signal);
        const next = page.isLast && rest.length === 0 ? null : (keys.at(-1) as Key);
        yield { ...found, next, doubt: view.joined ? page.doubt : notJoined() };
        await pacer.pause();
      } while (rest.length > 0);
    }
  }

  private async findBlobs(listed: readonly Key[], holders: Holders, signal: AbortSignal) {
    const known = new Map<Key, ReplicaDescription>();
    const keys = listed.filter((key) => !this.options.isDeleted(key));
    const undescribed = () => keys.filter((key) => known.get(key) === undefined);
    for (const [node, held] of holders) {
      const asked = undescribed().filter((key) => held.has(key));
      if (asked.length === 0) continue;
      const descriptions = await node.peer.describe?.(asked, signal).catch(() => undefined);
      signal.throwIfAborted();
      if (!descriptions) holders.delete(node);
      for (const [i, key] of asked.entries()) if (descriptions?.[i]) known.set(key, descriptions[i]);
    }

    // These have moved, were deleted, or are only on nodes that can't describe them.
    const unreadable: Key[] = [];
    await forEachOf(undescribed(), DOWNLOADS_CONCURRENCY, async (key) => {
      try {
        const { sizeBytes, bytes } = await readTail(this.options.get, key, signal);
        known.set(key, { sizeBytes, isObjectData: endsWithFooter(bytes) });
      } catch (error) {
        signal.throwIfAborted();
        if (!hasCode(error, "NOT_FOUND")) unreadable.push(key);
      }
    });

    const blobs = keys.flatMap((key) => {
      const description = known.get(key);
      return description && !description.isObjectData ? { key, size: description.sizeBytes } : [];
    });
    return { blobs, unreadable: unreadable.sort() };
  }
}
