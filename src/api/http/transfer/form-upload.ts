import type { EventEmitter } from "node:events";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setImmediate as turn } from "node:timers/promises";
import type { BusboyConfig, BusboyHeaders, BusboyInstance } from "@fastify/busboy";
import { asCaskError, CaskError } from "../../../core/errors.ts";
import { CACHED_UPLOAD_MAX_BYTES, KIB, MIB, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { releaseBuffer } from "../../../core/memory/buffer-pool.ts";
import type { BufferWriter } from "../../../core/memory/buffer-writer.ts";
import { late } from "../../../core/runtime/late.ts";
import type { Upload } from "../../../dht/blobs/put.ts";
import type { UploadBody } from "../../../dht/replica/staged-upload.ts";
import { inBuffers, inOneBuffer } from "../../../dht/replica/upload-buffers.ts";
import { contentLength, type ReadOptions, readBytes, readInto, receivedChunks } from "./read-body.ts";
import { holdMemory } from "./request-memory.ts";
import { fileOfSimpleForm } from "./simple-form.ts";

const busboy = late<typeof import("@fastify/busboy")>("@fastify/busboy");

/** The most parts in a form. One is the file, and the other fields are ignored. */
const MULTIPART_PARTS_MAX_COUNT = 100;

/** An allowance for a form's boundaries and part headers, which are usually shorter. */
const FORM_HEAD_MAX_BYTES = 4_096;

const FIELDS_MAX_BYTES = MIB;

/**
 * A policy, a session token and an object's headers fit into this. So much is covered by the charge for a connection:
 * if such forms had to wait, strangers could keep all of them out. Longer fields wait for memory of their own.
 */
const USUAL_FIELDS_BYTES = 8 * KIB;

/** Text outside of Latin-1 takes two bytes for each character. */
const LONG_FIELDS_BYTES = 2 * FIELDS_MAX_BYTES;

export type UploadOfUnknownKey = UploadBody & Pick<Upload, "sizeBytes" | "isSmall" | "complete">;

/** The file named `file`, which must be the only one. Small forms are parsed as a whole, which is much faster. */
export async function formUpload(req: IncomingMessage, options: ReadOptions): Promise<UploadOfUnknownKey> {
  const length = contentLength(req) ?? Number.POSITIVE_INFINITY;
  const whole = { sizeBytes: undefined, isSmall: true, complete: async () => undefined };
  if (length <= CACHED_UPLOAD_MAX_BYTES + FORM_HEAD_MAX_BYTES) {
    return { ...whole, whole: async () => fileIn(await readBytes(req, length, options), req.headers) };
  }
  async function* streamed(): AsyncGenerator<Uint8Array> {
    const { chunks, complete } = await streamedFile(req.headers, receivedChunks(req, options));
    yield* chunks;
    await complete();
  }
  if (length <= WHOLE_BLOB_MAX_BYTES) {
    return { ...whole, chunks: inOneBuffer((writer) => pooledFile(req, length, options, writer), streamed) };
  }
  const { chunks, complete } = await streamedFile(req.headers, receivedChunks(req, options));
  return { sizeBytes: undefined, chunks: inBuffers(chunks), complete };
}

/** A form whose fields come before its file, as S3 needs it. Names are in lower case. */
export interface Form {
  readonly fields: ReadonlyMap<string, string>;
  readonly filename: string;
  /** The file's content type, as the client declared it. Empty if it declared none. */
  readonly type: string;
  readonly upload: Upload;
  /** Releases the form, and must be called even if the file was not read. Resolves when the rest can be discarded. */
  readonly close: () => Promise<void>;
}

/** Returns when the file begins. Later fields are ignored, as in S3. */
export async function readForm(req: IncomingMessage, options: ReadOptions): Promise<Form> {
  const fields = new Map<string, string>();
  const note = (given: string, value: string) => {
    const name = given.toLowerCase();
    const before = name.startsWith("x-amz-meta-") ? fields.get(name) : undefined; // Repeated metadata fields are joined, as repeated headers are.
    fields.set(name, before === undefined ? value : `${before},${value}`);
  };
  const reading = new AbortController();
  const cancel = (error: CaskError) => reading.abort(error);
  let hasFile = false;
  // The signature is among the fields, so anybody can send them. The parser reports a long field only at its end, so
  // the bytes are counted before it gets them.
  async function* limited() {
    let sizeBytes = 0;
    for await (const chunk of receivedChunks(req, options, { signal: reading.signal })) {
      const wasUsual = sizeBytes <= USUAL_FIELDS_BYTES;
      sizeBytes += chunk.length;
      yield chunk;
      if (hasFile || sizeBytes <= USUAL_FIELDS_BYTES) continue;
      await turn(); // the parser may be about to report a file that began in this chunk
      if (hasFile) continue;
      if (sizeBytes > FIELDS_MAX_BYTES) {
        throw new CaskError("BAD_REQUEST", `the fields before the file have more than ${FIELDS_MAX_BYTES} bytes`);
      }
      if (wasUsual) await holdMemory(req, "body", LONG_FIELDS_BYTES, { cancel });
    }
  }
  const { chunks, complete, ...file } = await streamedFile(req.headers, limited(), note);
  hasFile = true;
  const upload = { sizeBytes: undefined, expected: undefined, chunks: inBuffers(chunks), complete };
  return { fields, upload, ...file };
}

/** Reads a form into a pooled buffer. The caller must release the file, which is usually a part of that buffer. */
async function pooledFile(req: IncomingMessage, length: number, options: ReadOptions, into: BufferWriter) {
  const form = await readInto(into, req, length, options);
  let file: Buffer | undefined;
  try {
    file = await fileIn(form, req.headers);
    return file;
  } finally {
    if (file?.buffer !== form.buffer) releaseBuffer(form);
  }
}

/**
 * Extracts the file from a form that is already in memory. A stream pipeline would take longer than the rest of the
 * upload.
 */
function fileIn(form: Buffer, headers: IncomingHttpHeaders): Buffer | Promise<Buffer> {
  const simple = fileOfSimpleForm(form, headers["content-type"]);
  if (simple) return simple;
  return new Promise((resolve, reject) => {
    let chunks: Buffer[] | undefined;
    const parser = openParser(headers, ({ file }) => {
      chunks = [];
      file.on("data", (chunk: Buffer) => chunks?.push(chunk));
    });
    parser.on("error", (error) => reject(malformed(error)));
    parser.once("finish", () => (chunks ? resolve(joined(chunks)) : reject(noFile())));
    parser.end(form);
  });
}

function joined(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks);
}

async function streamedFile(
  headers: IncomingHttpHeaders,
  body: AsyncIterable<Uint8Array>,
  onField?: (name: string, value: string) => void,
): Promise<
  Pick<Upload, "complete"> & Pick<Form, "filename" | "type" | "close"> & { readonly chunks: AsyncIterable<Uint8Array> }
> {
  const part = Promise.withResolvers<ObjectPart>();
  const onFile = (found: ObjectPart) => {
    parser.removeAllListeners("field");
    if (!parser.destroyed) part.resolve({ ...found, type: hasType() ? found.type : "" });
  };
  // For S3 only the name counts: clients send fields with a file name, and files without one.
  const parser = openParser(headers, onFile, onField && ((name) => name === "file"));
  const hasType = watchPartTypes(parser);
  parser.on("field", (name: string | undefined, value: string, _isNameCut: boolean, isCut: boolean) => {
    if (!onField) return;
    if (name === undefined) parser.destroy(new CaskError("BAD_REQUEST", "a field of the form has no name"));
    else if (isCut) parser.destroy(new CaskError("BAD_REQUEST", `the field ${name} is too long`));
    else onField(name, value);
  });
  const parsed = pipeline(body, parser).catch((error: unknown) => {
    throw malformed(error);
  });
  const found = await Promise.race([part.promise, parsed.then(() => null)]);
  if (!found) throw noFile();
  const { file, filename, type } = found;
  parsed.catch((error: Error) => file.destroy(error));
  file.once("close", () => file.readableEnded || parser.destroy()); // nobody reads the rest
  const close = async () => {
    parser.destroy();
    await parsed.catch(() => undefined);
  };
  return { filename, type, chunks: withErrors(file), complete: () => parsed.then(() => undefined), close };
}

/**
 * Returns a function that says whether the current part declares a content type. Busboy reports a missing one as
 * text/plain, and only its inner parser shows the difference. A file that is declared as text must stay text, whatever
 * its extension.
 */
function watchPartTypes(parser: BusboyInstance & { _parser?: { parser?: EventEmitter } }): () => boolean {
  let hasType = true;
  parser._parser?.parser?.on("part", (part: EventEmitter) => {
    part.prependListener("header", (headers: Record<string, string[] | undefined>) => {
      hasType = Boolean(headers["content-type"]?.[0]);
    });
  });
  return () => hasType;
}

/** The parser ends a part that has no end with an error of its own. */
async function* withErrors(file: Readable): AsyncGenerator<Uint8Array> {
  try {
    yield* file;
  } catch (error) {
    throw malformed(error);
  }
}

type IsFile = BusboyConfig["isPartAFile"];
type ObjectPart = Pick<Form, "filename" | "type"> & { readonly file: Readable };

/**
 * `onFile` gets the file named `file`. Any other file fails the form, because a success would tell the client that it
 * is stored too. A part without a file name is no file, unless it has bytes for the field `file`: a browser sends a
 * file input without a choice like that, and the parser takes any field of the type application/octet-stream for a
 * file.
 */
function openParser(headers: IncomingHttpHeaders, onFile: (part: ObjectPart) => void, isFile?: IsFile): BusboyInstance {
  const parser = newParser(headers, isFile);
  parser.once("partsLimit", () =>
    parser.destroy(new CaskError("BAD_REQUEST", `more than ${MULTIPART_PARTS_MAX_COUNT} parts`)),
  );
  let isFound = false;
  return parser.on("file", (name: string, file: Readable, filename = "", _encoding: string, type: string) => {
    file.on("error", () => undefined); // the parser's own error says it
    if (name === "file" && !isFound) {
      isFound = true;
      onFile({ file, filename, type });
      return;
    }
    const refuse = () => parser.destroy(furtherFile(name));
    if (filename !== "") refuse();
    else if (name === "file") file.on("data", refuse);
    else file.resume();
  });
}

function newParser(headers: IncomingHttpHeaders, isPartAFile: IsFile): BusboyInstance {
  try {
    return new (busboy().Busboy)({
      // OkHttp's builder of forms uses multipart/mixed unless it is told otherwise.
      headers: {
        "content-type": headers["content-type"]?.replace(/^multipart\/mixed\b/i, "multipart/form-data"),
      } as BusboyHeaders,
      ...(isPartAFile && { isPartAFile }),
      limits: {
        parts: MULTIPART_PARTS_MAX_COUNT,
        headerPairs: 100,
        fieldSize: 64 * 1024,
        fields: MULTIPART_PARTS_MAX_COUNT,
      },
    });
  } catch (error) {
    throw malformed(error);
  }
}

function malformed(error: unknown): CaskError {
  return asCaskError(error, "BAD_REQUEST", "the multipart body is malformed");
}

function noFile(): CaskError {
  return new CaskError("BAD_REQUEST", 'no file in the field "file": try curl -F file=@NAME');
}

function furtherFile(field: string | undefined): CaskError {
  const problem =
    field === "file"
      ? "the form has a second file"
      : `the form has a file in the field "${field?.slice(0, 100) ?? ""}"`;
  return new CaskError(
    "BAD_REQUEST",
    `${problem}. A request stores one file, from the field "file": try curl -F file=@NAME`,
  );
}
