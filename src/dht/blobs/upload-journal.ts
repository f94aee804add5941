import { hexOf, type Key, keyOfHex } from "../../core/key.ts";
import type { Random } from "../../core/random.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import {
  JOURNAL_PAGE_MAX_COUNT,
  type JournalCursor,
  type JournalCursors,
  type JournalPage,
} from "../peer/journal-protocol.ts";

const HASH_BYTES = 20;
const ID_BYTES = 8;
/** Takes 5 MB, and lasts for a minute at 4,000 uploads a second. */
const ENTRIES_MAX_COUNT = 250_000;

export interface UploadJournalOptions {
  readonly view: () => ClusterView;
  readonly random: Random;
  readonly maxCount?: number;
}

/** What a reading of all journals may have missed. */
export interface JournalSummary {
  readonly cursors: JournalCursors;
  /** Entries are lost for good, so only a listing of all blobs finds them. */
  readonly hasGap: boolean;
  /** False if a member is unreachable, is unknown to this node, or keeps no journal. */
  readonly hasAllMembers: boolean;
}

export type JournalLine = { readonly keys: readonly Key[] } | JournalSummary;

/**
 * The hashes of the standalone blobs that this node has acknowledged last, in a ring buffer. It records nothing until
 * it is first read, so it costs nothing in a cluster without a continuous backup.
 */
export class UploadJournal {
  private readonly options: UploadJournalOptions;
  private readonly maxCount: number;
  private ring: { readonly id: string; readonly hashes: Buffer } | undefined;
  private count = 0;

  constructor(options: UploadJournalOptions) {
    this.options = options;
    this.maxCount = options.maxCount ?? ENTRIES_MAX_COUNT;
  }

  /** Must be called before the client gets its response. */
  add(key: Key): void {
    if (!this.ring) return;
    this.ring.hashes.write(hexOf(key), this.offsetOf(this.count), "hex");
    this.count++;
  }

  read(after: JournalCursor | undefined): JournalPage {
    const { view, random } = this.options;
    this.ring ??= { id: random.hex(ID_BYTES), hashes: Buffer.alloc(this.maxCount * HASH_BYTES) };
    const { id, hashes } = this.ring;
    const isValid = after?.id === id && after.count <= this.count && this.count - after.count <= this.maxCount;
    const first = isValid ? after.count : this.count;
    const end = Math.min(this.count, first + JOURNAL_PAGE_MAX_COUNT);
    const keys: Key[] = [];
    for (let entry = first; entry < end; entry++) {
      const offset = this.offsetOf(entry);
      keys.push(keyOfHex(hashes.toString("hex", offset, offset + HASH_BYTES)));
    }
    return {
      keys,
      next: { id, count: end },
      remainingCount: this.count - end,
      hasGap: !isValid,
      members: view().membersDigest,
    };
  }

  /** Yields what all members have acknowledged since the cursors, and then one summary. */
  async *readCluster(since: JournalCursors, signal: AbortSignal): AsyncGenerator<JournalLine> {
    const view = this.options.view();
    const cursors: Record<string, JournalCursor> = {};
    // A member that was removed has taken the end of its journal with it.
    let hasGap = Object.keys(since).some((uuid) => !view.node(uuid));
    let hasAllMembers = view.joined;
    // All members are asked at once, so that the timeouts of those that hang don't add up.
    const firstPages = await Promise.all(view.nodes.map((node) => this.ask(node, since[node.uuid], signal)));
    for (const [index, node] of view.nodes.entries()) {
      cursors[node.uuid] = since[node.uuid] ?? { id: "", count: 0 };
      let page = firstPages[index];
      const endCount = page ? page.next.count + page.remainingCount : 0;
      while (page) {
        yield { keys: page.keys };
        cursors[node.uuid] = page.next;
        hasGap ||= page.hasGap;
        if (page.keys.length === 0 || page.next.count >= endCount) break;
        page = await this.ask(node, page.next, signal);
      }
      if (page?.members !== view.membersDigest) hasAllMembers = false;
    }
    yield { cursors, hasGap, hasAllMembers };
  }

  /** Returns undefined if the member gives no answer. */
  private async ask({ uuid, live, peer }: ViewNode, after: JournalCursor | undefined, signal: AbortSignal) {
    if (uuid === this.options.view().self) return this.read(after);
    return live ? peer.readJournal?.(after, signal).catch(() => undefined) : undefined;
  }

  private offsetOf(entry: number): number {
    return (entry % this.maxCount) * HASH_BYTES;
  }
}
