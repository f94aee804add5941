import { type Request, type Response, Router } from "express";
import { ANONYMOUS } from "../../../core/access-key.ts";
import { checkBucket } from "../../../core/bucket-name.ts";
import { CaskError, ignoring } from "../../../core/errors.ts";
import { ACTIONS, groupOf, LISTS } from "../../../model/iam/policy/actions.ts";
import type { Question } from "../../../model/iam/policy/evaluate.ts";
import { type KeyCheck, NoSuchAccessKey } from "../../../model/iam/stored-keys.ts";
import { reasonOf } from "../../access/caller.ts";
import { confirmationPage, correctable, NeedsConfirmation, problemNotice } from "../../console/controls.ts";
import { disablingOwnKey } from "../../console/keys/key-page.ts";
import { keyPath } from "../../console/keys/keys-page.ts";
import { decisionPage, outdatedPolicyPage, policyForm, questionForm } from "../../console/keys/policies-page.ts";
import { OutdatedForm, type SentForm } from "../../console/sent-form.ts";
import { html } from "../../http/html.ts";
import { assertKnown, sendJson, wantsPage } from "../../http/transfer/responses.ts";
import type { KeyDecision, PolicyList } from "../../schemas/keys.ts";
import { expressPath, pathTo } from "../../schemas/routes.ts";
import { authorize } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { assertKeyShown, policyNamesIn, sendKeysPage, showOutdatedKey, textIn } from "./keys.ts";
import { formOf, formOperation } from "./operation.ts";

type RequestFields = Record<string, unknown>;

/** Routes that manage policies and explain their effect on access keys, for `cask key` and the console. */
export function policyRoutes(context: OperatorContext): Router {
  const router = Router();
  const { policies } = context;
  router.get(expressPath("policies"), async (req, res) => {
    authorize(context, req, {});
    const all = [...(await policies.list())].map(([name, policy]) => ({ name, policy }));
    sendJson(res, 200, { policies: all } satisfies PolicyList);
  });
  router.post(expressPath("policies"), (req, res) => answerChange(context, req, res, PUT_POLICY));
  router.post(expressPath("remove-policy"), (req, res) => answerChange(context, req, res, REMOVE_POLICY));
  router.post(expressPath("change-key"), (req, res) => answerChange(context, req, res, CHANGE_KEY));
  router.get(expressPath("key-can"), async (req, res) => {
    authorize(context, req, {});
    const decision = await explain(context, { place: "", ...req.query }).catch((error: unknown): undefined => {
      if (!wantsPage(req)) throw error;
      const { status, problem } = correctable(error);
      sendKeysPage(context, res.status(status), questionForm(formOf(req.query), problem));
    });
    if (!decision) return;
    if (wantsPage(req)) sendKeysPage(context, res, decisionPage(decision));
    else sendJson(res, 200, decision);
  });
  return router;
}

/** A request about the policy or the access key with this name. */
interface ChangeRequest {
  readonly context: OperatorContext;
  readonly res: Response;
  readonly name: string;
  readonly given: RequestFields;
  readonly form: SentForm;
}

interface Change {
  /** The fields besides `name` and `secret`. */
  readonly fields: readonly string[];
  /** Returns what it has done. */
  apply(request: ChangeRequest): Promise<string>;
  /** Answers a browser whose form has failed. Rethrows what the user can't correct. */
  refuse(request: ChangeRequest, error: unknown): Promise<void>;
}

const PUT_POLICY: Change = {
  fields: ["policy"],
  async apply(request) {
    const { context, name, given } = request;
    await context.policies.put(name, textIn(given, "policy"), (present) => assertPolicyShown(request, present));
    return `stored the policy ${name}`;
  },
  async refuse({ context, res, name, form }, error) {
    const { status, problem, isOutdated } = correctable(error);
    const stored = (await context.policies.list()).get(name) ?? null;
    const isNew = !form.isOutdated(null);
    const body =
      !isNew && (isOutdated || form.isOutdated(stored))
        ? outdatedPolicyPage(form.fields, stored, problem)
        : policyForm(form.fields, isNew ? null : stored, problem);
    sendKeysPage(context, res.status(status), body);
  },
};

const REMOVE_POLICY: Change = {
  fields: [],
  async apply(request) {
    const { context, name } = request;
    const isRemoved = await context.policies.remove(name, (present) => assertPolicyShown(request, present));
    return `${isRemoved ? "removed the" : "found no"} policy ${name}`;
  },
  async refuse(request, error) {
    if (error instanceof OutdatedForm) await PUT_POLICY.refuse(request, error);
    else showRejection(request, error);
  },
};

const CHANGE_KEY: Change = {
  fields: ["change", "policies", "confirmed"],
  async apply({ context, res, name, given, form }) {
    const own = context.access.keyFor(res.req);
    const endsOwnLogin = given["change"] === "disable" && [own?.name, own?.account?.parent].includes(name);
    if (endsOwnLogin && form.isFromPage && given["confirmed"] !== "yes")
      throw new NeedsConfirmation(disablingOwnKey(name));
    return changeKey(context, name, given, (present) => assertKeyShown(form, present));
  },
  async refuse(request, error) {
    const { context, res, name, form } = request;
    if (error instanceof NeedsConfirmation) {
      const { title, body } = confirmationPage(error.question, form, pathTo("change-key"), keyPath(name));
      sendKeysPage(context, res.status(409), body, title);
    } else if (error instanceof OutdatedForm) await showOutdatedKey(context, res, name, error);
    else showRejection(request, error);
  },
};

async function answerChange(context: OperatorContext, req: Request, res: Response, change: Change): Promise<void> {
  const { given, form } = await formOperation(context, req, res);
  assertKnown("field", Object.keys(given), ["name", "secret", ...change.fields]);
  const name = textIn(given, "name");
  const request = { context, res, name, given, form };
  let done = "done already";
  try {
    await form.once(async () => {
      done = await change.apply(request);
      context.log.warn({}, `an operator ${done}`);
    });
  } catch (error) {
    if (!wantsPage(req)) throw error;
    return change.refuse(request, error);
  }
  if (wantsPage(req)) res.redirect(303, "change" in given ? keyPath(name) : pathTo("keys"));
  else sendJson(res, 200, { name, done });
}

function assertPolicyShown({ context, name, form }: ChangeRequest, present: string | null): void {
  if (!form.isOutdated(present)) return;
  if (present === null)
    throw new OutdatedForm(`the policy ${name} has been deleted since the page was loaded, so nothing was done`);
  const wasNew = !form.isOutdated(null);
  if (!wasNew) form.assertShown(present, `the policy ${name}`);
  const users = context.storedKeys.localKeys().filter(({ policies }) => policies?.includes(name));
  const attached = users.length > 0 ? `, and is attached to ${users.map((key) => key.name).join(", ")}` : "";
  throw new OutdatedForm(`a policy named ${name} exists already${attached}: choose another name, or edit that policy`);
}

/** Shows only the error, for forms that have no input to correct. */
function showRejection({ context, res }: ChangeRequest, error: unknown): void {
  const { status, problem } = correctable(error);
  const body = html`${problemNotice(problem)}<p><a href="${pathTo("keys")}">Show all access keys</a></p>`;
  sendKeysPage(context, res.status(status), body);
}

async function changeKey(
  { storedKeys, policies }: OperatorContext,
  name: string,
  given: RequestFields,
  check: KeyCheck,
): Promise<string> {
  const { change } = given;
  const names = policyNamesIn(given);
  if (change === "enable" || change === "disable") {
    await storedKeys.setDisabled(name, change === "disable", check);
    return `${change}d the access key ${name}`;
  }
  if ((change !== "attach" && change !== "detach") || names.length === 0) {
    throw new CaskError("BAD_REQUEST", "change: expected enable or disable, or attach or detach with policies");
  }
  await policies.attach(name, names, change, check);
  return `${change}ed ${names.join(", ")} ${change === "attach" ? "to" : "from"} the access key ${name}`;
}

/**
 * Asks the policy evaluator as a request would. The parameter `place` is a bucket, with an optional object key or
 * prefix. It may also be written as a path, an ARN or an S3 URL.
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
  const path = resource.replace(/^(arn:aws:s3:::|s3:\/\/|\/+)/, "");
  const [, bucket = null, rest = ""] = /^([^/]+)\/?(.*)$/s.exec(path) ?? [];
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
