import { text } from "node:stream/consumers";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import type { StateFile } from "../fs/state-file.ts";
import { damagedRecord, parseVolumeRecord, STORE_BYTES, type VolumeRecord } from "../fs/volume-record.ts";
import type { S3Replica } from "./blob-object.ts";
import type { S3Connection, S3Timing } from "./client.ts";
import { type ConditionForm, ConditionRefused, Conditions, ifMatchOf, mayConcernCondition } from "./conditions.ts";
import { s3Failure } from "./errors.ts";
import { S3_FORMAT, type S3Layout } from "./layout.ts";
import { makePutTag, type PutConditions, type S3Objects, type S3Stat } from "./objects.ts";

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
  /** The record had vanished while this process held the lease, and is back. Replicas may have vanished with it. */
  readonly onRecordMissing: () => void;
}

interface Found {
  readonly record: OwnerRecord;
  readonly stat: S3Stat;
}

/** A write of the record that no read has returned yet. */
interface PendingWrite {
  readonly putTag: string;
  readonly begunMs: number;
  readonly replaced: S3Stat | undefined;
  /** The server has acknowledged it, and a read has returned the write before it. */
  readonly isTrusted?: boolean;
}

const NONCE_BYTES = 8;
const FORMER_NONCES_MAX_COUNT = 100;

/**
 * Ensures that one process uses a prefix: an object names the owner, which renews it regularly
 * (docs/internals/decisions/062).
 *
 * Servers differ in what they do with a conditional write. They obey it, ignore it, or refuse it although the condition
 * holds. So the lease does not rest on the response to a write, but on reads. The read before a write shows that the
 * lease is free or still ours, and the write counts only once a later read has returned that very write. A condition,
 * where it works, also closes the gap between a read and the write that follows it. Where it doesn't, two processes may
 * both pass that gap, and the one whose record was overwritten stops when it reads the other's. `renewOnce` and
 * `assertStillOurs` each explain one exception: a routine renewal that is trusted for a while, and the late write of a
 * dead predecessor.
 */
export class S3Owner {
  private readonly options: S3OwnerOptions;
  private readonly nonce: string;
  private readonly conditions: Conditions;
  /** Those of this process and of its dead predecessors, whose last write may yet arrive. */
  private ownNonces: readonly string[] = [];
  /** For each predecessor whose write has arrived late, the generation of that write. */
  private readonly lateWrites = new Map<string, S3Stat["generation"]>();
  private record: OwnerRecord | undefined;
  private pending: PendingWrite | undefined;
  /** When the last write began that a read has returned. */
  private renewedMs = Number.NEGATIVE_INFINITY;
  private renewing: Promise<void> | undefined;
  private cancelTimer: () => void = () => undefined;
  private ended = false;

  constructor(options: S3OwnerOptions) {
    this.options = options;
    this.nonce = options.random.hex(NONCE_BYTES);
    this.conditions = new Conditions(() =>
      options.onNotice(
        "this S3 server does not support conditional writes: never start two processes of this node at the same time",
      ),
    );
  }

  get store(): string {
    if (!this.record) throw new CaskError("INTERNAL", "the prefix is not locked");
    return this.record.store;
  }

  /** Rejects with ROOT_IN_USE, UUID_IN_USE, BAD_ROOT or STORAGE_FAILED. */
  async take(): Promise<void> {
    const { nonces, random, uuid } = this.options;
    const former = ((await nonces.read()) ?? []) as string[];
    this.ownNonces = [...former, this.nonce];
    const found = await this.read();
    this.assertFree(found);
    await nonces.write(this.ownNonces.slice(-FORMER_NONCES_MAX_COUNT - 1));
    const store = found?.record.store ?? random.hex(STORE_BYTES);
    const record = { format: S3_FORMAT, store, uuid, nonce: this.nonce };
    await this.write(record, found);
    await this.readBack((other) => this.assertFree(other));
    this.record = record;
    this.schedule();
  }

  /** Must be awaited before every write and deletion. Needs no request while the lease is fresh. */
  async assertOurs(): Promise<void> {
    if (this.ended) throw this.lost();
    if (!this.isFresh) await this.renew();
  }

  /** Half of the lease's lifetime is left to the requests that begin now. */
  private get isFresh(): boolean {
    const { clock, timing } = this.options;
    const trustedMs = this.pending?.isTrusted ? timing.ownerRenewMs : 0;
    return clock.nowMs() - this.renewedMs < timing.ownerStaleMs / 2 + trustedMs;
  }

  /** Releases the lease, so that the next process can start immediately. */
  async release(): Promise<void> {
    await this.renewing?.catch(() => undefined);
    this.cancelTimer();
    const wasOurs = !this.ended && this.record;
    this.ended = true;
    if (!wasOurs) return;
    try {
      const found = await this.read();
      this.assertStillOurs(found);
      await this.write({ ...wasOurs, nonce: null }, found);
      await this.readBack((other) => this.assertStillOurs(other));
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

  private assertFree(found: Found | null): void {
    if (!found) return;
    const { record, stat } = found;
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
    if (record.nonce === null || this.ownNonces.includes(record.nonce)) return;
    const ageMs = Math.max(0, connection.serverNowMs() - stat.modifiedMs);
    if (ageMs >= timing.ownerStaleMs) return;
    throw new CaskError(
      "ROOT_IN_USE",
      `${where} is in use by another process of node ${uuid}, which renewed its lease ` +
        `${Math.round(ageMs / 1000)} s ago: stop it. If it is dead, this process can start in ` +
        `${Math.ceil((timing.ownerStaleMs - ageMs) / 1000)} s`,
    );
  }

  /** A missing record names no other owner, so the lease is still ours. */
  private assertStillOurs(found: Found | null): void {
    if (!found) return;
    const { uuid, nonce } = found.record;
    if (uuid !== this.options.uuid || nonce === null || !this.ownNonces.includes(nonce)) throw this.lost(found);
    if (nonce === this.nonce) return;
    // A dead process leaves one write at most. If another one comes, it is alive, and this state folder is a copy of
    // its own.
    const { generation } = found.stat;
    if ((this.lateWrites.get(nonce) ?? generation) !== generation) throw this.lost(found);
    this.lateWrites.set(nonce, generation);
  }

  /** Reads the record. If it is the pending write, that counts from now on. */
  private async read(): Promise<Found | null> {
    const { objects, layout } = this.options;
    const found = await this.find();
    const { pending } = this;
    if (!found || !pending || found.stat.putTag !== pending.putTag) return found;
    this.pending = undefined;
    this.renewedMs = pending.begunMs;
    const { replaced } = pending;
    if (replaced && replaced.versionId !== found.stat.versionId) await objects.removeVersion(layout.owner, replaced);
    return found;
  }

  /**
   * Rejects unless S3 returns the pending write. `blameOther` throws if the record that it returns has another owner.
   */
  private async readBack(blameOther: (found: Found | null) => void): Promise<void> {
    const found = await this.read();
    if (!this.pending) return;
    blameOther(found);
    throw new CaskError(
      "STORAGE_FAILED",
      `S3 does not return the ${this.options.layout.owner} that this node has just written. If that persists, use a ` +
        "strongly consistent server, and no cache in front of it",
    );
  }

  /**
   * Sends the record, on the condition that `before` is still there. Returns whether the server has acknowledged it,
   * but only a read shows whether it was stored.
   */
  private async write(record: OwnerRecord, before: Found | null): Promise<boolean> {
    const { objects, layout, clock, random } = this.options;
    const renewed = new Date(clock.wallMs()).toISOString(); // for people: the time of the object in S3 counts
    const bytes = Buffer.from(`${JSON.stringify({ ...record, renewed }, null, 2)}\n`);
    const putTag = makePutTag(bytes.length, random.hex(NONCE_BYTES));
    this.pending = { putTag, begunMs: clock.nowMs(), replaced: before?.stat };
    const put = async (form: ConditionForm) => {
      try {
        await objects.put(layout.owner, bytes, putTag, conditionOf(form, before));
        return true;
      } catch (error) {
        if (!mayConcernCondition(error)) throw error;
        // A record that has changed is that of another process, or of an attempt of this write whose response was lost.
        const after = await this.find();
        if (after?.stat.generation === before?.stat.generation) throw new ConditionRefused(error);
        return false;
      }
    };
    try {
      return await this.conditions.run(put);
    } catch (error) {
      throw s3Failure(error, `writing ${layout.owner}`);
    }
  }

  private schedule(): void {
    const { clock, timing, onNotice } = this.options;
    this.cancelTimer();
    if (this.ended) return;
    this.cancelTimer = clock.timer(timing.ownerRenewMs, () => {
      this.renew({ isRoutine: true }).catch((error: unknown) =>
        onNotice(`could not renew the lease on the S3 prefix yet: ${messageOf(error)}`),
      );
    });
  }

  /** Joins a renewal that is running. */
  renew({ isRoutine = false } = {}): Promise<void> {
    this.renewing ??= this.renewOnce(isRoutine).finally(() => {
      this.renewing = undefined;
      this.schedule();
    });
    return this.renewing;
  }

  /**
   * A routine renewal leaves it to the read of the next one to confirm its write, which saves a third of an idle node's
   * requests. Until then it trusts the acknowledgement, or uploads would wait for that read. It does so only if the
   * lease is fresh and the write before was stored, so a server that begins to drop writes costs one interval of the
   * safety margin.
   */
  private async renewOnce(isRoutine: boolean): Promise<void> {
    if (!this.record || this.ended) throw this.lost();
    try {
      const found = await this.read();
      this.assertStillOurs(found);
      const wasLastWriteStored = this.pending === undefined;
      const isAcknowledged = await this.write(this.record, found);
      if (!found) this.options.onRecordMissing();
      if (isRoutine && wasLastWriteStored && isAcknowledged && this.isFresh) {
        this.pending &&= { ...this.pending, isTrusted: true };
        return;
      }
      await this.readBack((other) => this.assertStillOurs(other));
    } catch (error) {
      if (error instanceof CaskError && error.code === "ROOT_IN_USE") {
        this.ended = true;
        this.options.onLost(error);
      }
      throw error;
    }
  }

  private lost(found?: Found): CaskError {
    const { layout, connection } = this.options;
    const who = found ? `node ${found.record.uuid} (start ${found.record.nonce})` : "another process";
    return new CaskError(
      "ROOT_IN_USE",
      `the prefix "${layout.prefix}" of the bucket ${connection.bucket} was taken by ${who}`,
    );
  }
}

/** The condition that the record is still the one that was read, or still absent. */
function conditionOf(form: ConditionForm, found: Found | null): PutConditions {
  if (!found) return { ifAbsent: form !== "none" };
  return { ifMatch: ifMatchOf(form, found.stat.etag) };
}
