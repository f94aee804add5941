import { allow, deny, forEverybody } from "../../../access/policies.ts";
import { element, PUBLIC_ACCESS_FLAGS } from "../../lagging/bucket-actions.ts";
import { lifecycle, tagging } from "../documents.ts";
import type { Author } from "../subject.ts";

interface Setting {
  readonly putName: string;
  readonly deleteName: string;
  readonly subresource: string;
  readonly needsMasterKey?: boolean;
  readonly document: (author: Author, bucket: string) => string;
}

const DAYS = { start: "10", a: "20", b: "30" };
const OWNERSHIP = { start: "ObjectWriter", a: "BucketOwnerEnforced", b: "BucketOwnerPreferred" };
const BLOCKED = { start: "IgnorePublicAcls", a: "BlockPublicPolicy", b: "BlockPublicAcls" };
const DEFAULT_ENCRYPTION = "ServerSideEncryptionConfiguration/Rule/ApplyServerSideEncryptionByDefault/SSEAlgorithm";

/** The bucket settings that S3 puts and deletes as one document. */
export const SETTINGS: readonly Setting[] = [
  {
    putName: "PutBucketPolicy",
    deleteName: "DeleteBucketPolicy",
    subresource: "policy",
    document: (author, bucket) =>
      forEverybody(allow("GetObject", `${bucket}/*`), deny("GetObject", `${bucket}/hidden-by-${author}/*`)),
  },
  {
    putName: "PutPublicAccessBlock",
    deleteName: "DeletePublicAccessBlock",
    subresource: "publicAccessBlock",
    document: (author) => {
      const flags = PUBLIC_ACCESS_FLAGS.map((flag) => element(flag, String(flag === BLOCKED[author])));
      return element("PublicAccessBlockConfiguration", flags.join(""));
    },
  },
  {
    putName: "PutBucketOwnershipControls",
    deleteName: "DeleteBucketOwnershipControls",
    subresource: "ownershipControls",
    document: (author) => element("OwnershipControls/Rule/ObjectOwnership", OWNERSHIP[author]),
  },
  {
    putName: "PutBucketCors",
    deleteName: "DeleteBucketCors",
    subresource: "cors",
    document: (author) => {
      const rule = element("AllowedOrigin", `https://${author}.example`) + element("AllowedMethod", "GET");
      return element("CORSConfiguration/CORSRule", rule);
    },
  },
  {
    putName: "PutBucketTagging",
    deleteName: "DeleteBucketTagging",
    subresource: "tagging",
    document: (author) => tagging("team", author),
  },
  {
    putName: "PutBucketLifecycleConfiguration",
    deleteName: "DeleteBucketLifecycle",
    subresource: "lifecycle",
    document: (author) => lifecycle(element("Prefix", ""), element("Days", DAYS[author])),
  },
  {
    putName: "PutBucketEncryption",
    deleteName: "DeleteBucketEncryption",
    subresource: "encryption",
    needsMasterKey: true,
    document: (author) => element(DEFAULT_ENCRYPTION, author === "a" ? "aws:kms" : "AES256"),
  },
];
