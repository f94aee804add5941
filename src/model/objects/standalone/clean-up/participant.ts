import { forEachOf } from "../../../../core/async/concurrently.ts";
import { Semaphore } from "../../../../core/async/semaphore.ts";
import { formatSeconds } from "../../../../core/format.ts";
import type { Key } from "../../../../core/key.ts";
import type { CleanUpAnswer, CleanUpRequest, Verdict } from "../../../../dht/peer/clean-up-protocol.ts";
import type { Tombstone } from "../../../../dht/peer/peer.ts";
import { describeVerified } from "../../../../dht/replica/describe.ts";
import type { LocalPeer } from "../../../../dht/replica/local-peer.ts";
import type { Backend } from "../../../../dht/storage/backend.ts";
import type { BlobCache } from "../../../../dht/storage/blob-cache.ts";
import type { Inventory } from "../../../../dht/storage/inventory.ts";
import type { Uses } from "../../services.ts";
import type { RunNumbers } from "./run-numbers.ts";

const ID_BYTES = 8;

/** Each read holds a small blob, or a block of a large one. */
const READS_CONCURRENCY = 8;

/** One sync serves all deletions from segments that arrive together. */
const DELETIONS_CONCURRENCY = 64;

const WAITING_BATCHES_MAX_COUNT = 8;

type Request<Step> = Extract<CleanUpRequest, { readonly step: Step }>;
type Batch = Request<"check" | "delete">;

export interface ParticipantOptions extends Uses<"metastore" | "view" | "clock" | "random" | "log"> {
  readonly localPeer: LocalPeer;
  readonly inventory: Pick<Inventory, "mayBeHere">;
  readonly backend: Pick<Backend, "quarantinedKeys" | "deleteQuarantined">;
  readonly cache: Pick<BlobCache, "delete">;
  readonly runNumbers: RunNumbers;
  /** When this process last saw a member removed, on the monotonic clock. */
  readonly lastRemovalMs: () => number;
}

/** One node's part in a clean-up. It asks no other node. `coordinator.ts` has the protocol and its argument. */
export class Participant {
  private readonly options: ParticipantOptions;
  private readonly batches = new Semaphore("clean-up", 1, WAITING_BATCHES_MAX_COUNT);
  private processId: string | undefined;

  constructor(options: ParticipantOptions) {
    this.options = options;
  }

  async answer(request: CleanUpRequest, signal?: AbortSignal): Promise<CleanUpAnswer> {
    if (request.step === "begin") return this.begin(request);
    return this.batches.run(async () => {
      const refusal = this.refusalOfBatch(request);
      if (refusal) return { refusal };
      if (request.step === "check") return { verdicts: await this.check(request, signal) };
      const tombstone = { run: request.run, memberCount: this.options.view().nodes.length };
      const gone = await this.deleteUnused(request.keys, tombstone, request.cutoff.timeMs);
      return { verdicts: request.keys.map((key) => (gone.has(key) ? "absent" : "recent")) };
    }, signal);
  }

  private begin({ olderThanMs, members }: Request<"begin">): CleanUpAnswer {
    const { clock, random } = this.options;
    const timeMs = clock.nowMs() - olderThanMs;
    const refusal = this.refusalOf(timeMs, members);
    if (refusal) return { refusal };
    this.processId ??= random.hex(ID_BYTES);
    return { cutoff: { process: this.processId, timeMs } };
  }

  private refusalOfBatch({ cutoff, members, run }: Batch): CleanUpAnswer["refusal"] {
    if (cutoff.process !== this.processId) return { reason: "has restarted during the clean-up. Begin it again" };
    const refusal = this.refusalOf(cutoff.timeMs, members);
    if (refusal) return { reason: "has seen the members change during the clean-up. Begin it again" };
    const knownRun = this.options.runNumbers.known() ?? 0;
    return knownRun < run ? { reason: "is behind with its metadata. Try again after `cask wait`" } : undefined;
  }

  /** The uses that a process has noted are lost with it, and a member that was removed can't be asked for its own. */
  private refusalOf(cutoffMs: number, members: string): CleanUpAnswer["refusal"] {
    const { localPeer, lastRemovalMs, view, clock } = this.options;
    if (!view().joined || view().membersDigest !== members)
      return { reason: "knows other members. Try again when they agree" };
    const startMs = localPeer.uses.sinceMs;
    const gapEndMs = Math.max(startMs, lastRemovalMs());
    if (gapEndMs <= cutoffMs) return undefined;
    const event = gapEndMs === startMs ? "was started" : "saw a member removed";
    const age = formatSeconds((clock.nowMs() - gapEndMs) / 1_000);
    return { reason: `${event} ${age} ago, and doesn't know the uploads before that`, waitMs: gapEndMs - cutoffMs };
  }

  private async check({ keys, cutoff }: Batch, signal = new AbortController().signal): Promise<Verdict[]> {
    const { localPeer, inventory, log } = this.options;
    const verdicts = new Array<Verdict>(keys.length);
    await forEachOf([...keys.entries()], READS_CONCURRENCY, async ([at, key]) => {
      signal.throwIfAborted();
      // An upload that is still being replicated notes its use only when it is acknowledged.
      if (localPeer.inTransit.has(key) || localPeer.uses.mayHaveSince(key, cutoff.timeMs)) verdicts[at] = "recent";
      else if (!inventory.mayBeHere(key)) verdicts[at] = "absent";
      else {
        verdicts[at] = await this.readVerdict(key, signal).catch((error: unknown) => {
          log.debug({ key, err: error }, "a clean-up keeps a blob whose replica it can't read");
          return "unreadable";
        });
      }
    });
    return verdicts;
  }

  private async readVerdict(key: Key, signal: AbortSignal): Promise<Verdict> {
    const description = await describeVerified(this.options.localPeer, key, signal);
    if (!description) return "absent";
    return description.isObjectData ? "object" : "unused";
  }

  /**
   * Deletes the replicas that were not used since a monotonic time, and returns those that are gone. The tombstones
   * come first, so that a crash never makes a collected blob look lost. Meanwhile the blobs count as in transit, so
   * that repair does not send them to the members that are faster.
   */
  async deleteUnused(keys: readonly Key[], tombstone: Tombstone, cutoffMs: number): Promise<Set<Key>> {
    const { metastore, localPeer, inventory, backend, cache } = this.options;
    const endTransits = keys.map((key) => localPeer.inTransit.begin(key, "repair"));
    try {
      await metastore.write("addTombstones", keys, tombstone);
      const gone = new Set<Key>();
      await forEachOf(keys, DELETIONS_CONCURRENCY, async (key) => {
        // Only a node that may have a replica asks its storage, which takes a request on S3.
        const isGone = inventory.mayBeHere(key)
          ? await localPeer.removeUnused(key, cutoffMs)
          : !localPeer.uses.mayHaveSince(key, cutoffMs);
        if (isGone) gone.add(key);
        cache.delete(key);
      });
      const isCollected = (key: Key) => gone.has(key);
      const kept = keys.filter((key) => !isCollected(key));
      if (kept.length > 0) await metastore.write("removeTombstones", kept);
      if (backend.quarantinedKeys().some(isCollected)) await backend.deleteQuarantined?.(isCollected);
      return gone;
    } finally {
      for (const endTransit of endTransits) endTransit();
    }
  }
}
