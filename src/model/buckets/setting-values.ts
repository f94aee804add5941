/** The values of bucket settings that have several fields, with the schemas that a restore applies to them. */
import * as v from "valibot";
import { headers } from "../../core/header-schema.ts";
import { count, fields, text } from "../../core/json.ts";
import { RETENTION_MODES } from "../metadata/object-version.ts";
import type { EventRule } from "../metadata/store/events/event.ts";
import type { DefaultRetention, Versioning } from "../metadata/store/versions/versioning.ts";
import type { Lifecycle, LifecycleRule } from "./lifecycle-rules.ts";

const { optional, array, picklist } = v;
const flag = v.boolean();
const maybeNumber = optional(count());

/** The longest time to live: a thousand years. */
export const TTL_MAX_SECONDS = 31_557_600_000;

/** S3's Block Public Access flags. `Block…` refuses new ACLs or policies, and the other two disable existing ones. */
export const BLOCKS = ["BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"] as const;
export type PublicAccessBlock = Readonly<Record<(typeof BLOCKS)[number], boolean>>;

export const OWNERSHIPS = ["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"] as const;

/** Matches requests from any of the origins with any of the methods. */
export interface CorsRule {
  readonly id?: string | undefined;
  /** The allowed origins. Each may have one `*`, which matches any text. */
  readonly origins: readonly string[];
  readonly methods: readonly string[];
  /** Headers that requests may have, also with `*`. */
  readonly headers: readonly string[];
  /** Headers of the response that scripts may read. */
  readonly exposed: readonly string[];
  /** How long browsers may remember the rule. */
  readonly maxAgeSeconds?: number | undefined;
}

export const CORS_RULE = fields<CorsRule>({
  id: optional(text),
  origins: array(text),
  methods: array(text),
  headers: array(text),
  exposed: array(text),
  maxAgeSeconds: v.nullish(v.pipe(v.number(), v.finite())), // older versions of cask accepted any value
});

const LIFECYCLE_RULE = fields<LifecycleRule>({
  id: text,
  isEnabled: flag,
  form: picklist(["rule", "filter", "and"]),
  prefix: optional(text),
  tags: optional(array(array(text))),
  endsMarkers: optional(flag),
  aboveBytes: maybeNumber,
  belowBytes: maybeNumber,
  days: maybeNumber,
  dateMs: maybeNumber,
  oldDays: maybeNumber,
  oldKeptCount: maybeNumber,
  uploadDays: maybeNumber,
});

export const EVENT_RULE = fields<EventRule>({
  id: text,
  arn: text,
  target: text,
  events: array(text),
  prefix: text,
  suffix: text,
});

const headerValue = v.custom((value) => v.is(headers, { value }));

export const LIFECYCLE = fields<Lifecycle>({ rules: array(LIFECYCLE_RULE), minimumSize: optional(headerValue) });

export const PUBLIC_ACCESS_BLOCK = fields<PublicAccessBlock>(v.entriesFromList(BLOCKS, flag));

export const OBJECT_LOCK = fields<NonNullable<Versioning["objectLock"]>>({
  byDefault: optional(
    fields<DefaultRetention>({ mode: picklist(RETENTION_MODES), days: maybeNumber, years: maybeNumber }),
  ),
});
