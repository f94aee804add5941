import * as v from "valibot";
import { text } from "../../core/json.ts";
import { STATUS_OF_CODE } from "../../http/transfer/responses.ts";

const size = v.pipe(v.number(), v.integer(), v.minValue(0));
const limit = v.optional(v.nullable(v.pipe(v.number(), v.integer())));
const time = v.pipe(text, v.isoTimestamp());
const sha1 = v.pipe(text, v.regex(/^[0-9a-f]{40}$/));
const key = v.pipe(text, v.regex(/^sha1:[0-9a-f]{40}$/));
const files = v.array(v.strictObject({ name: text, size, sha1: text, modified: time, expires: v.exactOptional(time) }));
const settings = { bucket: text, ttl: limit, max_bytes: limit, quota_bytes: limit };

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
  StoredFile: v.pipe(
    v.strictObject({ bucket: text, name: text, size, sha1: v.union([sha1, v.literal("")]) }),
    v.description("`sha1` is empty for a multipart object."),
  ),
  Files: v.pipe(
    v.strictObject({ ...settings, files, folders: v.array(text), next: v.nullable(text) }),
    v.description(
      "`next`: the value of `after` for the next page. `sha1` is empty after a multipart upload. A node that is out of date leaves out the settings.",
    ),
  ),
  Buckets: v.strictObject({ buckets: v.array(text) }),
  Error: v.object({ error: v.object({ code: v.picklist(Object.keys(STATUS_OF_CODE)), message: text }) }),
};
