import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, ignoring } from "../../../core/errors.ts";
import { checkHistory } from "../../../model/buckets/bucket-requests.ts";
import {
  type BucketSettings,
  blocksPolicies,
  blocksPublicAcls,
  ignoresPublicAcls,
} from "../../../model/buckets/settings.ts";
import { settingsOfPolicy } from "../../../model/iam/policy/bucket-policy.ts";
import { withMeaningOf } from "../../../model/iam/policy/minio.ts";
import { denialsIn, statementsIn } from "../../../model/iam/policy/statement-json.ts";
import { withConditions } from "../../access/caller.ts";
import { EffectiveAccess } from "../../access/effective-access.ts";
import { SETTINGS_ACTIONS, type SettingsTopic, topicNamed } from "../../access/settings-actions.ts";
import { html } from "../../http/html.ts";
import { assertKnown, STATUS_OF_CODE, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import { pathTo } from "../../schemas/routes.ts";
import { mayListPast } from "../../serving/authorize.ts";
import type { ObjectApiContext, ObjectExchange } from "../../serving/context.ts";
import { checkOwnership, policyChange } from "../../serving/rules/bucket-access.ts";
import { bucketForm } from "../buckets/buckets-page.ts";
import { defaultEncryptionIn } from "../buckets/encryption-settings.ts";
import { lifecycleIn, objectLockIn, versioningIn } from "../buckets/history-fields.ts";
import { notificationsIn } from "../buckets/notification-settings.ts";
import { changesIn } from "../buckets/settings-fields.ts";
import { missingBucketPage, settingsPage } from "../buckets/settings-page.ts";
import type { SettingsPage } from "../buckets/settings-section.ts";
import { shownSettings } from "../buckets/shown-settings.ts";
import { confirmationPage, correctable, NeedsConfirmation } from "../controls.ts";
import { redirect, sendPage } from "../routes.ts";
import { OutdatedForm, SentForm } from "../sent-form.ts";
import { confirmationOf, DELETING_POLICY, requestedConfirmation } from "./confirmations.ts";

const PRIVATE = { acl: "private", policy: null, publicPrefixes: [] } as const;

/** `POST /files/`. For a program, a bucket that exists is no error. */
export async function createBucket({ context, req, res }: ObjectExchange): Promise<void> {
  context.access.check(req, { action: "s3:CreateBucket", bucket: null }); // `/files//` has the route of an object
  const form = await SentForm.read(context, req);
  const { fields } = form;
  assertKnown("field", fields.keys(), ["bucket"]);
  const bucket = fields.get("bucket") ?? "";
  try {
    checkBucket(bucket);
    context.access.check(req, { action: "s3:CreateBucket", bucket, isWhole: true });
    await form.once(async () => {
      const isNew = await context.objects.bucketRequests.create(bucket, PRIVATE);
      if (!isNew && form.isFromPage) throw new OutdatedForm(`the bucket ${bucket} exists already: choose another name`);
    });
  } catch (error) {
    if (!wantsPage(req)) throw error;
    const { status, problem } = correctable(error);
    res.statusCode = status;
    return sendPage(context, res, {
      path: pathTo("buckets"),
      title: "Create bucket",
      body: bucketForm({ fields, problem }),
    });
  }
  redirect(res, pathTo("bucket", bucket));
}

/**
 * `POST /files/<bucket>/?create`. Like CreateBucket of S3, it needs only an access key for this bucket.
 */
export async function makeBucket({ context, req, res }: ObjectExchange, bucket: string, query: URLSearchParams) {
  context.access.check(req, { action: "s3:CreateBucket", bucket, isWhole: true });
  assertKnown("parameter", query.keys(), ["create"]);
  const created = await context.objects.bucketRequests.create(bucket, PRIVATE);
  if (wantsPage(req)) redirect(res, `${pathTo("bucket", bucket)}?settings`);
  else sendJson(res, created ? 201 : 200, { bucket, created });
}

/** `POST /files/<bucket>/?delete` */
export async function deleteBucket({ context, req, res }: ObjectExchange, bucket: string): Promise<void> {
  context.access.check(req, { action: "s3:DeleteBucket", bucket });
  const { bucketRequests, history } = context.objects;
  const form = await SentForm.read(context, req);
  await form.once(async () => {
    const { files } = await history.list(bucket, { limit: 1 });
    if (files.length > 0)
      throw new CaskError("PRECONDITION_FAILED", `${bucket} has objects or versions: delete them first`);
    const present = shownSettings("delete-bucket", await bucketRequests.settings(bucket));
    if (form.isOutdated(present) && (await bucketRequests.exists(bucket)))
      throw new OutdatedForm(
        `another bucket has got the name ${bucket} since the page was loaded, and was not deleted`,
      );
    const readers = context.access.history.readersOf(bucket);
    const removal = bucketRequests.remove(bucket, readers, () => context.multipart.abortAll(bucket));
    await removal.catch(ignoring("NOT_FOUND")); // this route also succeeds for a bucket that is gone already
  });
  redirect(res, pathTo("buckets"));
}

/** `GET /files/<bucket>/?settings` */
export async function showSettings(
  { context, req, res }: ObjectExchange,
  bucket: string,
  outcome: Pick<SettingsPage, "saved" | "refused">,
): Promise<void> {
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const mayConfigure = Object.values(SETTINGS_ACTIONS).some((all) =>
    all.every((action) => access.may(caller, { action, bucket })),
  );
  const without = mayConfigure ? "bucket" : "everybody";
  access.check(req, { action: "s3:GetBucketPolicy", bucket, without });
  const page = { path: pathTo("buckets"), title: `Settings of ${bucket}` };
  if (!(await objects.bucketRequests.existsNow(bucket))) {
    res.statusCode = STATUS_OF_CODE.NOT_FOUND;
    const mayCreate = access.may(caller, { action: "s3:CreateBucket", bucket, isWhole: true });
    return sendPage(context, res, { ...page, body: missingBucketPage(bucket, mayCreate) });
  }
  const isForAnonymous = access.anonymousKey && (access.anonymousKey.buckets?.includes(bucket) ?? true);
  const openedByKey = isForAnonymous ? "anonymous key" : null;
  const body = settingsPage({
    ...(await objects.bucketRequests.describe(bucket)),
    isIntact: objects.buckets.hasIntactSettings(bucket),
    keepMs: objects.history.keepMs(bucket),
    hasHistory: mayListPast(context, caller, bucket),
    may: (action) => access.may(caller, { action, bucket, without, isWhole: true }),
    anonymous: new EffectiveAccess(access, bucket).ofBucket(),
    openedBy: access.isOpen ? "no keys" : openedByKey,
    s3Origins: context.s3Origins,
    webhooks: context.targets.names,
    hasMasterKey: !objects.keyring.isEmpty,
    encryptsAll: objects.keySelector.encryptsObjects,
    hasEncryptedDisks: context.hasEncryptedDisks,
    ...outcome,
  });
  sendPage(context, res, { ...page, body, hasHeading: true });
}

/** `POST /files/<bucket>/?settings=<topic>` */
export async function saveSettings(exchange: ObjectExchange, bucket: string, named: string | null): Promise<void> {
  const { context, req, res } = exchange;
  const { access, objects } = context;
  const topic = topicNamed(named);
  for (const action of SETTINGS_ACTIONS[topic ?? "access"]) access.check(req, { action, bucket });
  if (!topic)
    throw new CaskError("BAD_REQUEST", `settings: expected one of ${Object.keys(SETTINGS_ACTIONS).join(", ")}`);
  await objects.bucketRequests.assertExists(bucket);
  const path = `${pathTo("bucket", bucket)}?settings`;
  const section = topic === "delete-policy" ? "policy" : topic;
  const form = await SentForm.read(context, req);
  try {
    await form.once(() => applyForm(exchange, bucket, topic, form));
    redirect(res, `${path}&saved=${section}#${section}`);
  } catch (error) {
    if (error instanceof NeedsConfirmation) {
      res.statusCode = 409;
      return sendPage(context, res, confirmationPage(error.question, form, `${path}=${topic}`, `${path}#${section}`));
    }
    const { status, ...rejection } = correctable(error);
    res.statusCode = status;
    await showSettings(exchange, bucket, { refused: { topic, fields: form.fields, ...rejection } });
  }
}

async function applyForm(exchange: ObjectExchange, bucket: string, topic: SettingsTopic, form: SentForm) {
  const { context, req } = exchange;
  const { access, objects } = context;
  const { fields } = form;
  const isConfirmed = fields.has("confirmed", "yes");
  const isAsking = fields.has("confirmed", "no");
  fields.delete("confirmed");

  const former = await objects.bucketRequests.settings(bucket);
  form.assertShown(shownSettings(topic, former), "this setting");
  // A new policy is how a damaged one is repaired.
  const replacesPolicy = topic === "policy" || topic === "delete-policy";
  if (!replacesPolicy) objects.buckets.assertIntact(bucket);
  const changes = await changesBy(context, { topic, fields }, bucket, former);
  if (changes.acl) {
    const caller = withConditions(access.callerOf(req), { acl: changes.acl });
    access.admit(req, caller, { action: "s3:PutBucketAcl", bucket });
  }

  checkHistory(bucket, former, changes); // nobody is asked to confirm what will be refused

  const findConfirmation = async () => {
    if (topic === "delete-policy") return DELETING_POLICY;
    const requested = isAsking ? requestedConfirmation(bucket, former, changes) : null;
    const needed = await confirmationOf(exchange, bucket, former, changes);
    return requested && needed
      ? { ...needed, warning: html`${requested.warning} ${needed.warning}` }
      : (requested ?? needed);
  };
  const question = isConfirmed ? null : await findConfirmation();
  if (question) throw new NeedsConfirmation(question);
  const buildsOnFormer = form.isFromPage || !replacesPolicy;
  await objects.bucketRequests.set(bucket, changes, { mustExist: true, ...(buildsOnFormer && { basedOn: former }) });
}

async function changesBy(
  context: ObjectApiContext,
  { topic, fields }: { readonly topic: SettingsTopic; readonly fields: URLSearchParams },
  bucket: string,
  former: BucketSettings,
): Promise<Partial<BucketSettings>> {
  switch (topic) {
    case "policy":
      assertKnown("field", fields.keys(), ["policy"]);
      return policyChange(context, bucket, former, fields.get("policy") ?? "");
    case "delete-policy":
      assertKnown("field", fields.keys(), []);
      return { policy: null, publicPrefixes: [] };
    case "versioning":
      return versioningIn(fields);
    case "lock":
      return objectLockIn(fields);
    case "lifecycle":
      return lifecycleIn(fields, former);
    case "encryption":
      return defaultEncryptionIn(context, bucket, fields);
    case "notifications":
      return notificationsIn(context, bucket, fields, former);
    default: {
      const changes = changesIn(topic, fields, bucket, former);
      checkUnblocked(changes, former);
      checkOwnership(changes.ownership, former.acl);
      return { ...changes, ...keptDenials(changes, former, bucket) };
    }
  }
}

function checkUnblocked({ acl, policy }: Partial<BucketSettings>, now: BucketSettings): void {
  const why = (acl === "public-read" && blocksPublicAcls(now)) || (policy && blocksPolicies(now));
  if (why) throw new CaskError("BAD_REQUEST", why);
  // What the block only ignores would be stored unseen, and would become public when the block is lifted.
  const isIgnored =
    (acl === "public-read" && ignoresPublicAcls(now)) || (policy && now.publicAccessBlock?.RestrictPublicBuckets);
  if (isIgnored)
    throw new CaskError("BAD_REQUEST", "“Block public access” keeps the bucket private: turn that off first");
}

/** The form says only what is public. It must not remove a Deny, which it does not show. */
function keptDenials(
  { policy }: Partial<BucketSettings>,
  former: BucketSettings,
  bucket: string,
): Partial<BucketSettings> {
  if (policy === undefined) return {};
  const denials = denialsIn(former.policy);
  if (denials.length === 0) return {};
  return settingsOfPolicy(
    withMeaningOf(
      former.policy,
      JSON.stringify({ Version: "2012-10-17", Statement: [...statementsIn(policy), ...denials] }),
    ),
    bucket,
  );
}
