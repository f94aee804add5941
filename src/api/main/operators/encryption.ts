import type { Request, Response } from "express";
import { forEachOf } from "../../../core/async/concurrently.ts";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { hasCustomerKey } from "../../../model/encryption/hashes.ts";
import {
  isDeleteMarker,
  type MultipartUpload,
  type ObjectVersion,
  versionIdOf,
} from "../../../model/metadata/object-version.ts";
import type { ListedVersion } from "../../../model/metadata/store/versions/versions.ts";
import { holdPass } from "../../http/transfer/request-memory.ts";
import { closeSignal, sendLines } from "../../http/transfer/responses.ts";
import type { EncryptionLine, EncryptionProgress } from "../../schemas/encryption.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";

const CONCURRENCY = 8;
const PROGRESS_EVERY_MS = 1_000;

/** `POST /encryption/?place=BUCKET/PREFIX` gives all versions the newest master key, until the client disconnects. */
export async function answerEncryption(context: OperatorContext, req: Request, res: Response): Promise<void> {
  authorize(context, req, {});
  const { keyring, keySelector, bucketRequests } = context.objects;
  const [key] = keyring.ids;
  if (!key) throw new CaskError("BAD_REQUEST", "this node has no key: set CASK_ENCRYPTION_KEYS on all nodes");
  await keySelector.assertShared({ key });
  const bucketAndPrefix = String(req.query["place"] ?? "");
  const [bucket = "", ...folders] = bucketAndPrefix.split("/");
  if (bucketAndPrefix !== "") {
    checkBucket(bucket);
    if (!(await bucketRequests.exists(bucket))) throw new CaskError("BAD_REQUEST", `there is no bucket ${bucket}`);
  }
  const buckets = bucketAndPrefix === "" ? await bucketRequests.list() : [bucket];
  await holdPass(res.req);
  await sendLines(res, new EncryptionPass(context, key, closeSignal(res)).run(buckets, folders.join("/")));
}

class EncryptionPass {
  private readonly context: OperatorContext;
  private readonly signal: AbortSignal;
  private readonly progress: EncryptionProgress;

  constructor(context: OperatorContext, key: string, signal: AbortSignal) {
    this.context = context;
    this.signal = signal;
    this.progress = { key, checked: 0, encrypted: 0, bytes: 0, old_versions: 0, unfinished_uploads: 0, problems: 0 };
  }

  async *run(buckets: readonly string[], prefix: string): AsyncGenerator<EncryptionLine> {
    try {
      for (const bucket of buckets) yield* this.encryptBucket(bucket, prefix);
      yield* [this.progress, { done: true }];
    } catch (error) {
      yield { error: messageOf(error) };
    }
  }

  private async *encryptBucket(bucket: string, prefix: string): AsyncGenerator<EncryptionLine> {
    const { objects, multipart } = this.context;
    const { progress } = this;
    // Uploads come first, so that one which is completed meanwhile is either counted or encrypted.
    const hasOtherKey = (upload: MultipartUpload) =>
      !hasCustomerKey(upload) && upload.details.encryption?.key !== progress.key;
    const uploads = await multipart.list(bucket, { prefix });
    progress.unfinished_uploads += uploads.filter(hasOtherKey).length;
    for await (const page of objects.reencryption.versions(bucket, prefix)) {
      this.signal.throwIfAborted();
      yield* this.encryptPage(page.filter((version) => !isDeleteMarker(version)));
    }
  }

  private async *encryptPage(page: readonly (ListedVersion & ObjectVersion)[]): AsyncGenerator<EncryptionLine> {
    const { objects, clock } = this.context;
    const { progress, signal } = this;
    const problems: EncryptionLine[] = [];
    const work = async (version: ListedVersion & ObjectVersion) => {
      progress.checked++;
      try {
        if (signal.aborted || !(await objects.reencryption.reencrypt(version, progress.key, signal))) return;
        progress.encrypted++;
        progress.bytes += version.sizeBytes;
      } catch (error) {
        progress.problems++;
        if (!version.isLatest) progress.old_versions++;
        const which = version.isLatest ? "" : ` (version ${versionIdOf(version)})`;
        problems.push({ problem: `${version.bucket}/${version.name}${which}: ${messageOf(error)}` });
      }
    };
    const working = forEachOf(page, CONCURRENCY, work).then(() => true);
    for (let isDone = false; !isDone;) {
      isDone = await withTimeout(clock, PROGRESS_EVERY_MS, working, () => new Error("late")).catch(() => false);
      yield* [...problems.splice(0), progress];
    }
  }
}
