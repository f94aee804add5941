import type { IncomingHttpHeaders, ServerResponse } from "node:http";
import type { Upload } from "../../dht/blobs/put.ts";
import { etagOf, type ObjectVersion } from "../../model/metadata/object-version.ts";
import { type Form, readForm } from "../http/transfer/form-upload.ts";
import { observed } from "../http/transfer/upload.ts";
import type { S3Context } from "../serving/context.ts";
import { checkEncryption } from "../serving/rules/encryption.ts";
import { ENCRYPTION, withDefaultKey } from "./attributes/encryption.ts";
import { tagsInXml } from "./attributes/tags.ts";
import { authenticate } from "./auth/authenticate.ts";
import { checkAccess, checkNewObject, conditionValuesOf } from "./auth/check-access.ts";
import { checkPolicy, type Fields, type SizeRange, verifyForm } from "./auth/post-policy.ts";
import { checkAclHeaders } from "./buckets/public-access.ts";
import { type S3Exchange, sendEmpty, sendXml } from "./context.ts";
import { operationOf } from "./dispatch.ts";
import { invalidArgument, notImplemented, S3Error } from "./errors.ts";
import { checkedHeader, latin1Of, TOKEN } from "./headers.ts";
import { objectKeyOf, withEffectiveAcl } from "./minio/compat.ts";
import { storeObject } from "./objects.ts";
import { checkLength, locationOf, type S3Request } from "./request.ts";
import { escaped, parseXml } from "./xml.ts";

/** Form fields that do not map to PutObject headers. */
const FORM_ONLY_FIELDS =
  /^(key|bucket|policy|awsaccesskeyid|signature|redirect|success_action_(redirect|status)|x-ignore-.*|x-amz-(algorithm|credential|date|signature|security-token))$/;

/** Form fields that are stored with the object and returned as headers. */
const STORED_FIELDS = /^(x-amz-|content-|cache-control$|expires$)/;

const FAN_OUT = "x-minio-fanout-list";

const FILENAME = /\$\{filename\}/g;
const FIELD_MAX_CHARS = 2 ** 16;

/** Whether the request is a browser form upload (PostObject). */
export function isForm({ method, bucket, key, headers }: S3Request): boolean {
  return (
    method === "POST" && bucket !== "" && key === "" && /^multipart\/form-data/i.test(headers["content-type"] ?? "")
  );
}

/** Handles a form as a PutObject: its fields act as headers, and its POST policy as their signature. */
export async function postObject(context: S3Context, request: S3Request, response: ServerResponse): Promise<void> {
  const form = await readForm(request.http, context);
  try {
    await storeForm(context, request, response, form);
  } finally {
    await form.close(); // otherwise a client that sends all of a refused file first would get no response
  }
}

async function storeForm(context: S3Context, request: S3Request, response: ServerResponse, form: Form): Promise<void> {
  const fields = new Map([...withFilename(form), ["bucket", request.bucket]]);
  if (fields.has(FAN_OUT)) throw notImplemented(`MinIO's fan-out uploads (${FAN_OUT})`);
  const key = objectKeyOf(context, fields.get("key") ?? "");
  if (!key) throw invalidArgument('the field "key" must come before the file');
  checkLength(key);
  const sender = authenticate(context, request.http, fields.get(TOKEN), (secretOf) => verifyForm(fields, secretOf));
  const range = checkPolicy(fields, context.clock.wallMs());
  const put: S3Request = {
    ...request,
    method: "PUT",
    key,
    query: new Map(),
    headers: { "content-type": checkedHeader("content-type", latin1Of(form.type)), ...headersOf(fields) },
  };
  operationOf(put); // refuses fields that cask does not carry out
  const exchange: S3Exchange = {
    action: "s3:PutObject",
    conditionValues: conditionValuesOf(context, put),
    context,
    request: withDefaultKey(context, withEffectiveAcl(context, put)),
    response,
    ...sender,
    body: limited(form.upload, range),
  };
  checkAccess(exchange, { action: exchange.action, bucket: request.bucket, scope: key, isNew: true }, "POST");
  checkNewObject(exchange);
  checkEncryption(put.headers[ENCRYPTION], context);
  await checkAclHeaders(exchange);
  answerForm(exchange, fields, await storeObject(exchange));
}

/** Substitutes the filename variable. As in S3, the POST policy applies to the substituted fields. */
function withFilename({ fields, filename }: Form): [name: string, value: string][] {
  return [...fields].map(([name, value]) => {
    const text = name === "tagging" ? escaped(filename) : filename;
    // Fields and the filename are each limited, but repeated substitution multiplies their lengths.
    if (value.split(FILENAME).length * text.length > FIELD_MAX_CHARS) {
      throw invalidArgument(`the field ${name} is too long with the name of the file`);
    }
    return [name, value.replaceAll(FILENAME, () => text)];
  });
}

function headersOf(fields: Fields): IncomingHttpHeaders {
  const headers: IncomingHttpHeaders = {};
  for (const [name, value] of fields) {
    if (FORM_ONLY_FIELDS.test(name) || value === "") continue;
    if (name === "tagging") {
      headers["x-amz-tagging"] = new URLSearchParams(tagsInXml(parseXml(value, "Tagging"))).toString();
    } else headers[name === "acl" ? "x-amz-acl" : name] = latin1Of(value);
    if (STORED_FIELDS.test(name)) checkedHeader(name, latin1Of(value));
  }
  return headers;
}

function limited(upload: Upload, { minBytes, maxBytes }: SizeRange): Upload {
  let sizeBytes = 0;
  const count = (bytes: Uint8Array) => {
    sizeBytes += bytes.length;
    if (sizeBytes > maxBytes)
      throw new S3Error(400, "EntityTooLarge", `the policy allows at most ${maxBytes} bytes`, {
        ProposedSize: `${sizeBytes}`,
        MaxSizeAllowed: `${maxBytes}`,
      });
  };
  const complete = async (): Promise<undefined> => {
    await upload.complete();
    if (sizeBytes < minBytes)
      throw new S3Error(400, "EntityTooSmall", `the policy needs at least ${minBytes} bytes`, {
        ProposedSize: `${sizeBytes}`,
        MinSizeAllowed: `${minBytes}`,
      });
  };
  return { ...observed(upload, count), sizeBytes: undefined, expected: undefined, complete };
}

function answerForm(exchange: S3Exchange, fields: Fields, version: ObjectVersion): void {
  const { request, response, context } = exchange;
  const etag = `"${etagOf(version)}"`;
  const url = URL.parse(fields.get("success_action_redirect") ?? fields.get("redirect") ?? "");
  if (url) {
    for (const [name, value] of Object.entries({ bucket: request.bucket, key: request.key, etag })) {
      url.searchParams.set(name, value);
    }
    response.writeHead(303, { location: url.href, "content-length": 0 }).end();
    return;
  }
  const location = locationOf(request, context);
  response.setHeader("location", location);
  const status = fields.get("success_action_status");
  const result = { Location: location, Bucket: request.bucket, Key: request.key, ETag: etag };
  if (status === "201") sendXml(exchange, "PostResponse", result, 201);
  else sendEmpty(exchange, status === "200" ? 200 : 204);
}
