import type { Readable } from "node:stream";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Generation, StoredBlob, StoredFingerprints } from "../backend.ts";
import type { S3Timing } from "./client.ts";
import { BadAnswer, isRefusal, s3Failure, saysChanged } from "./errors.ts";
import type { OpenedObject, S3Objects, S3Stat } from "./objects.ts";
import { downloadStream } from "./transfers.ts";
import type { S3Traffic } from "./usage.ts";

export interface S3ReplicaOptions {
  readonly objects: S3Objects;
  readonly name: string;
  readonly opened: OpenedObject;
  readonly timing: S3Timing;
  readonly traffic: S3Traffic;
  readonly clock: Clock;
}

/** A download gets one more retry for each multiple of this in the blob's size. */
const BYTES_PER_RETRY = 64 * 1024 * 1024;

/** Serves the first reader from the first request, and continues interrupted bodies. */
export class S3Replica implements StoredBlob {
  readonly sizeBytes: number;
  readonly generation: Generation;
  readonly stat: S3Stat;
  fingerprints?: StoredFingerprints;
  private readonly options: S3ReplicaOptions;
  private first: Readable | undefined;
  private readonly bodies = new Set<Readable>();
  private closed = false;

  constructor(options: S3ReplicaOptions) {
    this.options = options;
    this.stat = options.opened.stat;
    this.sizeBytes = this.stat.sizeBytes;
    this.generation = this.stat.generation;
    this.first = options.opened.body;
    this.bodies.add(this.first);
  }

  async *chunks(start = 0, end = this.sizeBytes - 1): AsyncGenerator<Uint8Array> {
    const { name, timing, clock } = this.options;
    if (end >= this.sizeBytes) throw new CaskError("STORAGE_FAILED", `${name} has ${this.sizeBytes} bytes`);
    const retriesMax = timing.attempts - 1 + Math.floor(this.sizeBytes / BYTES_PER_RETRY);
    let at = start;
    let retries = 0;
    while (at <= end) {
      this.assertOpen();
      let body: Readable | undefined;
      const isFirst = at === 0 && this.first !== undefined;
      try {
        body = await this.bodyFrom(at, end);
        for await (const chunk of downloadStream(body, clock, timing.attemptMs)) {
          this.options.traffic.bytes_in += chunk.length;
          const wanted = chunk.subarray(0, end + 1 - at); // the first body may be longer than requested
          at += wanted.length;
          yield wanted;
          // otherwise the response ends, and its connection can be reused
          if (at > end && isFirst && at < this.sizeBytes) break;
        }
        if (at <= end) throw new BadAnswer(`${end + 1 - at} bytes are missing`);
      } catch (error) {
        this.assertOpen();
        if (error instanceof CaskError || isRefusal(error) || ++retries > retriesMax) throw this.failure(error);
        this.options.traffic.retries++;
        await clock.sleep(timing.backoffMs * 2 ** Math.min(retries, 5));
      } finally {
        this.release(body);
      }
    }
    this.release(this.takeFirst()); // an empty blob is not read
  }

  async close(): Promise<void> {
    this.closed = true;
    for (const body of [...this.bodies]) this.release(body);
  }

  private async bodyFrom(start: number, end: number): Promise<Readable> {
    const first = this.takeFirst();
    if (start === 0 && first) return first;
    this.release(first);
    const opened = await this.options.objects.open(this.options.name, { start, end }, this.stat.etag);
    if (opened && opened.stat.generation === this.generation && !this.closed) {
      this.bodies.add(opened.body);
      return opened.body;
    }
    opened?.body.destroy();
    throw new CaskError("STORAGE_FAILED", `${this.options.name} has changed since it was opened`);
  }

  private takeFirst(): Readable | undefined {
    const { first } = this;
    this.first = undefined;
    return first;
  }

  private release(body: Readable | undefined): void {
    if (!body) return;
    this.bodies.delete(body);
    body.destroy();
  }

  private failure(error: unknown): CaskError {
    if (saysChanged(error))
      return new CaskError("STORAGE_FAILED", `${this.options.name} has changed since it was opened`);
    return s3Failure(error, `reading ${this.options.name}`);
  }

  private assertOpen(): void {
    if (this.closed) throw new CaskError("STORAGE_FAILED", `${this.options.name} was closed`);
  }
}
