import { keyAfter } from "../../../model/metadata/object-key.ts";
import {
  etagOf,
  isDeleteMarker,
  type ObjectVersion,
  type Version,
  versionIdOf,
} from "../../../model/metadata/object-version.ts";
import type { Listing } from "../../../model/metadata/store/lists.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import { NEVER_PUBLIC } from "../../access/route-questions.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { storageClassOf } from "../attributes/storage-class.ts";
import { checkAccess } from "../auth/check-access.ts";
import { mustExist, ownerOf } from "../buckets/buckets.ts";
import { algorithmElements } from "../content/checksums.ts";
import { type Answer, formatDate, type S3Exchange, sendXml } from "../context.ts";
import { invalidArgument, notImplemented } from "../errors.ts";
import { asksForMetadata, metadataElements } from "../minio/list-metadata.ts";
import { countIn, isUrlEncoded, type Query, urlEncoded } from "../request.ts";
import { isVersionId } from "../versions/versioning.ts";
import { children, escaped, RenderedXml, type XmlElements } from "../xml.ts";

const KEYS_MAX_COUNT = 1_000;

interface Asked {
  readonly prefix: string;
  readonly delimiter: string;
  readonly maxKeys: number;
  /** Encodes each object key and prefix in the response. */
  readonly encode: (name: string) => string;
  readonly isEncoded: boolean;
  /** Further elements of each object. */
  readonly extraElements: ((object: ObjectVersion) => XmlElements) | null;
}

export const listObjects: Answer = async (exchange) => {
  const { query } = exchange.request;
  const marker = query.get("marker") ?? "";
  const { asked, common, files, next, last } = await listCurrent(exchange, startAfter(marker, query));
  sendXml(exchange, "ListBucketResult", {
    ...common,
    Marker: asked.encode(marker),
    NextMarker: next === null ? undefined : asked.encode(last),
    Contents: rendered("Contents", files, asked, { Owner: ownerOf(exchange) }),
  });
};

export const listObjectsV2: Answer = async (exchange) => {
  const { query } = exchange.request;
  if (query.get("list-type") === "1") return listObjects(exchange);
  if (query.get("list-type") !== "2") throw notImplemented("list-type other than 1 or 2");
  const token = query.get("continuation-token");
  const after = query.get("start-after") ?? "";
  const from = token === undefined ? startAfter(after, query) : fromToken(token);
  const { asked, common, files, folders, next } = await listCurrent(exchange, from);
  const owner = query.get("fetch-owner") === "true" ? { Owner: ownerOf(exchange) } : {};
  sendXml(exchange, "ListBucketResult", {
    ...common,
    KeyCount: files.length + folders.length,
    ContinuationToken: token,
    NextContinuationToken: next === null ? undefined : Buffer.from(next).toString("base64url"),
    StartAfter: after === "" ? undefined : asked.encode(after),
    Contents: rendered("Contents", files, asked, owner),
  });
};

export const listVersions: Answer = async (exchange) => {
  const { context, request } = exchange;
  const { query, bucket } = request;
  const marker = query.get("key-marker") ?? "";
  const id = query.get("version-id-marker") ?? "";
  const isValid = async () => isVersionId(id) || context.objects.importedVersions.hasId({ bucket, name: marker }, id);
  if (id !== "" && (marker === "" || !(await isValid()))) {
    throw invalidArgument("version-id-marker must be the id of a version, and needs key-marker");
  }
  // A marker inside a common prefix skips all of that prefix.
  const isWithin = id !== "" && startAfter(marker, query) === `${marker}\0`;
  const below = isWithin ? { name: marker, id } : undefined;
  const listHistory = (pageQuery: ListQuery) => context.objects.history.list(bucket, { ...pageQuery, below });
  const listPermittedVersions = async (pageQuery: ListQuery) => {
    const listing = await listHistory(pageQuery); // this also brings the bucket settings up to date
    if (!context.objects.buckets.hasVersioning(bucket)) return listing;
    // Permission to list a bucket anonymously does not extend to noncurrent versions.
    const question = { action: exchange.action, bucket, ...NEVER_PUBLIC };
    checkAccess(exchange, question);
    const visible = context.access.listFilter(exchange, question);
    return visible.isAll ? listing : visible.list(listHistory, pageQuery);
  };
  const from = isWithin ? marker : startAfter(marker, query);
  const { asked, common, files, next, last } = await list(exchange, from, listPermittedVersions);
  const lastVersion = files.at(-1);
  const entries = files.map((object) => {
    const named = { VersionId: versionIdOf(object), IsLatest: object.isLatest, Owner: ownerOf(exchange) };
    if (!isDeleteMarker(object)) return rendered("Version", [object], asked, named);
    return new RenderedXml(
      children({ DeleteMarker: { Key: asked.encode(object.name), LastModified: formatDate(object), ...named } }),
    );
  });
  sendXml(exchange, "ListVersionsResult", {
    ...common,
    KeyMarker: asked.encode(marker),
    VersionIdMarker: id,
    NextKeyMarker: next === null ? undefined : asked.encode(last),
    NextVersionIdMarker: next !== null && lastVersion?.name === last ? versionIdOf(lastVersion) : undefined,
    Version: entries,
  });
};

function listCurrent(exchange: S3Exchange, from: string) {
  return list(exchange, from, (query) => exchange.context.objects.list(exchange.request.bucket, query));
}

/** Reads one page with `readPage`, and leaves out what the caller may not list. */
async function list<Entry extends Version>(
  exchange: S3Exchange,
  from: string,
  readPage: (query: ListQuery) => Promise<Listing<Entry>>,
) {
  await mustExist(exchange);
  const { context, request } = exchange;
  const asked = parse(exchange);
  const { prefix, delimiter, maxKeys, encode, isEncoded } = asked;
  await holdPage(request.http, maxKeys);
  const emptyPage = { files: [], folders: [], next: null, last: "" };
  const pageQuery = {
    prefix,
    delimiter,
    from,
    limit: maxKeys,
    signal: listingSignal(exchange.response, context.clock),
  };
  const visible = context.access.listFilter(exchange, { action: exchange.action, bucket: request.bucket });
  const listing = maxKeys === 0 ? emptyPage : await visible.list(readPage, pageQuery);
  const common = {
    Name: request.bucket,
    Prefix: encode(prefix),
    Delimiter: delimiter === "" ? undefined : encode(delimiter),
    MaxKeys: maxKeys,
    EncodingType: isEncoded ? "url" : undefined,
    IsTruncated: listing.next !== null,
    CommonPrefixes: listing.folders.map((folder) => ({ Prefix: encode(folder) })),
  };
  return { asked, common, ...listing };
}

function parse(exchange: S3Exchange): Asked {
  const { query } = exchange.request;
  const maxKeys = countIn(query, "max-keys") ?? KEYS_MAX_COUNT;
  const isEncoded = isUrlEncoded(query);
  return {
    prefix: query.get("prefix") ?? "",
    delimiter: query.get("delimiter") ?? "",
    maxKeys: Math.min(maxKeys, KEYS_MAX_COUNT),
    encode: isEncoded ? urlEncoded : (name) => name,
    isEncoded,
    extraElements: asksForMetadata(exchange) ? (object) => metadataElements(exchange, object) : null,
  };
}

/** Renders one element `name` per object, each including the `common` elements. */
function rendered(
  name: string,
  files: readonly ObjectVersion[],
  { encode, extraElements }: Asked,
  common: XmlElements,
): RenderedXml {
  const begin = `<${name}><Key>`;
  const end = `${children(common)}</${name}>`;
  let text = "";
  for (const object of files) {
    text += `${begin}${escaped(encode(object.name))}</Key><LastModified>${formatDate(object)}</LastModified>`;
    text += `<ETag>&quot;${escaped(etagOf(object))}&quot;</ETag><Size>${object.sizeBytes}</Size><StorageClass>${storageClassOf(object)}</StorageClass>`;
    if (extraElements) text += children(extraElements(object));
    text += object.details.checksums ? children(algorithmElements(object)) + end : end;
  }
  return new RenderedXml(text);
}

function startAfter(marker: string, query: Query): string {
  return keyAfter(marker, query.get("prefix") ?? "", query.get("delimiter") ?? "");
}

function fromToken(token: string): string {
  const from = Buffer.from(token, "base64url").toString("utf8");
  if (token !== "" && Buffer.from(from).toString("base64url") === token.replace(/=+$/, "")) return from;
  throw invalidArgument("the continuation token is invalid");
}
