import type { Request, Response } from "express";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { WalkStep } from "../../../dht/blobs/listing.ts";
import { isDeleteMarker, type ObjectVersion, versionIdOf } from "../../../model/metadata/object-version.ts";
import type { ListedVersion } from "../../../model/metadata/store/versions/versions.ts";
import { VERDICT_OF_LACK } from "../../../model/objects/standalone/blob-verifier.ts";
import type { Verdict } from "../../../model/objects/verify/content-check.ts";
import { holdPass } from "../../http/transfer/request-memory.ts";
import { closeSignal, sendLines } from "../../http/transfer/responses.ts";
import type { VerifyLine, VerifyProgress } from "../../schemas/verify.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";

const PROGRESS_EVERY_MS = 1_000;

/**
 * `GET /verify/?place=BUCKET/PREFIX` reads all versions, and without a place all standalone blobs too, until the client
 * disconnects.
 */
export async function answerVerify(context: OperatorContext, req: Request, res: Response): Promise<void> {
  authorize(context, req, {});
  const bucketAndPrefix = String(req.query["place"] ?? "");
  const [bucket = "", ...folders] = bucketAndPrefix.split("/");
  if (bucketAndPrefix !== "") await assertBucketExists(context, bucket);
  const buckets = bucketAndPrefix === "" ? await durableBuckets(context) : [bucket];
  const pass = new VerifyPass(context, {
    coversBlobs: bucketAndPrefix === "",
    signal: closeSignal(res),
  });
  await holdPass(res.req);
  await sendLines(res, pass.run(buckets, folders.join("/")));
}

async function assertBucketExists({ objects }: OperatorContext, bucket: string): Promise<void> {
  checkBucket(bucket);
  if (!(await objects.bucketRequests.exists(bucket)))
    throw new CaskError("BAD_REQUEST", `there is no bucket ${bucket}`);
}

/** Leaves out build caches, which may lose entries by design. */
async function durableBuckets({ objects, cacheBuckets }: OperatorContext): Promise<string[]> {
  const buckets = await objects.bucketRequests.list();
  return buckets.filter((bucket) => !cacheBuckets.includes(bucket));
}

interface VerifyOptions {
  readonly coversBlobs: boolean;
  readonly signal: AbortSignal;
}

/** Reads one version at a time, so that it loads the cluster no more than a single client does. */
class VerifyPass {
  private readonly context: OperatorContext;
  private readonly options: VerifyOptions;
  private readonly progress: VerifyProgress = { checked: 0, good: 0, damaged: 0, unknown: 0 };
  /** The findings that are not sent yet, which are at most one page. */
  private readonly findings: VerifyLine[] = [];

  constructor(context: OperatorContext, options: VerifyOptions) {
    this.context = context;
    this.options = options;
  }

  async *run(buckets: readonly string[], prefix: string): AsyncGenerator<VerifyLine> {
    try {
      for (const bucket of buckets) {
        for await (const page of this.context.objects.reencryption.versions(bucket, prefix)) {
          yield* this.reportDuring(this.verifyPage(page));
        }
      }
      if (this.options.coversBlobs) yield* this.verifyBlobs();
      yield this.progress;
      yield { done: true };
    } catch (error) {
      yield { error: messageOf(error) };
    }
  }

  /** Keeps sending lines while a large object is read, because clients give up on a silent node. */
  private async *reportDuring(work: Promise<void>): AsyncGenerator<VerifyLine> {
    const ended = Promise.allSettled([work]).then(() => true);
    const late = () => new Error("still working");
    let hasEnded = false;
    while (!hasEnded) {
      hasEnded = await withTimeout(this.context.clock, PROGRESS_EVERY_MS, ended, late).catch(() => false);
      yield* this.findings.splice(0);
      yield this.progress;
    }
    await work;
  }

  private async *verifyBlobs(): AsyncGenerator<VerifyLine> {
    const { blobListing, blobVerifier, lostBlobs } = this.context;
    const { signal } = this.options;
    // A listing has only blobs of which a replica is left.
    const lost = new Set<Key>();
    const noteLost = async () => {
      for (const { key, state } of await lostBlobs.search(signal)) {
        lost.add(key);
        this.noteBlob(key, VERDICT_OF_LACK[state]);
      }
    };
    const verifyStep = async ({ blobs, unreadable, doubt }: WalkStep) => {
      if (doubt) this.progress.blobs_unlisted = doubt.message;
      const keys = [...blobs.map(({ key }) => key), ...unreadable].filter((key) => !lost.has(key));
      for (const [key, verdict] of await blobVerifier.verify(keys, signal)) this.noteBlob(key, verdict);
    };
    yield* this.reportDuring(noteLost());
    for await (const step of blobListing.walk(signal)) yield* this.reportDuring(verifyStep(step));
  }

  private noteBlob(key: Key, verdict: Verdict): void {
    this.progress.blobs ??= { checked: 0, good: 0, damaged: 0, unknown: 0 };
    this.progress.blobs.checked++;
    this.progress.blobs[verdict.state]++;
    if (verdict.state !== "good") this.findings.push({ blob: { key, ...verdict } });
  }

  private async verifyPage(page: readonly ListedVersion[]): Promise<void> {
    for (const version of page) {
      this.options.signal.throwIfAborted();
      if (!isDeleteMarker(version)) await this.verifyVersion(version);
    }
  }

  private async verifyVersion(version: ListedVersion & ObjectVersion): Promise<void> {
    const verdict = await this.context.verifier.verify(version.id, this.options.signal);
    if (!verdict) return;

    this.progress.checked++;
    this.progress[verdict.state]++;
    if (verdict.state === "good") return;
    this.findings.push({
      bucket: version.bucket,
      name: version.name,
      version_id: versionIdOf(version),
      is_latest: version.isLatest,
      size: version.sizeBytes,
      ...verdict,
    });
  }
}
