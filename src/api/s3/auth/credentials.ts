import { parseDate } from "../../http/transfer/dates.ts";
import { invalidArgument, S3Error } from "../errors.ts";
import { textOf } from "../headers.ts";
import type { S3Request } from "../request.ts";

/** The signature fields of an `Authorization` header or a presigned URL. */
export interface Signed {
  readonly accessKey: string;
  readonly date: string;
  readonly region: string;
  readonly headers: readonly string[];
  readonly signature: string;
  /** How long a presigned URL is valid, or null for any other request. */
  readonly expiresSeconds: number | null;
}

const SCHEME = "AWS4-HMAC-SHA256";
const COMPONENTS = ["Credential", "SignedHeaders", "Signature"];
const PARAMETERS = ["Algorithm", "Credential", "Date", "Expires", "SignedHeaders", "Signature"];

const USUAL = /^AWS4-HMAC-SHA256 Credential=(.+?\/aws4_request), ?SignedHeaders=([^ ,]+), ?Signature=([^ ,]+)$/;

const ISO_DATE = /^\d{8}T\d{6}Z$/;

/** Clients that send only `Date` sign it in the format of `x-amz-date`. */
function dateIn(header: string): string {
  const ms = ISO_DATE.test(header) ? Number.NaN : parseDate(header);
  return Number.isNaN(ms) ? header : new Date(ms).toISOString().replaceAll(/[-:]|\.\d+/g, "");
}

/** Parses the `Authorization` header. Returns null unless it uses SigV4. */
export function signedInHeader({ http }: S3Request, service = "s3"): Signed | null {
  const header = http.headers.authorization;
  if (header === undefined || /^(bearer|basic) /i.test(header)) return null;
  const [credential = "", headers = "", signature = ""] = USUAL.exec(header)?.slice(1) ?? componentsIn(header);
  const date = dateIn(http.headers["x-amz-date"]?.toString() ?? http.headers.date ?? "");
  if (!ISO_DATE.test(date)) throw new S3Error(403, "AccessDenied", "x-amz-date or Date is missing or malformed");
  const { accessKey, region } = parseCredential(
    /[^ -~]/.test(credential) ? textOf(credential) : credential,
    date,
    malformedHeader,
    service,
  );
  return { accessKey, region, date, headers: headers.split(";"), signature, expiresSeconds: null };
}

/** Splits the `Authorization` header into its components, in any order and spacing. Its error names a missing one. */
function componentsIn(header: string): string[] {
  const [scheme, ...rest] = header.split(" ");
  if (scheme !== SCHEME) throw invalidArgument(`Authorization must begin with ${SCHEME}`);
  const components = rest.join("").split(",");
  const fields = new Map(components.map((text) => [text.split("=", 1)[0], text.slice(text.indexOf("=") + 1)]));
  const missing = COMPONENTS.filter((name) => !fields.get(name));
  if (missing.length > 0) throw malformedHeader(`${missing.join(" and ")} missing in Authorization`);
  return COMPONENTS.map((name) => fields.get(name) as string);
}

/** Reads the parameters of a presigned URL. Returns null if it has none. */
export function signedInUrl({ query }: S3Request): Signed | null {
  const values = PARAMETERS.map((name) => query.get(`X-Amz-${name}`));
  if (values.every((value) => value === undefined)) return null;
  const [algorithm, credential, date, expires, headers, signature] = values;
  const missing = PARAMETERS.filter((_name, i) => !values[i]);
  if (missing.length > 0) throw malformedUrl(`${missing.map((name) => `X-Amz-${name}`).join(", ")} missing in the URL`);
  if (algorithm !== SCHEME) throw malformedUrl(`X-Amz-Algorithm must be ${SCHEME}`);
  if (!ISO_DATE.test(date as string)) throw malformedUrl("X-Amz-Date is malformed");
  return {
    ...parseCredential(credential as string, date as string, malformedUrl),
    date: date as string,
    headers: (headers as string).split(";"),
    signature: signature as string,
    expiresSeconds: Number(expires),
  };
}

/** Parses the credential scope. The region may be empty, because `mc admin` signs that way. */
export function parseCredential(text: string, date: string, malformed: (what: string) => S3Error, service = "s3") {
  const [, accessKey, day, region, named] = /^(.+)\/(\d{8})\/([^/]*)\/(\w+)\/aws4_request$/.exec(text) ?? [];
  if (accessKey === undefined || region === undefined || named !== service) {
    throw malformed(`the credential must have the form KEY/YYYYMMDD/REGION/${service}/aws4_request`);
  }
  if (day !== date.slice(0, 8)) throw malformed("the dates of the credential and the signature differ");
  return { accessKey, region };
}

function malformedHeader(what: string): S3Error {
  return new S3Error(400, "AuthorizationHeaderMalformed", what);
}

export function malformedUrl(what: string): S3Error {
  return new S3Error(400, "AuthorizationQueryParametersError", what);
}
