import { setImmediate as turn } from "node:timers/promises";
import type { XMLParser } from "fast-xml-parser";
import { KIB } from "../../core/limits.ts";
import { late } from "../../core/runtime/late.ts";
import { escapeHtml } from "../http/html.ts";
import { notImplemented, S3Error } from "./errors.ts";

const xmlLibrary = late<typeof import("fast-xml-parser")>("fast-xml-parser");

/** A value of an XML element: text, elements, or a list that repeats the element. */
export type XmlValue = string | number | boolean | null | RenderedXml | XmlElements | readonly XmlValue[];

/** Elements that are XML already. */
export class RenderedXml {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Child elements by name. A name may be followed by attributes. */
export interface XmlElements {
  readonly [name: string]: XmlValue | undefined;
}

const NAMESPACE = "http://s3.amazonaws.com/doc/2006-03-01/";

/** Renders a document. Undefined elements are left out. */
export function xmlOf(root: string, elements: XmlElements): string {
  return `<?xml version="1.0" encoding="UTF-8"?>\n<${root} xmlns="${NAMESPACE}">${children(elements)}</${root}>`;
}

/** Renders child elements. Lists have thousands of elements, so this avoids arrays. */
export function children(elements: XmlElements): string {
  let text = "";
  for (const name in elements) {
    const value = elements[name];
    if (value !== undefined) text += element(name, value);
  }
  return text;
}

function element(name: string, value: XmlValue): string {
  if (value instanceof RenderedXml) return value.text;
  if (Array.isArray(value)) return value.reduce((text: string, each: XmlValue) => text + element(name, each), "");
  const inner =
    typeof value === "object" && value !== null ? children(value as XmlElements) : escaped(String(value ?? ""));
  return `<${name}>${inner}</${name.includes(" ") ? name.split(" ", 1)[0] : name}>`;
}

/** Parsers change white space that is not escaped, and that of minio-js decodes only named entities. */
export function escaped(text: string): string {
  if (!/[&<>"'\t\n\r]/.test(text)) return text;
  return escapeHtml(text)
    .replaceAll("&#39;", "&apos;")
    .replaceAll(/[\t\n\r]/g, (white) => `&#${white.charCodeAt(0)};`);
}

let parser: XMLParser | undefined;

const PARSER_OPTIONS = {
  parseTagValue: false,
  ignoreAttributes: true,
  trimValues: false,
  removeNSPrefix: true,
  ignorePiTags: true,
  htmlEntities: true, // also decodes &#34;, which clients in Go send for a quote
};

/** Returns the content of the root element. Throws MalformedXML. */
export function parseXml(given: string, root: string): Readonly<Record<string, unknown>> {
  const text = plain(given);
  parser ??= new (xmlLibrary().XMLParser)(PARSER_OPTIONS);
  let parsed: unknown;
  try {
    parsed = parser.parse(text, true)[root];
  } catch (_invalid) {
    throw malformed();
  }
  if (typeof parsed === "object" && parsed !== null) return parsed as Record<string, unknown>;
  if (typeof parsed === "string" && parsed.trim() === "") return {};
  throw malformed();
}

/** Some SDKs name the root element after their own type. MinIO accepts these names. */
const OTHER_ROOTS: Readonly<Record<string, RegExp>> = {
  CompleteMultipartUpload: /./,
  Delete: /./,
  LegalHold: /^ObjectLockLegalHold$/,
  LifecycleConfiguration: /^BucketLifecycleConfiguration$/,
};

/** Returns the name of the document's root element if it may stand for `usual`, and otherwise `usual`. */
export function acceptedRoot(text: string, usual: string): string {
  const [, given = ""] = /<(?:[\w.-]+:)?([\w.-]+)/.exec(plain(text)) ?? [];
  return OTHER_ROOTS[usual]?.test(given) ? given : usual;
}

/** The pattern also matches an unterminated comment or CDATA section. Otherwise a search would take quadratic time. */
const COMMENT_OR_CDATA = /<!--.*?(-->|$)|<!\[CDATA\[(.*?)(\]\]>|$)|<!/gs;

/** Returns the same document without comments and CDATA, so that each `<` begins a tag. */
function plain(text: string): string {
  return text.replaceAll(COMMENT_OR_CDATA, (_all, commentEnd?: string, data?: string, dataEnd?: string) => {
    // Also refuses declarations of entities, which could make a short text very long.
    if (!commentEnd && !dataEnd) throw malformed();
    return escapeHtml(data ?? "");
  });
}

/** Longer documents are parsed in steps, so that they don't block the event loop. */
const STEP_CHARS = 8_192;

/** The parser needs up to 60 bytes for each character that it gets at once. */
export const ELEMENT_MAX_CHARS = 256 * KIB;

/** No document has nearly so many kinds of children, and each kind takes far more memory than its text. */
const CHILD_NAMES_MAX_COUNT = 100;

/** Like `parseXml`, for a document of any length. Each child of its root may have ELEMENT_MAX_CHARS. */
export async function parseLongXml(given: string, root: string): Promise<ReturnType<typeof parseXml>> {
  if (given.length <= STEP_CHARS) return parseXml(given, root);
  const { steps, rest } = piecesOf(plain(given));
  const occurrences = new Map<string, unknown[]>();
  const add = (piece: string, rootOfPiece: string) => {
    for (const [name, value] of Object.entries(parsePiece(piece, rootOfPiece))) {
      const known = occurrences.get(name) ?? [];
      for (const each of Array.isArray(value) ? value : [value]) known.push(each);
      occurrences.set(name, known);
      if (occurrences.size > CHILD_NAMES_MAX_COUNT) throw malformed();
    }
  };
  for (const step of steps) {
    add(`<step>${step}</step>`, "step");
    await turn();
  }
  add(rest, root);
  return Object.fromEntries([...occurrences].map(([name, values]) => [name, values.length === 1 ? values[0] : values]));
}

function parsePiece(piece: string, root: string): ReturnType<typeof parseXml> {
  if (piece.length <= STEP_CHARS + ELEMENT_MAX_CHARS) return parseXml(piece, root);
  throw new S3Error(400, "MalformedXML", `an element may have at most ${ELEMENT_MAX_CHARS} characters`);
}

/**
 * Cuts a plain document between the children of its root, and drops the white space there. `rest` is the root element
 * with its last children. If the document is malformed, so is one of the pieces.
 */
function piecesOf(text: string): { readonly steps: string[]; readonly rest: string } {
  const steps: string[] = [];
  let opening = "";
  let step = "";
  let taken = 0;
  let depth = 0;
  for (const { 0: tag, index } of text.matchAll(/<[^<>]*>/g)) {
    if (tag.startsWith("<?")) continue;
    if (tag.startsWith("</")) depth--;
    else if (!tag.endsWith("/>")) depth++;
    if (depth <= 0) break;
    if (depth > 1) continue;
    const piece = text.slice(taken, index + tag.length).trimStart();
    taken = index + tag.length;
    if (opening === "") opening = piece;
    else step += piece;
    if (step.length < STEP_CHARS) continue;
    steps.push(step);
    step = "";
  }
  return { steps, rest: opening + step + text.slice(taken).trim() };
}

/** Returns the occurrences of an element that may be missing or repeated. */
export function listOf(value: unknown): readonly Readonly<Record<string, unknown>>[] {
  if (value === undefined) return [];
  const list = Array.isArray(value) ? value : [value];
  if (list.every((each) => typeof each === "object" && each !== null)) return list;
  throw malformed();
}

/** Throws NotImplemented for an unknown element, because ignoring it would change the request's meaning. */
export function checkElements(parent: Readonly<Record<string, unknown>>, known: readonly string[]): void {
  const other = Object.keys(parent).find((name) => name !== "#text" && !known.includes(name));
  if (other !== undefined) throw notImplemented(`the element ${other}`);
}

/** The content of an element that may be missing or empty, but not repeated. */
export function elementsIn(value: unknown, known: readonly string[]): Readonly<Record<string, unknown>> {
  const [elements = {}, ...more] = listOf(typeof value === "string" && value.trim() === "" ? undefined : value);
  if (more.length > 0 || String(elements["#text"] ?? "").trim() !== "") throw malformed();
  checkElements(elements, known);
  return elements;
}

export function textIn(value: unknown): string | undefined {
  if (value === undefined || typeof value === "string") return value;
  throw malformed();
}

export function malformed(): S3Error {
  return new S3Error(400, "MalformedXML");
}

/** S3 has no code of its own for a list that is too long. `what`: its items, such as "rules". */
export function checkCount({ length }: readonly unknown[], maxCount: number, what: string): void {
  if (length <= maxCount) return;
  throw new S3Error(400, "MalformedXML", `at most ${maxCount} ${what} are allowed, not ${length}`);
}
