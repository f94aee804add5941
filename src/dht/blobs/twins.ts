import { abortable, eachWithTimeout, untilAny, withTimeout } from "../../core/async/deadlines.ts";
import { patient } from "../../core/async/patient-clock.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import { sha256Of } from "../replica/sha256.ts";
import type { StagedUpload } from "../replica/staged-upload.ts";
import { verifiedChunks } from "../replica/verify.ts";
import type { RejectedUpload, RejectedUploads } from "./rejected-uploads.ts";

/** The client of a failed upload waits at most this long for it to be hashed and listed. */
const NOTE_WAIT_MS = 1_000;

/** A node that resumes after a pause may answer "absent" before it stores an upload that waits in its socket. */
export const LATE_STORE_MS = 5_000;

const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 60_000;

/** About an hour in which all members run. An unreadable replica must not hold up `cask wait` forever. */
const FAILURES_MAX_COUNT = 60;

/** An upload that was not acknowledged. A node that reported having its bytes before is in neither list. */
export interface FailedUpload {
  readonly upload: StagedUpload;
  /** A node has refused it, because it holds other bytes under the key. */
  readonly hasCollided: boolean;
  /** The nodes that had no intact replica before, and have stored one. */
  readonly newHolders: readonly ViewNode[];
  /** The nodes whose transfer ended without a receipt or a refusal. They may hold any bytes, or none. */
  readonly uncertain: readonly ViewNode[];
}

export interface TwinsOptions extends Services {
  readonly view: () => ClusterView;
  readonly rejected: RejectedUploads;
  readonly removeOwn: (key: Key) => Promise<void>;
  /** `step` has work to do. */
  readonly onNoted: () => void;
  /** The original has only this many replicas, and repair must replace those that were withdrawn. */
  readonly onWithdrawn: (key: Key, replicas: number) => void;
}

interface Progress {
  dueMs: number;
  failureCount: number;
  hasAwaitedLateStores: boolean;
}

/**
 * Takes back the replicas of a *twin*: an unacknowledged upload with the SHA-1 of a stored blob, but other bytes.
 *
 * Replicas are sent in parallel, so an owner that lacks the original stores the twin. Repair would never notice that,
 * because both match their key. Any upload that fails may be a twin whose original is on the nodes that did not answer.
 * So it is listed, and its replicas are compared when all members answer.
 */
export class Twins {
  private readonly options: TwinsOptions;
  private readonly progress = new WeakMap<RejectedUpload, Progress>();
  private notingCount = 0;

  constructor(options: TwinsOptions) {
    this.options = options;
  }

  /** The failed uploads that may still turn out to be twins. */
  get openCount(): number {
    return this.options.rejected.all.length + this.notingCount;
  }

  /** Must be called before the stage of the upload is released. Never rejects. */
  async noteFailure({ upload, hasCollided, newHolders, uncertain }: FailedUpload): Promise<void> {
    const { rejected, clock } = this.options;
    // This needs no comparison only now: later, a retry may have been acknowledged with these replicas.
    const remaining = hasCollided ? await this.withdrawAtOnce(upload.key, newHolders) : newHolders;
    const candidates = [...remaining, ...uncertain];
    // A footer has a random id, so no client can prepare a twin of an object's blob.
    if (upload.hasFooter || candidates.length === 0) return;
    const noting = this.note(upload, candidates);
    upload.inUseUntil = Promise.all([upload.inUseUntil, noting]);
    await untilAny(clock, NOTE_WAIT_MS, [noting.then(() => rejected.save())], () => false);
  }

  /** Checks the listed uploads that are due. */
  async step(signal: AbortSignal): Promise<StepResult> {
    const { rejected, view } = this.options;
    if (rejected.all.length === 0) return "idle";
    let hasSettled = false;
    for (const upload of [...rejected.all]) {
      if (!areAllMembersLive(view())) break;
      if (!(await this.settleIfDue(upload, signal))) continue;
      rejected.remove(upload);
      hasSettled = true;
    }
    if (hasSettled) await abortable(rejected.save(), signal);
    return { afterMs: RETRY_MIN_MS };
  }

  /** Returns the nodes that may still have their replica. */
  private async withdrawAtOnce(key: Key, nodes: readonly ViewNode[]): Promise<ViewNode[]> {
    const results = await Promise.allSettled(nodes.map((node) => this.withdraw(key, node)));
    return nodes.filter((_node, at) => results[at]?.status === "rejected");
  }

  private async note({ key, stage }: StagedUpload, candidates: readonly ViewNode[]): Promise<void> {
    const { rejected, onNoted, clock, log } = this.options;
    const late = () => new CaskError("STORAGE_FAILED", "this node's disk did not return the upload in time");
    this.notingCount++;
    try {
      const chunks = eachWithTimeout(stage.read(), (step) =>
        withTimeout(patient(clock), LOCAL_READ_TIMEOUT_MS, step, late),
      );
      const sha256 = await sha256Of(chunks);
      rejected.add({ key, sha256, nodes: candidates.map(({ uuid }) => uuid) });
      onNoted();
    } catch (error) {
      log.warn({ key }, `the failed upload of ${key} will not be checked for a SHA-1 collision: ${messageOf(error)}`);
    } finally {
      this.notingCount--;
    }
  }

  /** Returns whether the upload can leave the list. Rejects only if the signal is aborted. */
  private async settleIfDue(upload: RejectedUpload, signal: AbortSignal): Promise<boolean> {
    const { clock, log } = this.options;
    const progress = this.progress.get(upload) ?? { dueMs: 0, failureCount: 0, hasAwaitedLateStores: false };
    this.progress.set(upload, progress);
    if (clock.nowMs() < progress.dueMs) return false;
    try {
      const holders = await this.holdersOf(upload.key, signal);
      const areAllStored = upload.nodes.every((uuid) => holders.some((node) => node.uuid === uuid));
      if (!areAllStored && !progress.hasAwaitedLateStores) {
        progress.hasAwaitedLateStores = true;
        progress.dueMs = clock.nowMs() + LATE_STORE_MS;
        return false;
      }
      await this.withdrawIfTwin(upload, holders, signal);
      return true;
    } catch (error) {
      signal.throwIfAborted();
      const { key } = upload;
      progress.hasAwaitedLateStores = false;
      progress.dueMs = clock.nowMs() + Math.min(RETRY_MAX_MS, RETRY_MIN_MS * 2 ** progress.failureCount);
      if (++progress.failureCount < FAILURES_MAX_COUNT) return false;
      log.warn({ key }, `gave up checking the failed upload of ${key} for a SHA-1 collision: ${messageOf(error)}`);
      return true;
    }
  }

  /** Asks all members, because the original may have gone to spare nodes. Rejects unless each one knows. */
  private async holdersOf(key: Key, signal: AbortSignal): Promise<ViewNode[]> {
    const members = membersOf(this.options.view());
    const answers = await abortable(Promise.all(members.map(({ peer }) => peer.has([key], signal))), signal);
    return members.filter(({ baseUrl }, at) => {
      const status = answers[at]?.[0];
      const isUnknown = !status || status.inTransit || (status.state === "unknown" && !status.lacking);
      if (isUnknown) throw new Error(`${baseUrl} does not know yet whether it has a replica`);
      return status.state === "present";
    });
  }

  /**
   * A failed upload does not prove that its bytes were never acknowledged. A retry may have counted its replicas. Or
   * they are the original, which a stray twin has refused while their holders were silent. So other bytes under the key
   * are not enough for a withdrawal: they must be on more nodes than the rejected ones.
   */
  private async withdrawIfTwin(upload: RejectedUpload, holders: ViewNode[], signal: AbortSignal): Promise<void> {
    const { onWithdrawn, log } = this.options;
    const { key } = upload;
    const isCandidate = ({ uuid }: ViewNode) => upload.nodes.includes(uuid);
    if (holders.length < 2 || !holders.some(isCandidate)) return;
    const withRejected: ViewNode[] = [];
    // Candidates are read last, so that there is little time for a replica to change before its withdrawal.
    for (const node of [...holders.filter((node) => !isCandidate(node)), ...holders.filter(isCandidate)]) {
      if ((await sha256OfReplica(key, node, signal)) === upload.sha256) withRejected.push(node);
    }
    const otherCount = holders.length - withRejected.length;
    if (otherCount === 0 || withRejected.length === 0) return;
    const withdrawn = otherCount > withRejected.length ? withRejected.filter(isCandidate) : [];
    await abortable(Promise.all(withdrawn.map((node) => this.withdraw(key, node))), signal);
    if (withdrawn.length > 0) {
      log.warn({ key }, `a failed upload had the SHA-1 of ${key}, but other bytes; its replicas are withdrawn`);
      onWithdrawn(key, otherCount);
    }
    if (withdrawn.length === withRejected.length) return;
    log.error(
      { key },
      `nodes hold different bytes with the SHA-1 of ${key}, and either may have been acknowledged. ` +
        'If downloads still differ after "cask wait", ban the hash with "cask rm"',
    );
  }

  /** Rejects if another attempt may help. */
  private async withdraw(key: Key, { uuid, baseUrl, peer }: ViewNode): Promise<void> {
    const { view, removeOwn, log } = this.options;
    if (uuid === view().self) return removeOwn(key);
    if (peer.withdraw) return peer.withdraw(key);
    log.error(
      { key, node: uuid },
      `${baseUrl} may serve a rejected upload in place of ${key}, which has the same SHA-1, ` +
        'and as a Go node it cannot remove it. Ban the hash with "cask rm"',
    );
  }
}

/** A draining node that has stopped is not expected back. */
function membersOf({ nodes }: ClusterView): ViewNode[] {
  return nodes.filter(({ live, draining }) => live || !draining);
}

function areAllMembersLive(view: ClusterView): boolean {
  return view.joined && membersOf(view).every(({ live }) => live);
}

/** Verifies the SHA-1 too, because a corrupt replica must not count as other bytes. */
async function sha256OfReplica(key: Key, { peer, baseUrl }: ViewNode, signal: AbortSignal): Promise<string> {
  const body = await peer.get(key, undefined, signal);
  if (!body) throw new Error(`${baseUrl} no longer has its replica`);
  return sha256Of(verifiedChunks({ ...body, isVerified: false }, key), signal);
}
