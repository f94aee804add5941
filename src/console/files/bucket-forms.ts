import { withConditions } from "../../access/caller.ts";
import { type BucketSettings, blocksPolicies, blocksPublicAcls } from "../../buckets/settings.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError } from "../../core/errors.ts";
import { readBody } from "../../http/transfer/read-body.ts";
import { assertKnown, STATUS_OF_CODE, sendJson } from "../../http/transfer/responses.ts";
import type { Action } from "../../iam/policy/actions.ts";
import { settingsOfPolicy } from "../../iam/policy/bucket-policy.ts";
import { withMeaningOf } from "../../iam/policy/minio.ts";
import { denialsIn, statementsIn } from "../../iam/policy/statement-json.ts";
import { pathTo } from "../../protocol/routes.ts";
import type { FileExchange } from "../../serving/context.ts";
import { HISTORY_TOPICS, type HistoryTopic, lifecycleIn, versioningIn } from "../buckets/history-fields.ts";
import { changesIn, TOPICS, type Topic } from "../buckets/settings-fields.ts";
import { lossPage, type SettingsPage, settingsPage } from "../buckets/settings-page.ts";
import { redirect, sendPage } from "../routes.ts";
import { lossBy, lossByRule } from "./losses.ts";

const PRIVATE = { acl: "private", policy: null, publicPrefixes: [] } as const;

/** What each form needs. */
const CHANGING: Readonly<Record<Topic | HistoryTopic, readonly Action[]>> = {
  access: ["s3:PutBucketPolicy", "s3:DeleteBucketPolicy", "s3:PutBucketAcl"],
  expiry: ["s3:PutLifecycleConfiguration"],
  cache: ["s3:PutLifecycleConfiguration"],
  lifecycle: ["s3:PutLifecycleConfiguration"],
  quota: ["cask:Administer"],
  cors: ["s3:PutBucketCORS"],
  versioning: ["s3:PutBucketVersioning"],
};

/** What the page of settings shows. */
const SHOWN: readonly Action[] = [
  "s3:GetBucketPolicy",
  "s3:GetBucketAcl",
  "s3:GetLifecycleConfiguration",
  "s3:GetBucketCORS",
  "s3:GetBucketVersioning",
  "s3:GetBucketObjectLockConfiguration",
];

/** `POST /files/`. A bucket that exists is only opened. */
export async function createBucket({ context, req, res }: FileExchange): Promise<void> {
  context.access.check(req, { action: "s3:CreateBucket", bucket: null }); // `/files//` has the route of a file
  const fields = new URLSearchParams(await readBody(req, context));
  assertKnown("field", fields.keys(), ["bucket"]);
  const bucket = fields.get("bucket") ?? "";
  checkBucket(bucket);
  context.access.check(req, { action: "s3:CreateBucket", bucket, isWhole: true });
  await context.objects.bucketRequests.create(bucket, PRIVATE);
  redirect(res, pathTo("bucket", bucket));
}

/** `POST /files/<bucket>/?create`, for programs. Like CreateBucket of S3, it needs only a key for this bucket. */
export async function makeBucket({ context, req, res }: FileExchange, bucket: string, query: URLSearchParams) {
  context.access.check(req, { action: "s3:CreateBucket", bucket, isWhole: true });
  assertKnown("parameter", query.keys(), ["create"]);
  const created = await context.objects.bucketRequests.create(bucket, PRIVATE);
  sendJson(res, created ? 201 : 200, { bucket, created });
}

/** `POST /files/<bucket>/?delete` */
export async function deleteBucket({ context, req, res }: FileExchange, bucket: string): Promise<void> {
  context.access.check(req, { action: "s3:DeleteBucket", bucket });
  const { files } = await context.objects.history.list(bucket, { limit: 1 });
  if (files.length > 0)
    throw new CaskError("PRECONDITION_FAILED", `${bucket} has files or versions: delete them first`);
  await context.multipart.abortAll(bucket);
  await context.objects.bucketRequests.remove(bucket, context.access.history.readersOf(bucket));
  redirect(res, pathTo("buckets"));
}

/** `GET /files/<bucket>/?settings` */
export async function showSettings(
  { context, req, res }: FileExchange,
  bucket: string,
  outcome: Pick<SettingsPage, "saved" | "refused">,
): Promise<void> {
  const { access, objects } = context;
  const may = (action: Action) => access.may(access.callerOf(req), { action, bucket });
  const mayConfigure = Object.values(CHANGING).some((actions) => actions.every(may));
  for (const action of SHOWN) access.check(req, { action, bucket, without: mayConfigure ? "bucket" : "everybody" });
  const described = await objects.bucketRequests.describe(bucket);
  const isOpen = access.isOpenBucket(bucket);
  const maySetQuota = may("cask:Administer");
  const body = settingsPage({
    ...described,
    keepMs: objects.history.keepMs(bucket),
    mayConfigure,
    maySetQuota,
    isOpen,
    ...outcome,
  });
  sendPage(context, res, { path: pathTo("buckets"), title: `Settings of ${bucket}`, body, hasHeading: true });
}

/** `POST /files/<bucket>/?settings=<topic>` */
export async function saveSettings(exchange: FileExchange, bucket: string, named: string | null): Promise<void> {
  const { context, req, res } = exchange;
  const { access, objects, clock } = context;
  const topics = [...TOPICS, ...HISTORY_TOPICS];
  const topic = topics.find((each) => each === named);
  for (const action of CHANGING[topic ?? "access"]) access.check(req, { action, bucket });
  if (!topic) throw new CaskError("BAD_REQUEST", `settings: expected one of ${topics.join(", ")}`);
  const fields = new URLSearchParams(await readBody(req, context));
  const isConfirmed = fields.has("confirmed", "yes");
  fields.delete("confirmed");
  try {
    const former = await objects.bucketRequests.settings(bucket);
    objects.buckets.assertIntact(bucket); // forms build on the former value
    const changes = changesBy(topic, fields, bucket, former);
    checkUnblocked(changes, former);
    if (changes.acl)
      access.admit(req, withConditions(access.callerOf(req), { acl: changes.acl }), {
        action: "s3:PutBucketAcl",
        bucket,
      });
    const rule = changes.lifecycle?.rules.find((each) => each.isEnabled && !former.lifecycle?.rules.includes(each));
    const loss = !isConfirmed && (await (rule ? lossByRule(context, bucket, rule) : lossBy(context, bucket, changes)));
    if (loss) {
      res.statusCode = 409;
      const body = lossPage(bucket, topic, fields, loss);
      return sendPage(context, res, { path: pathTo("buckets"), title: "Delete files?", body });
    }
    const created = (await objects.bucketRequests.list()).includes(bucket) ? {} : { createdMs: clock.wallMs() };
    await objects.bucketRequests.set(bucket, { ...created, ...changes, ...keptDenials(changes, former, bucket) });
    redirect(res, `${pathTo("bucket", bucket)}?settings&saved=${topic}#${topic}`);
  } catch (error) {
    if (!(error instanceof CaskError) || !["BAD_REQUEST", "PRECONDITION_FAILED"].includes(error.code)) throw error;
    res.statusCode = STATUS_OF_CODE[error.code];
    await showSettings(exchange, bucket, { refused: { topic, fields, problem: error.message } });
  }
}

function changesBy(topic: Topic | HistoryTopic, fields: URLSearchParams, bucket: string, former: BucketSettings) {
  if (topic === "versioning") return versioningIn(fields);
  return topic === "lifecycle" ? lifecycleIn(fields, former) : changesIn(topic, fields, bucket);
}

function checkUnblocked({ acl, policy }: Partial<BucketSettings>, now: BucketSettings): void {
  const why = (acl === "public-read" && blocksPublicAcls(now)) || (policy && blocksPolicies(now));
  if (why) throw new CaskError("BAD_REQUEST", `${why}; a client of S3 can change that`);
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
