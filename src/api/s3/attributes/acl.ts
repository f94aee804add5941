import type { Acl } from "../../../model/metadata/object-version.ts";
import { invalidArgument, notImplemented, S3Error } from "../errors.ts";
import type { S3Request } from "../request.ts";
import { checkElements, listOf, malformed, type XmlElements } from "../xml.ts";

const EVERYBODY = "http://acs.amazonaws.com/groups/global/AllUsers";

/** Canned ACLs that grant nothing to anonymous requests. */
const PRIVATE = ["private", "bucket-owner-read", "bucket-owner-full-control"];

const OTHERS = ["public-read-write", "authenticated-read", "aws-exec-read", "log-delivery-write"];

/** The `x-amz-grant-*` headers. `x-amz-grant-read: uri="…"` can be equivalent to `public-read`. */
const GRANTS = ["read", "write", "read-acp", "write-acp", "full-control"].map((right) => `x-amz-grant-${right}`);

/** Returns the ACL in the request headers, or undefined. Throws NotImplemented for an unsupported one. */
export function aclIn({ headers }: Pick<S3Request, "headers">): Acl | undefined {
  const name = headers["x-amz-acl"]?.toString();
  const grants = GRANTS.flatMap((header) =>
    (headers[header]?.toString() ?? "").split(",").flatMap((text) => {
      const [, kind, grantee] = /^\s*(\w+)="?([^"]*)"?\s*$/.exec(text) ?? [];
      if (grantee === undefined && text !== "")
        throw new S3Error(400, "InvalidRequest", `${header}: expected id="…" or uri="…"`);
      return grantee === undefined ? [] : [{ Grantee: { [kind === "uri" ? "URI" : "ID"]: grantee }, header }];
    }),
  );
  if (grants.length > 0) {
    if (name !== undefined) throw new S3Error(400, "InvalidRequest", "send x-amz-acl or x-amz-grant-…, not both");
    return aclOf(grants.map(({ Grantee, header }) => ({ Grantee, Permission: permissionOf(header) })));
  }
  if (name === undefined) return undefined;
  if (PRIVATE.includes(name)) return "private";
  if (name === "public-read") return name;
  if (!OTHERS.includes(name)) throw invalidArgument(`x-amz-acl: ${name} is no ACL`);
  throw notImplemented(`the ACL ${name}: use private or public-read, and access keys (docs/access.md)`);
}

/** Whether the headers may grant permissions to a group. */
export function asksForGroups({ headers }: Pick<S3Request, "headers">): boolean {
  const isOfGroup = ["public-read", ...OTHERS].includes(String(headers["x-amz-acl"]));
  return isOfGroup || GRANTS.some((header) => String(headers[header]).includes("uri="));
}

function permissionOf(header: string): string {
  return header.slice("x-amz-grant-".length).replace("-", "_").toUpperCase();
}

/** Ignores grants to individual users, whose permissions come from their access keys. */
function aclOf(grants: readonly Readonly<Record<string, unknown>>[]): Acl {
  const toGroups = grants.flatMap(({ Grantee, Permission }) => {
    const [grantee = {}] = listOf(Grantee);
    return grantee["URI"] === undefined ? [] : [`${Permission} for ${grantee["URI"]}`];
  });
  const other = toGroups.find((grant) => grant !== `READ for ${EVERYBODY}`);
  if (other !== undefined) throw notImplemented(`the grant of ${other}`);
  return toGroups.length > 0 ? "public-read" : "private";
}

/** Reads the body of a request that changes an ACL. */
export function aclInXml(body: Readonly<Record<string, unknown>>): Acl {
  checkElements(body, ["Owner", "AccessControlList"]);
  const [list] = listOf(body["AccessControlList"] === "" ? {} : body["AccessControlList"]);
  if (!list) throw malformed();
  const grants = listOf(list["Grant"]);
  const permissions = GRANTS.map(permissionOf);
  if (grants.every(({ Grantee, Permission }) => Grantee && permissions.includes(String(Permission))))
    return aclOf(grants);
  throw new S3Error(400, "MalformedACLError", `each grant needs a grantee, and one of ${permissions.join(", ")}`);
}

/** Returns the ACL as S3 describes it. Like MinIO, it repeats each type as an element, which minio-java needs. */
export function grantsOf(owner: XmlElements, isPublic: boolean): XmlElements {
  const grantee = (type: string) => `Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="${type}"`;
  const grants = [{ [grantee("CanonicalUser")]: { ...owner, Type: "CanonicalUser" }, Permission: "FULL_CONTROL" }];
  const toEverybody = { [grantee("Group")]: { URI: EVERYBODY, Type: "Group" }, Permission: "READ" };
  return { Owner: owner, AccessControlList: { Grant: isPublic ? [...grants, toEverybody] : grants } };
}
