import { type Operation, row, type S3Exchange, sendXml } from "../context.ts";
import { S3Error } from "../errors.ts";
import { mustExistNow } from "./buckets.ts";

/** Ansible and Terraform read these settings of each bucket. cask answers "none", and refuses to set them. */
export const ABSENT_FEATURES: readonly Operation[] = [
  reading("RequestPayment", "requestPayment", "s3:GetBucketRequestPayment", (exchange) =>
    sendXml(exchange, "RequestPaymentConfiguration", { Payer: "BucketOwner" }),
  ),
  reading("Logging", "logging", "s3:GetBucketLogging", (exchange) => sendXml(exchange, "BucketLoggingStatus", {})),
  reading("AccelerateConfiguration", "accelerate", "s3:GetAccelerateConfiguration", (exchange) =>
    sendXml(exchange, "AccelerateConfiguration", {}),
  ),
  reading("Website", "website", "s3:GetBucketWebsite", () => {
    throw new S3Error(404, "NoSuchWebsiteConfiguration", "The specified bucket does not have a website configuration");
  }),
  reading("Replication", "replication", "s3:GetReplicationConfiguration", () => {
    throw new S3Error(404, "ReplicationConfigurationNotFoundError", "The replication configuration was not found");
  }),
];

function reading(name: string, parameter: string, action: Operation["action"], send: (exchange: S3Exchange) => void) {
  return row(`GetBucket${name}`, `GET /bucket?${parameter}`, action, async (exchange) => {
    await mustExistNow(exchange);
    send(exchange);
  });
}
