import { BLOCKS, OWNERSHIPS, type PublicAccessBlock } from "../../../model/buckets/setting-values.ts";
import { type BucketSettings, blocksPublicAcls, bucketAclOf, isPublicBucket } from "../../../model/buckets/settings.ts";
import { checkOwnership } from "../../serving/rules/bucket-access.ts";
import { asksForGroups } from "../attributes/acl.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "../context.ts";
import { S3Error } from "../errors.ts";
import { checkElements, listOf, malformed } from "../xml.ts";
import { bodyXml, changeSettings, currentSettings, mustExist } from "./buckets.ts";

async function set(exchange: S3Exchange, changes: Partial<BucketSettings>, status: number): Promise<void> {
  await mustExist(exchange);
  await changeSettings(exchange, changes);
  sendEmpty(exchange, status);
}

export const putPublicAccessBlock: Answer = async (exchange) => {
  const body = await bodyXml(exchange, "PublicAccessBlockConfiguration");
  await set(exchange, { publicAccessBlock: publicAccessBlockIn(body) }, 200);
};

export function publicAccessBlockIn(body: Readonly<Record<string, unknown>>): PublicAccessBlock {
  checkElements(body, BLOCKS);
  const flags = BLOCKS.map((name) => {
    const value = String(body[name] ?? "false").toLowerCase();
    if (value !== "true" && value !== "false") throw malformed();
    return [name, value === "true"];
  });
  return Object.fromEntries(flags) as PublicAccessBlock;
}

export const getPublicAccessBlock: Answer = async (exchange) => {
  const { publicAccessBlock } = await currentSettings(exchange);
  if (!publicAccessBlock) throw new S3Error(404, "NoSuchPublicAccessBlockConfiguration");
  sendXml(exchange, "PublicAccessBlockConfiguration", publicAccessBlock);
};

export const deletePublicAccessBlock: Answer = (exchange) => set(exchange, { publicAccessBlock: undefined }, 204);

export function ownershipIn(body: Readonly<Record<string, unknown>>): (typeof OWNERSHIPS)[number] {
  checkElements(body, ["Rule"]);
  const [rule, ...more] = listOf(body["Rule"]);
  const ownership = OWNERSHIPS.find((each) => each === rule?.["ObjectOwnership"]);
  if (!ownership || more.length > 0) throw malformed();
  return ownership;
}

export const putOwnership: Answer = async (exchange) => {
  const ownership = ownershipIn(await bodyXml(exchange, "OwnershipControls"));
  checkOwnership(ownership, bucketAclOf(await currentSettings(exchange)));
  await set(exchange, { ownership }, 200);
};

export const getOwnership: Answer = async (exchange) => {
  const { ownership } = await currentSettings(exchange);
  if (!ownership) throw new S3Error(404, "OwnershipControlsNotFoundError");
  sendXml(exchange, "OwnershipControls", { Rule: { ObjectOwnership: ownership } });
};

export const deleteOwnership: Answer = (exchange) => set(exchange, { ownership: undefined }, 204);

export const getPolicyStatus: Answer = async (exchange) => {
  const settings = await currentSettings(exchange);
  // As on Amazon, a public ACL counts.
  const IsPublic = isPublicBucket({ ...settings, acl: bucketAclOf(settings) }, exchange.request.bucket);
  sendXml(exchange, "PolicyStatus", { IsPublic });
};

/** Applies the bucket's ACL restrictions even to unsupported ACLs, because S3 reports those errors first. */
export async function checkAclHeaders(exchange: S3Exchange): Promise<void> {
  if (asksForGroups(exchange.request)) await checkPublicAcl(exchange);
}

/** Rejects if the bucket settings forbid public ACLs. */
export async function checkPublicAcl({ context, request }: S3Exchange): Promise<void> {
  const settings = await context.objects.bucketRequests.settings(request.bucket);
  const why = blocksPublicAcls(settings);
  if (why === null) return;
  if (settings.ownership === "BucketOwnerEnforced") throw new S3Error(400, "AccessControlListNotSupported", why);
  throw new S3Error(403, "AccessDenied", why);
}
