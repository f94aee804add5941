import { type Request, type Response, Router } from "express";
import { RIGHTS } from "../../core/access-key.ts";
import { CaskError } from "../../core/errors.ts";
import type { ListedKey, NewKey } from "../../files/system/stored-keys.ts";
import { authorize } from "../authorize.ts";
import type { HttpContext } from "../context.ts";
import type { Html } from "../html.ts";
import { type AddedKey, addedKeyPage, type KeyList, keysPage, noKeysPage } from "../pages/keys-page.ts";
import { sendPage } from "../pages/routes.ts";
import { expressPath, pathTo } from "../routes.ts";
import { assertKnown, sendJson, wantsPage } from "../transfer/responses.ts";
import { examplesFor } from "./key-examples.ts";
import { operation } from "./operation.ts";

/** Access keys at run time, for `cask key` and browsers. */
export function keyRoutes(context: HttpContext): Router {
  const router = Router();
  router.get(expressPath("keys"), (req, res) => list(context, req, res));
  router.post(expressPath("keys"), (req, res) => add(context, req, res));
  router.post(expressPath("remove-key"), (req, res) => remove(context, req, res));
  return router;
}

async function list(context: HttpContext, req: Request, res: Response): Promise<void> {
  const { access, storedKeys } = context;
  if (wantsPage(req) && !access.isOperator(req, undefined)) {
    access.check(req, { need: "limit", bucket: null }); // lets the browser ask for a key
    if (access.isOpen) return sendKeysPage(context, res, noKeysPage());
  }
  authorize(context, req, {});
  const keys = (await storedKeys.list()).map(shown);
  const all: KeyList = { keys, needs_old_secret: storedKeys.needsOldSecret() };
  if (wantsPage(req)) sendKeysPage(context, res, keysPage(all, storedKeys.missingSetting));
  else sendJson(res, 200, all);
}

function shown({ createdMs, ...key }: ListedKey): KeyList["keys"][number] {
  return { ...key, created: createdMs === null ? null : new Date(createdMs).toISOString() };
}

async function add(context: HttpContext, req: Request, res: Response): Promise<void> {
  const key = await context.storedKeys.add(keyIn(await operation(context, req, res)));
  context.log.warn({}, `an operator added the access key ${key.name}`);
  const added: AddedKey = { ...key, examples: examplesFor(context, key) };
  if (wantsPage(req)) sendKeysPage(context, res, addedKeyPage(added));
  else sendJson(res, 201, added);
}

/** A key is for all buckets only if the request says so. */
function keyIn(given: Record<string, unknown>): NewKey {
  assertKnown("field", Object.keys(given), ["name", "right", "buckets", "secret"]);
  const right = RIGHTS.find((each) => each === given["right"]);
  if (!right) throw new CaskError("BAD_REQUEST", `right: expected one of ${RIGHTS.join(", ")}`);
  const buckets = [...new Set(textIn(given, "buckets").match(/[^\s,]+/g))];
  return { name: textIn(given, "name"), right, buckets: buckets.join() === "*" ? null : buckets };
}

async function remove(context: HttpContext, req: Request, res: Response): Promise<void> {
  const given = await operation(context, req, res);
  assertKnown("field", Object.keys(given), ["name", "secret"]);
  const name = textIn(given, "name");
  const removed = await context.storedKeys.remove(name);
  if (removed) context.log.warn({}, `an operator removed the access key ${name}`);
  if (wantsPage(req)) res.redirect(303, pathTo("keys"));
  else sendJson(res, 200, { name, removed });
}

function textIn(given: Record<string, unknown>, field: string): string {
  const value = given[field];
  if (typeof value === "string") return value;
  throw new CaskError("BAD_REQUEST", `${field}: expected a text`);
}

function sendKeysPage(context: HttpContext, res: Response, body: Html): void {
  sendPage(context, res, { path: pathTo("keys"), title: "Access keys", body });
}
