import { type Request, type Response, Router } from "express";
import { addedKeyPage, keysPage, noKeysPage } from "../../console/keys-page.ts";
import { policySections } from "../../console/policies-page.ts";
import { addressOf, sendPage } from "../../console/routes.ts";
import { CaskError } from "../../core/errors.ts";
import { GRANTED_RIGHTS, grantsOf, readGrant, rightsFrom } from "../../core/grants.ts";
import { type Html, html } from "../../http/html.ts";
import { assertKnown, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import type { NewKey } from "../../iam/key-validation.ts";
import type { ListedKey } from "../../iam/stored-keys.ts";
import type { AddedKey, KeyList } from "../../protocol/keys.ts";
import { expressPath, pathTo } from "../../protocol/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { secondsIn } from "../files/share.ts";
import { examplesFor } from "./key-examples.ts";
import { operation } from "./operation.ts";

const KEY_MAX_DAYS = 3_650;

/** Access keys at run time, for `cask key` and browsers. */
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
  const keys = (await storedKeys.list()).map(shown).map((key) => {
    const missing = key.policies?.find((name) => !policies.has(name));
    return missing ? { ...key, problem: `its policy ${missing} is missing, so it allows nothing` } : key;
  });
  const all: KeyList = { keys, needs_old_secret: storedKeys.needsOldSecret() };
  if (!wantsPage(req)) return sendJson(res, 200, all);
  const { missingSetting } = storedKeys;
  sendKeysPage(
    context,
    res,
    html`${keysPage(all, missingSetting)}${missingSetting === null && policySections(await policies.list())}`,
  );
}

function shown({ createdMs, ...key }: ListedKey): KeyList["keys"][number] {
  return { ...withEnd(key), created: createdMs === null ? null : new Date(createdMs).toISOString() };
}

function withEnd<Key extends NewKey>({ endsMs, ...key }: Key) {
  return { ...key, ...(endsMs !== undefined && { ends: new Date(endsMs).toISOString() }) };
}

async function add(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const given = await operation(context, req, res);
  const secret = given["key_secret"] === undefined ? undefined : textIn(given, "key_secret");
  const wanted = keyIn(given, context.clock.wallMs());
  if (wanted.policies) await context.storedKeys.current();
  context.policies.checkAttachable(wanted, wanted.policies ?? []);
  const key = await context.storedKeys.add(wanted, secret);
  context.log.warn({}, `an operator added the access key ${key.name}`);
  const named = new Set(grantsOf(key).flatMap(({ bucket }) => bucket ?? []));
  const missing = [...named].filter((bucket) => !context.objects.buckets.exists(bucket));
  const added: AddedKey = {
    ...withEnd(key),
    examples: examplesFor(context, key, addressOf(context, req)),
    missing_buckets: missing,
  };
  if (wantsPage(req)) sendKeysPage(context, res, addedKeyPage(added));
  else sendJson(res, 201, added);
}

/** A key is for all buckets only if the request says so. */
function keyIn(given: Record<string, unknown>, nowMs: number): NewKey {
  assertKnown("field", Object.keys(given), ["name", "right", "buckets", "policies", "for", "key_secret", "secret"]);
  const right = GRANTED_RIGHTS.find((each) => each === given["right"]);
  if (!right) throw new CaskError("BAD_REQUEST", `right: expected one of ${GRANTED_RIGHTS.join(", ")}`);
  const grants = [...new Set(placesIn(given))].map((place) => readGrant(place, right));
  const time = given["for"] === undefined ? "" : textIn(given, "for");
  const end = time === "" ? {} : { endsMs: Math.floor(nowMs) + 1_000 * secondsIn(time, KEY_MAX_DAYS) };
  const policies = namesIn(given);
  return { name: textIn(given, "name"), ...rightsFrom(grants), ...end, ...(policies.length > 0 && { policies }) };
}

/** In a list, prefixes may contain spaces and commas. */
function placesIn(given: Record<string, unknown>): readonly string[] {
  const { buckets } = given;
  if (Array.isArray(buckets) && buckets.every((place) => typeof place === "string")) return buckets;
  return textIn(given, "buckets").match(/[^\s,]+/g) ?? [];
}

async function remove(context: OperatorContext, req: Request, res: Response): Promise<void> {
  const given = await operation(context, req, res);
  assertKnown("field", Object.keys(given), ["name", "secret"]);
  const name = textIn(given, "name");
  const removed = await context.storedKeys.remove(name);
  if (removed) context.log.warn({}, `an operator removed the access key ${name}`);
  if (wantsPage(req)) res.redirect(303, pathTo("keys"));
  else sendJson(res, 200, { name, removed });
}

/** The field `policies`, with commas or spaces between the names. */
export function namesIn(given: Record<string, unknown>): string[] {
  return [...new Set(textIn({ policies: "", ...given }, "policies").match(/[^\s,]+/g))].sort();
}

export function textIn(given: Record<string, unknown>, field: string): string {
  const value = given[field];
  if (typeof value === "string") return value;
  throw new CaskError("BAD_REQUEST", `${field}: expected a text`);
}

export function sendKeysPage(context: OperatorContext, res: Response, body: Html): void {
  sendPage(context, res, { path: pathTo("keys"), title: "Access keys", body, scripts: ["account.js"] });
}
