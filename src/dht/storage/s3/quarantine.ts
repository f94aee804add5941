import { buffer } from "node:stream/consumers";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import { MIB } from "../../../core/limits.ts";
import type { Random } from "../../../core/random.ts";
import type { S3Replica } from "./blob-object.ts";
import type { S3Layout } from "./layout.ts";
import { makePutTag, type S3Objects, type S3Stat } from "./objects.ts";
import type { S3Uploads } from "./upload.ts";

/** Interval at which the quarantine in S3 is listed, to notice what an operator removed. */
const S3_QUARANTINE_LIST_MS = 60_000;

/** S3 copies larger objects only in parts, so the node sends them itself. */
const S3_COPY_MAX_BYTES = 5 * 1024 * MIB;

export interface S3QuarantineOptions {
  readonly objects: S3Objects;
  readonly uploads: S3Uploads;
  readonly layout: S3Layout;
  readonly clock: Clock;
  readonly random: Random;
  readonly open: (name: string) => Promise<S3Replica | null>;
}

const SUFFIX_BYTES = 8;

/** Keeps corrupt replicas below another prefix. The names are listed once, at start. */
export class S3Quarantine {
  private readonly options: S3QuarantineOptions;
  private readonly names = new Map<Key, string[]>();
  private listed = { count: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(options: S3QuarantineOptions) {
    this.options = options;
  }

  async load(): Promise<void> {
    const { objects, layout } = this.options;
    for await (const { name } of objects.listAll(layout.quarantine)) {
      const key = layout.keyOfQuarantined(name);
      if (key) this.note(key, name);
    }
  }

  /**
   * Each request costs money, so it is listed at most once a minute, and never if it has been empty since the start.
   */
  async count(): Promise<number> {
    const { objects, layout, clock } = this.options;
    if (this.names.size === 0) return 0;
    if (clock.nowMs() - this.listed.atMs < S3_QUARANTINE_LIST_MS) return this.listed.count;
    const atMs = clock.nowMs();
    let count = 0;
    for await (const { name } of objects.listAll(layout.quarantine)) if (layout.keyOfQuarantined(name)) count++;
    this.listed = { count, atMs };
    return count;
  }

  /** Copies the object to quarantine. The caller deletes or replaces the original. */
  async keep(key: Key, name: string, stat: S3Stat): Promise<void> {
    const { objects, uploads, layout, random, open } = this.options;
    const target = layout.quarantined(key, random.hex(SUFFIX_BYTES));
    // Noted first, so that nobody finds the key absent in between.
    this.note(key, target);
    if (stat.sizeBytes <= S3_COPY_MAX_BYTES) {
      await objects.copy(name, target, stat.etag);
    } else {
      const copy = await open(name);
      if (!copy) return; // it is gone
      const source = { sizeBytes: copy.sizeBytes, read: () => copy.chunks() };
      await uploads
        .put(target, source, makePutTag(copy.sizeBytes, random.hex(SUFFIX_BYTES)))
        .finally(() => copy.close());
    }
    if (!(await objects.look(target)))
      throw new CaskError("STORAGE_FAILED", `${target} is missing after it was copied`);
    this.listed.atMs = Number.NEGATIVE_INFINITY;
  }

  /** Needs no request for keys that were never here. */
  async holds(key: Key): Promise<boolean> {
    for (const name of this.names.get(key) ?? []) {
      if (await this.options.objects.look(name)) return true;
    }
    return false;
  }

  keys(): Key[] {
    return [...this.names.keys()];
  }

  async tails(key: Key, maxBytes: number): Promise<Uint8Array[]> {
    const tails: Uint8Array[] = [];
    for (const name of this.names.get(key) ?? []) {
      const copy = await this.options.open(name);
      if (copy)
        tails.push(await buffer(copy.chunks(Math.max(0, copy.sizeBytes - maxBytes))).finally(() => copy.close()));
    }
    return tails;
  }

  async delete(isChosen: (key: Key) => boolean): Promise<void> {
    const { objects } = this.options;
    for (const [key, names] of this.names) {
      if (!isChosen(key)) continue;
      for (const name of names) await objects.remove(name, undefined);
      this.names.delete(key);
      this.listed.atMs = Number.NEGATIVE_INFINITY;
    }
  }

  private note(key: Key, name: string): void {
    this.names.set(key, [...(this.names.get(key) ?? []), name]);
  }
}
