import * as v from "valibot";
import { hasCode } from "../../core/errors.ts";
import { text } from "../../core/json.ts";
import { collection, corruptRecord, isCorrupt, json } from "../metadata/collection.ts";
import { isDeleteMarker, isInternal, type ObjectVersion, type Version } from "../metadata/object-version.ts";
import { recordQuestion } from "../metadata/record-question.ts";
import {
  DELETED_BUCKETS_ROW,
  MARKS,
  markKeyOf,
  outlivedDeletions,
  SETTINGS_CHANGES,
  SUCCESSORS,
  succeededIn,
} from "../metadata/store/bucket-deletions.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import { idAt } from "../metadata/store/order.ts";
import type { RecordBatch } from "../metadata/store/records.ts";
import {
  type AccessSettings,
  accessSettingsOf,
  type Protections,
  protectionsOf,
  strictest,
  withProtections,
} from "./restrictions.ts";
import { type BucketSettings, DEFAULTS } from "./settings.ts";

/** The most deleted buckets that are remembered for one name. Beyond that, the oldest two are merged. */
const REMEMBERED_MAX_COUNT = 4;

/** What remains of a bucket after its deletion. It protects the bucket's history. */
export interface DeletedBucket {
  /** An id that is greater than the ids of all its versions, and less than those of the next bucket of this name. */
  readonly id: string;
  readonly settings: AccessSettings;
  /** Releases before 0.10 did not record these. */
  readonly protections?: Protections | undefined;
  /** Fingerprints of the access keys that could read its history. */
  readonly readers: readonly string[];
}

const SHAPE = v.array(v.object({ id: text, settings: v.object({ acl: text }), readers: v.array(text) }));
const DELETED = collection(DELETED_BUCKETS_ROW, { buckets: json<DeletedBucket[]>(SHAPE) });
const INHERITED = collection("inherited-restrictions/", { after: text });

/** The earlier buckets of each name, as this node knows them. */
export class DeletedBuckets {
  private readonly metastore: MetadataStore;
  private readonly read;
  private readonly readSuccessor;

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
    this.read = metastore.records.cached((name) => metastore.records.get(DELETED, name));
    this.readSuccessor = metastore.records.cached((name) => metastore.records.get(SUCCESSORS, name));
  }

  /** Returns the deleted buckets of this name, the oldest first. Throws DONT_KNOW if the record is corrupt. */
  named(name: string): readonly DeletedBucket[] {
    const record = this.read(name);
    if (isCorrupt(record)) throw corruptRecord(DELETED.prefix + name);
    return record.state === "present" ? record.value.buckets : [];
  }

  /** Returns the deleted bucket in which a version was stored, if any. Throws as `named` does. */
  ownerOf(version: Version): DeletedBucket | undefined {
    if (version.state === "live" && !isDeleteMarker(version)) return undefined;
    // A restored version keeps its id, and the id of an expiry's delete marker has no time.
    const storedMs =
      version.publication.restoreReadingsMs?.[0] ?? (version.id < idAt(1) ? version.publication.atMs : 0);
    const follows = version.kind === "object" ? version.details.follows : undefined;
    // If the bucket has outlived the deletion, it has the restrictions, and the versions that have missed it are its
    // own.
    const wasOutlived = (id: string) =>
      this.metastore.records.get(MARKS, markKeyOf(version.bucket, id)).state === "present";
    const wasStoredBefore = ({ id }: DeletedBucket) =>
      (version.id < id && idAt(storedMs) < id) || (follows !== undefined && follows < id && !wasOutlived(id));
    return this.named(version.bucket).find(wasStoredBefore);
  }

  /** Whether there is a deletion that an upload with this `follows` has not seen. */
  hasUnseen(name: string, follows: string | undefined): boolean {
    return follows !== undefined && follows < (this.lastId(name) ?? "");
  }

  /** Identifies the last deletion of a bucket with this name, if one is known. */
  lastId(name: string): string | undefined {
    const record = this.read(name);
    return record.state === "present" ? record.value.buckets.at(-1)?.id : undefined;
  }

  /**
   * Like `lastId`, but tells "" for a bucket that was never deleted from undefined for one of which nothing can be
   * said.
   */
  followed(bucket: string): string | undefined {
    if (isInternal({ bucket }) || this.read(bucket).state === "unknown") return undefined;
    return this.lastId(bucket) ?? "";
  }

  /** Adds to a change of a bucket's settings which deletion it has seen. `follows` is the result of `followed`. */
  noteSettingsChange(batch: RecordBatch, name: string, follows: string | undefined): void {
    if (follows !== undefined) batch.put(SETTINGS_CHANGES, name, { follows });
  }

  /**
   * Returns the deletions that an object or a setting has outlived, unless the bucket has taken over their restrictions
   * since. Those that have a successor come without their versioning and object lock.
   */
  outlived(name: string): readonly DeletedBucket[] {
    const record = this.read(name);
    const readMark = (id: string) => this.metastore.records.get(MARKS, markKeyOf(name, id));
    const outlived = record.state === "present" ? outlivedDeletions(record.value.buckets, readMark) : [];
    const hasSuccessor = ({ id }: DeletedBucket) => id <= succeededIn(this.readSuccessor(name));
    return outlived.map((deleted) => (hasSuccessor(deleted) ? withoutVersioning(deleted) : deleted));
  }

  /**
   * Must be called by a request that uses the name, and has just passed the read barrier. If the last bucket of that
   * name is deleted and nothing has outlived it, the request's bucket is a new one.
   */
  async noteSuccessor(name: string): Promise<void> {
    const follows = this.lastId(name);
    if (follows === undefined || follows <= succeededIn(this.readSuccessor(name))) return;
    const { records } = this.metastore;
    if (records.get(MARKS, markKeyOf(name, follows)).state === "absent")
      await records.put(SUCCESSORS, name, { follows });
  }

  /** Returns the names for which `outlived` has something. */
  outlivedNames(): string[] {
    const marked = [...this.metastore.records.allKeys(MARKS)].map((key) => key.slice(0, key.lastIndexOf("/")));
    return [...new Set(marked)].filter((name) => this.outlived(name).length > 0);
  }

  /** Records that the restrictions of the `outlived` deletions are stored as the bucket's own settings. */
  markTakenOver(batch: RecordBatch, name: string): void {
    batch.put(MARKS, markKeyOf(name, this.lastId(name) as string), { follows: "", isTakenOver: "true" });
  }

  /**
   * A question for a peer. Its result is true if that peer knows the same last deletion as this node, and otherwise
   * null.
   */
  comparison(name: string) {
    const ownId = this.lastId(name);
    return recordQuestion(DELETED, name, (record) => record?.buckets.at(-1)?.id === ownId || null);
  }

  /** Whether the bucket was deleted after this upload began. */
  isOrphaned({ bucket, id }: Pick<ObjectVersion, "bucket" | "id">): boolean {
    const record = this.read(bucket);
    return record.state === "present" && record.value.buckets.some((deleted) => id < deleted.id);
  }

  /**
   * Before version 0.6, a bucket could vanish with its last object. If a name without a bucket has such a history, this
   * records the deletion. Its readers are unknown, so only administrators keep their access.
   */
  async addIfVanished(name: string): Promise<void> {
    const { table, records } = this.metastore;
    if (isCorrupt(this.read(name))) return; // nobody can read the history then
    const latest = table.lastEnded(name);
    if (latest && !this.ownerOf(latest)) await records.atomically((batch) => this.add(batch, name, DEFAULTS, []));
  }

  /** Records the deletion of a bucket. Without `knowsAccess`, its access settings are substitutes for corrupt ones. */
  add(
    batch: RecordBatch,
    name: string,
    settings: BucketSettings,
    readers: readonly string[],
    knowsAccess = true,
  ): void {
    const id = this.metastore.newId();
    const protections = protectionsOf(settings);
    const all: DeletedBucket[] = isCorrupt(this.read(name))
      ? [{ id, settings: unreadable(name), protections, readers: [] }]
      : [
          ...this.named(name),
          { id, settings: knowsAccess ? accessSettingsOf(settings) : unreadable(name), protections, readers },
        ];
    const [first, second, ...rest] = all;
    const kept = first && second && all.length > REMEMBERED_MAX_COUNT ? [merged(name, first, second), ...rest] : all;
    batch.put(DELETED, name, { buckets: kept });
  }

  /** Whether the present bucket has taken over the restrictions, so that any later change of them is deliberate. */
  isInherited(name: string, { id }: DeletedBucket): boolean {
    const record = this.metastore.records.get(INHERITED, `${name}/${id}`);
    return record.state === "present" && record.value.after === this.named(name).at(-1)?.id;
  }

  markInherited(name: string, { id }: DeletedBucket): Promise<void> {
    return this.metastore.records.put(INHERITED, `${name}/${id}`, { after: this.named(name).at(-1)?.id ?? id });
  }
}

/** Returns the settings of a bucket with the restrictions of a deleted one that it has outlived. */
export function withRestrictionsOf(name: string, own: BucketSettings, deleted: DeletedBucket): BucketSettings {
  const access = strictestOrNull(name, own, deleted.settings) ?? unreadable(name);
  return { ...own, ...access, ...withProtections(own, deleted.protections) };
}

function withoutVersioning(deleted: DeletedBucket): DeletedBucket {
  const { versioning: _versioning, objectLock: _objectLock, ...liftable } = deleted.protections ?? {};
  return { ...deleted, protections: liftable };
}

function merged(name: string, older: DeletedBucket, newer: DeletedBucket): DeletedBucket {
  const settings = strictestOrNull(name, newer.settings, older.settings);
  const readers = settings ? newer.readers.filter((reader) => older.readers.includes(reader)) : [];
  const protections = withProtections(newer.protections ?? {}, older.protections);
  return { id: newer.id, readers, settings: settings ?? unreadable(name), protections };
}

/** Returns null if the combined policy would exceed a limit. */
function strictestOrNull(name: string, own: AccessSettings, other: AccessSettings): AccessSettings | null {
  try {
    return strictest(name, own, other);
  } catch (error) {
    if (!hasCode(error, "BAD_REQUEST")) throw error;
    return null;
  }
}

/** Stands in for restrictions that can't be kept. */
function unreadable(name: string): AccessSettings {
  const Statement = [{ Effect: "Deny", Principal: "*", Action: "s3:GetObject", Resource: `arn:aws:s3:::${name}/*` }];
  return accessSettingsOf({ ...DEFAULTS, policy: JSON.stringify({ Version: "2012-10-17", Statement }) });
}
