import { CaskError } from "../../../core/errors.ts";
import { formatSeconds } from "../../../core/format.ts";
import { onlyKey } from "../../../model/metadata/object-key.ts";
import {
  type Acl,
  etagOf,
  isDeleteMarker,
  lockOf,
  type ObjectVersion,
  type Version,
  versionIdOf,
} from "../../../model/metadata/object-version.ts";
import type { VersionChange } from "../../../model/metadata/protocol/replication-protocol.ts";
import { restorable } from "../../access/copies.ts";
import { EffectiveAccess } from "../../access/effective-access.ts";
import { html } from "../../http/html.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import { checkRestoring, restoreEarlier } from "../../serving/earlier-files.ts";
import { checkLockable, retentionOf } from "../../serving/rules/object-lock.ts";
import type { VersionAction } from "../buckets/object-actions.ts";
import { type Confirmation, choice, NeedsConfirmation } from "../controls.ts";
import type { SentForm } from "../sent-form.ts";
import { time } from "../time.ts";
import { RETENTION_WARNINGS } from "./confirmations.ts";

/** Locks or deletes a version, unless it returns what the user must confirm first. The caller authorizes `action`. */
export async function changeVersion(
  { context, req }: ObjectExchange,
  { bucket, name }: Pick<ObjectVersion, "bucket" | "name">,
  action: VersionAction,
  fields: URLSearchParams,
): Promise<Confirmation | null> {
  const { access, objects } = context;
  if (action !== "delete-version") checkLockable(await objects.bucketRequests.settings(bucket));
  const version = await objects.history.find({ bucket, name, id: fields.get("version") ?? "" });
  if (!version || !objects.buckets.hasVersioning(bucket) || (action !== "delete-version" && isDeleteMarker(version)))
    throw new CaskError("NOT_FOUND", "the object has no such version");
  const caller = access.callerOf(req);
  const change = (to: VersionChange) => objects.history.change(version, to, caller.key?.name).then(() => null);
  if (action === "hold" || action === "release") return change({ kind: "hold", isOn: action === "hold" });
  const canBypass = access.may(caller, { action: "s3:BypassGovernanceRetention", bucket, scope: name });
  const isConfirmed = fields.has("confirmed", "yes");
  const mayBypass = canBypass && fields.has("bypass", "yes");
  const more =
    canBypass &&
    lockOf(version).retention?.mode === "GOVERNANCE" &&
    choice("checkbox", fields, { name: "bypass", value: "yes" }, "Bypass governance retention");
  const what = `the ${isDeleteMarker(version) ? "delete marker" : "version"} ${versionIdOf(version)} of ${bucket}/${name}`;
  if (action === "delete-version") {
    if (isConfirmed) return change({ kind: "destroy", mayBypass });
    const keepMs = isDeleteMarker(version) ? 0 : objects.history.keepMs(bucket);
    const kept =
      keepMs > 0
        ? ` Its content can be restored here as a new version for up to ${formatSeconds(keepMs / 1_000)}.`
        : "";
    const uncovered = (await uncoversPublicVersion(context, version))
      ? " That makes the object public: anyone can then read that version without an access key."
      : "";
    const warning = `This deletes ${what}.${kept} If it is the latest version, the one before it becomes current.${uncovered}`;
    return { title: "Delete this version?", warning, button: "Delete version", more };
  }
  // Browsers omit zero seconds.
  const until = `${fields.get("until")?.replace(/T\d\d:\d\d$/, "$&:00")}Z`;
  const retention = fields.get("mode") === "" ? null : retentionOf(context, fields.get("mode"), until);
  if (isConfirmed) return change({ kind: "retention", retention, mayBypass });
  const warning = retention
    ? html`This retains ${what} until ${time(retention.untilMs)}. ${RETENTION_WARNINGS[retention.mode]}`
    : `This removes the retention from ${what}.`;
  return { title: "Change the retention?", warning, button: "Save retention", more };
}

/** Whether the ACL of another version would let anonymous clients read an object that they can't read now. */
function wouldPublish(
  { access }: ObjectApiContext,
  { bucket, name }: Pick<ObjectVersion, "bucket" | "name">,
  { from, to }: { readonly from: Acl | undefined; readonly to: Acl | undefined },
): boolean {
  const anonymous = new EffectiveAccess(access, bucket);
  const before = anonymous.ofObject(name, from);
  const after = anonymous.ofObject(name, to);
  return before !== "yes" && after !== "no" && after !== before;
}

/** Whether a version is the latest one, and its deletion would publish the one before it. */
async function uncoversPublicVersion(context: ObjectApiContext, version: Version): Promise<boolean> {
  const { files } = await context.objects.history.list(version.bucket, { ...onlyKey(version.name), limit: 2 });
  const [latest, previous] = files;
  if (latest?.id !== version.id || !previous || isDeleteMarker(previous)) return false;
  const from = isDeleteMarker(latest) ? undefined : latest.details.acl;
  return wouldPublish(context, version, { from, to: previous.details.acl });
}

/** Stores an earlier version again, but asks first if that would publish the object or bring back its bucket. */
export async function restoreVersion(
  exchange: ObjectExchange,
  location: Pick<ObjectVersion, "bucket" | "name">,
  current: ObjectVersion | null,
  form: SentForm,
): Promise<void> {
  const { access, objects } = exchange.context;
  const { bucket, name } = location;
  const id = form.fields.get("version") ?? "";
  checkRestoring(exchange, location);
  const kept = restorable(access, access.callerOf(exchange.req), await objects.history.findKept({ bucket, name, id }));
  const acl = objects.buckets.allowedAcl(bucket, kept.details.acl);
  const publishes =
    acl === "public-read" && wouldPublish(exchange.context, location, { from: current?.details.acl, to: acl });
  const createsBucket = form.isFromPage && !(await objects.bucketRequests.exists(bucket));
  if ((publishes || createsBucket) && !form.fields.has("confirmed", "yes")) {
    const warning = html`${createsBucket && `The bucket ${bucket} has been deleted, and restoring this version creates it again.`}
${publishes && `That version of ${bucket}/${name} has the ACL public-read. If you restore it, anyone can read it without an access key.`}`;
    const title = publishes ? "Make the object public?" : "Create the bucket again?";
    throw new NeedsConfirmation({ title, warning, button: publishes ? "Restore and make public" : "Restore" });
  }
  const shownEtag = current ? etagOf(current) : "absent";
  await restoreEarlier(exchange, location, id, form.isFromPage ? shownEtag : undefined);
}
