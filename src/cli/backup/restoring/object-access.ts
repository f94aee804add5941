/** Decides which ACL the restored versions of one object key get. */

import { messageOf } from "../../../core/errors.ts";
import type { Acl } from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import type { RestoredObject } from "../../../model/objects/restore.ts";
import { hasData, type SavedData, type SavedObject, type SavedVersion } from "../lines.ts";
import type { ListedObject } from "../listing.ts";
import type { AccessGuard } from "./access-guard.ts";
import { type AclLimit, stricterAcl, type VersionRole } from "./access-limit.ts";
import { type ByteComparison, compareBytes, hasSameContent } from "./comparison.ts";
import { ROLLBACK_OPTION } from "./restore-options.ts";
import type { Outcome, RestoreRun } from "./restore-run.ts";
import { PresentVersions } from "./versions.ts";

export interface ObjectStates {
  /** The cluster's versions of the object, the latest first. */
  readonly versions: readonly ListedObject[];
  /** The one of them that readers get. */
  readonly current: ListedObject | null;
  readonly aclLimit: AclLimit | undefined;
  readonly guard: AccessGuard;
  readonly isInPublicBucket: () => boolean;
}

export class ObjectAccess {
  current: ListedObject | null;
  readonly present: PresentVersions;
  private readonly run: RestoreRun;
  private readonly states: ObjectStates;
  private comparison: Promise<ByteComparison> | undefined;

  constructor(run: RestoreRun, states: ObjectStates) {
    this.run = run;
    this.states = states;
    this.current = states.current;
    this.present = new PresentVersions(states.versions);
  }

  /** Compares the state's current version with the cluster's, which is read at most once. */
  async compareWithCurrent(saved: SavedObject): Promise<ByteComparison> {
    if (!this.current) return "different";
    this.comparison ??= compareBytes(this.run.options.cask, saved, this.current);
    return this.comparison;
  }

  /** Returns the saved ACL, or a stricter one if the later state or the cluster calls for that. */
  aclFor(object: RestoredObject, version: VersionRole): Acl | undefined {
    const { aclLimit, guard } = this.states;
    if (guard.wouldPublish(object)) return "private";
    if (this.run.options.rollbackAccess) return object.acl;
    // Neither the object that it replaces, nor the data of a version that the cluster has, may get more readers.
    const existing = [this.present.find(version), version.isCurrent ? this.current : null];
    const limits = existing.flatMap((each) => (each ? [each.details.acl] : []));
    if (aclLimit) limits.push(aclLimit(version));
    const acl = limits.reduce(stricterAcl, object.acl);
    const isNeedless = acl === "private" && object.acl === undefined && !aclLimit && !this.states.isInPublicBucket();
    return isNeedless ? undefined : acl;
  }

  /** In a public bucket, the node keeps a private object private if an upload without an ACL replaces it. */
  private inheritsPrivate({ acl }: Pick<RestoredObject, "acl">): boolean {
    return acl === undefined && this.current?.details.acl === "private" && this.states.isInPublicBucket();
  }

  /** Returns the object as it may be stored, and tells the operator about its ACL. Throws if it would lose a Deny. */
  protect(object: RestoredObject, version: VersionRole): RestoredObject {
    this.states.guard.assertKeepsDenials(object);
    const acl = this.aclFor(object, version);
    if (acl !== object.acl) this.noteStricterAcl(object, acl);
    this.noteIfPublic({ ...object, acl });
    return { ...object, acl };
  }

  noteStricterAcl({ bucket, name }: ObjectLocation, acl: Acl | undefined): void {
    if (!this.run.isFirstMention(`stricter ACL ${acl}`, bucket)) return;
    const change =
      acl === "private"
        ? `objects that must not become public, such as ${name}, get the ACL private`
        : `objects that may have lost the ACL public-read later, such as ${name}, return without it`;
    this.run.note(`${bucket}: ${change}; ${ROLLBACK_OPTION} for the whole bucket restores the saved access`);
  }

  /**
   * Call it once a rollback has replaced the current object. If the run ends before this, the next one finds the saved
   * content with another ACL, and corrects that.
   */
  async dropInheritedAcl({ file }: SavedData): Promise<Outcome> {
    const { run } = this;
    const { bucket, name } = file;
    const hasInherited = this.inheritsPrivate(file) && !this.states.guard.wouldPublish(file);
    if (!hasInherited || run.isDry) return "restored";
    const request = { kind: "dropAcl", bucket, name, expected: file.etag ?? file.sha1 } as const;
    return run.attempt(`the ACL of ${bucket}/${name}`, () => run.sender.sendAccess(request));
  }

  /** Gives each version that the cluster has its saved ACL. Returns the outcomes for those that had another one. */
  async rollBack(lines: readonly SavedVersion[]): Promise<Outcome[]> {
    const outcomes: Outcome[] = [];
    for (const saved of lines) {
      if (!hasData(saved)) continue;
      const isCopied = saved.kind === "current" && (await this.currentTakesAclOf(saved, lines));
      const copies = [this.present.find(saved), isCopied ? this.current : undefined];
      for (const [index, copy] of copies.entries()) {
        const isRepeated = index > 0 && copy?.id === copies[0]?.id;
        if (copy && !isRepeated) outcomes.push(...(await this.setSavedAcl(saved, copy)));
      }
    }
    return outcomes;
  }

  /**
   * Without versioning, or as a new version, a restored object gets another id, so it is recognized by its content. An
   * object that was replaced later may hold the saved data too, because a copy onto itself is a way to change an ACL.
   * With encryption or parts, no hash shows that. So it takes the saved ACL if that is stricter, whatever it holds.
   */
  private async currentTakesAclOf(saved: SavedObject, lines: readonly SavedVersion[]): Promise<boolean> {
    const { current } = this;
    if (!current) return false;
    if (hasSameContent(saved, current) && (await this.compareWithCurrent(saved)) === "same") return true;
    const hasOwnSavedAcl = lines.some((line) => hasData(line) && this.present.find(line)?.id === current.id);
    return !hasOwnSavedAcl && stricterAcl(this.rolledBackAcl(saved), current.details.acl) !== current.details.acl;
  }

  /** The rollback of a prefix leaves the bucket as public as it is. */
  private rolledBackAcl({ file }: SavedData): Acl | undefined {
    return this.states.guard.wouldPublish(file) ? "private" : file.acl;
  }

  private async setSavedAcl(saved: SavedData, copy: ListedObject): Promise<Outcome[]> {
    const { file } = saved;
    const { run } = this;
    const { bucket, name, id, details } = copy;
    const acl = this.rolledBackAcl(saved);
    if (acl === details.acl) return [];
    try {
      // The saved ACL may have been harmless only beside a Deny, which the restore of a prefix does not bring back.
      if (stricterAcl(acl, details.acl) !== acl) this.states.guard.assertKeepsDenials(file);
    } catch (error) {
      return [run.failure(`the ACL of ${bucket}/${name}`, messageOf(error))];
    }
    const send = () => run.sender.sendAccess({ kind: "setAcl", bucket, name, id, acl });
    const outcome = await run.attempt(`the ACL of ${bucket}/${name}`, send);
    if (outcome !== "restored") return [outcome];
    this.noteIfPublic({ bucket, name, acl });
    if (this.current?.id === id) this.current = { ...copy, details: { ...details, acl } };
    return [outcome];
  }

  private noteIfPublic({ bucket, name, acl }: Pick<RestoredObject, "bucket" | "name" | "acl">): void {
    const { run } = this;
    if (acl !== "public-read" || !run.isFirstMention("public ACL", bucket)) return;
    run.note(`${bucket}: objects such as ${name} ${run.isDry ? "would return" : "return"} with the ACL public-read`);
  }
}
