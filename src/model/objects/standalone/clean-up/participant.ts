import { forEachOf } from "../../../../core/async/concurrently.ts";
import { Semaphore } from "../../../../core/async/semaphore.ts";
import { PeerRefusal } from "../../../../core/errors.ts";
import type { Key } from "../../../../core/key.ts";
import type { ViewNode } from "../../../../dht/cluster/cluster-view.ts";
import type { CleanUpAnswer, CleanUpRequest, Finding, UnlistedBlob } from "../../../../dht/peer/clean-up-protocol.ts";
import type { BlobFates } from "../../../../dht/replica/blob-fates.ts";
import { describeVerified } from "../../../../dht/replica/describe.ts";
import type { LocalPeer } from "../../../../dht/replica/local-peer.ts";
import type { Backend } from "../../../../dht/storage/backend.ts";
import type { BlobCache } from "../../../../dht/storage/blob-cache.ts";
import type { Inventory } from "../../../../dht/storage/inventory.ts";
import type { LocalRun } from "../../../metadata/store/clean-up-marks.ts";
import type { Uses } from "../../services.ts";

/** Each read holds a small blob, or a block of a large one. */
const READS_CONCURRENCY = 8;

/** One sync serves all deletions from segments that arrive together. */
const DELETIONS_CONCURRENCY = 64;

const WAITING_BATCHES_MAX_COUNT = 8;

/** How long repair leaves deleted blobs alone if their run does not take its next step. */
const NEXT_STEP_WAIT_MS = 30_000;

export interface ParticipantOptions extends Uses<"metastore" | "view" | "clock" | "log"> {
  readonly localPeer: LocalPeer;
  readonly fates: Pick<BlobFates, "tombstoneOf">;
  readonly inventory: Pick<Inventory, "mayBeHere">;
  readonly backend: Pick<Backend, "quarantinedKeys" | "deleteQuarantined">;
  readonly cache: Pick<BlobCache, "delete">;
  /** See `LocalRun.removals`. */
  readonly removals: () => string;
}

/** One node's part in a clean-up. It asks no other node. `coordinator.ts` has the protocol and its argument. */
export class Participant {
  private readonly options: ParticipantOptions;
  private readonly batches = new Semaphore("clean-up", 1, WAITING_BATCHES_MAX_COUNT);
  /** Ends the transit of the blobs of the last deletion. */
  private endTransit: (() => void) | undefined;

  constructor(options: ParticipantOptions) {
    this.options = options;
  }

  async answer(request: CleanUpRequest, signal?: AbortSignal): Promise<CleanUpAnswer> {
    const { metastore, localPeer, view, removals } = this.options;
    // A client waits for this step, so it does not queue behind batches.
    if (request.step === "spare") return { isSpared: await localPeer.spare(request.key, "read") };
    return this.batches.run(async () => {
      this.endTransit?.();
      if (!view().joined || view().membersDigest !== request.run.members) {
        return { refusal: "knows other members. Try again when they agree" };
      }
      const run = { ...request.run, removals: removals() };
      if (request.step === "check") {
        const findings = await this.check(run, request.keys, signal);
        return { findings, listMadeMs: metastore.table.knownListMadeMs(run) };
      }
      if (request.step === "mark") return { isOverLimit: !(await this.mark(run, request.blobs, request.listMadeMs)) };
      if (request.step === "delete") return { gone: await this.delete(run, request.keys, request.markedByMs) };
      await metastore.write("finishBlobs", run, request.keys);
      return {};
    }, signal);
  }

  private async check(run: LocalRun, keys: readonly Key[], signal = new AbortController().signal): Promise<Finding[]> {
    const { metastore, localPeer } = this.options;
    // An upload that is still being replicated may have stored its first replicas before they were marked.
    const marks = metastore.table
      .marksOf(run, keys)
      .map((mark, at) => (localPeer.inTransit.has(keys[at] as Key) ? null : mark));
    const findings = new Array<Finding>(keys.length);
    await forEachOf([...keys.entries()], READS_CONCURRENCY, async ([at, key]) => {
      signal.throwIfAborted();
      findings[at] = { ...(await this.readReplica(key, signal)), mark: marks[at] ?? null };
    });
    return findings;
  }

  private async readReplica(key: Key, signal: AbortSignal): Promise<Omit<Finding, "mark">> {
    const { localPeer, inventory, log } = this.options;
    try {
      // Only a node that may have a replica asks its storage, which takes a request on S3.
      const description = inventory.mayBeHere(key) ? await describeVerified(localPeer, key, signal) : null;
      if (!description) return { replica: "absent", sizeBytes: 0 };
      return { replica: description.isObjectData ? "object" : "standalone", sizeBytes: description.sizeBytes };
    } catch (error) {
      log.debug({ key, err: error }, "a clean-up keeps a blob whose replica it can't read");
      return { replica: "unreadable", sizeBytes: 0 };
    }
  }

  /** Returns false if the list lacks more than the run allows. */
  private async mark(run: LocalRun, blobs: readonly UnlistedBlob[], listMadeMs: number): Promise<boolean> {
    const { metastore, cache } = this.options;
    metastore.clock.assertExact();
    let after: string | null = "";
    while (after !== null) after = await metastore.write("enterRun", run, after);
    try {
      return await metastore.write("markBlobs", run, blobs, listMadeMs);
    } finally {
      // A download from the cache looks for no mark.
      for (const { key } of blobs) cache.delete(key);
    }
  }

  /**
   * Returns the blobs that are gone. The tombstones come first, so that a crash never makes a deleted blob look lost.
   */
  private async delete(run: LocalRun, keys: readonly Key[], markedByMs: number): Promise<Key[]> {
    const { metastore, localPeer, fates, inventory, backend, view } = this.options;
    this.beginTransit(keys);
    const memberCount = view().nodes.length;
    const condemned = await metastore.write("condemnBlobs", run, keys, { markedByMs, memberCount });
    const gone = new Set<Key>();
    await forEachOf(condemned, DELETIONS_CONCURRENCY, async (key) => {
      const isGone = inventory.mayBeHere(key) ? await localPeer.removeCondemned(key) : fates.tombstoneOf(key) !== null;
      if (isGone) gone.add(key);
    });
    const isDeleted = (key: Key) => gone.has(key);
    if (backend.quarantinedKeys().some(isDeleted)) await backend.deleteQuarantined?.(isDeleted);
    return [...gone];
  }

  /** Until the next step, the blobs count as in transit, so that repair does not fetch them from a slower member. */
  private beginTransit(keys: readonly Key[]): void {
    const { localPeer, clock } = this.options;
    const transits = new DisposableStack();
    for (const key of keys) transits.use(localPeer.inTransit.begin(key, "repair"));
    const cancelTimer = clock.timer(NEXT_STEP_WAIT_MS, () => this.endTransit?.());
    this.endTransit = () => {
      this.endTransit = undefined;
      cancelTimer();
      transits.dispose();
    };
  }
}

/** Sends a step to a member, which may be this node. Returns null if it keeps no marks, as Go nodes don't. */
export async function askMember(
  { view, participant }: Uses<"view"> & { readonly participant: Pick<Participant, "answer"> },
  { uuid, peer }: ViewNode,
  request: CleanUpRequest,
  signal?: AbortSignal,
): Promise<CleanUpAnswer | null> {
  if (uuid === view().self) return participant.answer(request, signal);
  try {
    return (await peer.cleanUp?.(request, signal)) ?? null;
  } catch (error) {
    // A node of 0.11 knows other steps.
    if (error instanceof PeerRefusal && error.peerCode === "BAD_REQUEST") return null;
    throw error;
  }
}
