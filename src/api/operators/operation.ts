import type { Request, Response } from "express";
import { parseForm } from "../../core/text.ts";
import { readBody } from "../../http/transfer/read-body.ts";
import { wantsPage } from "../../http/transfer/responses.ts";
import { parseJsonObject } from "../../peer/protocol.ts";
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

export async function fields(context: OperatorContext, req: Request): Promise<Record<string, unknown>> {
  const body = await readBody(req, context);
  if (/^application\/x-www-form-urlencoded/i.test(req.headers["content-type"] ?? "")) {
    return body.trimStart().startsWith("{") ? parseJsonObject(body) : Object.fromEntries(parseForm(body));
  }
  return body === "" ? {} : parseJsonObject(body);
}
