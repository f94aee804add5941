/**
 * Lists the objects of a bucket with their versions. Servers sort keys differently, so nothing relies on their order.
 */

import { listOf, parseXml, textIn } from "../../../api/s3/xml.ts";
import type { Attributes, VersionIdentity } from "../../../api/schemas/import.ts";
import { inOrder } from "../../../core/async/concurrently.ts";
import type { BucketSettings } from "../../../model/buckets/settings.ts";
import { IMPORTED_VERSIONS_MAX_COUNT } from "../../../model/metadata/store/versions/imported.ts";
import { lockIn, tagsIn } from "../../../server/takeover/headers.ts";
import { hasStatus, SourceError } from "./connection.ts";
import { childOf, type Source } from "./server.ts";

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

export interface ListedBucket {
  readonly name: string;
  readonly settings: Pick<BucketSettings, "versioning">;
}

type Operation = "ListObjects" | "ListObjectsV2" | "ListObjectVersions";
type Query = Readonly<Record<string, string>>;
type Element = Readonly<Record<string, unknown>>;

interface Page {
  readonly versions: readonly ListedVersion[];
  readonly next: Query | null;
}

const HEAD_REQUESTS_COUNT = 8;

/** These elements would take most of the time to parse, and MinIO makes invalid ones of some metadata names. */
const UNUSED_ELEMENTS = /<(Owner|StorageClass|content-type|x-amz-meta-[^<>]*)>.*?<\/\1>/gis;

/**
 * Finds a key with a character that XML can't carry. Servers send it as it is, as a number, or as a replacement
 * character.
 */
const KEY_BEYOND_XML = /<Key>[^<]*(?:[\p{Cc}\ufffd]|&#(?!3[49];))/u;

const QUERIES: Readonly<Record<Operation, Query>> = {
  ListObjects: { "max-keys": "1000" },
  ListObjectsV2: { "list-type": "2" },
  ListObjectVersions: { versions: "" },
};

/** Yields pages of whole objects. Throws unless the server confirms the end of the listing. */
export async function* listObjects(source: Source, bucket: ListedBucket, prefix = ""): AsyncGenerator<ListedObject[]> {
  const pending = new Map<string, Map<string, ListedVersion>>();
  const operation = bucket.settings.versioning ? "ListObjectVersions" : "ListObjectsV2";
  const query = { prefix, ...(source.isMinio && { metadata: "true" }) };
  for await (const { versions, next } of pagesOf(source, bucket.name, operation, query)) {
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
      objects.push({ name, versions: [...ofObject.values()] });
      pending.delete(name);
    }
    const sort = (object: ListedObject) => withLatestFirst(source, bucket, object);
    const sorted: ListedObject[] = [];
    for await (const object of inOrder(objects, HEAD_REQUESTS_COUNT, sort)) sorted.push(object);
    yield sorted;
  }
}

/** Yields pages of the current objects, from another operation than the one that `listObjects` uses for this bucket. */
export async function* listCurrentObjects(
  source: Source,
  bucket: ListedBucket,
): AsyncGenerator<readonly ListedVersion[]> {
  const operation = bucket.settings.versioning ? "ListObjectsV2" : "ListObjects";
  for await (const { versions } of pagesOf(source, bucket.name, operation, {})) yield versions;
}

/** Lists one object again. It has no versions if it was deleted. */
export async function listAgain(source: Source, bucket: ListedBucket, name: string): Promise<ListedObject> {
  for await (const objects of listObjects(source, bucket, name)) {
    if (objects.length > 0) return objects.find((object) => object.name === name) ?? { name, versions: [] };
  }
  return { name, versions: [] };
}

/**
 * Some servers list delete markers apart. Versions with the same time keep the order of the listing. SeaweedFS may call
 * two versions the latest, and its dates have only whole seconds, so the one that it serves counts.
 */
async function withLatestFirst(source: Source, bucket: ListedBucket, object: ListedObject): Promise<ListedObject> {
  const { name } = object;
  const sorted = object.versions.toSorted((a, b) => b.modifiedMs - a.modifiedMs);
  const candidates = sorted.filter(({ isLatest }) => isLatest);
  const served = candidates.length > 1 ? await findServed(source, bucket, name, candidates) : undefined;
  const latest = served ?? candidates[0];
  if (!latest) return { name, versions: sorted };
  const others = sorted.filter((version) => version !== latest);
  return { name, versions: [latest, ...others.map((version) => ({ ...version, isLatest: false }))] };
}

async function findServed(
  { connection }: Source,
  bucket: ListedBucket,
  name: string,
  candidates: readonly ListedVersion[],
): Promise<ListedVersion | undefined> {
  try {
    const { headers } = await connection.read({ method: "HEAD", path: `${bucket.name}/${name}` });
    const servedId = headers["x-amz-version-id"] ?? "null";
    return candidates.find(({ versionId, etag }) => versionId === servedId && etag !== null);
  } catch (error) {
    if (hasStatus(error, 404)) return candidates.find(({ etag }) => etag === null);
    // An object that the source refuses is named when its download fails, and must not stop the others.
    if (error instanceof SourceError && !error.isTemporary) return undefined;
    throw error;
  }
}

async function* pagesOf(source: Source, bucket: string, operation: Operation, query: Query): AsyncGenerator<Page> {
  let position: Query | null = {};
  while (position) {
    const text = await fetchPage(source, bucket, { ...QUERIES[operation], ...query, ...position });
    const page = pageIn(text, operation);
    if (JSON.stringify(page.next) === JSON.stringify(position))
      throw new Error("the source repeats a page of its listing");
    position = page.next;
    yield page;
  }
}

/** Servers disagree about what `encoding-type=url` means, so only a page that needs it is fetched with it. */
async function fetchPage({ connection }: Source, bucket: string, query: Query): Promise<string> {
  const text = (await connection.read({ path: bucket, query })).body.toString();
  if (!KEY_BEYOND_XML.test(text)) return text;
  return (await connection.read({ path: bucket, query: { ...query, "encoding-type": "url" } })).body.toString();
}

function pageIn(text: string, operation: Operation): Page {
  const hasVersions = operation === "ListObjectVersions";
  const page = parseListing(text, hasVersions ? "ListVersionsResult" : "ListBucketResult");
  const keyIn = (element: unknown) => {
    const listed = textIn(element) ?? "";
    return page["EncodingType"] === "url" ? urlDecoded(listed) : listed;
  };
  const versions = listOf(page[hasVersions ? "Version" : "Contents"]).map((entry) =>
    versionIn(entry, keyIn(entry["Key"])),
  );
  if (page["IsTruncated"] === "false") return { versions, next: null };

  const token = textIn(page["NextContinuationToken"]);
  if (token) return { versions, next: { "continuation-token": token } };
  const marker = keyIn(page["NextMarker"]) || versions.at(-1)?.name;
  if (marker && operation === "ListObjects") return { versions, next: { marker } };
  const key = keyIn(page["NextKeyMarker"]);
  const id = textIn(page["NextVersionIdMarker"]);
  if (key) return { versions, next: { "key-marker": key, ...(id && { "version-id-marker": id }) } };
  throw new Error("the source's listing is incomplete, and does not say where it continues");
}

/** Text that is no valid encoding stays as it is, so that its object is named when it can't be fetched. */
function urlDecoded(listed: string): string {
  try {
    return decodeURIComponent(listed.replaceAll("+", " "));
  } catch (_malformed) {
    return listed;
  }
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
