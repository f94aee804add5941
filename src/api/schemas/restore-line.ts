import * as v from "valibot";
import { RIGHTS } from "../../core/access-key.ts";
import { GRANTED_RIGHTS, type Grant, PURPOSES } from "../../core/grants.ts";
import { headers } from "../../core/header-schema.ts";
import { count, fields, listOf, mapOf, type Parsed, parserOf, text } from "../../core/json.ts";
import { type BucketSettings, EXPIRY_MAX_MS } from "../../model/buckets/settings.ts";
import { ALL_SETTINGS } from "../../model/buckets/settings-table.ts";
import type { SealedKey, SealedPolicy } from "../../model/iam/iam-records.ts";
import { IMPORTABLE_ID } from "../../model/metadata/foreign-ids.ts";
import { RETENTION_MODES } from "../../model/metadata/object-version.ts";
import type { RestoredMarker, RestoredObject, RestoredVersion } from "../../model/objects/restore.ts";
import type { AccessRequest } from "./backup.ts";

const { optional, nullable, array, picklist } = v;
const number = count();
const flag = v.boolean();
const acl = picklist(["private", "public-read"]);
const maybeNumber = optional(number);
const time = count(0, EXPIRY_MAX_MS);
const mode = picklist(RETENTION_MODES);
const id = v.pipe(text, v.regex(/^[0-9a-f]{32}$/));

/** What can change about a version after its upload. */
export const ATTRIBUTES = {
  acl: optional(acl),
  tags: optional(mapOf(text)),
  retention: optional(v.strictObject({ mode, untilMs: number })),
  legalHold: optional(flag),
};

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
  ...ATTRIBUTES,
});

const VERSION = fields<RestoredVersion>({
  id,
  shownMs: time,
  timesMs: optional(v.pipe(listOf(time, 100), v.nonEmpty())),
  // Ranks have twelve hexadecimal digits for a time, and eight for a step.
  order: optional(v.strictTuple([time, v.union([v.literal(""), id]), count(0, 2 ** 32 - 1)])),
  isVersioned: optional(flag),
  foreignId: optional(v.pipe(text, v.regex(IMPORTABLE_ID))),
});

const SEALED_KEY = fields<SealedKey>({
  name: text,
  id: text,
  right: picklist(RIGHTS),
  buckets: nullable(array(text)),
  grants: optional(array(fields<Grant>({ bucket: nullable(text), prefix: text, right: picklist(GRANTED_RIGHTS) }))),
  only: optional(picklist(PURPOSES)),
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

const SEALED_POLICY = fields<SealedPolicy>({ name: text, sealed: mapOf(text) });

const ACCESS_REQUEST = v.variant("kind", [
  v.strictObject({ kind: v.literal("comparePolicies"), policies: v.strictTuple([SEALED_POLICY, SEALED_POLICY]) }),
  v.strictObject({ kind: v.literal("putPolicy"), policy: SEALED_POLICY }),
  v.strictObject({ kind: v.picklist(["checkKey", "putKey"]), key: SEALED_KEY }),
  v.strictObject({ kind: v.picklist(["removePolicy", "removeKey"]), name: text }),
  v.strictObject({ kind: v.literal("setAcl"), bucket: text, name: text, id, acl: ATTRIBUTES.acl }),
  v.strictObject({ kind: v.literal("dropAcl"), bucket: text, name: text, expected: text }),
]);

/** The body of `POST /backup-state/`. See `BackupReport`. */
export type BackupState = Parsed<typeof STATE>;
const STATE = v.strictObject({
  id: v.pipe(text, v.regex(/^\w{1,64}$/)),
  // `ended` only releases the hold, after a change file.
  state: picklist(["running", "saved", "failed", "ended"]),
  problems: maybeNumber,
  shrunk: optional(flag),
  every_seconds: v.nullish(number),
});

/** Returns a parser that throws BAD_REQUEST. It keeps the order of fields, because some values are compared as text. */
function checked<T>(what: string, schema: v.GenericSchema<unknown, T>): (given: unknown) => T {
  const parse = parserOf(schema, (field) =>
    field === "" ? `${what}: expected an object` : `${what}: the field ${field} is missing, unknown or invalid`,
  );
  return (given) => {
    parse(given);
    return given as T;
  };
}

const SETTINGS = v.strictObject(Object.fromEntries(ALL_SETTINGS.map(({ name, schema }) => [name, schema])));

/** Returns the change that restores these settings. A field that is present but undefined clears its setting. */
export function settingsIn(given: unknown): BucketSettings {
  const cleared = ALL_SETTINGS.filter((setting) => "ifNotInBackup" in setting && setting.ifNotInBackup === "clear");
  const unset = Object.fromEntries(cleared.map(({ name }) => [name, undefined]));
  return { ...unset, ...(checked<unknown>("settings", SETTINGS)(given) as BucketSettings) };
}

export const fileIn = checked("file", FILE);
export const versionIn = checked("version", VERSION);
export const markerIn = checked("marker", fields<RestoredMarker>({ bucket: text, name: text }));
export const sealedKeyIn = checked("accessKey", SEALED_KEY);
export const sealedPolicyIn = checked("accessPolicy", SEALED_POLICY);
export const accessRequestIn = checked<AccessRequest>("access", ACCESS_REQUEST);
export const stateIn = checked("backup", STATE);
export const positionIn = parserOf(
  v.pipe(text, v.parseJson(), mapOf(number)),
  () => "expected the position of an earlier listing, as JSON",
);
