import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import type { S3Exchange } from "../../../../src/api/s3/context.ts";
import { asS3Error, S3Error } from "../../../../src/api/s3/errors.ts";
import { completeUpload } from "../../../../src/api/s3/multipart/complete-upload.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { etagOf } from "../../../../src/model/metadata/object-version.ts";
import type { NodeRun } from "../node-run.ts";

export const BUCKET = "docs";

export interface FileToPut {
  readonly name: string;
  readonly bytes: Buffer;
  /** See `NewObject.expected`. */
  readonly expected?: string | undefined;
  /** Like the header X-Cask-Expires with a number of seconds. */
  readonly expiresAfterMs?: number | undefined;
}

export interface UploadToComplete {
  readonly id: string;
  readonly name: string;
  readonly parts: readonly Buffer[];
  readonly expected?: string | undefined;
}

/** What a client learns from one response. */
export type Reply<T> =
  | { readonly kind: "done"; readonly value: T }
  /** The request will not succeed if it is repeated. */
  | { readonly kind: "refused"; readonly code: string }
  /** The change may have been made or not. */
  | { readonly kind: "unknown"; readonly code: string };

export async function replyTo<T>(work: () => Promise<T>): Promise<Reply<T>> {
  try {
    return { kind: "done", value: await work() };
  } catch (error) {
    if (error instanceof S3Error) return { kind: error.status >= 500 ? "unknown" : "refused", code: error.code };
    if (!(error instanceof CaskError)) throw error;
    return { kind: error.retry ? "unknown" : "refused", code: error.code };
  }
}

export function etagOfBytes(bytes: Buffer): string {
  return createHash("sha1").update(bytes).digest("hex");
}

/** The parts of these clients have no MD5, so the ETag is made from their SHA-1. */
export function etagOfParts(parts: readonly Buffer[]): string {
  const hash = createHash("md5");
  for (const part of parts) hash.update(etagOfBytes(part), "hex");
  return `${hash.digest("hex")}-${parts.length}`;
}

export async function putFile(run: NodeRun, { name, bytes, expected, expiresAfterMs }: FileToPut): Promise<string> {
  const expiresMs = expiresAfterMs === undefined ? null : run.objects.exactMs() + expiresAfterMs;
  const file = { bucket: BUCKET, name, type: null, headers: {}, metadata: {}, expiresMs, expected };
  return etagOf((await run.objects.put(file, bodyOf(bytes))).version);
}

export function bodyOf(bytes: Buffer) {
  const chunks = (async function* () {
    yield bytes;
  })();
  return { sizeBytes: bytes.length, expected: undefined, complete: async () => undefined, chunks };
}

/** Returns the ETag and the bytes of a file. */
export async function getFile(run: NodeRun, name: string): Promise<{ etag: string; bytes: Buffer; isStale: boolean }> {
  const version = await run.objects.find(BUCKET, name);
  return { etag: etagOf(version), bytes: await bytesOf(run, version), isStale: version.isStale === true };
}

export async function bytesOf(run: NodeRun, version: Parameters<NodeRun["objects"]["content"]>[0]): Promise<Buffer> {
  const opened = await run.objects.content(version).open(new AbortController().signal);
  const parts: Uint8Array[] = [];
  if (opened.kind === "whole") parts.push(opened.bytes);
  else for await (const chunk of opened.chunks) parts.push(Buffer.from(chunk));
  return Buffer.concat(parts);
}

/** Returns the ETag of each name. */
export async function listFiles(run: NodeRun): Promise<ReadonlyMap<string, string>> {
  const { files } = await run.objects.list(BUCKET, { limit: 10_000 });
  return new Map(files.map((version) => [version.name, etagOf(version)]));
}

/** Sends CompleteMultipartUpload to the code that answers clients of S3. */
export async function completeFile(run: NodeRun, { id, name, parts, expected }: UploadToComplete): Promise<void> {
  const list = parts.map(
    (part, i) => `<Part><PartNumber>${i + 1}</PartNumber><ETag>${etagOfBytes(part)}</ETag></Part>`,
  );
  const body = Buffer.from(`<CompleteMultipartUpload>${list.join("")}</CompleteMultipartUpload>`);
  const headers = { host: "s3", ...conditionOf(expected) };
  const http = Object.assign(Readable.from([body]), { headers, socket: {} });
  const request = { method: "POST", bucket: BUCKET, key: name, query: new Map([["uploadId", id]]), headers, http };
  const { objects, multipart, clock } = run;
  const context = { objects, multipart, clock, access: { may: () => true }, readTimeoutMs: 60_000, hosts: [] };
  const response = {
    req: http,
    writeHead: () => response,
    end: () => response,
    setHeader: () => response,
    setHeaders: () => response,
    once: () => response,
  };
  const exchange = { context, request, response, signature: null, key: null } as unknown as S3Exchange;
  await completeUpload(exchange).catch((error: unknown) => {
    const answer = asS3Error(error); // as the handler of all requests does
    // S3 has another code for a condition that fails because there is no file.
    if (expected !== undefined && answer.code === "NoSuchKey") throw new S3Error(412, "PreconditionFailed", "no file");
    throw answer;
  });
}

function conditionOf(expected: string | undefined): Readonly<Record<string, string>> {
  if (expected === undefined) return {};
  if (expected === "absent") return { "if-none-match": "*" };
  return { "if-match": expected === "present" ? "*" : expected };
}
