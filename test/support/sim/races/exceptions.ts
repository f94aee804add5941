import type { Outcome } from "../lagging/normalizer.ts";
import type { Difference } from "./comparison.ts";
import { isPairOf, type Pair } from "./pairs.ts";

/** One aspect, as the overlap has left it and as a serial order has. */
interface Deviation {
  readonly aspect: string;
  readonly actual: Outcome;
  readonly expected: Outcome;
}

/** A way in which cask may differ from both serial orders. docs/consistency.md explains each under its name. */
export interface Exception {
  readonly name: string;
  readonly reason: string;
  /** One operation of the pair is among these, and the other is among `against`. */
  readonly operations: readonly string[];
  readonly against: readonly string[];
  readonly onlyOnCluster?: boolean;
  readonly covers: (deviation: Deviation) => boolean;
}

const INHERITING_UPLOADS = [
  "PutObject",
  "PutObject:if-*",
  "PostObject",
  "CopyObject*",
  "CompleteMultipartUpload",
  "http:put",
  "http:complete",
  "http:restore",
  "http:rollback",
];
const OBJECT_DELETIONS = ["DeleteObject*", "http:delete", "lifecycle"];
const OBJECT_WRITES = [...INHERITING_UPLOADS, "PutObject:with-attributes", "http:undelete", ...OBJECT_DELETIONS];
const BUCKET_DELETIONS = ["DeleteBucket", "http:delete-bucket"];
const KEY_REMOVALS = ["http:remove-key", "admin:remove-user"];

export const EXCEPTIONS: readonly Exception[] = [
  {
    name: "An overwrite stays private",
    reason: "The upload has seen a private object, and only PutObjectAcl makes what it has stored public.",
    operations: INHERITING_UPLOADS,
    against: [...OBJECT_DELETIONS, "PutObject:with-attributes"],
    covers: isMorePrivate,
  },
  {
    name: "Created or replaced",
    reason: "An unconditional write tells what its node saw. To know more, it would need a round trip.",
    operations: ["http:put", "http:restore"],
    against: OBJECT_WRITES,
    covers: ({ aspect, actual, expected }) =>
      isAnswer(aspect) && actual.status < 300 && expected.status < 300 && actual.body === expected.body,
  },
  {
    name: "An object is deleted twice",
    reason: "An unconditional deletion tells what its node saw. To know more, it would need a round trip.",
    operations: ["http:delete"],
    against: OBJECT_DELETIONS,
    covers: (deviation) => succeedsInsteadOf404(deviation) || differsOnlyInDeleteMarkers(deviation),
  },
  {
    name: "A bucket is deleted twice",
    reason: "Buckets can be deleted without a majority, so no node decides which request was first.",
    operations: BUCKET_DELETIONS,
    against: BUCKET_DELETIONS,
    covers: succeedsInsteadOf404,
  },
  {
    name: "A service account outlives its parent",
    reason: "They are separate records. The account is bound to its parent's id, so it never works.",
    operations: ["http:add-service-account"],
    against: KEY_REMOVALS,
    onlyOnCluster: true,
    covers: ({ aspect, actual }) => aspect === "keys" && actual.body.includes("is disabled or gone"),
  },
];

/** Returns the exceptions that together cover all differences from one serial order, or null if one is left over. */
export function exceptionsFor(pair: Pair, isCluster: boolean, differences: readonly Difference[]): Exception[] | null {
  const candidates = EXCEPTIONS.filter(
    ({ operations, against, onlyOnCluster }) => isPairOf(pair, operations, against) && (isCluster || !onlyOnCluster),
  );
  const applied = new Set<Exception>();
  for (const { aspect, actual, expected } of differences) {
    if (actual === undefined || expected === undefined) return null;
    const deviation = { aspect, actual: JSON.parse(actual), expected: JSON.parse(expected) };
    const exception = candidates.find(({ covers }) => covers(deviation));
    if (!exception) return null;
    applied.add(exception);
  }
  return [...applied];
}

function isAnswer(aspect: string): boolean {
  return aspect.startsWith("answer ");
}

function isMorePrivate({ aspect, actual, expected }: Deviation): boolean {
  if (aspect === "anonymous download") return actual.status === 403 && expected.status === 200;
  const isPublic = ({ body }: Outcome) => body.includes("AllUsers");
  return aspect.startsWith("acl") && actual.status === 200 && !isPublic(actual) && isPublic(expected);
}

function succeedsInsteadOf404({ aspect, actual, expected }: Deviation): boolean {
  return isAnswer(aspect) && actual.status < 400 && expected.status === 404;
}

/** A further delete marker also shifts the labels of the version ids. */
function differsOnlyInDeleteMarkers({ actual, expected }: Deviation): boolean {
  const withoutMarkers = (outcome: Outcome) =>
    JSON.stringify(outcome).replaceAll(/<DeleteMarker>.*?<\/DeleteMarker>|@id\d+|@new/g, "");
  return withoutMarkers(actual) === withoutMarkers(expected);
}
