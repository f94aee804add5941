import type { IncomingMessage } from "node:http";
import { ANY_PREFIX } from "../../core/grants.ts";
import type { Action } from "../../model/iam/policy/actions.ts";
import type { Question } from "../../model/iam/policy/evaluate.ts";
import { wantsPage } from "../http/transfer/responses.ts";
import { AS_OF, VERSION_ID } from "../schemas/files.ts";
import { decodePath, FILES_PATH, type Need, pathOf, type Route } from "../schemas/routes.ts";
import { SETTINGS_ACTIONS, topicNamed } from "./settings-actions.ts";

export const LIST_PARAMETERS = ["prefix", "delimiter", "after", "limit"];

/** The build cache and Cockatiel's API support neither prefix-scoped permissions nor public objects. */
export const FOR_WHOLE_KEYS = { isWhole: true, without: "bucket" } as const;

export const READING_BLOBS = { action: "cask:ReadBlob", bucket: null } as const;

/** Deleted objects and noncurrent versions are never public. */
export const NEVER_PUBLIC = { without: "everybody" } as const;

/** The action to authorize when the path has no bucket. */
const OF_NEED = {
  list: "s3:ListAllMyBuckets",
  read: "cask:ReadBlob",
  inspect: "cask:Inspect",
  add: "cask:WriteBlob",
  write: "cask:WriteBlob",
  configure: "s3:CreateBucket",
} as const satisfies Partial<Record<Need, Action>>;

/** Query parameters of `/files/<bucket>/` that select another action than listing objects. */
const OF_PARAMETER: ReadonlyArray<readonly [string, Action]> = [
  ["events", "s3:ListBucketVersions"],
  ["archive", "s3:GetObject"],
  ["details", "s3:GetObject"],
  ["share", "s3:GetObject"],
  ["create", "s3:CreateBucket"],
  ["delete", "s3:DeleteBucket"],
  ["versions", "s3:ListBucketVersions"],
  ["deleted", "s3:ListBucketVersions"],
  [AS_OF, "s3:ListBucketVersions"],
];

const NO_QUERY = new URLSearchParams();

export function queryIn({ url = "" }: Pick<IncomingMessage, "url">): URLSearchParams {
  return url.includes("?") ? new URL(url, "http://node").searchParams : NO_QUERY;
}

/** What to authorize on the main port. With ANY_PREFIX, the handler must also authorize each object or listing. */
export function questionOf(
  req: IncomingMessage,
  route: Route | undefined,
  need: keyof typeof OF_NEED,
  cacheBucket: () => string,
): Question {
  if (route?.name === "cache") {
    return {
      action: need === "read" ? "s3:GetObject" : changeBy(req),
      bucket: cacheBucket(),
      scope: ANY_PREFIX,
      ...FOR_WHOLE_KEYS,
    };
  }
  const [, encoded = "", name = ""] = (route?.name === "files" && FILES_PATH.exec(pathOf(req))) || [];
  if (encoded === "") return { action: OF_NEED[need], bucket: null };
  const bucket = decodePath(encoded);
  const scope = decodePath(name);
  const query = queryIn(req);
  if (scope === "")
    return need === "read" ? aboutBucket(req, bucket, query) : { action: "s3:PutLifecycleConfiguration", bucket };
  if (need === "read") {
    return {
      action: query.has(VERSION_ID) || query.has(AS_OF) ? "s3:GetObjectVersion" : "s3:GetObject",
      bucket,
      scope,
    };
  }
  const isAbort = req.method === "DELETE" && query.has("upload");
  return { action: isAbort ? "s3:AbortMultipartUpload" : changeBy(req), bucket, scope, isNew: need === "add" };
}

export function changeBy({ method }: Pick<IncomingMessage, "method">): Action {
  return method === "DELETE" ? "s3:DeleteObject" : "s3:PutObject";
}

/** Only plain listings can be public. A browser is refused, so that it asks for credentials. */
function aboutBucket(req: IncomingMessage, bucket: string, query: URLSearchParams): Question {
  // Settings need no listing, so that an administrator can correct a bucket policy that denies everything.
  if (query.has("settings") && [...query.keys()].every((name) => name === "settings" || name === "saved")) {
    const topic = req.method === "POST" && topicNamed(query.get("settings"));
    return { action: topic ? SETTINGS_ACTIONS[topic][0] : "s3:GetBucketPolicy", bucket, without: "bucket" };
  }
  const [, action = "s3:ListBucket"] = OF_PARAMETER.find(([name]) => query.has(name)) ?? [];
  const isPlain =
    req.method !== "POST" && !wantsPage(req) && [...query.keys()].every((name) => LIST_PARAMETERS.includes(name));
  return { action, bucket, scope: ANY_PREFIX, without: isPlain ? undefined : "bucket" };
}
