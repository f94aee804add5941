import { type Request, type Response, Router } from "express";
import { reasonOf } from "../../access/caller.ts";
import { correctable, problemNotice } from "../../console/controls.ts";
import { keyPath } from "../../console/keys/keys-page.ts";
import { decisionPage, policyForm, questionForm } from "../../console/keys/policies-page.ts";
import { ANONYMOUS } from "../../core/access-key.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, ignoring } from "../../core/errors.ts";
import { type Html, html } from "../../http/html.ts";
import { assertKnown, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import { ACTIONS, groupOf, LISTS } from "../../iam/policy/actions.ts";
import type { Question } from "../../iam/policy/evaluate.ts";
import { NoSuchAccessKey } from "../../iam/stored-keys.ts";
import type { KeyDecision, PolicyList } from "../../protocol/keys.ts";
import { expressPath, pathTo } from "../../protocol/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { formOf, policyNamesIn, sendKeysPage, textIn } from "./keys.ts";
import { operation } from "./operation.ts";

type RequestFields = Record<string, unknown>;

/** Routes that manage policies and explain their effect on access keys, for `cask key` and the console. */
export function policyRoutes(context: OperatorContext): Router {
  const router = Router();
  const { policies } = context;
  /** `change` returns what it has done. */
  const changing =
    (
      fields: readonly string[],
      change: (name: string, given: RequestFields) => Promise<string>,
      form: Form = rejectionPage,
    ) =>
    async (req: Request, res: Response) => {
      const given = await operation(context, req, res);
      assertKnown("field", Object.keys(given), ["name", "secret", ...fields]);
      const done = await change(textIn(given, "name"), given).catch(showingAgain(context, res, given, form));
      if (done === undefined) return;
      context.log.warn({}, `an operator ${done}`);
      if (wantsPage(req)) res.redirect(303, "change" in given ? keyPath(textIn(given, "name")) : pathTo("keys"));
      else sendJson(res, 200, { name: given["name"], done });
    };
  router.get(expressPath("policies"), async (req, res) => {
    authorize(context, req, {});
    const all = [...(await policies.list())].map(([name, policy]) => ({ name, policy }));
    sendJson(res, 200, { policies: all } satisfies PolicyList);
  });
  const put = async (name: string, given: RequestFields) => {
    await policies.put(name, textIn(given, "policy"));
    return `stored the policy ${name}`;
  };
  const remove = async (name: string) => `${(await policies.remove(name)) ? "removed the" : "found no"} policy ${name}`;
  router.post(expressPath("policies"), changing(["policy"], put, policyForm));
  router.post(expressPath("remove-policy"), changing([], remove));
  router.post(
    expressPath("change-key"),
    changing(["change", "policies"], (name, given) => changeKey(context, name, given)),
  );
  router.get(expressPath("key-can"), async (req, res) => {
    authorize(context, req, {});
    const decision = await explain(context, { place: "", ...req.query }).catch(
      showingAgain(context, res, req.query, questionForm),
    );
    if (!decision) return;
    if (wantsPage(req)) sendKeysPage(context, res, decisionPage(decision));
    else sendJson(res, 200, decision);
  });
  return router;
}

type Form = (fields: URLSearchParams, problem: string) => Html;

/** Shows only the error, for forms that have no input to correct. */
const rejectionPage: Form = (_fields, problem) =>
  html`${problemNotice(problem)}<p><a href="${pathTo("keys")}">Show all access keys</a></p>`;

/** Returns a rejection handler that answers a browser with its form and the error. */
function showingAgain(context: OperatorContext, res: Response, given: RequestFields, form: Form) {
  return (error: unknown): undefined => {
    if (!wantsPage(res.req)) throw error;
    const { status, problem } = correctable(error);
    sendKeysPage(context, res.status(status), form(formOf(given), problem));
  };
}

async function changeKey(
  { storedKeys, policies }: OperatorContext,
  name: string,
  given: RequestFields,
): Promise<string> {
  const { change } = given;
  const names = policyNamesIn(given);
  if (change === "enable" || change === "disable") {
    await storedKeys.setDisabled(name, change === "disable");
    return `${change}d the access key ${name}`;
  }
  if ((change !== "attach" && change !== "detach") || names.length === 0) {
    throw new CaskError("BAD_REQUEST", "change: expected enable or disable, or attach or detach with policies");
  }
  await policies.attach(name, names, change);
  return `${change}ed ${names.join(", ")} ${change === "attach" ? "to" : "from"} the access key ${name}`;
}

/**
 * Asks the policy evaluator as a request would. The parameter `place` is a bucket, with an optional object key or
 * prefix.
 */
async function explain({ access, storedKeys, objects }: OperatorContext, given: RequestFields): Promise<KeyDecision> {
  assertKnown("parameter", Object.keys(given), ["name", "action", "place", "tls"]);
  const name = textIn(given, "name");
  const wanted = textIn(given, "action").toLowerCase();
  const resource = textIn(given, "place");
  const action = ACTIONS.find((each) => [wanted, `s3:${wanted}`].includes(each.toLowerCase()));
  if (!action) throw new CaskError("BAD_REQUEST", `action: expected one of ${ACTIONS.join(", ")}`);
  const answer = (allowed: boolean, reason: string) => ({ name, action, place: resource, allowed, reason });
  const listed = (await storedKeys.list()).find((each) => each.name === name);
  const key = access.keyOf(name);
  if (!key && listed) return answer(false, listed.problem ?? "the key is disabled");
  if (!key && name !== ANONYMOUS) throw new NoSuchAccessKey(name);
  const [, bucket = null, rest = ""] = /^([^/]+)\/?(.*)$/s.exec(resource) ?? [];
  if (bucket !== null) checkBucket(bucket);
  const scope = (groupOf(action).on === "file" && rest) || undefined;
  const current = bucket && scope ? await objects.find(bucket, scope).catch(ignoring("NOT_FOUND")) : null;
  const without = /ObjectVersion|Versions/.test(action) ? "everybody" : undefined;
  const question: Question = {
    action,
    bucket,
    scope,
    without,
    isNew: action === "s3:PutObject" && !current,
    file: { acl: current?.details.acl },
  };
  const caller = {
    key,
    conditionValues: { isSecure: given["tls"] !== "false", prefix: rest, client: "some" as const },
  };
  const decision = access.decide(caller, { ...question, isWhole: action === "s3:CreateBucket" });
  const visible = decision.isAllowed && LISTS.has(action) ? access.listFilter(caller, question) : null;
  if (!visible || visible.has(rest)) return answer(decision.isAllowed, reasonOf(decision));
  return answer(visible.overlaps(rest), `lists show only ${visible.prefixes.join(", ")}`);
}
