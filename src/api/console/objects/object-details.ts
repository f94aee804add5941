import { CaskError, hasCode, ignoring, messageOf } from "../../../core/errors.ts";
import { ANY_PREFIX } from "../../../core/grants.ts";
import { blocksPublicAcls, ignoresPublicAcls } from "../../../model/buckets/settings.ts";
import type { Action } from "../../../model/iam/policy/actions.ts";
import type { Question } from "../../../model/iam/policy/evaluate.ts";
import { onlyKey } from "../../../model/metadata/object-key.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import type { ObjectLocation } from "../../../model/metadata/protocol/metadata-protocol.ts";
import { noSuchObject } from "../../../model/objects/lookup.ts";
import { type Caller, withConditions } from "../../access/caller.ts";
import { EffectiveAccess } from "../../access/effective-access.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { assertKnown, closeSignal, STATUS_OF_CODE } from "../../http/transfer/responses.ts";
import { OBJECT_TAGS_MAX_COUNT } from "../../http/transfer/tag-rules.ts";
import { pathTo } from "../../schemas/routes.ts";
import { noteForAudit } from "../../serving/audit/audit.ts";
import { findReplicas } from "../../serving/blobs.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { tagsOf } from "../../serving/rules/tags.ts";
import { type DetailsPage, deletedPage, detailsPage } from "../buckets/details-page.ts";
import { detailsPath, type ObjectHistory } from "../buckets/history-page.ts";
import {
  OBJECT_ACTIONS,
  type ObjectAction,
  shownObject,
  VERSION_ACTIONS,
  type VersionAction,
} from "../buckets/object-actions.ts";
import { checkTagRows, confirmationPage, correctable, NeedsConfirmation, tagFields } from "../controls.ts";
import { redirect, sendPage } from "../routes.ts";
import { SentForm } from "../sent-form.ts";
import { copyObject, destinationIn } from "./copy-form.ts";
import { changeVersion, restoreVersion } from "./version-forms.ts";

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
  const form = await SentForm.read(context, req);
  const { fields } = form;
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
  try {
    const isCopy = action === "copy" || action === "move";
    const to = isCopy ? destinationIn(fields, location) : location;
    await form.once(() => carryOut(exchange, { action, form, location, to }));
    redirect(res, `${detailsPath(to)}&done=${action}`);
  } catch (error) {
    if (error instanceof NeedsConfirmation) {
      res.statusCode = 409;
      const path = detailsPath(location);
      return sendPage(context, res, confirmationPage(error.question, form, path, path));
    }
    const { status, ...rejection } = correctable(error);
    res.statusCode = status;
    await show(exchange, location, { refused: { fields, ...rejection } });
  }
}

interface ObjectForm {
  readonly action: ObjectAction;
  readonly form: SentForm;
  readonly location: ObjectLocation;
  /** Where the object is afterwards. */
  readonly to: ObjectLocation;
}

async function carryOut(exchange: ObjectExchange, { action, form, location, to }: ObjectForm): Promise<void> {
  const { objects } = exchange.context;
  const { fields } = form;
  const findAsShown = async () => {
    const current = (await objects.findLatest(location.bucket, location.name).catch(ignoring("NOT_FOUND"))) ?? null;
    form.assertShown(shownObject(action, current), "the object");
    return current;
  };
  const findExisting = async () => {
    const current = await findAsShown();
    if (!current) throw noSuchObject(location.bucket);
    return current;
  };

  if (isVersionAction(action)) {
    await findAsShown();
    const question = await changeVersion(exchange, location, action, fields);
    if (question) throw new NeedsConfirmation(question);
  } else if (action === "restore") {
    await restoreVersion(exchange, location, await findAsShown(), form);
  } else if (action === "tags") {
    await setTags(exchange, findExisting, fields);
  } else if (action === "copy" || action === "move") {
    await copyObject(exchange, await findExisting(), to, { isMove: action === "move", needsBucket: form.isFromPage });
  } else {
    if (action === "public") await checkPublishable(exchange, location.bucket);
    await objects.setAttributes(findExisting, { acl: aclSetBy(action) });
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
    if (form === "tags" && !may("s3:GetObjectTagging")) return false; // it would replace tags that it can't show
    const request = questionOfForm(caller, { bucket, name }, form);
    return access.may(request.caller, request.asked);
  };
  const page = { path: pathTo("buckets"), title: `${bucket}/${name}`, hasHeading: true };
  const object = await objects.findLatest(bucket, name).catch((error: unknown) => {
    if (hasCode(error, "NOT_FOUND") && (history.versions.length > 0 || outcome.done || outcome.refused?.isOutdated))
      return null;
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

async function checkPublishable({ context: { objects } }: ObjectExchange, bucket: string): Promise<void> {
  const settings = await objects.bucketRequests.settings(bucket);
  const why = blocksPublicAcls(settings) ?? (ignoresPublicAcls(settings) && "the bucket ignores public ACLs");
  if (why) throw new CaskError("BAD_REQUEST", why);
}

async function setTags({ context }: ObjectExchange, find: () => Promise<ObjectVersion>, fields: URLSearchParams) {
  const { details } = await find();
  checkTagRows(fields, Object.keys(details.tags ?? {}).length);
  const pairs = tagFields(fields);
  const tags = pairs.length > 0 ? tagsOf(pairs, OBJECT_TAGS_MAX_COUNT) : undefined;
  await context.objects.setAttributes(find, { tags });
}

function aclSetBy(form: ObjectAction): "public-read" | "private" | undefined {
  if (form === "public") return "public-read";
  return form === "private" ? form : undefined;
}
