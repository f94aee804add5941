import { validateHeaderName, validateHeaderValue } from "node:http";
import { RIGHTS } from "../core/access-key.ts";
import { CaskError, messageOf } from "../core/errors.ts";
import { GRANTED_RIGHTS, type Grant } from "../core/grants.ts";
import { BLOCKS, type BucketSettings, type CorsRule, EXPIRY_MAX_MS, OWNERSHIPS } from "../files/buckets.ts";
import { RETENTION_MODES } from "../files/file-version.ts";
import type { LifecycleRule } from "../files/history/rules.ts";
import type { RestoredFile, RestoredMarker, RestoredVersion } from "../files/restored-files.ts";
import type { SealedKey } from "../files/system/key-rows.ts";

type Check = (value: unknown) => boolean;

const isText: Check = (value) => typeof value === "string";
const isNumber: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const isAcl: Check = (value) => value === "private" || value === "public-read";
const listOf = (each: Check): Check => {
  return (value) => Array.isArray(value) && value.every(each);
};
const mapOf = (each: Check): Check => {
  return (value) => isObject(value) && Object.values(value).every(each);
};
const orNull = (check: Check): Check => {
  return (value) => value === null || check(value);
};
const optional = (check: Check): Check => {
  return (value) => value === undefined || check(value);
};

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

const RULE: Record<keyof CorsRule, Check> = {
  id: optional(isText),
  origins: listOf(isText),
  methods: listOf(isText),
  headers: listOf(isText),
  exposed: listOf(isText),
  maxAgeSeconds: optional(orNull(Number.isFinite)), // older versions of cask accepted any value
};

const BLOCK = Object.fromEntries(BLOCKS.map((name): [string, Check] => [name, (value) => typeof value === "boolean"]));

const isBoolean: Check = (value) => typeof value === "boolean";
const isMode: Check = (value) => RETENTION_MODES.some((mode) => mode === value);
const isCount = optional(isNumber);
const isHeaderValue: Check = (value) => isHeaders({ value });

function fields(checks: Readonly<Record<string, Check>>): Check {
  return (value) => isObject(value) && problemIn(value, checks) === null;
}

const LIFECYCLE_RULE: Record<keyof LifecycleRule, Check> = {
  id: isText,
  isEnabled: isBoolean,
  form: (value) => value === "rule" || value === "filter" || value === "and",
  prefix: optional(isText),
  tags: optional(listOf(listOf(isText))),
  endsMarkers: optional(isBoolean),
  ...{ aboveBytes: isCount, belowBytes: isCount, days: isCount, dateMs: isCount },
  ...{ oldDays: isCount, oldKeptCount: isCount, uploadDays: isCount },
};

const SETTINGS: Record<keyof BucketSettings, Check> = {
  ttlSeconds: orNull(isNumber),
  maxBytes: orNull(isNumber),
  quotaBytes: optional(orNull(isNumber)),
  createdMs: orNull(isNumber),
  cors: listOf((rule) => isObject(rule) && problemIn(rule, RULE) === null),
  acl: isAcl,
  publicPrefixes: listOf(isText),
  publicLists: optional(listOf(isText)),
  policy: orNull(isText),
  tags: orNull(mapOf(isText)),
  publicAccessBlock: optional((block) => isObject(block) && problemIn(block, BLOCK) === null),
  ownership: optional((value) => OWNERSHIPS.some((each) => each === value)),
  versioning: optional((value) => value === "Enabled" || value === "Suspended"),
  objectLock: optional(fields({ byDefault: optional(fields({ mode: isMode, days: isCount, years: isCount })) })),
  keep: optional(fields({ seconds: orNull(isNumber), sinceMs: isNumber })),
  lifecycle: optional(fields({ rules: listOf(fields(LIFECYCLE_RULE)), minimumSize: optional(isHeaderValue) })),
};

const FILE: Record<keyof RestoredFile, Check> = {
  bucket: isText,
  name: isText,
  expiresMs: orNull(isNumber),
  partBytes: listOf(isNumber),
  sha1: (value) => isText(value) && /^([0-9a-f]{40})?$/.test(value as string),
  etag: optional(isText),
  checksums: optional(mapOf(isText)),
  type: orNull(isText),
  modifiedMs: isNumber,
  headers: isHeaders,
  metadata: isHeaders,
  acl: optional(isAcl),
  tags: optional(mapOf(isText)),
  retention: optional(fields({ mode: isMode, untilMs: isNumber })),
  legalHold: optional(isBoolean),
};

/** Ranks have twelve hexadecimal digits for a time, and eight for a step. */
const isOrder: Check = (value) => {
  const [ms, id, step, ...rest] = Array.isArray(value) ? value : [];
  return isTime(ms) && (id === "" || isId(id)) && isNumber(step) && step < 2 ** 32 && rest.length === 0;
};
const isId: Check = (value) => isText(value) && /^[0-9a-f]{32}$/.test(value as string);
const isTime: Check = (value) => isNumber(value) && (value as number) <= EXPIRY_MAX_MS;

const VERSION: Record<keyof RestoredVersion, Check> = {
  id: isId,
  shownMs: isTime,
  timesMs: optional((value) => Array.isArray(value) && value.length > 0 && value.length <= 100 && value.every(isTime)),
  order: optional(isOrder),
  isVersioned: optional(isBoolean),
};

const GRANT: Record<keyof Grant, Check> = {
  bucket: orNull(isText),
  prefix: isText,
  right: (value) => GRANTED_RIGHTS.some((right) => right === value),
};

const SEALED_KEY: Record<keyof SealedKey, Check> = {
  name: isText,
  id: isText,
  right: (value) => RIGHTS.some((right) => right === value),
  buckets: orNull(listOf(isText)),
  grants: optional(listOf((grant) => isObject(grant) && problemIn(grant, GRANT) === null)),
  endsMs: optional(isTime),
  createdMs: isTime,
  sealed: mapOf(isText),
};

/** They are sent with each download. */
function isHeaders(value: unknown): boolean {
  if (!isObject(value)) return false;
  for (const [name, text] of Object.entries(value)) {
    validateHeaderName(name);
    validateHeaderValue(name, text as string);
  }
  return true;
}

/** Returns the name of the first field that is unknown or has a wrong value. */
function problemIn(given: Record<string, unknown>, checks: Readonly<Record<string, Check>>): string | null {
  const names = new Set([...Object.keys(given), ...Object.keys(checks)]);
  return [...names].find((name) => !(Object.hasOwn(checks, name) && checks[name]?.(given[name]))) ?? null;
}

function parse<T>(what: string, given: unknown, checks: Readonly<Record<string, Check>>): T {
  if (!isObject(given)) throw new CaskError("BAD_REQUEST", `${what}: expected an object`);
  let problem: string | null;
  try {
    problem = problemIn(given, checks);
  } catch (error) {
    throw new CaskError("BAD_REQUEST", `${what}: ${messageOf(error)}`, error);
  }
  if (problem === null) return given as T;
  throw new CaskError("BAD_REQUEST", `${what}: the field ${problem.slice(0, 100)} is missing, unknown or invalid`);
}

/** Throws BAD_REQUEST. */
export function settingsIn(given: unknown): BucketSettings {
  const unset = { publicAccessBlock: undefined, ownership: undefined, lifecycle: undefined };
  return { ...unset, ...parse<BucketSettings>("settings", given, SETTINGS) };
}

/** Throws BAD_REQUEST. */
export function fileIn(given: unknown): RestoredFile {
  return parse("file", given, FILE);
}

/** Throws BAD_REQUEST. */
export function versionIn(given: unknown): RestoredVersion {
  return parse("version", given, VERSION);
}

/** Throws BAD_REQUEST. */
export function markerIn(given: unknown): RestoredMarker {
  return parse("marker", given, { bucket: isText, name: isText });
}

/** Throws BAD_REQUEST. */
export function sealedKeyIn(given: unknown): SealedKey {
  return parse("accessKey", given, SEALED_KEY);
}

/** The body of `POST /backup-state/`. See `BackupReport`. */
export interface BackupState {
  readonly id: string;
  readonly state: "running" | "saved" | "failed";
  readonly problems?: number;
  readonly shrunk?: boolean | undefined;
  readonly every_seconds?: number | null | undefined;
}

const STATE: Record<keyof BackupState, Check> = {
  id: (value) => isText(value) && /^\w{1,64}$/.test(value as string),
  state: (value) => value === "running" || value === "saved" || value === "failed",
  problems: optional(isNumber),
  shrunk: optional((value) => typeof value === "boolean"),
  every_seconds: optional(orNull(isNumber)),
};

/** Throws BAD_REQUEST. */
export function stateIn(given: unknown): BackupState {
  return parse("backup", given, STATE);
}
