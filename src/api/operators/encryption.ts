import type { Request, Response } from "express";
import { withTimeout } from "../../core/async/deadlines.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { needsKey } from "../../encryption/hashes.ts";
import { sendLines } from "../../http/transfer/responses.ts";
import { closeSignal } from "../../http/transfer/serve-content.ts";
import type { ObjectVersion } from "../../metadata/object-version.ts";
import { reencryptObject } from "../../objects/reencrypt.ts";
import type { EncryptionLine, EncryptionProgress } from "../../protocol/encryption.ts";
import { partObserver } from "../../s3/copy-object.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";

const PAGE_COUNT = 200;
const CONCURRENCY = 8;
const PROGRESS_EVERY_MS = 1_000;

/** `POST /encryption/?place=BUCKET/PREFIX` gives files the newest master key, until the client disconnects. */
export async function answerEncryption(context: OperatorContext, req: Request, res: Response): Promise<void> {
  authorize(context, req, {});
  const { keyring, keySelector, bucketRequests } = context.objects;
  const [key] = keyring.ids;
  if (!key) throw new CaskError("BAD_REQUEST", "this node has no key: set CASK_ENCRYPTION_KEYS on all nodes");
  await keySelector.assertShared({ key });
  const place = String(req.query["place"] ?? "");
  const [bucket = "", ...folders] = place.split("/");
  if (place !== "") {
    checkBucket(bucket);
    if (!(await bucketRequests.exists(bucket))) throw new CaskError("BAD_REQUEST", `there is no bucket ${bucket}`);
  }
  const buckets = place === "" ? await bucketRequests.list() : [bucket];
  await sendLines(res, new Pass(context, key, closeSignal(res)).run(buckets, folders.join("/")));
}

class Pass {
  private readonly context: OperatorContext;
  private readonly signal: AbortSignal;
  private readonly progress: EncryptionProgress;

  constructor(context: OperatorContext, key: string, signal: AbortSignal) {
    this.context = context;
    this.signal = signal;
    this.progress = { key, checked: 0, encrypted: 0, bytes: 0, old_versions: 0, problems: 0 };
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
    const [{ objects }, { progress }] = [this.context, this];
    for (let from: string | null = ""; from !== null; ) {
      const page = await objects.list(bucket, { prefix, from, limit: PAGE_COUNT });
      yield* this.encryptPage(page.files);
      from = page.next;
    }
    for await (const page of objects.buckets.hasVersioning(bucket) ? objects.history.known(bucket) : []) {
      const old = page.filter(({ isLatest, name }) => !isLatest && name.startsWith(prefix));
      progress.old_versions += old.filter((file) => needsKey(file, progress.key)).length;
      yield progress;
    }
  }

  private async *encryptPage(page: readonly ObjectVersion[]): AsyncGenerator<EncryptionLine> {
    const { objects, multipart, clock } = this.context;
    const { progress, signal } = this;
    const rewriting = { objects, multipart, signal, observerOf: partObserver };
    const [queue, problems] = [page.values(), [] as EncryptionLine[]];
    const work = async () => {
      for (const file of queue) {
        progress.checked++;
        try {
          if (
            signal.aborted ||
            !needsKey(file, progress.key) ||
            !(await reencryptObject(file, progress.key, rewriting))
          )
            continue;
          progress.encrypted++;
          progress.bytes += file.sizeBytes;
        } catch (error) {
          progress.problems++;
          problems.push({ problem: `${file.bucket}/${file.name}: ${messageOf(error)}` });
        }
      }
    };
    const working = Promise.all(Array.from({ length: CONCURRENCY }, work)).then(() => true);
    for (let isDone = false; !isDone; ) {
      isDone = await withTimeout(clock, PROGRESS_EVERY_MS, working, () => new Error("late")).catch(() => false);
      yield* [...problems.splice(0), progress];
    }
  }
}
