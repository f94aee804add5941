/**
 * Keeps the restore of an older state from bringing back access that was taken away later.
 *
 * A recovery may need older states, for objects that the newest one lacks. But a cluster that has lost its metadata
 * does not know what it had revoked: to it, a removed access key is merely missing. Only the later state in the backup
 * shows that.
 *
 * The later state may just as well be the work of an intruder, and a restore can't tell. So it is used only to leave
 * things out and to restrict them. Nothing that it grants is ever installed in place of what the older state has.
 */

import { strictest } from "../../../model/buckets/restrictions.ts";
import { type BucketSettings, DEFAULTS } from "../../../model/buckets/settings.ts";
import type { Acl } from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { stemOf } from "../../../model/metadata/store/order.ts";
import { isVersion, type Saved } from "../lines.ts";
import { ListingCursor } from "./listed-objects.ts";
import { readSavedAccess, type SavedAccess } from "./saved-access.ts";

/** The ACLs that one object key has in the later state. */
interface LaterAcls extends ObjectLocation {
  /** Missing if the object is deleted. Without an ACL, it has the field `acl` but no value. */
  current?: { readonly acl: Acl | undefined };
  readonly byStem: Map<string, Acl | undefined>;
}

export interface VersionRole {
  /** The id of a saved version. */
  readonly id: string;
  /** Whether readers would get it without a version id. */
  readonly isCurrent: boolean;
}

/** Returns the most open ACL that a saved version may get. */
export type AclLimit = (version: VersionRole) => Acl | undefined;

export class AccessLimit {
  readonly access: SavedAccess;
  /** False if the later state can't be read. It then counts as one that grants nothing. */
  readonly isKnown: boolean;
  /** The options of `cask restore` that choose the later state, if it is known. */
  readonly options: string | undefined;
  private readonly objects: ListingCursor<LaterAcls> | undefined;

  private constructor(access: SavedAccess, objects?: ListingCursor<LaterAcls>, options?: string) {
    this.options = options;
    this.access = access;
    this.objects = objects;
    this.isKnown = objects !== undefined;
  }

  /** The lines must be readable twice. */
  static async of(later: AsyncIterable<Saved>, options: string): Promise<AccessLimit> {
    return new AccessLimit(await readSavedAccess(later), new ListingCursor(aclsIn(later)), options);
  }

  static async unknown(): Promise<AccessLimit> {
    return new AccessLimit(await readSavedAccess([]));
  }

  /** Why a key or a policy that the later state does not have is left out. */
  get reason(): string {
    return this.isKnown ? "it was removed or changed later" : "it may have been removed later";
  }

  /**
   * Returns a bucket's saved settings with the restrictions of both states, and the grants that both have. A bucket
   * that was deleted later may have been closed before that, so it gets no grant. Throws as `strictest` does.
   */
  restrict(bucket: string, saved: BucketSettings): BucketSettings {
    return { ...saved, ...strictest(bucket, saved, this.settingsOf(bucket)) };
  }

  settingsOf(bucket: string): BucketSettings {
    return this.access.buckets.get(bucket) ?? DEFAULTS;
  }

  /**
   * Calls must come in the order of buckets and object keys. Deleting an object takes nobody's access away, so one that
   * the later state lacks may have any ACL.
   */
  async aclsOf(location: ObjectLocation): Promise<AclLimit> {
    if (!this.objects) return () => undefined;
    const later = await this.objects.find(location);
    return ({ id, isCurrent }) => {
      const stem = stemOf(id);
      const ofVersion = later?.byStem.has(stem) ? later.byStem.get(stem) : "public-read";
      const ofCurrent = later?.current ? later.current.acl : "public-read";
      return isCurrent || !later?.byStem.has(stem) ? stricterAcl(ofVersion, ofCurrent) : ofVersion;
    };
  }
}

/** An object without an ACL is as public as its bucket, and `private` overrides that. */
export function stricterAcl(a: Acl | undefined, b: Acl | undefined): Acl | undefined {
  if (a === "private" || b === "private") return "private";
  return a === b ? a : undefined;
}

async function* aclsIn(lines: AsyncIterable<Saved>): AsyncGenerator<LaterAcls> {
  let object: LaterAcls | undefined;
  for await (const line of lines) {
    if (!isVersion(line) || line.kind === "deleteMarker") continue;
    const { bucket, name, acl } = line.file;
    if (object?.bucket !== bucket || object.name !== name) {
      if (object) yield object;
      object = { bucket, name, byStem: new Map() };
    }
    object.byStem.set(stemOf(line.id), acl);
    if (line.kind === "current") object.current = { acl };
  }
  if (object) yield object;
}
