import * as v from "valibot";
import { count, integer, listOf, type Parsed, parserOf, text } from "../../../core/json.ts";
import type { Json } from "../../../dht/peer/protocol.ts";
import { VERSION_RECORD, vector } from "./replication-protocol.ts";

/** The queries that a node sends to a peer while its own metadata is incomplete or out of date. */

export const LISTED_MAX_COUNT = 1_001;

const METADATA_QUERY = v.object({
  /** The requester and its version vector, which saves the peer from asking it for newer changes. */
  member: text,
  seen: vector,
  /** False if the requester is merely behind: it still has every change that it has confirmed. */
  lacksNames: v.fallback(v.boolean(), true),
  /** `file`: one object's current version. `deleted`: objects that can be restored. */
  kind: v.picklist(["file", "list", "deleted"]),
  bucket: text,
  /** The object key, or the prefix to list. */
  prefix: text,
  delimiter: text,
  from: text,
  limit: count(1, LISTED_MAX_COUNT),
});

export type MetadataQuery = Parsed<typeof METADATA_QUERY>;

const LISTED_OBJECT = v.object({
  id: text,
  bucket: text,
  name: text,
  changedMs: integer,
  expiresMs: v.nullable(integer),
  sizeBytes: integer,
  /** JSON of `StoredDetails`. */
  details: text,
});

const METADATA_ANSWER = v.object({
  files: listOf(LISTED_OBJECT, LISTED_MAX_COUNT),
  folders: v.array(text),
  next: v.nullable(text),
  last: text,
});

export type MetadataAnswer = Parsed<typeof METADATA_ANSWER>;

/** An object may have 8 KiB of metadata. */
export const METADATA_ANSWER_MAX_BYTES = 16 * 2 ** 20;

/** A bucket and an object key. Locations sort by bucket, then by key. */
export type ObjectLocation = Parsed<typeof location>;

const location = v.object({ bucket: text, name: text });

const METADATA_COMPARISON = v.object({
  /** The range starts after this position. It ends at `until`, or at the last object. */
  after: location,
  until: v.nullable(location),
  digest: text,
});

export type MetadataComparison = Parsed<typeof METADATA_COMPARISON>;

/** An answer with this many versions may be truncated. */
export const COMPARED_MAX_COUNT = 2_000;

const malformed = (field: string) => `metadata: ${field} is malformed`;

export const parseMetadataComparison = parserOf(METADATA_COMPARISON, malformed);
export const parseMetadataQuery = parserOf(METADATA_QUERY, malformed);
export const parseMetadataAnswer = parserOf(METADATA_ANSWER, malformed);

const COMPARED = v.object({ versions: v.nullable(listOf(VERSION_RECORD, COMPARED_MAX_COUNT)) });
export const parseCompared = (json: Json) => parserOf(COMPARED, malformed)(json).versions;

/** The query for the current version of one object. */
export function questionAbout({ bucket, name }: ObjectLocation) {
  return { kind: "file", bucket, prefix: name, delimiter: "", from: "", limit: 1 } as const;
}

/** How long a node waits for the answer to a `MetadataQuery`. */
export const ANSWER_TIMEOUT_MS = 2_000;
