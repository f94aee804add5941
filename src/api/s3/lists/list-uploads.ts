import { keyAfter } from "../../../model/metadata/object-key.ts";
import { etagOf, type MultipartUpload } from "../../../model/metadata/object-version.ts";
import type { UploadCursor } from "../../../model/metadata/store/lists.ts";
import { listingSignal } from "../../http/transfer/listing-signal.ts";
import { holdPage } from "../../http/transfer/request-memory.ts";
import { customerKeyIn } from "../attributes/encryption.ts";
import { storageClassOf } from "../attributes/storage-class.ts";
import { mustExist, ownerOf } from "../buckets/buckets.ts";
import { checksumElements, modeOf } from "../content/checksums.ts";
import { type Answer, formatDate, type S3Exchange, sendXml } from "../context.ts";
import { invalidArgument } from "../errors.ts";
import { findUpload } from "../multipart/multipart.ts";
import { countIn, isUrlEncoded, type Query, urlEncoded } from "../request.ts";
import { announceAbort } from "../versions/lifecycle.ts";

const PAGE_COUNT = 1_000;

export const listParts: Answer = async (exchange) => {
  const { context, request } = exchange;
  const limit = Math.min(countIn(request.query, "max-parts") ?? PAGE_COUNT, PAGE_COUNT);
  const marker = countIn(request.query, "part-number-marker") ?? 0;
  await holdPage(request.http, limit);
  const parts = await context.multipart.listParts(request.query.get("uploadId") ?? "", marker, limit + 1);
  const upload = await findUpload(exchange);
  const page = parts.slice(0, limit);
  const rows = page.map(({ version }) => version);
  const versions = await context.objects.keyring.revealAll(rows, customerKeyIn(exchange));
  announceAbort(exchange, upload);
  sendXml(exchange, "ListPartsResult", {
    Bucket: request.bucket,
    Key: request.key,
    ...uploadElements(exchange, upload),
    PartNumberMarker: marker,
    NextPartNumberMarker: page.at(-1)?.number ?? 0,
    MaxParts: limit,
    IsTruncated: parts.length > limit,
    Part: versions.map((version, i) => ({
      PartNumber: page[i]?.number,
      LastModified: formatDate(version),
      ETag: `"${etagOf(version)}"`,
      Size: version.sizeBytes,
      ...checksumElements(version.details.checksums),
    })),
  });
};

/** Multipart uploads are sorted by object key, then by upload id, which is the order of initiation. */
export const listUploads: Answer = async (exchange) => {
  const { context, request } = exchange;
  const { query } = request;
  const limit = Math.min(countIn(query, "max-uploads") ?? PAGE_COUNT, PAGE_COUNT);
  const prefix = query.get("prefix") ?? "";
  const delimiter = query.get("delimiter") ?? "";
  await mustExist(exchange);
  await holdPage(request.http, limit);
  const uploads = await context.multipart.list(request.bucket, {
    prefix,
    delimiter,
    after: cursorIn(query),
    limit: limit + 1,
    isVisible: (upload) => isVisible(exchange, upload),
    signal: listingSignal(exchange.response, context.clock),
  });
  const entries = groupByPrefix(uploads, prefix, delimiter);
  const page = entries.slice(0, limit);
  const last = entries.length > limit ? page.at(-1) : undefined;
  const encode = isUrlEncoded(query) ? urlEncoded : (name: string) => name;
  sendXml(exchange, "ListMultipartUploadsResult", {
    Bucket: request.bucket,
    KeyMarker: encode(query.get("key-marker") ?? ""),
    UploadIdMarker: query.get("upload-id-marker") ?? "",
    NextKeyMarker: last && encode(last.commonPrefix ?? last.upload.name),
    NextUploadIdMarker: last?.upload.id,
    Prefix: encode(prefix),
    Delimiter: delimiter === "" ? undefined : encode(delimiter),
    EncodingType: query.get("encoding-type"),
    MaxUploads: limit,
    IsTruncated: last !== undefined,
    Upload: page.flatMap(({ upload, commonPrefix }) => {
      if (commonPrefix !== undefined) return [];
      const Initiated = formatDate(upload);
      return { Key: encode(upload.name), Initiated, ...uploadElements(exchange, upload) };
    }),
    CommonPrefixes: page.flatMap(({ commonPrefix }) =>
      commonPrefix === undefined ? [] : [{ Prefix: encode(commonPrefix) }],
    ),
  });
};

/** Given its upload id, an add-only access key could swap the parts of an upload that overwrites an object. */
function isVisible(exchange: S3Exchange, { bucket, name: scope }: MultipartUpload): boolean {
  const may = (action: S3Exchange["action"], isNew = false) =>
    exchange.context.access.may(exchange, { action, bucket, scope, isNew });
  return may(exchange.action) && (may("s3:PutObject") || !may("s3:PutObject", true));
}

function uploadElements(exchange: S3Exchange, upload: MultipartUpload) {
  const owner = ownerOf(exchange);
  const mode = modeOf(upload);
  return {
    UploadId: upload.id,
    Initiator: owner,
    Owner: owner,
    StorageClass: storageClassOf(upload),
    ChecksumAlgorithm: mode?.algorithm.toUpperCase(),
    ChecksumType: mode?.type,
  };
}

function cursorIn(query: Query): UploadCursor {
  const key = query.get("key-marker") ?? "";
  const id = query.get("upload-id-marker") ?? "";
  if (id !== "" && key !== "" && !/^[0-9a-f]{32}$/.test(id)) {
    throw invalidArgument("upload-id-marker is not the id of an upload");
  }
  const from = keyAfter(key, query.get("prefix") ?? "", query.get("delimiter") ?? "");
  // A marker inside a common prefix skips all of that prefix.
  return id !== "" && from === `${key}\0` ? { name: key, id } : { name: from, id: "" };
}

/** Returns one entry per upload or common prefix. The entry of a common prefix holds one of its uploads. */
function groupByPrefix(uploads: readonly MultipartUpload[], prefix: string, delimiter: string) {
  const entries: { upload: MultipartUpload; commonPrefix?: string }[] = [];
  for (const upload of uploads) {
    const at = delimiter === "" ? -1 : upload.name.indexOf(delimiter, prefix.length);
    if (at < 0) {
      entries.push({ upload });
      continue;
    }
    const commonPrefix = upload.name.slice(0, at + delimiter.length);
    if (entries.at(-1)?.commonPrefix === commonPrefix) entries.pop();
    entries.push({ upload, commonPrefix });
  }
  return entries;
}
