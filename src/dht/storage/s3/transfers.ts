/** Streamed uploads and downloads, for both the S3 backend and backups. */

import { Readable } from "node:stream";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  CreateMultipartUploadCommand,
  PutObjectCommand,
  type PutObjectCommandInput,
  type S3Client,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import type { Clock } from "../../../core/async/clock.ts";
import { fieldsOf } from "../../../core/errors.ts";
import { S3_COMPLETE_MS } from "../../../core/limits.ts";
import { contentMd5Of, type S3Connection, type SendOptions } from "./client.ts";
import { BadAnswer } from "./errors.ts";

/** Each concurrent part of an upload is held in memory. */
const PARTS_CONCURRENCY = 2;

export type S3Command = Parameters<S3Client["send"]>[0];

export interface StreamedUpload {
  readonly object: Pick<PutObjectCommandInput, "Key" | "Metadata">;
  /** The chunks are kept until their part is sent, so they must not be reused. */
  readonly chunks: AsyncIterable<Uint8Array>;
  readonly partBytes: number;
  /** Called once for each request. It returns the options that differ from the usual ones. */
  readonly prepare?: (command: S3Command) => Partial<SendOptions>;
}

/**
 * Stores a stream as one object, with a multipart upload if it is longer than a part. A failed part ends the reading.
 */
export async function uploadStream(connection: S3Connection, upload: StreamedUpload): Promise<void> {
  const failure = new AbortController();
  const send = async (command: S3Command) => {
    if (command instanceof PutObjectCommand || command instanceof UploadPartCommand) {
      command.input.ContentMD5 = contentMd5Of(command.input.Body as Uint8Array);
    }
    const options = { ...sendOptionsFor(command), ...upload.prepare?.(command) };
    try {
      return await connection.send(options, async (client, abortSignal) =>
        checkedAnswer(command, await client.send(command, { abortSignal })),
      );
    } catch (error) {
      failure.abort(error);
      throw error;
    }
  };
  const body = Readable.from(abortable(upload.chunks, failure.signal), { objectMode: false });
  try {
    await new Upload({
      // lib-storage uses only these two members, so its requests get the connection's timeouts and retries.
      client: { config: connection.client.config, send } as unknown as S3Client,
      params: { ...upload.object, Bucket: connection.bucket, Body: body },
      partSize: upload.partBytes,
      queueSize: PARTS_CONCURRENCY,
    }).done();
  } finally {
    body.destroy();
  }
}

/**
 * S3 sends the status 200 of a completion before it knows the outcome, and a proxy may send it with a page of its own.
 * The SDK takes most such bodies for an empty result.
 */
function checkedAnswer(command: S3Command, answer: object): object {
  if (command instanceof AbortMultipartUploadCommand) return answer;
  const proof = command instanceof CreateMultipartUploadCommand ? "UploadId" : "ETag";
  if (fieldsOf(answer)[proof]) return answer;
  const { Key: name } = command.input as { readonly Key?: string };
  throw new BadAnswer(`no ${proof} in the response to the upload of ${name}`);
}

function sendOptionsFor(command: S3Command): SendOptions {
  if (command instanceof AbortMultipartUploadCommand) return { kind: "delete", bodyBytes: 0 };
  if (command instanceof CompleteMultipartUploadCommand)
    return { kind: "write", bodyBytes: 0, attemptMs: S3_COMPLETE_MS };
  const { Body: body } = command.input as { readonly Body?: Uint8Array };
  return { kind: "write", bodyBytes: body?.length ?? 0 };
}

async function* abortable(chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    yield chunk;
  }
}

/**
 * Reads the body of a response, and throws if the server is silent for `idleMs`. The reader's own pauses don't count.
 */
export async function* downloadStream(body: Readable, clock: Clock, idleMs: number): AsyncGenerator<Buffer> {
  const iterator = body[Symbol.asyncIterator]();
  try {
    while (true) {
      const cancel = clock.timer(idleMs, () => body.destroy(new Error("S3 has stopped sending data")));
      const { done, value } = await iterator.next().finally(cancel);
      if (done) return;
      yield value as Buffer;
    }
  } finally {
    body.destroy();
  }
}
