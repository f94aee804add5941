import { type Request, type Response, Router } from "express";
import type { AccessKey } from "../../../core/access-key.ts";
import { CaskError, ignoring } from "../../../core/errors.ts";
import {
  GRANTED_RIGHTS,
  type GrantedRight,
  grantsOf,
  PURPOSES,
  type Rights,
  readGrant,
  rightsFrom,
  rightsOnlyFor,
} from "../../../core/grants.ts";
import { inheriting } from "../../../model/iam/account-parents.ts";
import type { StoredKey } from "../../../model/iam/iam-records.ts";
import type { NewKey } from "../../../model/iam/key-validation.ts";
import { checkKey, checkSecret } from "../../../model/iam/key-validation.ts";
import type { ListedKey } from "../../../model/iam/stored-keys.ts";
import { NoSuchAccessKey } from "../../../model/iam/stored-keys.ts";
import { fromMinio } from "../../../model/iam/stored-policies.ts";
import { correctable, problemNotice } from "../../console/controls.ts";
import { keyAccess } from "../../console/keys/key-access.ts";
import { accountForm, type KeyChoices, keyForm, reviewPage } from "../../console/keys/key-forms.ts";
import { keyPage, shownKey } from "../../console/keys/key-page.ts";
import { addedKeyPage, keysPage, noKeysPage } from "../../console/keys/keys-page.ts";
import { policySections } from "../../console/keys/policies-page.ts";
import { addressOf, sendPage } from "../../console/routes.ts";
import { OutdatedForm, type SentForm } from "../../console/sent-form.ts";
import { type Html, html } from "../../http/html.ts";
import { assertKnown, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import type { AddedKey, KeyList } from "../../schemas/keys.ts";
import { expressPath, pathTo } from "../../schemas/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { ACCOUNT_KEY, parentIdOf } from "../../serving/rules/service-accounts.ts";
import { secondsIn } from "../share-links.ts";
import { examplesFor } from "./key-examples.ts";
import { formOf, formOperation } from "./operation.ts";

const KEY_MAX_DAYS = 3_650;

/** Routes that manage access keys at run time, for `cask key` and the console. */
export function keyRoutes(context: OperatorContext): Router {
  const router = Router();
  router.get(expressPath("keys"), (req, res) => list(context, req, res));
  router.post(expressPath("keys"), (req, res) => add(context, req, res));
  router.post(expressPath("remove-key"), (req, res) => remove(context, req, res));
  return router;
}

async function list(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const { access, storedKeys, policies } = context;
  if (wantsPage(req) && !access.isOperator(req, undefined)) {
    access.check(req, { action: "cask:Administer", bucket: null }); // lets the browser ask for a key
    if (access.isOpen) return sendKeysPage(context, res, noKeysPage());
  }
  authorize(context, req, {});
  const keys = await listedKeys(context);
  const all: KeyList = { keys, needs_old_secret: storedKeys.needsOldSecret() };
  if (!wantsPage(req)) return sendJson(res, 200, all);
  if (req.query["name"] !== undefined) return showKey(context, res, keys, textIn(req.query, "name"));
  const { missingSetting } = storedKeys;
  const page = keysPage(all, missingSetting ?? keyForm(await choicesOf(context)));
  sendKeysPage(context, res, html`${page}${missingSetting === null && policySections(await policies.list())}`);
}

async function listedKeys({ storedKeys, policies }: OperatorContext): Promise<KeyList["keys"]> {
  return (await storedKeys.list()).map(keyJson).map((key) => {
    const missing = key.policies?.find((name) => !policies.has(name));
    return missing ? { ...key, problem: `its policy ${missing} is missing, so it allows nothing` } : key;
  });
}

async function choicesOf({ objects, policies }: OperatorContext): Promise<KeyChoices> {
  // Access keys must stay manageable while too few nodes respond for a consistent bucket listing.
  return { buckets: await objects.buckets.listInSteps(), policies: [...(await policies.list()).keys()] };
}

async function showKey(
  context: OperatorContext,
  res: Response,
  keys: KeyList["keys"],
  name: string,
  problem?: string,
): Promise<void> {
  const { access, storedKeys } = context;
  const key = keys.findLast((each) => each.name === name); // a stored key that a configured one hides can still be deleted
  if (!key) throw new NoSuchAccessKey(name);
  const usable = key.created ? storedKeys.usable.find((each) => each.name === name) : access.keyOf(name);
  const isParent =
    storedKeys.missingSetting === null &&
    (await parentIdOf(storedKeys, name).catch(ignoring("BAD_REQUEST"))) !== undefined;
  const page = keyPage({
    key,
    access: await keyAccess(context, usable ?? null),
    policies: (await choicesOf(context)).policies,
    accounts: isParent ? keys.filter(({ account }) => account?.parent === name) : null,
  });
  sendKeysPage(context, res, html`${problemNotice(problem)}${page}`, `Access key ${name}`);
}

function keyJson({ createdMs, ...key }: ListedKey): KeyList["keys"][number] {
  return { ...withEnd(key), created: createdMs === null ? null : new Date(createdMs).toISOString() };
}

function withEnd<Key extends NewKey>({ endsMs, ...key }: Key) {
  return { ...key, ...(endsMs !== undefined && { ends: new Date(endsMs).toISOString() }) };
}

/** The console's form has two steps before the key is created: `review` shows its access, and `edit` the form again. */
async function add(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const { given: sent, form } = await formOperation(context, req, res);
  if (!wantsPage(req)) return sendJson(res, 201, addedKey(context, req, await create(context, form, sent)));
  const { step, generated_secret: generated, ...entered } = sent;
  const fields = formOf(entered);
  const given = withChoices(entered);
  const send = (body: Html) =>
    sendKeysPage(context, res, body, fields.has("parent") ? "Create a service account" : "Create an access key");
  const edit = async (problem?: string) =>
    send(fields.has("parent") ? accountForm(fields, problem) : keyForm(await choicesOf(context), fields, problem));
  try {
    if (step === undefined) {
      const key = await createOnce(context, form, {
        ...(generated !== undefined && { key_secret: generated }),
        ...given,
      });
      sendKeysPage(context, res, addedKeyPage(addedKey(context, req, key)));
    } else if (step === "review") {
      const wanted = await wantedKey(context, given);
      const key = await preview(context, wanted, given);
      const shown = reviewedState(context, wanted);
      const access = await keyAccess(context, key);
      send(reviewPage(fields, { access, shown, generatedSecret: context.storedKeys.newSecret() }));
    } else await edit();
  } catch (error) {
    const { status, problem } = correctable(error);
    res.status(status);
    await edit(problem);
  }
}

/** Adds the checkboxes of `keyForm` to the fields that programs send. */
function withChoices(entered: Record<string, unknown>): Record<string, unknown> {
  const given = Object.fromEntries(Object.entries(entered).filter(([name]) => !/^(bucket|policy):/.test(name)));
  const checked = (kind: string) =>
    Object.keys(entered).flatMap((name) => (name.startsWith(kind) ? name.slice(kind.length) : []));
  if (given["key_secret"] === "") delete given["key_secret"];
  if (given["only"] === "") delete given["only"];
  if (given["only"] === "metrics") given["right"] = "read"; // the form proposes write
  if ("parent" in given) return given;
  const buckets = checked("bucket:");
  return {
    ...given,
    buckets: [...(buckets.includes("*") ? ["*"] : buckets), ...grantsIn(given)],
    policies: [...checked("policy:"), ...policyNamesIn(given)].join(),
  };
}

/** Returns the access key as requests would have it, or null if its parent is unusable. */
async function preview(
  context: OperatorContext,
  key: NewKey,
  given: Record<string, unknown>,
): Promise<AccessKey | null> {
  checkKey(key, !key.policies && !key.account);
  await context.storedKeys.assertNameIsFree(key.name);
  if ("key_secret" in given) checkSecret(textIn(given, "key_secret"), key);
  if (!key.account) return { ...key, secret: "" };
  const parent = context.access.keyOf(key.account.parent);
  return parent && inheriting({ ...key, secret: "" }, parent);
}

/**
 * The state for `guardFields`. It includes the last removal of a key with this name, because the form has the secret:
 * otherwise a reload through a node that does not know the action would bring back a revoked secret.
 */
function reviewedState({ storedKeys }: OperatorContext, { name, policies = [], account }: NewKey): unknown {
  const policyTexts = policies.map((policy) => storedKeys.policyTexts.get(policy));
  return { revokedMs: storedKeys.revokedMsOf(name), policyTexts, parentId: account?.parentId };
}

async function wantedKey(
  { storedKeys, policies, clock }: OperatorContext,
  given: Record<string, unknown>,
): Promise<NewKey> {
  const time = given["for"] === undefined ? "" : textIn(given, "for");
  const end = time === "" ? {} : { endsMs: Math.floor(clock.wallMs()) + 1_000 * secondsIn(time, KEY_MAX_DAYS) };
  if ("parent" in given) {
    assertKnown("field", Object.keys(given), ["name", "parent", "policy", "for", "key_secret", "secret"]);
    const parent = textIn(given, "parent");
    const text = textIn({ policy: "", ...given }, "policy");
    const account = {
      parent,
      parentId: await parentIdOf(storedKeys, parent),
      policy: text.trim() ? fromMinio(text) : undefined,
    };
    return { name: textIn(given, "name"), ...ACCOUNT_KEY, ...end, account };
  }
  const key = { ...keyIn(given), ...end };
  if (key.policies) await storedKeys.catchUp();
  policies.checkAttachable(key, key.policies ?? []);
  return key;
}

/** The form brings the secret along, so its repetition can show it again, through any node. */
async function createOnce(
  context: OperatorContext,
  form: SentForm,
  given: Record<string, unknown>,
): Promise<AccessKey> {
  let created: AccessKey | undefined;
  await form.once(async () => {
    created = await create(context, form, given);
  });
  if (created) return created;
  const name = textIn(given, "name");
  const stored = await context.storedKeys.currentNamed(name);
  const key = stored && context.storedKeys.open(stored);
  if (key && key.secret === given["key_secret"]) return key;
  throw new OutdatedForm(`the access key ${name} was created, but has been deleted or changed since`);
}

async function create(context: OperatorContext, form: SentForm, given: Record<string, unknown>): Promise<AccessKey> {
  const secret = given["key_secret"] === undefined ? undefined : textIn(given, "key_secret");
  const wanted = await wantedKey(context, given);
  const check = () => {
    if (form.isOutdated(reviewedState(context, wanted))) {
      throw new OutdatedForm(
        "a policy or an access key has changed since the review, so no key was created. Review the access again",
      );
    }
    if (wanted.policies) context.policies.checkAttachable(wanted, wanted.policies); // one may have been removed meanwhile
  };
  const key = await context.storedKeys.add(wanted, secret, check);
  context.log.warn({}, `an operator added the access key ${key.name}`);
  return key;
}

function addedKey(context: OperatorContext, req: Request, key: AccessKey): AddedKey {
  const named = new Set(grantsOf(key).flatMap(({ bucket }) => bucket ?? []));
  const missing = [...named].filter((bucket) => !context.objects.buckets.exists(bucket));
  return {
    ...withEnd(key),
    examples: examplesFor(context, key, addressOf(context, req)),
    missing_buckets: missing,
  };
}

/** An access key is for all buckets only if the request says so. */
function keyIn(given: Record<string, unknown>): NewKey {
  assertKnown("field", Object.keys(given), [
    "name",
    "right",
    "buckets",
    "only",
    "policies",
    "for",
    "key_secret",
    "secret",
  ]);
  const right = GRANTED_RIGHTS.find((each) => each === given["right"]);
  if (!right) throw new CaskError("BAD_REQUEST", `right: expected one of ${GRANTED_RIGHTS.join(", ")}`);
  const policies = policyNamesIn(given);
  return { name: textIn(given, "name"), ...rightsIn(given, right), ...(policies.length > 0 && { policies }) };
}

function rightsIn(given: Record<string, unknown>, right: GrantedRight): Rights {
  if (given["only"] === undefined) {
    return rightsFrom([...new Set(grantsIn(given))].map((grant) => readGrant(grant, right)));
  }
  const only = PURPOSES.find((each) => each === given["only"]);
  if (!only) throw new CaskError("BAD_REQUEST", `only: expected one of ${PURPOSES.join(", ")}`);
  if (grantsIn({ buckets: "", ...given }).length > 0) {
    throw new CaskError("BAD_REQUEST", `a key for ${only} only has no buckets: add a second key for those`);
  }
  return rightsOnlyFor(only, right);
}

/** Returns the grants in the field `buckets`. Prefixes may contain spaces and commas only if that is a JSON array. */
function grantsIn(given: Record<string, unknown>): readonly string[] {
  const { buckets } = given;
  if (Array.isArray(buckets) && buckets.every((grant) => typeof grant === "string")) return buckets;
  return textIn(given, "buckets").match(/[^\s,]+/g) ?? [];
}

async function remove(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const { given, form } = await formOperation(context, req, res);
  assertKnown("field", Object.keys(given), ["name", "secret"]);
  const name = textIn(given, "name");
  let removed = false;
  try {
    await form.once(async () => {
      removed = await context.storedKeys.remove(name, (present) => assertKeyShown(form, present));
    });
  } catch (error) {
    if (error instanceof OutdatedForm) return showOutdatedKey(context, res, name, error);
    throw error;
  }
  if (removed) context.log.warn({}, `an operator removed the access key ${name}`);
  if (wantsPage(req)) res.redirect(303, pathTo("keys"));
  else sendJson(res, 200, { name, removed });
}

/** Throws `OutdatedForm` if the page of an access key showed another state. */
export function assertKeyShown(form: SentForm, present: StoredKey): void {
  if (!form.isFromPage) return;
  form.assertShown(shownKey({ ...present, created: new Date(present.createdMs).toISOString() }), "the access key");
}

/** Answers an outdated form with the present page of its access key. */
export async function showOutdatedKey(context: OperatorContext, res: Response, name: string, error: OutdatedForm) {
  const { status, problem } = correctable(error);
  await showKey(context, res.status(status), await listedKeys(context), name, problem);
}

/** The field `policies`, with commas or spaces between the names. */
export function policyNamesIn(given: Record<string, unknown>): string[] {
  return [...new Set(textIn({ policies: "", ...given }, "policies").match(/[^\s,]+/g))].sort();
}

export function textIn(given: Record<string, unknown>, field: string): string {
  const value = given[field];
  if (typeof value === "string") return value;
  throw new CaskError("BAD_REQUEST", `${field}: expected a string`);
}

export function sendKeysPage(context: OperatorContext, res: Response, body: Html, title = "Access keys"): void {
  sendPage(context, res, { path: pathTo("keys"), title, body, scripts: ["account.js"] });
}
