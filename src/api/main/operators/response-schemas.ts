import * as v from "valibot";
import { text } from "../../../core/json.ts";
import { STATUS_OF_CODE } from "../../http/transfer/responses.ts";

const size = v.pipe(v.number(), v.integer(), v.minValue(0));
const limit = v.optional(v.nullable(v.pipe(v.number(), v.integer())));
const time = v.pipe(text, v.isoTimestamp());
const sha1 = v.pipe(text, v.regex(/^[0-9a-f]{40}$/));
const key = v.pipe(text, v.regex(/^sha1:[0-9a-f]{40}$/));
const files = v.array(v.strictObject({ name: text, size, sha1: text, modified: time, expires: v.exactOptional(time) }));
const version = v.looseObject({
  name: text,
  version_id: text,
  since: time,
  size: v.exactOptional(size),
  deleted: v.exactOptional(v.boolean()),
});
const settings = { bucket: text, ttl: limit, max_bytes: limit, quota_bytes: limit, keep: limit };

const node = {
  uuid: text,
  base_url: text,
  version: text,
  zone: v.nullable(text),
  writeable: v.boolean(),
  incomplete: v.boolean(),
  free_bytes: v.nullable(v.number()),
};

const status = v.looseObject({
  node: v.looseObject({ ...node, started: time, joined: v.boolean(), read_only_because: v.nullable(text) }),
  members: v.array(v.looseObject({ ...node, state: text })),
  replication: v.looseObject({ wanted: size, needed: size, max: size }),
  workers: v.array(v.looseObject({ name: text, state: text, failures: size, lastError: v.nullable(text) })),
  notices: v.exactOptional(v.array(v.looseObject({ level: text, text, nodes: v.array(text) }))),
  recovering: v.exactOptional(v.array(text)),
  machines: v.exactOptional(
    v.array(
      v.looseObject({
        id: text,
        nodes: v.array(text),
        may_stop: v.boolean(),
        may_lose_data: v.boolean(),
        effect: text,
      }),
    ),
  ),
});

/** What the routes for clients return. */
export const RESPONSES = {
  StoredBlob: v.pipe(
    v.strictObject({ key, success: v.literal(true), copies: size, wanted: size }),
    v.description("`copies`: durable replicas. `wanted`: replicas that the cluster will have."),
  ),
  BlobList: v.pipe(
    v.strictObject({ blobs: v.array(v.strictObject({ key, size })), next: v.nullable(key) }),
    v.description(
      "`next`: the value of `after` for the next page. A page before the last may be short, or even empty.",
    ),
  ),
  BegunCleanUp: v.strictObject({ run: v.string() }),
  KeptBlobs: v.strictObject({ has_marks: v.boolean() }),
  CleanUpResult: v.pipe(
    v.strictObject({
      deleted: v.array(key),
      kept: v.array(
        v.strictObject({
          key,
          reason: v.picklist(["marked", "read", "recent", "used", "object", "unreadable"]),
          due: v.optional(time),
        }),
      ),
    }),
    v.description(
      "`deleted`: the blobs that are not stored any more, or that a dry run would delete. " +
        "`due`: a list that is made after this time can delete the marked blob.",
    ),
  ),
  SharedLink: v.pipe(
    v.strictObject({ path: text, expires: v.nullable(time) }),
    v.description(
      "`path`: the path and query, which every node accepts. `expires` is null if no access key is needed.",
    ),
  ),
  StoredFile: v.pipe(
    v.strictObject({ bucket: text, name: text, size, sha1: v.pipe(text, v.regex(/^([0-9a-f]{40})?$/)) }),
    v.description("`sha1` is empty for a multipart object."),
  ),
  BegunUpload: v.strictObject({ upload: text }),
  StoredPart: v.strictObject({ sha1 }),
  Files: v.pipe(
    v.strictObject({
      ...settings,
      files,
      replaced: v.exactOptional(v.array(version)),
      folders: v.array(text),
      next: v.nullable(text),
    }),
    v.description(
      "`next`: the value of `after` for the next page. `sha1` is empty after a multipart upload. A node that is out of date leaves out the settings.",
    ),
  ),
  Versions: v.pipe(
    v.looseObject({
      bucket: text,
      now: time,
      files: v.array(version),
      folders: v.array(text),
      next: v.nullable(text),
      next_version: v.exactOptional(text),
      made_public: v.exactOptional(v.array(text)),
    }),
    v.description("The response to `versions` or `as_of`."),
  ),
  OtherListing: v.pipe(v.looseObject({}), v.description("The response to `events` or `share`.")),
  Status: v.pipe(status, v.description("The main fields. `notices`, `recovering` and `machines` need `?notices`.")),
  Buckets: v.strictObject({ buckets: v.array(text) }),
  Error: v.object({ error: v.object({ code: v.picklist(Object.keys(STATUS_OF_CODE)), message: text }) }),
};
