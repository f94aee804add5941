import { listOf, parseXml } from "../../../api/s3/xml.ts";
import { childOf } from "./server.ts";

export const PUBLIC_READ = "READ for AllUsers";

/** Describes the grants of an ACL, except those for its owner. */
export function grantsIn(text: string): string[] {
  const acl = parseXml(text, "AccessControlPolicy");
  const ownerId = childOf(acl, "Owner")["ID"];
  return listOf(childOf(acl, "AccessControlList")["Grant"]).flatMap((grant) => {
    const { ID: id, URI: group, EmailAddress: address } = childOf(grant, "Grantee");
    // A server that names no owner shows the caller's own permissions.
    const otherId = ownerId && id !== ownerId ? id : undefined;
    const grantee = group ? String(group).split("/").at(-1) : address || otherId;
    return grantee ? [`${grant["Permission"]} for ${grantee}`] : [];
  });
}
