import { CaskError } from "../core/errors.ts";
import { number, parseVersion, text, type VersionRecord, vector } from "./directory-protocol.ts";
import { fieldsOf, type Json, type Parsed, parseFields } from "./protocol.ts";

/**
 * Questions about names, for both sides. A node whose own list is incomplete or out of date asks
 * another one.
 */

const NAMES_QUERY = {
  /** The node that asks, and the changes that it has. So it need not be asked whether it knows more. */
  member: text,
  seen: vector,
  /** False if its list is only out of date: it still has every change that it has confirmed. */
  lacksNames: (json: Json) => json["lacksNames"] !== false,
  /** `file`: what one name shows. `deleted`: files that can be restored. */
  kind: (json: Json) =>
    (["file", "list", "deleted"] as const).find((each) => each === json["kind"]) ?? malformed("kind"),
  bucket: text,
  /** The name, or the beginning of the names to list. */
  prefix: text,
  delimiter: text,
  from: text,
  limit: number,
};

export type NamesQuery = Parsed<typeof NAMES_QUERY>;

const NAMED_FILE = {
  id: text,
  bucket: text,
  name: text,
  changedMs: number,
  expiresMs: (json: Json, name: string) => (json[name] === null ? null : number(json, name)),
  sizeBytes: number,
  /** JSON of FileDetails. */
  details: text,
};

export type NamedFile = Parsed<typeof NAMED_FILE>;

export interface NamesAnswer {
  readonly files: readonly NamedFile[];
  readonly folders: readonly string[];
  readonly next: string | null;
  readonly last: string;
}

export const NAMES_MAX_COUNT = 1_001;

/** A file may have 8 KiB of metadata. */
export const NAMES_ANSWER_MAX_BYTES = 16 * 2 ** 20;

/** A name in the order of all lists. */
export interface Place {
  readonly bucket: string;
  readonly name: string;
}

const place = (json: Json, name: string): Place => parseFields(fieldsOf(json[name]), { bucket: text, name: text });

const NAMES_COMPARISON = {
  /** The names after this one, up to `until`, or to the end of the list. */
  after: place,
  until: (json: Json, name: string) => (json[name] === null ? null : place(json, name)),
  digest: text,
};

export type NamesComparison = Parsed<typeof NAMES_COMPARISON>;

/** An answer with so many versions may lack the rest. */
export const COMPARED_MAX_COUNT = 2_000;

export function parseNamesComparison(json: Json): NamesComparison {
  return parseFields(json, NAMES_COMPARISON);
}

export function parseCompared({ versions }: Json): readonly VersionRecord[] | null {
  if (versions === null) return null;
  if (!Array.isArray(versions) || versions.length > COMPARED_MAX_COUNT) return malformed("versions");
  return versions.map(parseVersion);
}

export function parseNamesQuery(json: Json): NamesQuery {
  const query = parseFields(json, NAMES_QUERY);
  return query.limit >= 1 && query.limit <= NAMES_MAX_COUNT ? query : malformed("limit");
}

export function parseNamesAnswer({ files, folders, next, last }: Json): NamesAnswer {
  if (!Array.isArray(files) || files.length > NAMES_MAX_COUNT) return malformed("files");
  if (!Array.isArray(folders) || !folders.every((each) => typeof each === "string")) return malformed("folders");
  return {
    files: files.map((file: unknown) => parseFields(fieldsOf(file), NAMED_FILE)),
    folders,
    next: next === null ? null : text({ next }, "next"),
    last: text({ last }, "last"),
  };
}

function malformed(what: string): never {
  throw new CaskError("BAD_REQUEST", `names: ${what} is malformed`);
}
