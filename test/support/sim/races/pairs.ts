import { accessIn, tryDestroying, tryReading } from "./access.ts";
import { BUCKET_CREATIONS, BUCKET_DELETIONS, SETTING_CHANGES } from "./buckets/operations.ts";
import { BUCKET_STATES } from "./buckets/states.ts";
import { lookAtBucket } from "./buckets/view.ts";
import { KEY_OPERATIONS } from "./keys/operations.ts";
import { KEY_STATES } from "./keys/states.ts";
import { lookAtKeys } from "./keys/view.ts";
import { OBJECT_OPERATIONS } from "./objects/operations.ts";
import { OBJECT_STATES } from "./objects/states.ts";
import { lookAtObject } from "./objects/view.ts";
import type { Operation, State, Subject } from "./subject.ts";

export interface Pair {
  /** The names of both operations, with a plus sign between them. */
  readonly name: string;
  readonly subject: Subject;
  readonly a: Operation;
  readonly b: Operation;
}

const OBJECT: Subject = { states: OBJECT_STATES, look: lookAtObject, tryReading, tryDestroying };
const BUCKET: Subject = { states: BUCKET_STATES, look: lookAtBucket, tryReading, tryDestroying };
const ACCESS_KEY: Subject = {
  states: KEY_STATES,
  look: lookAtKeys,
  tryReading: async (client, fixture) => accessIn(await lookAtKeys(client, fixture)),
};

const BUCKET_OPERATIONS = [...BUCKET_CREATIONS, ...BUCKET_DELETIONS, ...SETTING_CHANGES];

/** These put something into an empty bucket. */
const FIRST_UPLOADS = objectOperations(
  "PutObject:if-none-match",
  "PostObject",
  "http:put",
  "CreateMultipartUpload",
  "UploadPart",
  "CompleteMultipartUpload",
);

export const OPERATIONS: readonly Operation[] = [...OBJECT_OPERATIONS, ...BUCKET_OPERATIONS, ...KEY_OPERATIONS];

export const PAIRS: readonly Pair[] = [
  ...pairsAmong(OBJECT, OBJECT_OPERATIONS),
  ...pairsAmong(BUCKET, BUCKET_OPERATIONS),
  ...pairsBetween(BUCKET, objectOperations("PutObject"), BUCKET_OPERATIONS),
  ...pairsBetween(BUCKET, FIRST_UPLOADS, BUCKET_DELETIONS),
  ...pairsAmong(ACCESS_KEY, KEY_OPERATIONS),
];

/** What the second client may go on with after a change of an object: the requests that decide who can read it. */
const FOLLOW_UPS = objectOperations(
  "PutObject",
  "PutObjectAcl:private",
  "PutObjectAcl:version",
  "PutObjectAcl:version-public-read",
);

export function followUpsOf({ subject }: Pair): readonly Operation[] {
  return subject === OBJECT ? FOLLOW_UPS : [];
}

export function operationNamed(wanted: string): Operation {
  const operation = OPERATIONS.find(({ name }) => name === wanted);
  if (operation) return operation;
  throw new Error(`there is no operation ${wanted}`);
}

/** Finds the pairs "A+B", in either order. A name that ends with `*` stands for all that begin so. */
export function pairsNamed(wanted: string): Pair[] {
  const [first = "", second = "*"] = wanted.split("+");
  const pairs = PAIRS.filter((pair) => isPairOf(pair, [first], [second]));
  if (pairs.length > 0) return pairs;
  throw new Error(`there is no pair ${wanted}. The operations are ${OPERATIONS.map(({ name }) => name).join(", ")}`);
}

/** Whether one operation of the pair is among `some`, and the other among `others`. */
export function isPairOf({ a, b }: Pair, some: readonly string[], others: readonly string[]): boolean {
  return (isAmong(a.name, some) && isAmong(b.name, others)) || (isAmong(b.name, some) && isAmong(a.name, others));
}

function isAmong(name: string, patterns: readonly string[]): boolean {
  return patterns.some((pattern) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern));
}

/** Each operation then writes the values of the other side. */
export function swapped({ subject, a, b }: Pair): Pair {
  return { name: `${b.name}+${a.name}`, subject, a: b, b: a };
}

export function needsMasterKey({ a, b }: Pair): boolean {
  return Boolean(a.needsMasterKey || b.needsMasterKey);
}

/**
 * Returns the starting states in which both operations have an effect. If there is none, one operation may still prepare
 * the ground for the other, so those count in which either has one.
 */
export function statesFor({ subject, a, b }: Pair): State[] {
  const suits = ({ needs = [] }: Operation, { traits }: State) => needs.every((trait) => traits.includes(trait));
  const forBoth = subject.states.filter((state) => suits(a, state) && suits(b, state));
  return forBoth.length > 0 ? forBoth : subject.states.filter((state) => suits(a, state) || suits(b, state));
}

/** Includes each operation against itself. */
function pairsAmong(subject: Subject, operations: readonly Operation[]): Pair[] {
  return operations.flatMap((a, index) => pairsBetween(subject, [a], operations.slice(index)));
}

function pairsBetween(subject: Subject, some: readonly Operation[], others: readonly Operation[]): Pair[] {
  return some.flatMap((a) => others.map((b) => ({ name: `${a.name}+${b.name}`, subject, a, b })));
}

function objectOperations(...names: string[]): Operation[] {
  return OBJECT_OPERATIONS.filter(({ name }) => names.includes(name));
}
