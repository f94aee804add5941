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
import { type Operation, row, type S3Exchange, sendXml } from "../context.ts";
import { ACL, CHECKSUMS, WITH_BODY } from "../headers.ts";
import { deleteBucketAndContents } from "../minio/force-delete.ts";
import { RenderedXml } from "../xml.ts";
import { ABSENT_FEATURES } from "./absent-features.ts";
import { createBucket, headBucket, listBuckets, mustExistNow } from "./buckets.ts";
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
  row("ListBuckets", "GET /", "s3:ListAllMyBuckets", listBuckets, {
    parameters: ["prefix", "continuation-token", "max-buckets", "bucket-region"],
  }),
  row("CreateBucket", "PUT /bucket", "s3:CreateBucket", createBucket, {
    headers: ["x-amz-bucket-object-lock-enabled", "x-amz-object-ownership", ...ACL, ...CHECKSUMS],
  }),
  row("HeadBucket", "HEAD /bucket", "s3:ListBucket", headBucket),
  row("DeleteBucket", "DELETE /bucket", "s3:DeleteBucket", deleteBucketAndContents),
  row("GetBucketLocation", "GET /bucket?location", "s3:GetBucketLocation", getLocation),
  row("GetPublicAccessBlock", "GET /bucket?publicAccessBlock", "s3:GetBucketPublicAccessBlock", getPublicAccessBlock),
  row(
    "PutPublicAccessBlock",
    "PUT /bucket?publicAccessBlock",
    "s3:PutBucketPublicAccessBlock",
    putPublicAccessBlock,
    WITH_BODY,
  ),
  row(
    "DeletePublicAccessBlock",
    "DELETE /bucket?publicAccessBlock",
    "s3:PutBucketPublicAccessBlock",
    deletePublicAccessBlock,
  ),
  row("GetBucketOwnershipControls", "GET /bucket?ownershipControls", "s3:GetBucketOwnershipControls", getOwnership),
  row(
    "PutBucketOwnershipControls",
    "PUT /bucket?ownershipControls",
    "s3:PutBucketOwnershipControls",
    putOwnership,
    WITH_BODY,
  ),
  row(
    "DeleteBucketOwnershipControls",
    "DELETE /bucket?ownershipControls",
    "s3:PutBucketOwnershipControls",
    deleteOwnership,
  ),
  row("GetBucketPolicyStatus", "GET /bucket?policyStatus", "s3:GetBucketPolicyStatus", getPolicyStatus),
  row("GetBucketAcl", "GET /bucket?acl", "s3:GetBucketAcl", getBucketAcl),
  row("PutBucketAcl", "PUT /bucket?acl", "s3:PutBucketAcl", putBucketAcl, { headers: [...ACL, ...CHECKSUMS] }),
  row("GetBucketCors", "GET /bucket?cors", "s3:GetBucketCORS", getCors),
  row("PutBucketCors", "PUT /bucket?cors", "s3:PutBucketCORS", putCors, WITH_BODY),
  row("DeleteBucketCors", "DELETE /bucket?cors", "s3:PutBucketCORS", deleteCors),
  row("GetBucketPolicy", "GET /bucket?policy", "s3:GetBucketPolicy", getPolicy),
  row("PutBucketPolicy", "PUT /bucket?policy", "s3:PutBucketPolicy", putPolicy, {
    headers: ["x-amz-confirm-remove-self-bucket-access", ...CHECKSUMS],
  }),
  row("DeleteBucketPolicy", "DELETE /bucket?policy", "s3:DeleteBucketPolicy", deletePolicy),
  row("GetBucketEncryption", "GET /bucket?encryption", "s3:GetEncryptionConfiguration", getEncryption),
  row("PutBucketEncryption", "PUT /bucket?encryption", "s3:PutEncryptionConfiguration", putEncryption, WITH_BODY),
  row("DeleteBucketEncryption", "DELETE /bucket?encryption", "s3:PutEncryptionConfiguration", deleteEncryption),
  row("GetBucketTagging", "GET /bucket?tagging", "s3:GetBucketTagging", getBucketTagging),
  row("PutBucketTagging", "PUT /bucket?tagging", "s3:PutBucketTagging", putBucketTagging, WITH_BODY),
  row("DeleteBucketTagging", "DELETE /bucket?tagging", "s3:PutBucketTagging", deleteBucketTagging),
  ...ABSENT_FEATURES,
];

async function getLocation(exchange: S3Exchange): Promise<void> {
  await mustExistNow(exchange);
  const { s3Region } = exchange.context;
  sendXml(exchange, "LocationConstraint", s3Region === "us-east-1" ? {} : { text: new RenderedXml(s3Region) });
}
