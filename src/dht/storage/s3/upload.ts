import { AbortMultipartUploadCommand, ListMultipartUploadsCommand } from "@aws-sdk/client-s3";
import { Semaphore } from "../../../core/async/semaphore.ts";
import { CONNECTIONS_MAX_COUNT, MIB, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import type { S3Connection } from "./client.ts";
import { hasStatus } from "./errors.ts";
import { PUT_TAG, type S3Objects } from "./objects.ts";
import { uploadStream } from "./transfers.ts";

const UPLOADS_MAX_COUNT = 6;

/** Parts per object, as limited by S3. */
const S3_PARTS_MAX_COUNT = 10_000;

/** Larger blobs are multipart uploads with parts of at least this size. */
export const S3_PART_BYTES = 8 * MIB;

export interface UploadSource {
  readonly sizeBytes: number;
  read(): AsyncIterable<Uint8Array>;
}

/** Uploads bytes as an object, which is visible only when complete. */
export class S3Uploads {
  private readonly connection: S3Connection;
  private readonly objects: S3Objects;
  /** Large uploads hold one or two parts in memory each, so a small budget allows fewer of them. */
  private readonly largeGate = new Semaphore("uploads to S3", memorySizes().s3UploadCount, CONNECTIONS_MAX_COUNT);
  private readonly gate = new Semaphore("uploads to S3", UPLOADS_MAX_COUNT, CONNECTIONS_MAX_COUNT);

  constructor(connection: S3Connection, objects: S3Objects) {
    this.connection = connection;
    this.objects = objects;
  }

  /**
   * After a rejection the caller must check whether the object exists. `onDoubt` is called if a
   * request may still take effect. Requests for parts can't, once the upload has ended.
   */
  put(name: string, source: UploadSource, putTag: string, onDoubt?: () => void): Promise<void> {
    const upload = () => this.upload(name, source, putTag, onDoubt);
    return source.sizeBytes > WHOLE_BLOB_MAX_BYTES ? this.largeGate.run(upload) : upload();
  }

  private upload(name: string, source: UploadSource, putTag: string, onDoubt?: () => void): Promise<void> {
    return this.gate.run(async () => {
      if (source.sizeBytes <= S3_PART_BYTES) {
        await this.objects.put(name, await whole(source), putTag, onDoubt ? { onDoubt } : {});
        return;
      }
      try {
        await this.inParts(name, source, putTag);
      } catch (error) {
        // the library removes the parts; if that failed, this is another attempt
        await this.removeStray(name).catch(() => undefined);
        throw error;
      }
    });
  }

  /** Removes parts of unfinished uploads. Returns the number of uploads. */
  async removeStray(prefix: string): Promise<number> {
    const { connection } = this;
    let count = 0;
    let marker: { KeyMarker?: string; UploadIdMarker?: string } = {};
    let more = true;
    while (more) {
      const input = { Bucket: connection.bucket, Prefix: prefix, ...marker };
      const page = await connection.send({ kind: "list" }, (client, abortSignal) =>
        client.send(new ListMultipartUploadsCommand(input), { abortSignal }),
      );
      for (const { Key: name, UploadId: id } of page.Uploads ?? []) {
        if (name?.startsWith(prefix) && id !== undefined && (await this.removeUpload(name, id))) count++;
      }
      const isRepeated = page.NextKeyMarker === marker.KeyMarker && page.NextUploadIdMarker === marker.UploadIdMarker;
      more = page.IsTruncated === true && page.NextKeyMarker !== undefined && !isRepeated;
      marker = {
        ...(page.NextKeyMarker === undefined ? {} : { KeyMarker: page.NextKeyMarker }),
        ...(page.NextUploadIdMarker === undefined ? {} : { UploadIdMarker: page.NextUploadIdMarker }),
      };
    }
    return count;
  }

  private async removeUpload(name: string, id: string): Promise<boolean> {
    const input = { Bucket: this.connection.bucket, Key: name, UploadId: id };
    try {
      await this.connection.send({ kind: "delete" }, (client, abortSignal) =>
        client.send(new AbortMultipartUploadCommand(input), { abortSignal }),
      );
      return true;
    } catch (error) {
      if (hasStatus(error, 404)) return false;
      throw error;
    }
  }

  private inParts(name: string, source: UploadSource, putTag: string): Promise<void> {
    return uploadStream(this.connection, {
      object: { Key: name, Metadata: { [PUT_TAG]: putTag } },
      chunks: source.read(),
      partBytes: Math.max(S3_PART_BYTES, Math.ceil(source.sizeBytes / S3_PARTS_MAX_COUNT)),
    });
  }
}

async function whole(source: UploadSource): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(source.sizeBytes);
  let filled = 0;
  for await (const chunk of source.read()) {
    bytes.set(chunk, filled);
    filled += chunk.length;
  }
  if (filled !== bytes.length) throw new Error(`${bytes.length - filled} bytes are missing in the stage`);
  return bytes;
}
