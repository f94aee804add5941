import { validateHeaderName, validateHeaderValue } from "node:http";
import * as v from "valibot";
import type { LifecycleRule } from "../buckets/lifecycle-rules.ts";
import { BLOCKS, type BucketSettings, type CorsRule, EXPIRY_MAX_MS, OWNERSHIPS } from "../buckets/settings.ts";
import { RIGHTS } from "../core/access-key.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import { GRANTED_RIGHTS, type Grant } from "../core/grants.ts";
import { count, listOf, mapOf, type Parsed, parserOf, text } from "../core/json.ts";
import type { SealedKey, SealedPolicy } from "../iam/iam-records.ts";
import { FOREIGN_ID } from "../metadata/foreign-ids.ts";
import { RETENTION_MODES } from "../metadata/object-version.ts";
import type { EventRule } from "../metadata/store/events/event.ts";
import type { RestoredMarker, RestoredObject, RestoredVersion } from "../objects/restore.ts";

const { optional, nullable, array, picklist } = v;
const number = count();
const flag = v.boolean();
const acl = picklist(["private", "public-read"]);
const maybeNumber = optional(number);
const time = count(0, EXPIRY_MAX_MS);
const mode = picklist(RETENTION_MODES);
const id = v.pipe(text, v.regex(/^[0-9a-f]{32}$/));

/** They are sent with each download. */
const headers = v.pipe(mapOf(text), v.check(areHeaders));

/** Throws BAD_REQUEST with the name of the wrong header. */
function areHeaders(given: Readonly<Record<string, string>>): boolean {
  try {
    for (const [name, value] of Object.entries(given)) {
      validateHeaderName(name);
      validateHeaderValue(name, value);
    }
    return true;
  } catch (error) {
    throw new CaskError("BAD_REQUEST", messageOf(error), error);
  }
}

/** The compiler demands a schema for each field of `T`, so a restore forgets none. */
function fields<T>(entries: Record<keyof T, v.GenericSchema>): v.GenericSchema<unknown, T> {
  return v.strictObject(entries as v.ObjectEntries) as v.GenericSchema as v.GenericSchema<unknown, T>;
}

const RULE = fields<CorsRule>({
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
  ...{ aboveBytes: maybeNumber, belowBytes: maybeNumber, days: maybeNumber, dateMs: maybeNumber },
  ...{ oldDays: maybeNumber, oldKeptCount: maybeNumber, uploadDays: maybeNumber },
});

const EVENT_RULE = fields<EventRule>({
  id: text,
  arn: text,
  target: text,
  events: array(text),
  prefix: text,
  suffix: text,
});

const headerValue = v.custom((value) => v.is(headers, { value }));

const SETTINGS = fields<BucketSettings>({
  ttlSeconds: nullable(number),
  maxBytes: nullable(number),
  quotaBytes: v.nullish(number),
  createdMs: nullable(number),
  cors: array(RULE),
  acl,
  publicPrefixes: array(text),
  publicLists: optional(array(text)),
  policy: nullable(text),
  tags: nullable(mapOf(text)),
  publicAccessBlock: optional(fields(v.entriesFromList(BLOCKS, flag))),
  isEncrypted: optional(v.literal(true)),
  kmsKeyId: optional(text),
  ownership: optional(picklist(OWNERSHIPS)),
  versioning: optional(picklist(["Enabled", "Suspended"])),
  objectLock: optional(fields({ byDefault: optional(fields({ mode, days: maybeNumber, years: maybeNumber })) })),
  eventRules: optional(listOf(EVENT_RULE, 100)),
  keep: optional(fields({ seconds: nullable(number), sinceMs: number })),
  lifecycle: optional(fields({ rules: array(LIFECYCLE_RULE), minimumSize: optional(headerValue) })),
});

const FILE = fields<RestoredObject>({
  bucket: text,
  name: text,
  expiresMs: nullable(number),
  partBytes: array(number),
  sha1: v.pipe(text, v.regex(/^([0-9a-f]{40})?$/)),
  encryption: optional(
    fields({ key: v.pipe(text, v.regex(/^([0-9a-f]{16}|client)$/)), check: optional(text), hashes: optional(text) }),
  ),
  etag: optional(text),
  checksums: optional(mapOf(text)),
  type: nullable(text),
  modifiedMs: number,
  headers,
  metadata: headers,
  acl: optional(acl),
  tags: optional(mapOf(text)),
  retention: optional(fields({ mode, untilMs: number })),
  legalHold: optional(flag),
});

const VERSION = fields<RestoredVersion>({
  id,
  shownMs: time,
  timesMs: optional(v.pipe(listOf(time, 100), v.nonEmpty())),
  // Ranks have twelve hexadecimal digits for a time, and eight for a step.
  order: optional(v.strictTuple([time, v.union([v.literal(""), id]), count(0, 2 ** 32 - 1)])),
  isVersioned: optional(flag),
  foreignId: optional(v.union([v.literal("null"), v.pipe(text, v.regex(FOREIGN_ID))])),
});

const SEALED_KEY = fields<SealedKey>({
  name: text,
  id: text,
  right: picklist(RIGHTS),
  buckets: nullable(array(text)),
  grants: optional(array(fields<Grant>({ bucket: nullable(text), prefix: text, right: picklist(GRANTED_RIGHTS) }))),
  endsMs: optional(time),
  policies: optional(array(text)),
  isDisabled: optional(v.literal(true)),
  isUser: optional(v.literal(true)),
  account: optional(
    fields({
      parent: text,
      parentId: text,
      policy: optional(text),
      label: optional(text),
      description: optional(text),
    }),
  ),
  createdMs: time,
  revokedMs: optional(time),
  sealed: mapOf(text),
});

/** The body of `POST /backup-state/`. See `BackupReport`. */
export type BackupState = Parsed<typeof STATE>;
const STATE = v.strictObject({
  id: v.pipe(text, v.regex(/^\w{1,64}$/)),
  state: picklist(["running", "saved", "failed"]),
  problems: maybeNumber,
  shrunk: optional(flag),
  every_seconds: v.nullish(number),
});

/** The result throws BAD_REQUEST. It keeps the order of fields, because some values are compared as text. */
function checked<T>(what: string, schema: v.GenericSchema<unknown, T>): (given: unknown) => T {
  const parse = parserOf(schema, (field) =>
    field === "" ? `${what}: expected an object` : `${what}: the field ${field} is missing, unknown or invalid`,
  );
  return (given) => {
    parse(given);
    return given as T;
  };
}

export function settingsIn(given: unknown): BucketSettings {
  const unset = { publicAccessBlock: undefined, ownership: undefined, lifecycle: undefined, eventRules: undefined };
  return { ...unset, ...checked("settings", SETTINGS)(given) };
}

export const fileIn = checked("file", FILE);
export const versionIn = checked("version", VERSION);
export const markerIn = checked("marker", fields<RestoredMarker>({ bucket: text, name: text }));
export const sealedKeyIn = checked("accessKey", SEALED_KEY);
export const sealedPolicyIn = checked("accessPolicy", fields<SealedPolicy>({ name: text, sealed: mapOf(text) }));
export const stateIn = checked("backup", STATE);
