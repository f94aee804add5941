import type { Request, Response } from "express";
import { parseForm } from "../../../core/text.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { ACTION_ID, SentForm, SHOWN } from "../../console/sent-form.ts";
import { readBody } from "../../http/transfer/read-body.ts";
import { wantsPage } from "../../http/transfer/responses.ts";
import { authorize, authorizeNode } from "../../serving/authorize.ts";
import type { OperatorContext } from "../../serving/context.ts";

/** Returns the fields of a request from an operator. Browsers need not send the secret again. */
export async function operation(
  context: OperatorContext,
  req: Request,
  res: Response,
  isOfNode = (_given: Record<string, unknown>) => false,
): Promise<Record<string, unknown>> {
  const given = await fields(context, req);
  res.locals["operation"] = given; // for the page that asks for the secret
  (isOfNode(given) ? authorizeNode : authorize)(context, req, given);
  if (wantsPage(req) && context.access.beginsSession(given["secret"]))
    res.setHeader("set-cookie", context.sessions.begin(req));
  return given;
}

/** Like `operation`, for a route to which the console sends a form with `guardFields`. */
export async function formOperation(context: OperatorContext, req: Request, res: Response) {
  const sent = await operation(context, req, res);
  const { [ACTION_ID]: _id, [SHOWN]: _shown, ...given } = sent;
  return { given, form: new SentForm(context, req, formOf(sent)) };
}

/** The fields to show again. The operator's own secret is never sent back. */
export function formOf({ secret: _, ...given }: Record<string, unknown>): URLSearchParams {
  return new URLSearchParams(Object.entries(given).map(([name, value]): [string, string] => [name, String(value)]));
}

export async function fields(context: OperatorContext, req: Request): Promise<Record<string, unknown>> {
  const body = await readBody(req, context);
  if (/^application\/x-www-form-urlencoded/i.test(req.headers["content-type"] ?? "")) {
    return body.trimStart().startsWith("{") ? parseJsonObject(body) : Object.fromEntries(parseForm(body));
  }
  return body === "" ? {} : parseJsonObject(body);
}
