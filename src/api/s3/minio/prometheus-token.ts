/**
 * The bearer tokens of `mc admin prometheus generate`: JWTs that are signed with the secret of the access key that they
 * name.
 */

import type { IncomingMessage } from "node:http";
import { type AccessKey, ANONYMOUS } from "../../../core/access-key.ts";
import { CaskError } from "../../../core/errors.ts";
import { concernsAdminAction, statementsIn } from "../../../model/iam/policy/statement-json.ts";
import type { S3Context } from "../../serving/context.ts";

const BEARER_JWT = /^bearer (eyJ[\w-]*\.[\w-]+\.[\w-]+)$/i;

/**
 * Returns false if the request has no valid token. Rejects if its access key may not read the metrics. Such a token
 * lasts a hundred years and lies in the settings of Prometheus, so it must count for nothing else.
 */
export async function admitPrometheusToken(context: S3Context, req: IncomingMessage): Promise<boolean> {
  const { access } = context;
  const [, token] = BEARER_JWT.exec(req.headers.authorization ?? "") ?? [];
  const key = token === undefined ? null : await signerOf(context, token);
  if (!key) return false;
  const caller = { ...access.callerOf(req), key };
  const question = { action: "cask:ReadMetrics", bucket: null } as const;
  const unlessDenied = !access.may(caller, question) && (await hasPrometheusAction(context, key));
  access.admit(req, caller, { ...question, unlessDenied });
  return true;
}

async function signerOf({ access, clock }: S3Context, token: string): Promise<AccessKey | null> {
  const { decodeJwt, jwtVerify } = await import("jose");
  try {
    const key = access.keyOf(String(decodeJwt(token).sub));
    if (!key || key.name === ANONYMOUS) return null;
    const expected = { issuer: "prometheus", algorithms: ["HS512"], currentDate: new Date(clock.wallMs()) };
    await jwtVerify(token, new TextEncoder().encode(key.secret), expected);
    return key;
  } catch (error) {
    if (error instanceof CaskError) throw error;
    return null;
  }
}

/** The policy engine skips MinIO's `admin:` actions, so this reads the documents. */
async function hasPrometheusAction({ policies }: S3Context, key: AccessKey): Promise<boolean> {
  const texts = await policies.list();
  const attached = (key.policies ?? []).map((name) => texts.get(name) ?? null);
  const ofAccount = key.account?.policy;
  const isChildOfRoot = key.account?.parentId === "";
  return (isChildOfRoot || allowPrometheus(attached)) && (ofAccount === undefined || allowPrometheus([ofAccount]));
}

/** Conditions are not evaluated: an Allow with one grants nothing, and a Deny with one always applies. */
function allowPrometheus(documents: readonly (string | null)[]): boolean {
  const statements = documents.flatMap(statementsIn).filter((each) => concernsAdminAction(each, "prometheus"));
  const isAllowed = statements.some((statement) => statement.Effect === "Allow" && !("Condition" in statement));
  return isAllowed && statements.every(({ Effect }) => Effect !== "Deny");
}
