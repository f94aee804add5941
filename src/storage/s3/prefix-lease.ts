import { text } from "node:stream/consumers";
import type { Clock } from "../../core/async/clock.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import type { StateFile } from "../fs/state-file.ts";
import { damagedRecord, parseVolumeRecord, STORE_BYTES, type VolumeRecord } from "../fs/volume-record.ts";
import type { S3Replica } from "./blob-object.ts";
import type { S3Connection, S3Timing } from "./client.ts";
import { hasStatus, s3Failure } from "./errors.ts";
import { S3_FORMAT, type S3Layout } from "./layout.ts";
import { makePutTag, type S3Objects, type S3Stat } from "./objects.ts";

/** The content of `cask.json` below a prefix. */
export interface OwnerRecord extends VolumeRecord {
  readonly uuid: string;
  /** Identifies the process that uses the prefix; null after a clean stop. */
  readonly nonce: string | null;
}

export interface S3OwnerOptions {
  readonly connection: S3Connection;
  readonly objects: S3Objects;
  readonly open: (name: string) => Promise<S3Replica | null>;
  readonly layout: S3Layout;
  readonly uuid: string;
  readonly timing: S3Timing;
  readonly clock: Clock;
  readonly random: Random;
  /**
   * Nonces of former processes of this node. The lock of the state folder proves that they are
   * dead, so their leases are free.
   */
  readonly nonces: Pick<StateFile, "read" | "write">;
  readonly onNotice: (message: string) => void;
  readonly onLost: (error: CaskError) => void;
}

interface Found {
  readonly record: OwnerRecord;
  readonly stat: S3Stat;
}

const NONCE_BYTES = 8;

/** Ensures that one process uses a prefix: an object names the owner, which renews it regularly. */
export class S3Owner {
  private readonly options: S3OwnerOptions;
  private readonly nonce: string;
  private record: OwnerRecord | undefined;
  /** What S3 last reported about the lease record. */
  private stat: S3Stat | undefined;
  private conditionsWork = true;
  private renewedMs = Number.NEGATIVE_INFINITY;
  private renewing: Promise<void> | undefined;
  private cancelTimer: () => void = () => undefined;
  private ended = false;

  constructor(options: S3OwnerOptions) {
    this.options = options;
    this.nonce = options.random.hex(NONCE_BYTES);
  }

  get store(): string {
    if (!this.record) throw new CaskError("INTERNAL", "the prefix is not locked");
    return this.record.store;
  }

  /** Rejects with ROOT_IN_USE, UUID_IN_USE, BAD_ROOT or STORAGE_FAILED. */
  async take(): Promise<void> {
    const { nonces, random, uuid } = this.options;
    const former = ((await nonces.read()) ?? []) as string[];
    const found = await this.find();
    if (found) this.assertFree(found, former);
    await nonces.write([...former.slice(-100), this.nonce]);
    const store = found?.record.store ?? random.hex(STORE_BYTES);
    await this.write({ format: S3_FORMAT, store, uuid, nonce: this.nonce }, found?.stat);
    await nonces.write([this.nonce]);
    this.schedule();
  }

  /** Must be awaited before every write and deletion. Needs no request while the lease is fresh. */
  async assertOurs(): Promise<void> {
    if (this.ended) throw this.lost();
    const { clock, timing } = this.options;
    if (clock.nowMs() - this.renewedMs < timing.ownerStaleMs / 2) return;
    await this.renew();
  }

  /** Releases the lease, so that the next process can start immediately. */
  async release(): Promise<void> {
    this.cancelTimer();
    await this.renewing?.catch(() => undefined);
    const wasOurs = !this.ended && this.record;
    this.ended = true;
    if (!wasOurs) return;
    try {
      await this.write({ ...wasOurs, nonce: null }, this.stat);
    } catch (error) {
      const ms = this.options.timing.ownerStaleMs;
      this.options.onNotice(
        `could not release the S3 prefix (${messageOf(error)}): on another machine this node can ` +
          `start in ${ms / 1000} s`,
      );
    }
  }

  private async find(): Promise<Found | null> {
    const copy = await this.options.open(this.options.layout.owner);
    if (!copy) return null;
    try {
      return { record: this.parse(await text(copy.chunks())), stat: copy.stat };
    } finally {
      await copy.close();
    }
  }

  private parse(text: string): OwnerRecord {
    const { owner: name } = this.options.layout;
    const elsewhere = "another CASK_S3_PREFIX";
    const { format, store, uuid, nonce } = parseVolumeRecord(text, { name, newestFormat: S3_FORMAT, elsewhere });
    if (typeof uuid === "string" && (nonce === null || typeof nonce === "string")) {
      return { format, store, uuid, nonce };
    }
    throw damagedRecord(name);
  }

  private assertFree({ record, stat }: Found, former: readonly string[]): void {
    const { uuid, layout, connection, timing } = this.options;
    const where = `the prefix "${layout.prefix}" of the bucket ${connection.bucket}`;
    if (record.uuid !== uuid) {
      throw new CaskError(
        "ROOT_IN_USE",
        `${where} belongs to node ${record.uuid}, and this is node ${uuid}: set another ` +
          "CASK_S3_PREFIX. If that node is gone for good and this one should take over its blobs, set " +
          `CASK_UUID=${record.uuid}, or delete ${layout.owner}`,
      );
    }
    if (record.nonce === null || former.includes(record.nonce)) return;
    const ageMs = Math.max(0, connection.serverNowMs() - stat.modifiedMs);
    if (ageMs >= timing.ownerStaleMs) return;
    throw new CaskError(
      "ROOT_IN_USE",
      `${where} is in use by another process of node ${uuid}, which renewed its lease ` +
        `${Math.round(ageMs / 1000)} s ago: stop it. If it is dead, this process can start in ` +
        `${Math.ceil((timing.ownerStaleMs - ageMs) / 1000)} s`,
    );
  }

  /** Replaces exactly the record that was read. */
  private async write(record: OwnerRecord, former: S3Stat | undefined): Promise<void> {
    const { objects, layout, clock, random } = this.options;
    const renewed = new Date(clock.wallMs()).toISOString(); // for people: the time of the object in S3 counts
    const bytes = Buffer.from(`${JSON.stringify({ ...record, renewed }, null, 2)}\n`);
    const condition = former === undefined ? { ifAbsent: true } : { ifMatch: former.etag };
    const conditions = this.conditionsWork ? condition : {};
    const atMs = clock.nowMs();
    let refused: unknown;
    try {
      await objects.put(layout.owner, bytes, makePutTag(bytes.length, random.hex(NONCE_BYTES)), conditions);
    } catch (error) {
      // somebody deleted it
      if (hasStatus(error, 404) && former !== undefined) return this.write(record, undefined);
      if (hasStatus(error, 501) && this.conditionsWork) return this.writeUnconditionally(record, former);
      if (!hasStatus(error, 409, 412)) throw s3Failure(error, `writing ${layout.owner}`);
      refused = error; // by another process, or by an earlier attempt of this one whose response was lost
    }
    const found = await this.find();
    if (found?.record.nonce !== record.nonce || found.record.uuid !== record.uuid) throw this.lost(found, refused);
    this.record = found.record;
    this.stat = found.stat;
    this.renewedMs = atMs;
    if (former && former.versionId !== found.stat.versionId) await objects.removeVersion(layout.owner, former);
  }

  private writeUnconditionally(record: OwnerRecord, former: S3Stat | undefined): Promise<void> {
    this.conditionsWork = false;
    this.options.onNotice(
      "this S3 server does not support conditional writes: never start two processes of this node at the same time",
    );
    return this.write(record, former);
  }

  private schedule(): void {
    const { clock, timing, onNotice } = this.options;
    this.cancelTimer = clock.timer(timing.ownerRenewMs, () => {
      this.renew()
        .catch((error: unknown) => onNotice(`could not renew the lease on the S3 prefix yet: ${messageOf(error)}`))
        .finally(() => {
          if (!this.ended) this.schedule();
        });
    });
  }

  renew(): Promise<void> {
    this.renewing ??= this.renewOnce().finally(() => {
      this.renewing = undefined;
    });
    return this.renewing;
  }

  private async renewOnce(): Promise<void> {
    if (!this.record || this.ended) throw this.lost();
    try {
      await this.write(this.record, this.stat);
    } catch (error) {
      if (error instanceof CaskError && error.code === "ROOT_IN_USE") {
        this.ended = true;
        this.options.onLost(error);
      }
      throw error;
    }
  }

  private lost(found?: Found | null, cause?: unknown): CaskError {
    const { layout, connection } = this.options;
    const who = found ? `node ${found.record.uuid} (start ${found.record.nonce})` : "another process";
    return new CaskError(
      "ROOT_IN_USE",
      `the prefix "${layout.prefix}" of the bucket ${connection.bucket} was taken by ${who}`,
      cause === undefined ? undefined : s3Failure(cause, "renewing the lease"),
    );
  }
}
