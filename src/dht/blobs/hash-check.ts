import type { Clock } from "../../core/async/clock.ts";
import { eachWithTimeout, withTimeout } from "../../core/async/deadlines.ts";
import { patient } from "../../core/async/patient-clock.ts";
import { CaskError } from "../../core/errors.ts";
import { LOCAL_READ_TIMEOUT_MS } from "../../core/limits.ts";
import type { ViewNode } from "../cluster/cluster-view.ts";
import type { StagedUpload } from "../replica/staged-upload.ts";
import { verify } from "../replica/verify.ts";

/**
 * Sees to it that the key of a replicated upload is computed a second time before it is acknowledged. A wrong key would
 * later send every replica to quarantine. One receiver is enough for that. The others only have to notice damage on the
 * way, and compare the fingerprints that they compute anyway.
 */
export class HashCheck {
  private readonly upload: StagedUpload;
  private readonly hashing = new Set<ViewNode>();
  private readonly comparing = new Set<ViewNode>();
  private hasPassedHere = false;

  constructor(upload: StagedUpload) {
    this.upload = upload;
  }

  /**
   * Returns what a receiver may compare, or undefined if it must hash. `expected`: the nodes that have a replica, or
   * soon will.
   */
  digestFor(receiver: ViewNode, expected: readonly ViewNode[]): string | undefined {
    const digest = expected.some((node) => this.hashing.has(node)) ? this.upload.fingerprintsDigest : undefined;
    (digest === undefined ? this.hashing : this.comparing).add(receiver);
    return digest;
  }

  /**
   * Whether the upload would be acknowledged on comparisons alone, because the hashing receiver is late or has failed.
   */
  isMissing(holders: readonly ViewNode[]): boolean {
    return holders.some((node) => this.comparing.has(node)) && !holders.some((node) => this.hashing.has(node));
  }

  /**
   * Returns the nodes that may hold a replica whose key nobody has checked. Must be called after the last transfer. A
   * transfer that has failed counts too, because its response may have been lost. `wasRefused`: a receiver found a
   * mismatch.
   */
  uncheckedNodes(holders: readonly ViewNode[], ownNode: ViewNode, wasRefused: boolean): ViewNode[] {
    if (this.hasPassedHere || holders.some((node) => this.hashing.has(node))) return [];
    return this.comparing.size > 0 || wasRefused ? [ownNode, ...this.comparing] : [];
  }

  /** Reads the staged bytes back, and rejects unless they match their key. */
  async runHere(clock: Clock): Promise<void> {
    const { key, stage } = this.upload;
    const late = () => new CaskError("STORAGE_FAILED", "this node's disk did not return the upload in time");
    const chunks = eachWithTimeout(stage.read(), (step) =>
      withTimeout(patient(clock), LOCAL_READ_TIMEOUT_MS, step, late),
    );
    const body = { sizeBytes: stage.sizeBytes, chunks, close: () => undefined, hashed: async () => undefined };
    this.hasPassedHere = await verify(body, key);
    if (this.hasPassedHere) return;
    throw new CaskError(
      "STORAGE_FAILED",
      `the upload no longer matches ${key}: repeat it, and check this node's memory and disk`,
    );
  }
}
