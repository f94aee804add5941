import { randomUUID } from "node:crypto";
import { S3Client } from "@aws-sdk/client-s3";

interface Command {
  readonly input: Readonly<Record<string, unknown>>;
}

interface StoredObject {
  readonly bytes: Buffer;
  readonly ETag: string;
  readonly Metadata: unknown;
}

const buckets = new Map<unknown, SimBucket>();

const sendOverHttp = S3Client.prototype.send as (this: S3Client, ...given: unknown[]) => Promise<unknown>;
S3Client.prototype.send = async function (this: S3Client, command: Command, ...others: unknown[]) {
  const bucket = buckets.get(command.input["Bucket"]);
  return bucket ? bucket.answer(command) : sendOverHttp.call(this, command, ...others);
} as S3Client["send"];

/** A bucket that counts what a provider would bill. It takes the place of the SDK's transport, so it needs no real time. */
export class SimBucket {
  readonly name = randomUUID();
  /** By the name of the operation, with " lease" added for the object that holds the lease. */
  readonly requests = new Map<string, number>();
  downloadedBlobBytes = 0;
  private readonly objects = new Map<string, StoredObject>();
  private writeCount = 0;

  constructor() {
    buckets.set(this.name, this);
  }

  get blobCount(): number {
    return [...this.objects.keys()].filter((name) => name.includes("/blobs/")).length;
  }

  holds({ bytes }: { readonly bytes: Buffer }): boolean {
    return [...this.objects].some(([name, object]) => name.includes("/blobs/") && object.bytes.equals(bytes));
  }

  /** Deletes objects behind the back of the node. */
  deleteWhere(isChosen: (name: string) => boolean): void {
    for (const name of [...this.objects.keys()]) if (isChosen(name)) this.objects.delete(name);
  }

  countRequests(subject: "lease" | "others"): number {
    const chosen = [...this.requests].filter(([kind]) => kind.endsWith(" lease") === (subject === "lease"));
    return chosen.reduce((sum, [, count]) => sum + count, 0);
  }

  resetCounts(): void {
    this.requests.clear();
    this.downloadedBlobBytes = 0;
  }

  answer(command: Command): object {
    const operation = command.constructor.name.replace("Command", "");
    const { Key: name = "", Body: body, Metadata: metadata } = command.input as Record<string, string | undefined>;
    const isLease = name.endsWith("/cask.json");
    const kind = isLease ? `${operation} lease` : operation;
    this.requests.set(kind, (this.requests.get(kind) ?? 0) + 1);
    switch (operation) {
      case "ListObjectsV2":
        return this.list(command);
      case "ListMultipartUploads":
        return {};
      case "PutObject": {
        const object = { bytes: Buffer.from(body ?? ""), ETag: `"${++this.writeCount}"`, Metadata: metadata };
        this.objects.set(name, object);
        return { ETag: object.ETag };
      }
      case "DeleteObject":
        this.objects.delete(name);
        return {};
      case "HeadObject":
        return this.describe(name);
      case "GetObject": {
        const { bytes, ...description } = this.describe(name);
        if (command.input["Range"]) throw new Error("the simulated bucket serves no ranges");
        if (!isLease) this.downloadedBlobBytes += bytes.length;
        return { ...description, Body: bodyOf(bytes) };
      }
      default:
        throw new Error(`the simulated bucket has no ${operation}`);
    }
  }

  private describe(name: string) {
    const object = this.objects.get(name);
    if (object) return { ...object, ContentLength: object.bytes.length };
    throw Object.assign(new Error("no such key"), { name: "NoSuchKey", $metadata: { httpStatusCode: 404 } });
  }

  private list({ input }: Command): object {
    const { Prefix: prefix, StartAfter: after = "", MaxKeys: maxCount } = input;
    const names = [...this.objects.keys()].filter((name) => name.startsWith(String(prefix)) && name > String(after));
    const page = names.sort().slice(0, Number(maxCount));
    return {
      Contents: page.map((name) => ({ Key: name, Size: this.describe(name).ContentLength })),
      KeyCount: page.length,
      IsTruncated: page.length < names.length,
    };
  }
}

/** No stream of Node.js, whose steps would let simulated time pass. */
function bodyOf(bytes: Buffer) {
  return {
    on: () => undefined,
    destroy: () => undefined,
    async *[Symbol.asyncIterator]() {
      yield bytes;
    },
  };
}
