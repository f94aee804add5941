import {
  deleteBucketTagging,
  deleteEncryption,
  getBucketAcl,
  getBucketTagging,
  getEncryption,
  putBucketAcl,
  putBucketTagging,
  putEncryption,
} from "../attributes/operations.ts";
import { type Operation, type S3Exchange, sendXml } from "../context.ts";
import { ACL, CHECKSUMS } from "../headers.ts";
import { RenderedXml } from "../xml.ts";
import { ABSENT_FEATURES } from "./absent-features.ts";
import { createBucket, deleteBucket, headBucket, listBuckets, mustExist } from "./buckets.ts";
import { deleteCors, getCors, putCors } from "./cors.ts";
import { deletePolicy, getPolicy, putPolicy } from "./policy.ts";
import {
  deleteOwnership,
  deletePublicAccessBlock,
  getOwnership,
  getPolicyStatus,
  getPublicAccessBlock,
  putOwnership,
  putPublicAccessBlock,
} from "./public-access.ts";

/** The rows of `../operations.ts` for buckets and their settings. */
export const BUCKET_OPERATIONS: readonly Operation[] = [
  {
    name: "ListBuckets",
    request: "GET /",
    need: "list",
    answer: listBuckets,
    parameters: ["prefix", "continuation-token", "max-buckets", "bucket-region"],
  },
  {
    name: "CreateBucket",
    request: "PUT /bucket",
    need: "add",
    isForPrefixes: true,
    answer: createBucket,
    headers: ["x-amz-bucket-object-lock-enabled", "x-amz-object-ownership", ...ACL, ...CHECKSUMS],
  },
  {
    name: "HeadBucket",
    request: "HEAD /bucket",
    need: "read",
    isForPrefixes: true,
    publicIf: "list",
    answer: headBucket,
  },
  { name: "DeleteBucket", request: "DELETE /bucket", need: "configure", answer: deleteBucket },
  {
    name: "GetBucketLocation",
    request: "GET /bucket?location",
    need: "read",
    isForPrefixes: true,
    publicIf: "location",
    answer: getLocation,
  },
  {
    name: "GetPublicAccessBlock",
    request: "GET /bucket?publicAccessBlock",
    need: "read",
    answer: getPublicAccessBlock,
  },
  {
    name: "PutPublicAccessBlock",
    request: "PUT /bucket?publicAccessBlock",
    need: "configure",
    answer: putPublicAccessBlock,
    headers: CHECKSUMS,
  },
  {
    name: "DeletePublicAccessBlock",
    request: "DELETE /bucket?publicAccessBlock",
    need: "configure",
    answer: deletePublicAccessBlock,
  },
  { name: "GetBucketOwnershipControls", request: "GET /bucket?ownershipControls", need: "read", answer: getOwnership },
  {
    name: "PutBucketOwnershipControls",
    request: "PUT /bucket?ownershipControls",
    need: "configure",
    answer: putOwnership,
    headers: CHECKSUMS,
  },
  {
    name: "DeleteBucketOwnershipControls",
    request: "DELETE /bucket?ownershipControls",
    need: "configure",
    answer: deleteOwnership,
  },
  { name: "GetBucketPolicyStatus", request: "GET /bucket?policyStatus", need: "read", answer: getPolicyStatus },
  { name: "GetBucketAcl", request: "GET /bucket?acl", need: "read", answer: getBucketAcl },
  {
    name: "PutBucketAcl",
    request: "PUT /bucket?acl",
    need: "configure",
    answer: putBucketAcl,
    headers: [...ACL, ...CHECKSUMS],
  },
  { name: "GetBucketCors", request: "GET /bucket?cors", need: "read", answer: getCors },
  { name: "PutBucketCors", request: "PUT /bucket?cors", need: "configure", answer: putCors, headers: CHECKSUMS },
  { name: "DeleteBucketCors", request: "DELETE /bucket?cors", need: "configure", answer: deleteCors },
  { name: "GetBucketPolicy", request: "GET /bucket?policy", need: "read", answer: getPolicy },
  {
    name: "PutBucketPolicy",
    request: "PUT /bucket?policy",
    need: "configure",
    answer: putPolicy,
    headers: ["x-amz-confirm-remove-self-bucket-access", ...CHECKSUMS],
  },
  { name: "DeleteBucketPolicy", request: "DELETE /bucket?policy", need: "configure", answer: deletePolicy },
  { name: "GetBucketEncryption", request: "GET /bucket?encryption", need: "read", answer: getEncryption },
  {
    name: "PutBucketEncryption",
    request: "PUT /bucket?encryption",
    need: "configure",
    answer: putEncryption,
    headers: CHECKSUMS,
  },
  { name: "DeleteBucketEncryption", request: "DELETE /bucket?encryption", need: "configure", answer: deleteEncryption },
  { name: "GetBucketTagging", request: "GET /bucket?tagging", need: "read", answer: getBucketTagging },
  {
    name: "PutBucketTagging",
    request: "PUT /bucket?tagging",
    need: "configure",
    answer: putBucketTagging,
    headers: CHECKSUMS,
  },
  { name: "DeleteBucketTagging", request: "DELETE /bucket?tagging", need: "configure", answer: deleteBucketTagging },
  ...ABSENT_FEATURES,
];

async function getLocation(exchange: S3Exchange): Promise<void> {
  await mustExist(exchange);
  const { s3Region } = exchange.context;
  sendXml(exchange, "LocationConstraint", s3Region === "us-east-1" ? {} : { text: new RenderedXml(s3Region) });
}
