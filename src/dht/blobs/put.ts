import type { Clock } from "../../core/async/clock.ts";
import { CaskError, type ErrorCode, SPACE_ADVICE } from "../../core/errors.ts";
import { type Key, keyOfBytes } from "../../core/key.ts";
import { CACHED_UPLOAD_MAX_BYTES } from "../../core/limits.ts";
import { isLargeTransfer, TRANSFERS, type Transfer } from "../../core/memory/transfers.ts";
import type { ViewNode } from "../cluster/cluster-view.ts";
import type { BlobSource } from "../peer/peer.ts";
import { countFailureDomains } from "../placement/failure-domains.ts";
import type { BlobFates } from "../replica/blob-fates.ts";
import {
  type ReceivedBody,
  type ReceivedUpload,
  receiveUpload,
  type StagedUpload,
  tooLarge,
} from "../replica/staged-upload.ts";
import type { Backend } from "../storage/backend.ts";
import type { BlobCache } from "../storage/blob-cache.ts";
import { type AdmissionOptions, admitUpload } from "./admission.ts";
import { type Replicated, type ReplicateOptions, type ReplicationServices, replicate } from "./replicate.ts";
import type { UploadJournal } from "./upload-journal.ts";
import { UploadOutcomes } from "./upload-outcomes.ts";

export type Upload = ReceivedUpload & {
  /** For a check that must read the body of an object again. `blob`: the body with its footer. */
  readonly checkStaged?: (blob: BlobSource) => Promise<void>;
  /**
   * Bytes that the cluster has accepted before, as those of a copy or a backup: CASK_MAX_UPLOAD_SIZE does not apply.
   */
  readonly isOfAnySize?: boolean;
  /** A copy has waited for memory before it opened its source, and must not wait again. */
  readonly isCopy?: boolean;
  /** A blob that is stored by its hash, and belongs to no object. */
  readonly isStandalone?: boolean;
} & Pick<ReplicateOptions, "quorum">;

export interface PutResult extends Replicated {
  readonly key: Key;
}

export interface PutOptions extends AdmissionOptions, ReplicationServices {
  readonly backend: Pick<Backend, "stage" | "tryStageSmall" | "store">;
  readonly cache: Pick<BlobCache, "takes" | "put">;
  readonly maxUploadBytes: number;
  /** Sees each successful upload before its client does. */
  readonly onStored: (replicated: Replicated) => void;
  readonly journal?: Pick<UploadJournal, "add">;
  readonly fates: Pick<BlobFates, "isEndangered" | "noteUse">;
  readonly clock: Clock;
}

const OWN_FAULTS: ReadonlySet<ErrorCode> = new Set(["STORAGE_FAILED", "READ_ONLY", "NO_SPACE", "INTERNAL"]);

const ASTRAY =
  "too few of the nodes that are searched for this blob respond: start the nodes that are down, or remove them";

export class Put {
  private readonly options: PutOptions;
  readonly outcomes: UploadOutcomes;

  constructor(options: PutOptions) {
    this.options = options;
    this.outcomes = new UploadOutcomes(options.clock);
  }

  /**
   * Resolves even if too few replicas were stored; see `success`. If it rejects, some nodes may
   * have stored a replica.
   */
  async put(upload: Upload, signal?: AbortSignal): Promise<PutResult> {
    try {
      // A single replica of it can be fetched.
      using received = await this.receive({ ...upload, quorum: 1, isStandalone: true });
      const staged = await received.seal();
      if (staged.hasFooter) throw belongsToFile();
      // A clean-up may mark the replicas after they were stored, so it must see the blob in transit until `noteUse`.
      using _transit = this.options.inTransit?.begin(staged.key, "upload");
      const result = await this.store(staged, { quorum: upload.quorum, signal });
      if (!result.success) return result;
      const { fates, journal } = this.options;
      journal?.add(result.key);
      if (fates.isEndangered(result.key)) await fates.noteUse(result.key, "store");
      return result;
    } catch (error) {
      this.noteFailure(error);
      throw error;
    }
  }

  /** The first half of `put`: reads the body. `encode` changes the bytes before they are staged, and limits them. */
  async receive(upload: Upload, encode?: (maxBytes: number) => ReceivedUpload): Promise<ReceivedBody> {
    const { backend, maxUploadBytes } = this.options;
    const maxBytes = Math.max(maxUploadBytes, (upload.isOfAnySize && upload.sizeBytes) || 0);
    if (upload.sizeBytes !== undefined && upload.sizeBytes > maxBytes) throw tooLarge(maxBytes, upload.sizeBytes);
    await admitUpload(upload, this.options);
    // These two wait mostly for the disk. An S3 upload waits for its hashes, so early syncs would only add flushes.
    const syncsEarly = Boolean(upload.isCopy || upload.isStandalone);
    const staging = { backend, syncsEarly, writes: this.options.writes };
    const read = () => {
      if (encode) return receiveUpload({ ...encode(maxBytes), ...staging, maxBytes: Number.POSITIVE_INFINITY });
      return receiveUpload({ ...upload, ...staging, maxBytes });
    };
    const needsMemory = "chunks" in upload && !upload.isCopy && isLargeTransfer(upload.sizeBytes);
    return needsMemory ? asLargeTransfer(upload.sizeBytes, read) : read();
  }

  /** The second half of `put`: makes the replicas. */
  async store(upload: StagedUpload, how: Omit<ReplicateOptions, "upload" | "view" | "clock">): Promise<PutResult> {
    const { view, clock, writes } = this.options;
    const replicated = await replicate({ upload, view: view(), clock, ...how }, this.options);
    const { success, copies, wanted, failures } = replicated;
    if (success) this.options.onStored(replicated);
    if (success) await this.remember(upload).catch(() => undefined); // the blob is stored; the cache is optional
    if (success) this.outcomes.note(null);
    else
      this.outcomes.note(
        replicated.isAstray ? ASTRAY : failures.join("; ") || "too few nodes accept uploads",
        (2 * copies.length >= wanted && this.reachesHalf()) || this.isClusterShort(),
        this.hasOutage(),
      );
    const noSpace = replicated.noSpace || (copies.length + failures.length === 0 && writes.isLow);
    return { ...replicated, noSpace, key: upload.key };
  }

  /** Counts an upload that ended with this error, unless its client is at fault. */
  noteFailure(error: unknown): void {
    if (!(error instanceof CaskError && OWN_FAULTS.has(error.code))) return;
    this.outcomes.note(error.message, this.isClusterShort(), this.hasOutage());
  }

  /** A draining node takes no uploads, so its absence explains no failure. It may stay a member for long. */
  private hasOutage(): boolean {
    return this.options.view().nodes.some((node) => !isReached(node) && !node.draining);
  }

  /** Whether too few nodes accept uploads, although this one is neither cut off nor alone with a broken disk. */
  private isClusterShort(): boolean {
    const { nodes, writeQuorum } = this.options.view();
    if (nodes.length === 1) return this.options.writes.isLow;
    const reached = nodes.filter(isReached);
    const areWritersFew = reached.filter(({ writeable }) => writeable).length < writeQuorum;
    return areWritersFew && 2 * reached.length >= nodes.length && this.reachesHalf();
  }

  /** Counts failure domains, because a machine that is cut off still reaches all of its own drives. */
  private reachesHalf(): boolean {
    const { nodes } = this.options.view();
    return 2 * countFailureDomains(nodes.filter(isReached)) >= countFailureDomains(nodes);
  }

  /** A new blob is often read soon. Bytes that were in a file in the meantime are hashed again. */
  private async remember({ key, stage }: StagedUpload): Promise<void> {
    const { cache } = this.options;
    if (stage.sizeBytes > CACHED_UPLOAD_MAX_BYTES || !cache.takes(stage.sizeBytes)) return;
    const inMemory = stage.inMemory?.();
    if (inMemory) {
      cache.put(key, Buffer.from(inMemory.buffer, inMemory.byteOffset, inMemory.length));
      return;
    }
    const parts: Uint8Array[] = [];
    for await (const chunk of stage.read()) parts.push(chunk);
    const bytes = Buffer.concat(parts);
    if (keyOfBytes(bytes) === key) cache.put(key, bytes);
  }
}

/** Waits for memory before the body is read. The transfer lasts until the body is disposed of. */
async function asLargeTransfer(
  sizeBytes: number | undefined,
  read: () => Promise<ReceivedBody>,
): Promise<ReceivedBody> {
  let isReceiving = true;
  // An arriving body goes into pooled buffers and its stage, which have their own limits.
  const transfer: Transfer = { direction: "upload", sizeBytes, bufferedBytes: () => (isReceiving ? 0 : null) };
  const end = TRANSFERS.tryBegin(transfer) ?? (await TRANSFERS.wait(transfer));
  try {
    const body = await read();
    isReceiving = false;
    const release = () => {
      body[Symbol.dispose]();
      end();
    };
    return { ...body, [Symbol.dispose]: release };
  } catch (error) {
    end();
    throw error;
  }
}

function isReached({ live, peer }: ViewNode): boolean {
  return live && !peer.unreachableBecause;
}

function belongsToFile(): CaskError {
  return new CaskError("BAD_REQUEST", "these bytes end like those of an object, which can't be stored by their hash");
}

/** The error for an upload whose `success` is false. */
export function tooFewReplicas({ copies, wanted, needed, failures, noSpace, isAstray }: PutResult): CaskError {
  const made = `${copies.length} of ${wanted} replicas were stored`;
  if (isAstray) return new CaskError("TOO_FEW_COPIES", `${made}, but ${ASTRAY}`);
  if (noSpace && copies.length === 0) {
    return new CaskError("NO_SPACE", `${made}: no node that was asked has enough space; ${SPACE_ADVICE}`);
  }
  const why = failures.length > 0 ? failures.join("; ") : "too few nodes accept uploads; /status/ shows why";
  const lack =
    copies.length < needed ? `${needed} are needed (CASK_WRITE_QUORUM)` : "but all in one zone (CASK_NAMES_QUORUM)";
  return new CaskError("TOO_FEW_COPIES", `${made}, ${lack}: ${why}`);
}
