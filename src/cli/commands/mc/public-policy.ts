/** How the permissions of `mc anonymous` are written in a bucket policy. */

type Some<T> = T | readonly T[] | undefined;

interface Statement {
  readonly Sid?: string | undefined;
  readonly Effect: string;
  readonly Principal?: string | { readonly AWS?: Some<string> };
  readonly Action?: Some<string>;
  readonly NotAction?: Some<string>;
  readonly Resource?: Some<string>;
  readonly NotResource?: Some<string>;
  readonly Condition?: { readonly StringEquals?: Readonly<Record<string, Some<string>>> };
}

export interface Policy {
  readonly Statement?: Some<Statement>;
}

const ARN = "arn:aws:s3:::";
const LOCATE = "s3:GetBucketLocation";
const LIST = "s3:ListBucket";
const LIST_UPLOADS = "s3:ListBucketMultipartUploads";
const WRITES = ["s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject"];

function all<T>(some: Some<T>): T[] {
  return [some ?? []].flat() as T[];
}

function isPublic({ Effect, Principal }: Statement): boolean {
  return Effect === "Allow" && all(typeof Principal === "object" ? Principal.AWS : Principal).includes("*");
}

function isNegated({ NotAction, NotResource }: Statement): boolean {
  return all(NotAction).length > 0 || all(NotResource).length > 0;
}

/** What everybody may do with objects, without a condition. */
export function grantsIn(policy: Policy) {
  return all(policy.Statement)
    .filter((each) => isPublic(each) && !each.Condition)
    .flatMap(({ Action, Resource }) => {
      const allows = (action: string) => all(Action).some((each) => covers(each, action));
      return all(Resource).map((arn) => ({
        resource: arn.slice(ARN.length),
        reads: allows("s3:GetObject"),
        writes: allows("s3:PutObject"),
      }));
    })
    .filter(({ resource, reads, writes }) => resource.includes("/") && (reads || writes));
}

function covers(pattern: string, text: string): boolean {
  return pattern.endsWith("*") ? text.startsWith(pattern.slice(0, -1)) : pattern === text;
}

export function permissionOf(policy: Policy, bucket: string, prefix: string): string {
  const statements = all(policy.Statement);
  if (statements.length === 0) return "private";
  if (!statements.some(({ Action }) => all(Action).includes(LOCATE))) return "custom";
  const grants = grantsIn(policy).filter(({ resource }) => covers(resource, `${bucket}/${prefix}`));
  const reads = grants.some((each) => each.reads);
  const writes = grants.some((each) => each.writes);
  if (reads) return writes ? "public" : "download";
  return writes ? "upload" : "custom";
}

/** Replaces what everybody may do under exactly this prefix. Other prefixes, users and all Deny statements stay. */
export function withPermission(policy: Policy, bucket: string, prefix: string, permission: string) {
  const reads = /^(download|public)$/.test(permission);
  const writes = /^(upload|public)$/.test(permission);
  if (!reads && !writes && !/^(none|private)$/.test(permission))
    throw new Error(`${permission}: expected private, download, upload or public`);
  // Such a statement names what it does not grant, so it would stay in effect whatever the new permission is.
  if (all(policy.Statement).some((each) => isPublic(each) && isNegated(each))) {
    throw new Error(
      `the policy of ${bucket} has an Allow with NotAction or NotResource, which this command can't change: ` +
        "replace the policy with `mc anonymous set-json`",
    );
  }
  const ofBucket = ARN + bucket;
  const ofObjects = `${ARN}${bucket}/${prefix}*`;
  const onBucket = [(reads || writes) && LOCATE, reads && !prefix && LIST, writes && LIST_UPLOADS].filter(
    (each) => each !== false,
  );
  const others = grantsIn(policy).filter(({ resource }) => ARN + resource !== ofObjects);
  const stays = (action: string) => {
    if (onBucket.includes(action)) return false;
    if (action === LIST_UPLOADS) return others.some((each) => each.writes);
    return action === LOCATE ? others.length > 0 : prefix !== "";
  };
  const kept = all(policy.Statement).flatMap((statement): Statement[] => {
    if (!isPublic(statement) || !statement.Action || !statement.Resource) return [statement];
    if (statement.Condition) return withoutListing(statement, prefix);
    const Resource = all(statement.Resource).filter((arn) => arn !== ofBucket && arn !== ofObjects);
    const Action = all(statement.Resource).includes(ofBucket) ? all(statement.Action).filter(stays) : [];
    // Servers refuse a statement whose actions fit none of its resources.
    if (Action.length > 0 && Resource.length > 0 && prefix)
      return [{ ...statement, Resource: [ofBucket, ...Resource] }];
    return [
      { ...statement, Resource },
      { ...statement, Sid: undefined, Action, Resource: [ofBucket] },
    ].filter(isFilled);
  });
  const allow = (Action: string[], arn: string) => ({
    Effect: "Allow",
    Principal: { AWS: ["*"] },
    Action,
    Resource: [arn],
  });
  const added = [
    allow(onBucket, ofBucket),
    { ...allow(reads && prefix ? [LIST] : [], ofBucket), Condition: { StringEquals: { "s3:prefix": [prefix] } } },
    allow([...(reads ? ["s3:GetObject"] : []), ...(writes ? WRITES : [])], ofObjects),
  ];
  return { Version: "2012-10-17", ...policy, Statement: [...kept, ...added.filter(isFilled)] };
}

function isFilled({ Action, Resource }: Statement): boolean {
  return all(Action).length > 0 && all(Resource).length > 0;
}

function withoutListing(statement: Statement, prefix: string): Statement[] {
  const { Condition } = statement;
  const listed = all(Condition?.StringEquals?.["s3:prefix"]);
  if (!listed.includes(prefix)) return [statement];
  const left = listed.filter((each) => each !== prefix);
  const StringEquals = { ...Condition?.StringEquals, "s3:prefix": left };
  return left.length > 0 ? [{ ...statement, Condition: { ...Condition, StringEquals } }] : [];
}
