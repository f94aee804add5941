import { toJsonSchemaDefs } from "@valibot/to-json-schema";
import { CLEAN_UP_DEFAULTS } from "../../../client/clean-up.ts";
import { GRANTED_RIGHTS, PURPOSES } from "../../../core/grants.ts";
import { openApiPath } from "../../schemas/routes.ts";
import { RESPONSES } from "./response-schemas.ts";

const text = { type: "string" } as const;
const size = { type: "integer", minimum: 0 } as const;
const key = { type: "string", pattern: "^sha1:[0-9a-f]{40}$" } as const;

export const SCHEMAS = toJsonSchemaDefs(RESPONSES, { target: "draft-2020-12" });

type SchemaName = keyof typeof SCHEMAS;

const reference = (name: SchemaName) => ({ $ref: `#/components/schemas/${name}` });
const json = (name: SchemaName) => ({ "application/json": { schema: reference(name) } });
/** For an operation whose query parameters choose among several responses. Clients take the first that fits. */
const jsonVariants = (...names: SchemaName[]) => ({ "application/json": { schema: { anyOf: names.map(reference) } } });
const bytes = { "application/octet-stream": { schema: { type: "string", format: "binary" } } };
/** A node accepts any type, but generators of clients skip an operation whose type is a wildcard. */
const upload = { requestBody: { required: true, content: bytes } };
const form = (properties: object) => ({
  requestBody: { content: { "application/x-www-form-urlencoded": { schema: { type: "object", properties } } } },
});

type Responses = Readonly<Record<string, string | { readonly description: string; readonly content: object }>>;

/** Generated clients name their functions after `operationId`, so a released one must not change. */
function operation(operationId: string, summary: string, responses: Responses, request: object = {}) {
  const error = { description: "An error", content: json("Error") };
  const described = Object.entries({ "4XX": error, "5XX": error, ...responses }).map(([status, response]) => {
    return [status, typeof response === "string" ? { description: response } : response];
  });
  return { operationId, summary, responses: Object.fromEntries(described), ...request };
}

/** The response to HEAD has no body. */
const headErrors = { "4XX": "An error", "5XX": "An error" };

const inPath = (name: string, schema: object = text) => ({ name, in: "path", required: true, schema });
const inQuery = (name: string, description: string, schema: object = text) => ({
  name,
  in: "query",
  description,
  schema,
});
const inHeader = (name: string, description: string) => ({ name, in: "header", description, schema: text });

const uploadId = inQuery("upload", "The id of a multipart upload");
const flag = (name: string, description: string) => ({ ...inQuery(name, description), allowEmptyValue: true });

const partList = { type: "object", properties: { parts: { type: "array", items: text } } };

const object: Readonly<Record<string, object>> = {
  parameters: [inPath("bucket"), inPath("name")],
  get: operation(
    "getObject",
    "Fetch an object",
    {
      200: { description: "The object", content: bytes },
      206: { description: "A range of it", content: bytes },
      304: "Not modified",
    },
    {
      parameters: [inQuery("version_id", "An earlier version"), inQuery("as_of", "The object as it was at this time")],
    },
  ),
  head: operation("headObject", "Fetch the headers of an object", { 200: "The object exists", ...headErrors }),
  put: operation(
    "putObject",
    "Store or replace an object",
    {
      200: { description: "Replaced, or a part is stored", content: jsonVariants("StoredFile", "StoredPart") },
      201: { description: "Created", content: json("StoredFile") },
    },
    {
      ...upload,
      parameters: [
        uploadId,
        inQuery("part", "With `upload`: the number of the part. The response has only its `sha1`", size),
        inHeader("If-None-Match", "`*`: store only if there is no such object"),
        inHeader("If-Match", "Replace only an object with this ETag"),
        inHeader("X-Cask-Expires", "When the object is deleted: a date, or a number of seconds"),
        inHeader("X-Content-SHA1", "The hash that the body must have"),
      ],
    },
  ),
  delete: operation(
    "deleteObject",
    "Delete an object, or abort a multipart upload",
    { 204: "Deleted" },
    { parameters: [uploadId] },
  ),
  post: operation(
    "postObject",
    "Restore the newest deleted version, or begin or complete a multipart upload",
    {
      200: { description: "Restored, begun or completed", content: jsonVariants("StoredFile", "BegunUpload") },
      201: { description: "Restored, begun or completed", content: jsonVariants("StoredFile", "BegunUpload") },
    },
    {
      requestBody: { content: { "application/json": { schema: partList } } },
      parameters: [
        flag("undelete", "Restore the object"),
        inQuery("restore", "Store the version with this `version_id` again"),
        flag("uploads", "Begin a multipart upload. The response has only its id, `upload`"),
        inQuery("upload", "Complete this upload. The JSON body has the SHA-1 of each part in `parts`"),
      ],
    },
  ),
};

const bucket: Readonly<Record<string, object>> = {
  parameters: [inPath("bucket")],
  get: operation(
    "listObjects",
    "List objects",
    {
      200: {
        description: "At most 1,000 objects and folders. Only `next: null` marks the end",
        content: jsonVariants("Versions", "Files", "OtherListing"),
      },
    },
    {
      parameters: [
        inQuery("prefix", "Only object keys that begin with this text"),
        inQuery("delimiter", "`/`: list folders as one entry"),
        inQuery("after", "Only object keys after this one"),
        inQuery("deleted", "List deleted objects that can be restored"),
        flag("versions", "List all versions. `next_version` is the next value of `after_version`"),
        inQuery("after_version", "With `versions`: of the object `after`, only versions before this one"),
        inQuery("as_of", "List the objects as they were at this time"),
        flag("changes", "With `as_of`: only objects that have changed since"),
        flag("events", "Instead of a list: `events` after `cursor`, the next `cursor`, and whether there are `more`"),
        inQuery("cursor", "With `events`: `now`, a time, or the cursor of the last response"),
        inQuery("wait", "With `events`: seconds to wait for one", { type: "integer", minimum: 0, maximum: 60 }),
        inQuery("suffix", "With `events`: only object keys that end with this text"),
        flag("archive", "Instead of a list: the objects of the folder `prefix` as ZIP"),
        inQuery("share", "Instead of a list: `path` and `expires` of a link to this object"),
        inQuery("for", "With `share`: how long the link is valid, such as `7d`"),
        inQuery("limit", "At most this many entries", { type: "integer", minimum: 1, maximum: 1_000 }),
      ],
    },
  ),
  post: operation(
    "getArchive",
    "Fetch some objects as ZIP",
    { 200: "The archive" },
    {
      ...form({ selection: { ...text, description: "JSON with lists of names in `files` and `folders`" } }),
      parameters: [{ ...flag("archive", "Without a value"), required: true }, inQuery("prefix", "Their folder")],
    },
  ),
  put: operation(
    "putBucketSettings",
    "Change the settings of a bucket",
    { 200: "Changed" },
    { requestBody: { content: { "application/json": { schema: { type: "object" } } } } },
  ),
};

const blob: Readonly<Record<string, object>> = {
  parameters: [inPath("key", key)],
  get: operation("getBlob", "Fetch a blob", {
    200: { description: "The blob", content: bytes },
    206: { description: "A range of it", content: bytes },
    304: "Not modified",
  }),
  head: operation("headBlob", "Fetch the headers of a blob", { 200: "The blob exists", ...headErrors }),
  put: operation(
    "putBlob",
    "Store bytes that have this hash",
    {
      200: { description: "Known already", content: json("StoredBlob") },
      201: { description: "Created", content: json("StoredBlob") },
    },
    upload,
  ),
  delete: operation(
    "deleteBlob",
    "Delete a blob on all nodes, for legal requests",
    { 200: "Deleted, or allowed again" },
    { parameters: [flag("lift", "Allow a deleted blob again")] },
  ),
};

const jsonResponse = {
  200: { description: "The state", content: { "application/json": { schema: { type: "object" } } } },
} as const;
const textResponse = { 200: { description: "What was done", content: { "text/plain": { schema: text } } } } as const;
const linesResponse = {
  200: { description: "One object on each line", content: { "application/x-ndjson": { schema: { type: "object" } } } },
} as const;
const oneBucket = inQuery("bucket", "Only this bucket");
const place = inQuery("place", "Only this BUCKET or BUCKET/PREFIX");
const secret = { secret: text };
const placementChange = { ...secret, table: { type: "object", description: "`table` of an earlier response of GET" } };

const blobList = {
  get: operation(
    "listBlobs",
    "List the blobs that were stored by their hash",
    { 200: { description: "A page. Only `next: null` marks the end", content: json("BlobList") } },
    {
      parameters: [
        inQuery("after", "`next` of the previous page", key),
        inQuery("limit", "The most blobs in a page", { type: "integer", minimum: 1, maximum: 1_000 }),
      ],
    },
  ),
};

const jsonBody = (required: string[], properties: object) => ({
  requestBody: {
    required: true,
    content: { "application/json": { schema: { type: "object", required, properties } } },
  },
});

const cleanUpPaths = {
  [openApiPath("clean-up")]: {
    post: operation(
      "beginCleanUp",
      "Begin a run of the clean-up, before you ask your database which blobs are unused",
      { 200: { description: "All nodes take part", content: json("BegunCleanUp") } },
      jsonBody([], {
        older_than_ms: { ...size, default: CLEAN_UP_DEFAULTS.olderThanMs },
        up_to: { type: "number", minimum: 0, maximum: 1, default: CLEAN_UP_DEFAULTS.upTo },
        list: text,
      }),
    ),
  },
  [openApiPath("clean-up-keep")]: {
    post: operation(
      "keepBlobs",
      "Withdraw the marks of blobs that are in use",
      { 200: { description: "Their marks count no more", content: json("KeptBlobs") } },
      jsonBody(["keys"], { keys: { type: "array", items: key, maxItems: 1_000 } }),
    ),
  },
  [openApiPath("clean-up-delete")]: {
    post: operation(
      "deleteUnusedBlobs",
      "Mark unused blobs, and delete those that have been marked and unused for `older_than_ms`",
      { 200: { description: "What has happened to each blob", content: json("CleanUpResult") } },
      jsonBody(["run", "keys"], {
        run: text,
        keys: { type: "array", items: key, maxItems: 1_000 },
        list_age_ms: size,
        dry_run: { type: "boolean" },
      }),
    ),
  },
};

const namedBlob = {
  parameters: [inPath("key", key), inPath("name")],
  get: operation("getNamedBlob", "Fetch a blob with the type of a file name, unless that type can run a script", {
    200: { description: "The blob", content: bytes },
    206: { description: "A range of it", content: bytes },
    304: "Not modified",
  }),
};

const blobLink = {
  parameters: [inPath("key", key)],
  get: operation(
    "shareBlob",
    "Make a link with which anybody can read a blob for some time",
    { 200: { description: "The link", content: json("SharedLink") } },
    {
      parameters: [
        inQuery("for", "How long the link is valid: `7d` by default, and at most `365d`"),
        inQuery("name", "A file name such as `photo.png`, from which the download gets its type"),
      ],
    },
  ),
};

const backupPaths = {
  [openApiPath("backup")]: {
    get: operation(
      "listForBackup",
      "List all objects and settings, or with `blobs` all blob hashes, for `cask backup`",
      linesResponse,
      {
        parameters: [
          { ...inQuery("blobs", "Without a value"), allowEmptyValue: true },
          {
            ...inQuery("versions", "Without a value: also list noncurrent versions and delete markers"),
            allowEmptyValue: true,
          },
          { ...inQuery("position", "Without a value: begin with the position of this listing"), allowEmptyValue: true },
          inQuery("since", "A position, as JSON: list only the object keys that have changed after it, or answer 410"),
        ],
      },
    ),
    post: operation(
      "restoreFromBackup",
      "Restore an object or the settings of a bucket, for `cask restore`",
      jsonResponse,
      upload,
    ),
  },
  [openApiPath("backup-content")]: {
    parameters: [
      inPath("key", key),
      inQuery("size", "Bytes before the footer", size),
      inQuery("blob", "All bytes", size),
    ],
    get: operation("getBackupContent", "Fetch a part of an object, or without sizes a blob, for `cask backup`", {
      200: { description: "The bytes without the footer", content: bytes },
    }),
    put: operation("restoreBlob", "Restore a blob by its hash, for `cask restore`", jsonResponse, upload),
  },
  [openApiPath("import")]: {
    post: operation("importStep", "Carry out one step of `cask import`", jsonResponse, upload),
  },
  [openApiPath("files-lost")]: {
    get: operation("listLost", "List objects and blobs whose bytes no node has", linesResponse),
  },
  [openApiPath("blobs-missing")]: {
    post: operation(
      "reportMissingBlobs",
      "Report saved blobs that no node lists, for `cask backup`",
      jsonResponse,
      upload,
    ),
  },
  [openApiPath("verify")]: {
    parameters: [place],
    get: operation(
      "verify",
      "Read all versions and blobs, and list the damaged ones, for `cask verify`",
      linesResponse,
    ),
  },
  [openApiPath("encryption")]: {
    parameters: [place],
    post: operation("reencrypt", "Give objects the newest master key, for `cask encrypt`", linesResponse),
  },
  [openApiPath("backup-state")]: {
    get: operation("getBackupState", "Show the time and the volumes of the cluster, for `cask backup`", jsonResponse),
    post: operation(
      "reportBackupState",
      "Note that a backup runs or has ended, for `cask backup`",
      jsonResponse,
      upload,
    ),
  },
};

const newKey = {
  ...secret,
  name: text,
  right: { enum: GRANTED_RIGHTS },
  buckets: {
    ...text,
    description: "`*`, `BUCKET` or `BUCKET/PREFIX/`, each optionally with `:RIGHT`, separated by commas",
  },
  only: { enum: PURPOSES, description: "In place of buckets and policies: the key is for nothing else" },
  for: { ...text, description: "When the key expires, such as `90d`" },
  policies: text,
  key_secret: { ...text, description: "The secret of the key. By default a random one" },
};
const keyPaths = {
  [openApiPath("keys")]: {
    get: operation("listAccessKeys", "List access keys, without their secrets", jsonResponse, {
      parameters: [inQuery("name", "Show only this access key")],
    }),
    post: operation("addAccessKey", "Add an access key", { 201: "The key with its secret" }, form(newKey)),
  },
  [openApiPath("change-key")]: {
    post: operation(
      "changeAccessKey",
      "Change the policies or the status of an access key",
      jsonResponse,
      form({ ...secret, name: text, change: { enum: ["attach", "detach", "enable", "disable"] }, policies: text }),
    ),
  },
  [openApiPath("key-can")]: {
    get: operation("checkPermission", "Show which statement decides a request", jsonResponse, {
      parameters: [
        inQuery("name", "An access key"),
        inQuery("action", "Such as s3:GetObject"),
        inQuery("place", "BUCKET or BUCKET/NAME"),
        inQuery("tls", "false: over plain HTTP"),
      ],
    }),
  },
  [openApiPath("policies")]: {
    get: operation("listPolicies", "List the policies", jsonResponse),
    post: operation(
      "putPolicy",
      "Add or replace a policy",
      jsonResponse,
      form({ ...secret, name: text, policy: text }),
    ),
  },
  [openApiPath("remove-policy")]: {
    post: operation("removePolicy", "Remove a policy", jsonResponse, form({ ...secret, name: text })),
  },
  [openApiPath("remove-key")]: {
    post: operation("removeAccessKey", "Remove an access key", jsonResponse, form({ ...secret, name: text })),
  },
};

const operatorPaths = {
  [openApiPath("status")]: {
    get: operation(
      "getStatus",
      "Show the node and the cluster",
      { 200: { description: "The state", content: json("Status") } },
      {
        parameters: [
          flag("notices", "Also ask all nodes for their health"),
          inQuery("waited_ms", "With `notices`: `recovering` ignores the uploads of this many milliseconds", size),
        ],
      },
    ),
  },
  [openApiPath("usage")]: {
    get: operation("getUsage", "Count the objects, history and blobs, for `cask du`", linesResponse, {
      parameters: [place],
    }),
  },
  [openApiPath("metrics")]: { get: operation("getMetrics", "Show metrics for Prometheus", textResponse) },
  [openApiPath("healthz")]: { get: operation("checkHealth", "Check that the process runs", textResponse) },
  [openApiPath("readyz")]: {
    get: operation("checkReadiness", "Check that the node is ready for requests", {
      ...textResponse,
      503: { ...textResponse[200], description: "Why it is not" },
    }),
  },
  [openApiPath("join")]: {
    post: operation("joinCluster", "Join another cluster", textResponse, form({ ...secret, url: text })),
  },
  [openApiPath("forget")]: {
    post: operation("removeNode", "Remove a dead node permanently", textResponse, form({ ...secret, uuid: text })),
  },
  [openApiPath("webhooks")]: {
    get: operation("listWebhooks", "Show the backlog and the last error of each webhook", {
      200: "The targets and their queues",
    }),
    post: operation(
      "operateWebhook",
      "Test a webhook, skip events, or replay them",
      { 200: "What was done" },
      form({
        ...secret,
        action: { ...text, enum: ["test", "skip", "replay"] },
        target: text,
        bucket: text,
        since: text,
      }),
    ),
  },
  [openApiPath("drain")]: {
    post: operation(
      "drainNode",
      "Move all replicas to other nodes",
      textResponse,
      form({ ...secret, cancel: text, waited_ms: text, node: text }),
    ),
  },
  [openApiPath("retire")]: {
    post: operation(
      "retireMachine",
      "Drain or remove all nodes of a machine",
      textResponse,
      form({ ...secret, machine: text, force: text, waited_ms: text }),
    ),
  },
  [openApiPath("placement")]: {
    get: operation(
      "getPlacement",
      "Show which nodes have which part of the blobs, and what the next table would move",
      jsonResponse,
    ),
    post: operation("changePlacement", "Make the next placement table, or use a given one", textResponse, {
      requestBody: { content: { "application/json": { schema: { type: "object", properties: placementChange } } } },
    }),
  },
  [openApiPath("files-found")]: {
    get: operation("listOrphans", "List objects whose metadata was lost", linesResponse, { parameters: [oneBucket] }),
    post: operation(
      "restoreOrphans",
      "Restore objects whose metadata was lost",
      linesResponse,
      form({ ...secret, bucket: text }),
    ),
    delete: operation("discardOrphans", "Discard interrupted uploads", linesResponse, {
      parameters: [{ ...inQuery("ids", "Ids from GET, separated by commas"), required: true }, oneBucket],
    }),
  },
  [openApiPath("workers")]: {
    parameters: [inPath("name"), inPath("action", { type: "string", enum: ["pause", "resume"] })],
    post: operation("switchWorker", "Pause or resume background work", textResponse, form({ ...secret, node: text })),
  },
};

/** The response of `GET /openapi.json`, for the routes of clients and operators. */
export function openApi(version: string) {
  return {
    openapi: "3.1.0",
    info: {
      title: "cask",
      version,
      description: "An S3-compatible, content-addressed object store.",
      license: { name: "MIT" },
    },
    security: [{}, { token: [] }, { password: [] }],
    paths: {
      [openApiPath("root")]: {
        post: operation(
          "storeBlob",
          "Store bytes under their hash",
          { 200: { description: "Stored", content: json("StoredBlob") } },
          upload,
        ),
      },
      [openApiPath("file")]: blob,
      [openApiPath("copies")]: {
        parameters: [inPath("key", key)],
        get: operation("listReplicas", "List the replicas of a blob", jsonResponse),
      },
      [`${openApiPath("file")}/{name}`]: namedBlob,
      [openApiPath("share")]: blobLink,
      [openApiPath("blobs")]: blobList,
      ...cleanUpPaths,
      [openApiPath("buckets")]: {
        get: operation("listBuckets", "List buckets", {
          200: { description: "All buckets that the request may read", content: json("Buckets") },
        }),
        post: operation("createBucket", "Create a bucket", { 303: "It exists" }, form({ bucket: text })),
        delete: operation(
          "purgeDeleted",
          "Remove the bytes of deleted objects from all nodes now",
          { 200: "The number of nodes that know it" },
          {
            parameters: [
              { ...inQuery("deleted", "Without a value"), required: true, allowEmptyValue: true },
              inQuery("place", "Only this blob hash, `bucket/key` or `bucket/prefix/`"),
            ],
          },
        ),
      },
      [openApiPath("bucket")]: bucket,
      [openApiPath("files")]: object,
      [openApiPath("cache")]: {
        parameters: [inPath("name")],
        get: operation("getCacheEntry", "Fetch an entry of a build cache", {
          200: { description: "The entry", content: bytes },
        }),
        put: operation("putCacheEntry", "Store an entry of a build cache", { 200: "Stored" }, upload),
        delete: operation("deleteCacheEntry", "Delete an entry of a build cache", { 204: "Deleted" }),
      },
      ...operatorPaths,
      ...backupPaths,
      ...keyPaths,
    },
    components: {
      schemas: SCHEMAS,
      securitySchemes: { token: { type: "http", scheme: "bearer" }, password: { type: "http", scheme: "basic" } },
    },
  };
}
