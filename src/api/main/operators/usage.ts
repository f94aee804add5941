import type { Request, Response } from "express";
import { untilAny } from "../../../core/async/deadlines.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { STILL_COUNTING } from "../../../model/buckets/usage.ts";
import { SIZES_BATCH_COUNT } from "../../../model/metadata/store/sizes.ts";
import { type Caller, withConditions } from "../../access/caller.ts";
import { isAdministrator } from "../../access/history-access.ts";
import { queryIn } from "../../access/route-questions.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { assertKnown, closeSignal, sendLines } from "../../http/transfer/responses.ts";
import type { Amount, Usage, UsageLine, UsageSummary } from "../../schemas/usage.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { driveUsageOf } from "../../status/drives.ts";

const PROGRESS_EVERY_MS = 1_000;

/** A count holds one batch of each kind of version. */
const HELD_ROWS_COUNT = 3 * SIZES_BATCH_COUNT;

const NOTHING: Amount = { count: 0, bytes: 0 };

/**
 * `GET /usage/?place=BUCKET/PREFIX` counts each folder of a place, or without one each bucket. An access key gets the
 * current objects that it may list. Only administrators get the history, because it can belong to a bucket's earlier
 * owner, and the blobs and drives, which belong to the whole cluster.
 */
export async function answerUsage(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const { access } = context;
  const query = queryIn(req);
  assertKnown("parameter", query.keys(), ["place"]);
  const place = query.get("place") ?? "";
  const caller = access.callerOf(req);
  const count = new UsageCount(context, caller, closeSignal(res));
  const lines = place === "" ? await count.ofCluster() : await count.ofPlace(place);
  await holdPage(req, HELD_ROWS_COUNT);
  res.setTimeout(context.writeTimeoutMs, () => res.destroy());
  await sendLines(res, withEnd(lines));
}

async function* withEnd(lines: AsyncIterable<UsageLine>): AsyncGenerator<UsageLine> {
  try {
    yield* lines;
    yield { done: true };
  } catch (error) {
    yield { error: messageOf(error) };
  }
}

/** Its public methods reject if the request must be refused, and otherwise resolve with the lines. */
class UsageCount {
  private readonly context: OperatorContext;
  private readonly caller: Caller;
  private readonly signal: AbortSignal;
  private readonly seesAll: boolean;
  private progressMs: number;

  constructor(context: OperatorContext, caller: Caller, signal: AbortSignal) {
    this.context = context;
    this.caller = caller;
    this.signal = signal;
    this.seesAll = context.access.isOpen || isAdministrator(caller);
    this.progressMs = context.clock.nowMs();
  }

  async ofCluster(): Promise<AsyncIterable<UsageLine>> {
    const { access, objects } = this.context;
    const existing = await objects.bucketRequests.list((bucket) => access.mayCount(this.caller, bucket));
    const withHistory = this.seesAll ? await objects.buckets.usage.withHistory(this.signal) : [];
    return this.countBuckets([...new Set([...existing, ...withHistory])].sort());
  }

  async ofPlace(place: string): Promise<AsyncIterable<UsageLine>> {
    const { access, objects, replicator } = this.context;
    const [bucket = "", ...folders] = place.split("/");
    const prefix = folders.join("/");
    checkBucket(bucket);
    await access.prepare(bucket);
    if (!access.mayCount(withConditions(this.caller, { prefix }), bucket, prefix)) {
      throw new CaskError("FORBIDDEN", `to count ${place.slice(0, 100)}, use an access key that may list all of it`);
    }
    const exists = await replicator.read(() => objects.buckets.exists(bucket));
    const isKept = !exists && this.seesAll && (await objects.buckets.usage.withHistory(this.signal)).includes(bucket);
    if (!exists && !isKept) throw new CaskError("BAD_REQUEST", `there is no bucket ${bucket}`);
    return this.countFolders(bucket, prefix);
  }

  private async *countBuckets(buckets: readonly string[]): AsyncGenerator<UsageLine> {
    let total = this.sum();
    for (const bucket of buckets) {
      let ofBucket = this.sum();
      for await (const part of this.context.objects.buckets.usage.ofBucket(bucket, this.seesAll, this.signal)) {
        if (part === STILL_COUNTING) yield* this.progress(bucket);
        else ofBucket = this.sum(ofBucket, part);
      }
      total = this.sum(total, ofBucket);
      yield { place: `${bucket}/`, ...ofBucket };
    }
    if (!this.seesAll) return yield { total };
    // After a start, the nodes first list the sizes of their replicas.
    let hasEnded = false;
    const summary = this.summaryOfCluster(total).finally(() => {
      hasEnded = true;
    });
    while (!(await untilAny(this.context.clock, PROGRESS_EVERY_MS, [summary], () => hasEnded))) yield { counting: "" };
    yield await summary;
  }

  private async *countFolders(bucket: string, prefix: string): AsyncGenerator<UsageLine> {
    let total = this.sum();
    for await (const part of this.context.objects.buckets.usage.ofFolders(bucket, prefix, this.seesAll, this.signal)) {
      if (part === STILL_COUNTING) {
        yield* this.progress(bucket);
        continue;
      }
      total = this.sum(total, part);
      if (part.folder !== null) yield { place: `${bucket}/${part.folder}`, ...this.sum(part) };
    }
    yield this.seesAll ? { total, drives: await driveUsageOf(this.context, bytesOf(total), false) } : { total };
  }

  private async summaryOfCluster(total: Usage): Promise<UsageSummary> {
    const blobs = await this.context.blobCounter.count(this.signal).catch(messageOf);
    if (typeof blobs === "string") return { total, blobs: null, blobs_unknown: blobs, drives: null };
    return { total, blobs, drives: await driveUsageOf(this.context, bytesOf(total) + blobs.bytes, true) };
  }

  private *progress(bucket: string): Generator<UsageLine> {
    const nowMs = this.context.clock.nowMs();
    if (nowMs < this.progressMs + PROGRESS_EVERY_MS) return;
    this.progressMs = nowMs;
    yield { counting: bucket };
  }

  /** Adds up what the caller may see. */
  private sum(...parts: readonly Usage[]): Usage {
    const objects = parts.map((part) => part.objects).reduce(add, NOTHING);
    const history = parts.map((part) => part.history ?? NOTHING).reduce(add, NOTHING);
    return this.seesAll ? { objects, history } : { objects };
  }
}

function add(a: Amount, b: Amount): Amount {
  return { count: a.count + b.count, bytes: a.bytes + b.bytes };
}

function bytesOf({ objects, history = NOTHING }: Usage): number {
  return objects.bytes + history.bytes;
}
