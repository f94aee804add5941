import * as v from "valibot";
import { count, integer, listOf, type Parsed, parserOf, text } from "../core/json.ts";
import type { Json } from "./protocol.ts";
import { VERSION_RECORD, vector } from "./replication-protocol.ts";

/**
 * Questions about names, for both sides. A node whose own list is incomplete or out of date asks
 * another one.
 */

export const NAMES_MAX_COUNT = 1_001;

const NAMES_QUERY = v.object({
  /** The node that asks, and the changes that it has. So it need not be asked whether it knows more. */
  member: text,
  seen: vector,
  /** False if its list is only out of date: it still has every change that it has confirmed. */
  lacksNames: v.fallback(v.boolean(), true),
  /** `file`: what one name shows. `deleted`: files that can be restored. */
  kind: v.picklist(["file", "list", "deleted"]),
  bucket: text,
  /** The name, or the beginning of the names to list. */
  prefix: text,
  delimiter: text,
  from: text,
  limit: count(1, NAMES_MAX_COUNT),
});

export type MetadataQuery = Parsed<typeof NAMES_QUERY>;

const NAMED_FILE = v.object({
  id: text,
  bucket: text,
  name: text,
  changedMs: integer,
  expiresMs: v.nullable(integer),
  sizeBytes: integer,
  /** JSON of ObjectDetails. */
  details: text,
});

export type NamedFile = Parsed<typeof NAMED_FILE>;

const NAMES_ANSWER = v.object({
  files: listOf(NAMED_FILE, NAMES_MAX_COUNT),
  folders: v.array(text),
  next: v.nullable(text),
  last: text,
});

export type MetadataAnswer = Parsed<typeof NAMES_ANSWER>;

/** A file may have 8 KiB of metadata. */
export const NAMES_ANSWER_MAX_BYTES = 16 * 2 ** 20;

/** A name in the order of all lists. */
export type Place = Parsed<typeof place>;

const place = v.object({ bucket: text, name: text });

const NAMES_COMPARISON = v.object({
  /** The names after this one, up to `until`, or to the end of the list. */
  after: place,
  until: v.nullable(place),
  digest: text,
});

export type MetadataComparison = Parsed<typeof NAMES_COMPARISON>;

/** An answer with so many versions may lack the rest. */
export const COMPARED_MAX_COUNT = 2_000;

const malformed = (field: string) => `names: ${field} is malformed`;

export const parseMetadataComparison = parserOf(NAMES_COMPARISON, malformed);
export const parseMetadataQuery = parserOf(NAMES_QUERY, malformed);
export const parseMetadataAnswer = parserOf(NAMES_ANSWER, malformed);

const COMPARED = v.object({ versions: v.nullable(listOf(VERSION_RECORD, COMPARED_MAX_COUNT)) });
export const parseCompared = (json: Json) => parserOf(COMPARED, malformed)(json).versions;
