/** Lists the objects of a bucket with their versions. Servers sort keys differently, so nothing relies on their order. */

import { IMPORTED_VERSIONS_MAX_COUNT } from "../../metadata/store/versions/imported.ts";
import type { Attributes, VersionIdentity } from "../../protocol/import.ts";
import { listOf, parseXml, textIn } from "../../s3/xml.ts";
import { lockIn, tagsIn } from "../../takeover/headers.ts";
import { childOf, type Source } from "./server.ts";
import type { SourceBucket } from "./settings.ts";

export interface ListedVersion extends VersionIdentity {
  readonly isLatest: boolean;
  /** Only MinIO lists tags and locks. Other servers must be asked for each version. */
  readonly attributes: Attributes | undefined;
}

export interface ListedObject {
  readonly name: string;
  /** The latest first. */
  readonly versions: readonly ListedVersion[];
}

type Query = Readonly<Record<string, string>>;
type Element = Readonly<Record<string, unknown>>;

interface Page {
  readonly versions: readonly ListedVersion[];
  readonly next: Query | null;
}

/** These elements would take most of the time to parse, and MinIO makes invalid ones of some metadata names. */
const UNUSED_ELEMENTS = /<(Owner|StorageClass|content-type|x-amz-meta-[^<>]*)>.*?<\/\1>/gis;

/** Yields pages of whole objects. Throws unless the server confirms the end of the listing. */
export async function* listObjects(source: Source, bucket: SourceBucket, prefix = ""): AsyncGenerator<ListedObject[]> {
  const pending = new Map<string, Map<string, ListedVersion>>();
  let position: Query | null = {};
  while (position) {
    const { versions, next }: Page = await readPage(source, bucket, { ...position, prefix });
    if (JSON.stringify(next) === JSON.stringify(position)) throw new Error("the source repeats a page of its listing");
    position = next;
    for (const version of versions) {
      const ofObject = pending.get(version.name) ?? new Map();
      // One version beyond the limit is enough to refuse the object.
      if (ofObject.size <= IMPORTED_VERSIONS_MAX_COUNT) ofObject.set(version.versionId, version);
      pending.set(version.name, ofObject);
    }
    const names = [...pending.keys()];
    const marker = next?.["key-marker"];
    const unfinished = marker === undefined || pending.has(marker) ? marker : names.at(-1);
    const objects: ListedObject[] = [];
    for (const [name, ofObject] of pending) {
      if (name === unfinished) continue;
      objects.push({ name, versions: latestFirst([...ofObject.values()]) });
      pending.delete(name);
    }
    yield objects;
  }
}

/** Lists one object again. It has no versions if it was deleted. */
export async function listAgain(source: Source, bucket: SourceBucket, name: string): Promise<ListedObject> {
  for await (const objects of listObjects(source, bucket, name)) {
    if (objects.length > 0) return objects.find((object) => object.name === name) ?? { name, versions: [] };
  }
  return { name, versions: [] };
}

/**
 * Some servers list delete markers apart, and SeaweedFS may call two versions the latest. Versions with the same time
 * keep the order of the listing.
 */
function latestFirst(versions: readonly ListedVersion[]): ListedVersion[] {
  const sorted = versions.toSorted((a, b) => b.modifiedMs - a.modifiedMs);
  const latest = sorted.find(({ isLatest }) => isLatest);
  if (!latest) return sorted;
  const others = sorted.filter((version) => version !== latest);
  return [latest, ...others.map((version) => ({ ...version, isLatest: false }))];
}

async function readPage(source: Source, bucket: SourceBucket, position: Query): Promise<Page> {
  const { keyDecoder } = source;
  const { page, entries, keys } = await fetchPage(source, bucket, position);
  await keyDecoder.learn(keys, async (prefix) => (await fetchPage(source, bucket, { prefix, "max-keys": "10" })).keys);
  const decode = (key: string) => keyDecoder.decode(key, page["EncodingType"] === "url");
  const versions = entries.map((entry) => versionIn(entry, decode(keyIn(entry))));
  if (page["IsTruncated"] === "false") return { versions, next: null };

  const token = textIn(page["NextContinuationToken"]);
  if (token) return { versions, next: { "continuation-token": token } };
  const marker = textIn(page["NextKeyMarker"]) ?? "";
  // Older releases of Ceph encode the keys, but not the marker. Decoding it could skip objects.
  const isPlainMarker = !keys.includes(marker) && versions.some(({ name }) => name === marker);
  const key = isPlainMarker ? marker : decode(marker);
  const id = textIn(page["NextVersionIdMarker"]);
  if (key) return { versions, next: { "key-marker": key, ...(id && { "version-id-marker": id }) } };
  throw new Error("the source's listing is incomplete, and does not say where it continues");
}

/** The keys are not decoded yet. */
async function fetchPage({ connection, isMinio }: Source, bucket: SourceBucket, position: Query) {
  const isVersioned = bucket.settings.versioning !== undefined;
  const operation = isVersioned ? { versions: "" } : { "list-type": "2" };
  const query = { ...operation, ...position, "encoding-type": "url", ...(isMinio && { metadata: "true" }) };
  const { body } = await connection.read({ path: bucket.name, query });
  const page = parseListing(body.toString(), isVersioned ? "ListVersionsResult" : "ListBucketResult");
  const entries = listOf(page[isVersioned ? "Version" : "Contents"]);
  return { page, entries, keys: entries.map(keyIn) };
}

function keyIn(entry: Element): string {
  return textIn(entry["Key"]) ?? "";
}

function parseListing(text: string, root: string): Element {
  // The parser keeps the order only among elements of the same name.
  const uniform = text
    .replaceAll(UNUSED_ELEMENTS, "")
    .replaceAll(/<Internal>.*?<\/Internal>/g, "<Internal/>")
    .replaceAll("<DeleteMarker>", "<Version><IsMarker/>")
    .replaceAll("</DeleteMarker>", "</Version>");
  try {
    return parseXml(uniform, root);
  } catch (_malformed) {
    throw new Error("the source's listing is malformed or incomplete");
  }
}

function versionIn(entry: Element, name: string): ListedVersion {
  const isMarker = "IsMarker" in entry;
  const modifiedMs = Date.parse(textIn(entry["LastModified"]) ?? "");
  const sizeBytes = isMarker ? 0 : Number(entry["Size"]);
  if (Number.isNaN(modifiedMs + sizeBytes)) throw new Error(`the source lists no date or size for ${name}`);
  return {
    name,
    versionId: textIn(entry["VersionId"]) || "null",
    modifiedMs: Math.max(0, modifiedMs),
    etag: isMarker ? null : unquoted(textIn(entry["ETag"])),
    sizeBytes,
    isLatest: entry["IsLatest"] !== "false",
    attributes: isMarker ? {} : attributesIn(entry),
  };
}

function attributesIn(entry: Element): Attributes | undefined {
  // Releases of MinIO without this element may list the metadata, but not the tags.
  if (!("Internal" in entry)) return undefined;
  const metadata = Object.entries(childOf(entry, "UserMetadata"));
  const headers = new Map(metadata.map(([name, value]) => [name.toLowerCase(), String(value)]));
  return { tags: tagsIn(textIn(entry["UserTags"])), ...lockIn(headers) };
}

export function unquoted(etag: string | undefined): string {
  return etag?.replaceAll(/^W\/|"/g, "") ?? "";
}
