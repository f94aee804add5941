import type { Operation } from "../context.ts";
import { CHECKSUMS } from "../headers.ts";
import { listen } from "./listen.ts";
import { getNotification, putNotification } from "./rules.ts";

/** The rows of `../operations.ts` for bucket notifications. */
export const EVENT_OPERATIONS: readonly Operation[] = [
  {
    name: "GetBucketNotificationConfiguration",
    request: "GET /bucket?notification",
    action: "s3:GetBucketNotification",
    answer: getNotification,
  },
  {
    name: "PutBucketNotificationConfiguration",
    request: "PUT /bucket?notification",
    action: "s3:PutBucketNotification",
    answer: putNotification,
    headers: ["x-amz-skip-destination-validation", ...CHECKSUMS], // a new rule never sends a test event
  },
  {
    name: "ListenBucketNotification",
    request: "GET /bucket?events",
    action: "s3:ListenBucketNotification",
    answer: listen,
    parameters: ["prefix", "suffix", "ping"],
  },
];
