import { type Operation, row } from "../context.ts";
import { CHECKSUMS } from "../headers.ts";
import { listen } from "./listen.ts";
import { getNotification, putNotification } from "./rules.ts";

/** The rows of `../operations.ts` for bucket notifications. */
export const EVENT_OPERATIONS: readonly Operation[] = [
  row("GetBucketNotificationConfiguration", "GET /bucket?notification", "s3:GetBucketNotification", getNotification),
  // a new rule never sends a test event
  row("PutBucketNotificationConfiguration", "PUT /bucket?notification", "s3:PutBucketNotification", putNotification, {
    headers: ["x-amz-skip-destination-validation", ...CHECKSUMS],
  }),
  row("ListenBucketNotification", "GET /bucket?events", "s3:ListenBucketNotification", listen, {
    parameters: ["prefix", "suffix", "ping"],
  }),
];
