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
    action: "s3:ListAllMyBuckets",
    answer: listBuckets,
    parameters: ["prefix", "continuation-token", "max-buckets", "bucket-region"],
  },
  {
    name: "CreateBucket",
    request: "PUT /bucket",
    action: "s3:CreateBucket",
    answer: createBucket,
    headers: ["x-amz-bucket-object-lock-enabled", "x-amz-object-ownership", ...ACL, ...CHECKSUMS],
  },
  {
    name: "HeadBucket",
    request: "HEAD /bucket",
    action: "s3:ListBucket",
    answer: headBucket,
  },
  { name: "DeleteBucket", request: "DELETE /bucket", action: "s3:DeleteBucket", answer: deleteBucket },
  {
    name: "GetBucketLocation",
    request: "GET /bucket?location",
    action: "s3:GetBucketLocation",
    answer: getLocation,
  },
  {
    name: "GetPublicAccessBlock",
    request: "GET /bucket?publicAccessBlock",
    action: "s3:GetBucketPublicAccessBlock",
    answer: getPublicAccessBlock,
  },
  {
    name: "PutPublicAccessBlock",
    request: "PUT /bucket?publicAccessBlock",
    action: "s3:PutBucketPublicAccessBlock",
    answer: putPublicAccessBlock,
    headers: CHECKSUMS,
  },
  {
    name: "DeletePublicAccessBlock",
    request: "DELETE /bucket?publicAccessBlock",
    action: "s3:PutBucketPublicAccessBlock",
    answer: deletePublicAccessBlock,
  },
  {
    name: "GetBucketOwnershipControls",
    request: "GET /bucket?ownershipControls",
    action: "s3:GetBucketOwnershipControls",
    answer: getOwnership,
  },
  {
    name: "PutBucketOwnershipControls",
    request: "PUT /bucket?ownershipControls",
    action: "s3:PutBucketOwnershipControls",
    answer: putOwnership,
    headers: CHECKSUMS,
  },
  {
    name: "DeleteBucketOwnershipControls",
    request: "DELETE /bucket?ownershipControls",
    action: "s3:PutBucketOwnershipControls",
    answer: deleteOwnership,
  },
  {
    name: "GetBucketPolicyStatus",
    request: "GET /bucket?policyStatus",
    action: "s3:GetBucketPolicyStatus",
    answer: getPolicyStatus,
  },
  { name: "GetBucketAcl", request: "GET /bucket?acl", action: "s3:GetBucketAcl", answer: getBucketAcl },
  {
    name: "PutBucketAcl",
    request: "PUT /bucket?acl",
    action: "s3:PutBucketAcl",
    answer: putBucketAcl,
    headers: [...ACL, ...CHECKSUMS],
  },
  { name: "GetBucketCors", request: "GET /bucket?cors", action: "s3:GetBucketCORS", answer: getCors },
  {
    name: "PutBucketCors",
    request: "PUT /bucket?cors",
    action: "s3:PutBucketCORS",
    answer: putCors,
    headers: CHECKSUMS,
  },
  { name: "DeleteBucketCors", request: "DELETE /bucket?cors", action: "s3:PutBucketCORS", answer: deleteCors },
  { name: "GetBucketPolicy", request: "GET /bucket?policy", action: "s3:GetBucketPolicy", answer: getPolicy },
  {
    name: "PutBucketPolicy",
    request: "PUT /bucket?policy",
    action: "s3:PutBucketPolicy",
    answer: putPolicy,
    headers: ["x-amz-confirm-remove-self-bucket-access", ...CHECKSUMS],
  },
  {
    name: "DeleteBucketPolicy",
    request: "DELETE /bucket?policy",
    action: "s3:DeleteBucketPolicy",
    answer: deletePolicy,
  },
  {
    name: "GetBucketEncryption",
    request: "GET /bucket?encryption",
    action: "s3:GetEncryptionConfiguration",
    answer: getEncryption,
  },
  {
    name: "PutBucketEncryption",
    request: "PUT /bucket?encryption",
    action: "s3:PutEncryptionConfiguration",
    answer: putEncryption,
    headers: CHECKSUMS,
  },
  {
    name: "DeleteBucketEncryption",
    request: "DELETE /bucket?encryption",
    action: "s3:PutEncryptionConfiguration",
    answer: deleteEncryption,
  },
  { name: "GetBucketTagging", request: "GET /bucket?tagging", action: "s3:GetBucketTagging", answer: getBucketTagging },
  {
    name: "PutBucketTagging",
    request: "PUT /bucket?tagging",
    action: "s3:PutBucketTagging",
    answer: putBucketTagging,
    headers: CHECKSUMS,
  },
  {
    name: "DeleteBucketTagging",
    request: "DELETE /bucket?tagging",
    action: "s3:PutBucketTagging",
    answer: deleteBucketTagging,
  },
  ...ABSENT_FEATURES,
];

async function getLocation(exchange: S3Exchange): Promise<void> {
  await mustExist(exchange);
  const { s3Region } = exchange.context;
  sendXml(exchange, "LocationConstraint", s3Region === "us-east-1" ? {} : { text: new RenderedXml(s3Region) });
}
