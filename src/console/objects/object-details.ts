import { copyAs } from "../../access/add-only.ts";
import { type Caller, withConditions } from "../../access/caller.ts";
import { mayPublish, tagsForCopy } from "../../access/copies.ts";
import { EffectiveAccess } from "../../access/effective-access.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { blocksPublicAcls, ignoresPublicAcls } from "../../buckets/settings.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, hasCode, ignoring, messageOf } from "../../core/errors.ts";
import { ANY_PREFIX } from "../../core/grants.ts";
import { parseForm } from "../../core/text.ts";
import { readBody } from "../../http/transfer/read-body.ts";
import { assertKnown, STATUS_OF_CODE } from "../../http/transfer/responses.ts";
import { closeSignal } from "../../http/transfer/serve-content.ts";
import { OBJECT_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import type { Action } from "../../iam/policy/actions.ts";
import type { Question } from "../../iam/policy/evaluate.ts";
import { checkObjectKey, onlyKey } from "../../metadata/object-key.ts";
import { etagOf } from "../../metadata/object-version.ts";
import type { ObjectLocation } from "../../peer/metadata-protocol.ts";
import { pathTo } from "../../protocol/routes.ts";
import { auditItem, noteForAudit } from "../../serving/audit/audit.ts";
import { checkExpiring } from "../../serving/authorize.ts";
import { findReplicas } from "../../serving/blobs.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { isCopiedWhole, restoreEarlier, restoreInParts } from "../../serving/earlier-files.ts";
import { tagsOf } from "../../serving/rules/tags.ts";
import {
  type DetailsPage,
  deletedPage,
  detailsPage,
  OBJECT_ACTIONS,
  type ObjectAction,
} from "../buckets/details-page.ts";
import { detailsPath, type ObjectHistory, VERSION_ACTIONS, type VersionAction } from "../buckets/history-page.ts";
import { confirmationPage, correctable, tagFields } from "../controls.ts";
import { redirect, sendPage } from "../routes.ts";
import { changeVersion } from "./version-forms.ts";

/** Limits the parts whose replicas are shown, because each needs a request to all nodes. */
const PARTS_MAX_COUNT = 5;

const VERSIONS_MAX_COUNT = 100;

/** What each form needs for the object of the page. */
const NEEDED: Readonly<Record<(typeof OBJECT_ACTIONS)[number], Action>> = {
  copy: "s3:GetObject",
  move: "s3:DeleteObject",
  restore: "s3:PutObject",
  tags: "s3:PutObjectTagging",
  public: "s3:PutObjectAcl",
  private: "s3:PutObjectAcl",
  hold: "s3:PutObjectLegalHold",
  release: "s3:PutObjectLegalHold",
  retention: "s3:PutObjectRetention",
  "delete-version": "s3:DeleteObjectVersion",
};

/** `/files/<bucket>/?details=<name>`: GET shows the object, and POST carries out a form of that page. */
export async function answerDetails(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  const { context, req, res } = exchange;
  const location = { bucket, name: query.get("details") ?? "" };
  noteForAudit(req, location);
  context.access.check(req, { action: "s3:GetObject", bucket, scope: location.name, ...NEVER_PUBLIC }); // tags are not for everybody
  assertKnown("parameter", query.keys(), ["details", "done"]);
  if (req.method !== "POST")
    return show(exchange, location, { done: OBJECT_ACTIONS.find((each) => each === query.get("done")) });
  const fields = parseForm(await readBody(req, context));
  assertKnown("field", fields.keys(), [
    "action",
    "bucket",
    "name",
    "version",
    "tag",
    "value",
    "mode",
    "until",
    "bypass",
    "confirmed",
  ]);
  const action = OBJECT_ACTIONS.find((each) => each === fields.get("action"));
  if (!action) throw new CaskError("BAD_REQUEST", `action: expected one of ${OBJECT_ACTIONS.join(", ")}`);
  const { caller, asked } = questionOfForm(context.access.callerOf(req), location, action);
  if (isVersionAction(action)) noteForAudit(req, { version: fields.get("version") ?? undefined });
  noteForAudit(req, { operation: action, verdict: { ...asked, ...context.access.decide(caller, asked), caller } });
  context.access.admit(req, caller, asked);
  const isCopy = action === "copy" || action === "move";
  const to = isCopy ? { bucket: fields.get("bucket") ?? "", name: fields.get("name") ?? "" } : location;
  try {
    if (isVersionAction(action)) {
      const question = await changeVersion(exchange, location, action, fields);
      if (question) {
        res.statusCode = 409;
        return sendPage(context, res, confirmationPage(question, fields, detailsPath(location), detailsPath(location)));
      }
    } else if (action === "restore") await restoreEarlier(exchange, location, fields.get("version") ?? "");
    else if (action === "tags") await setTags(exchange, location, tagFields(fields));
    else if (isCopy) await copy(exchange, location, to, action === "move");
    else await setAccess(exchange, location, action === "public");
    redirect(res, `${detailsPath(to)}&done=${action}`);
  } catch (error) {
    const { status, problem } = correctable(error);
    res.statusCode = status;
    await show(exchange, location, { refused: { fields, problem } });
  }
}

function isVersionAction(action: ObjectAction): action is VersionAction {
  return VERSION_ACTIONS.some((each) => each === action);
}

function questionOfForm(
  caller: Caller,
  { bucket, name }: ObjectLocation,
  form: ObjectAction,
): { caller: Caller; asked: Question } {
  const acl = aclSetBy(form);
  return {
    caller: withConditions(caller, { acl }),
    asked: { action: NEEDED[form], bucket, scope: name, ...(isVersionAction(form) && NEVER_PUBLIC) },
  };
}

async function show(
  { context, req, res }: ObjectExchange,
  { bucket, name }: ObjectLocation,
  outcome: Pick<DetailsPage, "done" | "refused">,
): Promise<void> {
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const signal = closeSignal(res);
  const may = (action: Action) =>
    access.may(withConditions(caller, { prefix: name }), { action, bucket, scope: name, ...NEVER_PUBLIC });
  const history = may("s3:ListBucketVersions")
    ? await historyOf(context, caller, { bucket, name }, signal)
    : { versions: [], hasMore: false };
  const offers = (form: ObjectAction) => {
    if (isVersionAction(form) && !objects.buckets.hasVersioning(bucket)) return false;
    const request = questionOfForm(caller, { bucket, name }, form);
    return access.may(request.caller, request.asked);
  };
  const page = { path: pathTo("buckets"), title: `${bucket}/${name}`, hasHeading: true };
  const object = await objects.findLatest(bucket, name).catch((error: unknown) => {
    if (hasCode(error, "NOT_FOUND") && (history.versions.length > 0 || outcome.done)) return null;
    throw error;
  });
  if (!object) {
    if (!outcome.refused) res.statusCode = STATUS_OF_CODE.NOT_FOUND;
    return sendPage(context, res, { ...page, body: deletedPage({ bucket, name }, { history, offers, ...outcome }) });
  }
  const parts = access.may(caller, { action: "cask:Inspect", bucket: null })
    ? object.details.parts.slice(0, PARTS_MAX_COUNT)
    : null;
  const replicas = parts?.map((part) => findReplicas(context, part.key, signal).catch(messageOf));
  const body = detailsPage({
    object: may("s3:GetObjectTagging") ? object : { ...object, details: { ...object.details, tags: undefined } },
    publicRead: (acl) => new EffectiveAccess(access, bucket).ofObject(name, acl),
    hasObjectLock: objects.buckets.history(bucket).objectLock !== undefined,
    history,
    offers,
    targets: await objects.buckets.listInSteps((each) =>
      access.may(caller, { action: "s3:PutObject", bucket: each, scope: ANY_PREFIX, isNew: true, without: "bucket" }),
    ),
    replicas: replicas ? await Promise.all(replicas) : null,
    ...outcome,
  });
  sendPage(context, res, { ...page, body, scripts: ["details.js"] });
}

async function historyOf(
  { objects, access }: ObjectExchange["context"],
  caller: Caller,
  { bucket, name }: ObjectLocation,
  signal: AbortSignal,
): Promise<ObjectHistory> {
  const isHidden = access.versionsHiddenFrom(withConditions(caller, { prefix: name }));
  const { files: versions } = await objects.history.list(bucket, {
    ...onlyKey(name),
    isHidden,
    signal,
    withEnded: true,
    limit: VERSIONS_MAX_COUNT + 1,
  });
  return { versions: versions.slice(0, VERSIONS_MAX_COUNT), hasMore: versions.length > VERSIONS_MAX_COUNT };
}

async function setAccess(
  { context: { objects } }: ObjectExchange,
  { bucket, name }: ObjectLocation,
  isPublic: boolean,
) {
  const settings = await objects.bucketRequests.settings(bucket);
  const why = blocksPublicAcls(settings) ?? (ignoresPublicAcls(settings) && "the bucket ignores public ACLs");
  if (isPublic && why) throw new CaskError("BAD_REQUEST", why);
  await objects.setAttributes(() => objects.find(bucket, name), { acl: isPublic ? "public-read" : "private" });
}

async function setTags(
  { context: { objects } }: ObjectExchange,
  { bucket, name }: ObjectLocation,
  pairs: [string, string][],
) {
  await objects.setAttributes(() => objects.find(bucket, name), {
    tags: pairs.length > 0 ? tagsOf(pairs, OBJECT_TAGS_MAX_COUNT) : undefined,
  });
}

/** A move is a copy, and then a deletion if the object still has the copied content. */
async function copy(
  { context, req, res }: ObjectExchange,
  from: ObjectLocation,
  to: ObjectLocation,
  isMove: boolean,
): Promise<void> {
  const { access, objects } = context;
  const caller = access.callerOf(req);
  const signal = closeSignal(res);
  checkBucket(to.bucket);
  checkObjectKey(to.name);
  await access.prepare(to.bucket);
  if (!access.may(caller, { action: "s3:PutObject", bucket: to.bucket, scope: to.name, isNew: true })) {
    throw new CaskError("FORBIDDEN", `your access key may not add ${to.bucket}/${to.name}`);
  }
  const source = await objects.findLatest(from.bucket, from.name);
  const exists = () => new CaskError("PRECONDITION_FAILED", `${to.bucket}/${to.name} exists: choose another name`);
  if (await objects.findLatest(to.bucket, to.name).catch(ignoring("NOT_FOUND"))) throw exists();
  const settings = await objects.bucketRequests.settings(from.bucket);
  const staysPublic =
    isMove && mayPublish(access, caller, to) && to.bucket === from.bucket && blocksPublicAcls(settings) === null;
  const acl = source.details.acl === "private" || staysPublic ? source.details.acl : undefined;
  const expiresMs = objects.ownExpiryMs(source);
  if (expiresMs !== null) checkExpiring({ context, req }, to);
  access.check(req, { action: "s3:PutObject", bucket: to.bucket, scope: to.name, isNew: true }); // it may create the bucket
  const object = { ...to, expected: "absent", uploader: caller.key?.name };
  const version = {
    ...source,
    ...to,
    expiresMs,
    details: { ...source.details, acl, tags: tagsForCopy(access, caller, source, to) },
  };
  const store = async () =>
    isCopiedWhole(context, source)
      ? objects.copy(version, object, signal)
      : { version: await restoreInParts(context, version, signal, object), isNew: true };
  await copyAs({ context, ...caller, signal }, source, { ...to, expected: "absent" }, store).catch((error: unknown) => {
    throw hasCode(error, "PRECONDITION_FAILED") ? exists() : error;
  });
  const asked = { action: "s3:PutObject", bucket: to.bucket, scope: to.name, isNew: true } as const;
  const verdict = { ...asked, ...access.decide(caller, asked), caller };
  auditItem(req, { ...to, verdict, source: `${from.bucket}/${from.name}`, status: 201 });
  if (!isMove) return;
  await objects.remove(from.bucket, from.name, etagOf(source), object.uploader).catch((error: unknown) => {
    if (!(error instanceof CaskError)) throw error;
    throw new CaskError(error.code, `the copy exists, but the original may still be there: ${error.message}`, error);
  });
}

function aclSetBy(form: ObjectAction): "public-read" | "private" | undefined {
  if (form === "public") return "public-read";
  return form === "private" ? form : undefined;
}
