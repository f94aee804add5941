import { type BucketSettings, EXPIRY_MAX_MS } from "../../../model/buckets/settings.ts";
import { RETENTION_MODES, type Retention } from "../../../model/metadata/object-version.ts";
import type { DefaultRetention } from "../../../model/metadata/store/versions/versioning.ts";
import { parseDate } from "../../http/transfer/dates.ts";
import type { BaseContext } from "../context.ts";
import { invalidArgument, S3Error } from "./s3-error.ts";

/** S3's limit for a retention period. */
const YEARS_MAX_COUNT = 100;

export function retentionPeriod(mode: Retention["mode"], count: number, unit: "days" | "years"): DefaultRetention {
  if (Number.isInteger(count) && count >= 1 && count <= YEARS_MAX_COUNT * (unit === "years" ? 1 : 365))
    return { mode, [unit]: count };
  throw new S3Error(
    400,
    "InvalidRetentionPeriod",
    `the default retention must be from 1 day to ${YEARS_MAX_COUNT} years`,
  );
}

export function checkLockable({ objectLock }: BucketSettings): void {
  if (!objectLock) throw new S3Error(400, "InvalidRequest", "Bucket is missing Object Lock Configuration");
}

/** Parses a retention mode and date. `wrong` makes the error for a malformed value. */
export function retentionOf(context: BaseContext, given: unknown, until: string, wrong = invalidArgument): Retention {
  const mode = RETENTION_MODES.find((each) => each === given);
  if (!mode) throw wrong("Unknown wormMode directive");
  const untilMs = /^\d{4}-\d\d-\d\dT.+$/.test(until) ? parseDate(until) : Number.NaN;
  if (!(untilMs <= EXPIRY_MAX_MS)) throw wrong("The retain until date must be provided in ISO 8601 format");
  if (untilMs > context.objects.exactMs()) return { mode, untilMs };
  throw invalidArgument("The retain until date must be in the future!");
}
