import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { ReplicaPlace } from "../storage/replica-places.ts";

export interface FakeObject {
  readonly bytes: Buffer;
  readonly etag: string;
  readonly modified: Date;
  readonly metadata: Readonly<Record<string, string>>;
  readonly version?: string;
}

export interface FakeRequest {
  readonly method: string;
  /** Without the bucket. Empty for requests to the bucket itself. */
  readonly name: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
}

interface FakeUpload {
  readonly name: string;
  readonly metadata: Record<string, string>;
  readonly parts: Map<number, Buffer>;
}

/** The parts of a response that differ from the usual one. `bytes` is the body. */
export interface FakeAnswer {
  status: number;
  headers: Record<string, string>;
  bytes: Buffer;
}

/**
 * What happens to a request. Undefined: the usual response. `answer`: this response, without
 * executing the request. `spoil`: executes the request and changes the response. `cutAfter`: closes
 * the connection after this many bytes of the body. `never`: no response; with `undone` the request
 * is not executed either.
 */
export type Fault =
  | undefined
  | { readonly answer: FakeAnswer }
  | { readonly spoil: (answer: FakeAnswer) => FakeAnswer }
  | { readonly cutAfter: number }
  | { readonly never: "done" | "undone" };

/**
 * What a server does with `If-Match` and `If-None-Match` in a PUT or DELETE. `obeys`: as Amazon S3. `wantsBareEtags`: an ETag
 * in quotes never matches, as in a PUT on Ceph 16. `ignores`: as Garage. The others refuse each condition with that status.
 */
export const CONDITION_HABITS = ["obeys", "wantsBareEtags", "ignores", 400, 412, 501] as const;

export type ConditionHabit = (typeof CONDITION_HABITS)[number];

/**
 * The part of S3 that cask uses, in memory and in this process, so that a test can alter any
 * response. Signatures are not checked.
 */
export class FakeS3 {
  readonly objects = new Map<string, FakeObject>();
  readonly uploads = new Map<string, FakeUpload>();
  readonly requests: FakeRequest[] = [];
  /** Ids of all versions that use space, if the bucket keeps them. */
  versions: Set<string> | undefined;
  conditions: ConditionHabit = "obeys";
  fault: (request: FakeRequest) => Fault = () => undefined;
  private readonly bucket: string;
  private readonly server: Server;
  private count = 0;

  private constructor(bucket: string) {
    this.bucket = bucket;
    this.server = createServer((request, response) => {
      this.serve(request, response).catch((error: unknown) => response.destroy(error as Error));
    });
    // After a pause of this process, it could close an idle connection just when a client uses it again.
    this.server.keepAliveTimeout = 0;
  }

  static async start(bucket: string): Promise<FakeS3> {
    const fake = new FakeS3(bucket);
    fake.server.listen(0, "127.0.0.1");
    await once(fake.server, "listening");
    return fake;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  async stop(): Promise<void> {
    this.server.closeAllConnections();
    await new Promise((done) => this.server.close(done));
  }

  put(name: string, bytes: Buffer, metadata: Record<string, string> = {}, etag = `"${md5(bytes)}"`): FakeObject {
    const version = this.versions ? { version: `version-${this.count++}` } : {};
    const object = { bytes, etag, modified: new Date(Math.floor(Date.now() / 1000) * 1000), metadata, ...version };
    this.objects.set(name, object);
    if (object.version) this.versions?.add(object.version);
    return object;
  }

  /** Returns an object that can be damaged without changing its ETag and metadata. */
  place(name: string): ReplicaPlace {
    return {
      read: async () => this.objects.get(name)?.bytes ?? null,
      write: async (bytes) => {
        const object = this.objects.get(name);
        if (!object) throw new Error(`there is no ${name}`);
        this.objects.set(name, { ...object, bytes: Buffer.from(bytes) });
      },
      remove: async () => void this.objects.delete(name),
    };
  }

  private async serve(message: IncomingMessage, response: ServerResponse): Promise<void> {
    const parts: Buffer[] = [];
    for await (const part of message) parts.push(part as Buffer);
    const url = new URL(message.url ?? "/", "http://localhost");
    const [, bucket, ...rest] = url.pathname.split("/").map(decodeURIComponent);
    const { method = "GET", headers } = message;
    const request = { method, name: rest.join("/"), query: url.searchParams, headers, body: Buffer.concat(parts) };
    this.requests.push(request);
    const fault = this.fault(request);
    if (fault && "never" in fault) {
      if (fault.never === "done") this.answer(request);
      return;
    }
    if (fault && "answer" in fault) return send(request, response, fault.answer);
    const usual = bucket === this.bucket ? this.answer(request) : failure(404, "NoSuchBucket");
    const answer = fault && "spoil" in fault ? fault.spoil(usual) : usual;
    send(request, response, answer, fault && "cutAfter" in fault ? fault.cutAfter : undefined);
  }

  private answer(request: FakeRequest): FakeAnswer {
    const { method, name, query } = request;
    if (name === "") return query.has("uploads") ? this.listUploads(query) : this.list(query);
    if (query.has("uploads") || query.has("uploadId")) return this.multipart(request);
    if (method === "PUT") return request.headers["x-amz-copy-source"] ? this.copy(request) : this.store(request);
    if (method === "DELETE") return this.remove(request);
    return this.fetch(request);
  }

  private fetch({ method, name, headers }: FakeRequest): FakeAnswer {
    const object = this.objects.get(name);
    if (!object) return failure(404, "NoSuchKey");
    if (headers["if-match"] !== undefined && headers["if-match"] !== object.etag)
      return failure(412, "PreconditionFailed");
    const about = {
      etag: object.etag,
      "last-modified": object.modified.toUTCString(),
      ...(object.version ? { "x-amz-version-id": object.version } : {}),
      ...Object.fromEntries(Object.entries(object.metadata).map(([key, value]) => [`x-amz-meta-${key}`, value])),
    };
    const range = /^bytes=(\d+)-(\d+)$/.exec(headers.range ?? "");
    if (!range || method === "HEAD") return { status: 200, headers: about, bytes: object.bytes };
    const start = Number(range[1]);
    const end = Math.min(Number(range[2]), object.bytes.length - 1);
    if (start >= object.bytes.length) return failure(416, "InvalidRange");
    const contentRange = `bytes ${start}-${end}/${object.bytes.length}`;
    return {
      status: 206,
      headers: { ...about, "content-range": contentRange },
      bytes: object.bytes.subarray(start, end + 1),
    };
  }

  private store({ name, headers, body }: FakeRequest): FakeAnswer {
    const refusal = this.refusalOfCondition(headers, this.objects.get(name));
    if (refusal) return refusal;
    return { status: 200, headers: { etag: this.put(name, body, metadataOf(headers)).etag }, bytes: Buffer.alloc(0) };
  }

  private refusalOfCondition(headers: FakeRequest["headers"], object: FakeObject | undefined): FakeAnswer | undefined {
    const { "if-match": ifMatch, "if-none-match": ifNoneMatch } = headers;
    if ((ifMatch === undefined && ifNoneMatch === undefined) || this.conditions === "ignores") return undefined;
    if (typeof this.conditions === "number") return failure(this.conditions, "NotImplemented");
    if (ifMatch === undefined) return object && failure(412, "PreconditionFailed");
    if (!object) return failure(404, "NoSuchKey");
    const bare = object.etag.replaceAll('"', "");
    const matching = this.conditions === "wantsBareEtags" ? [bare] : [bare, object.etag];
    return matching.includes(ifMatch) ? undefined : failure(412, "PreconditionFailed");
  }

  private copy({ name, headers }: FakeRequest): FakeAnswer {
    const [, ...rest] = decodeURIComponent(String(headers["x-amz-copy-source"])).replace(/^\//, "").split("/");
    const source = this.objects.get(rest.join("/"));
    if (!source) return failure(404, "NoSuchKey");
    if ((headers["x-amz-copy-source-if-match"] ?? source.etag) !== source.etag)
      return failure(412, "PreconditionFailed");
    const { etag } = this.put(name, source.bytes, source.metadata);
    return xml(200, `<CopyObjectResult><ETag>${escapeXml(etag)}</ETag></CopyObjectResult>`);
  }

  private remove({ name, headers, query }: FakeRequest): FakeAnswer {
    const object = this.objects.get(name);
    const version = query.get("versionId");
    if (version !== null) {
      if (object?.version === version) throw new Error("an older version would be current again");
      this.versions?.delete(version);
      return { status: 204, headers: {}, bytes: Buffer.alloc(0) };
    }
    const refusal = object && this.refusalOfCondition(headers, object);
    if (refusal) return refusal;
    this.objects.delete(name);
    return { status: 204, headers: {}, bytes: Buffer.alloc(0) };
  }

  private list(query: URLSearchParams): FakeAnswer {
    const prefix = query.get("prefix") ?? "";
    const token = query.get("continuation-token");
    const after = token === null ? (query.get("start-after") ?? "") : Buffer.from(token, "hex").toString();
    const max = Math.min(1000, Number(query.get("max-keys") ?? 1000));
    const names = [...this.objects.keys()].filter((name) => name.startsWith(prefix) && name > after).sort();
    const shown = names.slice(0, max).map((name) => {
      const { bytes, etag } = this.objects.get(name) as FakeObject;
      return `<Contents><Key>${escapeXml(name)}</Key><Size>${bytes.length}</Size><ETag>${escapeXml(etag)}</ETag></Contents>`;
    });
    const isTruncated = names.length > max;
    const head = `<KeyCount>${shown.length}</KeyCount><IsTruncated>${isTruncated}</IsTruncated>`;
    const nextToken = Buffer.from(names[max - 1] ?? after).toString("hex");
    const next = isTruncated ? `<NextContinuationToken>${nextToken}</NextContinuationToken>` : "";
    return xml(200, `<ListBucketResult>${head}${next}${shown.join("")}</ListBucketResult>`);
  }

  private listUploads(query: URLSearchParams): FakeAnswer {
    const prefix = query.get("prefix") ?? "";
    const shown = [...this.uploads]
      .filter(([, { name }]) => name.startsWith(prefix))
      .map(([id, { name }]) => `<Upload><Key>${escapeXml(name)}</Key><UploadId>${id}</UploadId></Upload>`);
    const body = `<IsTruncated>false</IsTruncated>${shown.join("")}`;
    return xml(200, `<ListMultipartUploadsResult>${body}</ListMultipartUploadsResult>`);
  }

  private multipart({ method, name, query, headers, body }: FakeRequest): FakeAnswer {
    if (query.has("uploads")) {
      const id = `upload-${this.count++}`;
      this.uploads.set(id, { name, metadata: metadataOf(headers), parts: new Map() });
      return xml(200, `<InitiateMultipartUploadResult><UploadId>${id}</UploadId></InitiateMultipartUploadResult>`);
    }
    const id = query.get("uploadId") ?? "";
    const upload = this.uploads.get(id);
    if (!upload) return failure(404, "NoSuchUpload");
    if (method === "PUT") {
      upload.parts.set(Number(query.get("partNumber")), body);
      return { status: 200, headers: { etag: `"${md5(body)}"` }, bytes: Buffer.alloc(0) };
    }
    this.uploads.delete(id);
    if (method === "DELETE") return { status: 204, headers: {}, bytes: Buffer.alloc(0) };
    const parts = [...upload.parts].sort(([a], [b]) => a - b).map(([, bytes]) => bytes);
    const etag = `"${md5(Buffer.concat(parts.map((part) => Buffer.from(md5(part), "hex"))))}-${parts.length}"`;
    this.put(name, Buffer.concat(parts), upload.metadata, etag);
    return xml(200, `<CompleteMultipartUploadResult><ETag>${escapeXml(etag)}</ETag></CompleteMultipartUploadResult>`);
  }
}

/** Returns an S3 error with this code. */
export function failure(status: number, code: string): FakeAnswer {
  return xml(status, `<Error><Code>${code}</Code><Message>${code}, said on purpose</Message></Error>`);
}

export function xml(status: number, body: string): FakeAnswer {
  const bytes = Buffer.from(`<?xml version="1.0" encoding="UTF-8"?>${body}`);
  return { status, headers: { "content-type": "application/xml" }, bytes };
}

function send({ method }: FakeRequest, response: ServerResponse, answer: FakeAnswer, cutAfter?: number): void {
  response.writeHead(answer.status, { "content-length": String(answer.bytes.length), ...answer.headers });
  if (method === "HEAD") return void response.end();
  if (cutAfter === undefined) return void response.end(answer.bytes);
  response.write(answer.bytes.subarray(0, cutAfter), () => setTimeout(() => response.destroy(), 5));
}

function metadataOf(headers: IncomingMessage["headers"]): Record<string, string> {
  const prefix = "x-amz-meta-";
  const entries = Object.entries(headers).filter(([name]) => name.startsWith(prefix));
  return Object.fromEntries(entries.map(([name, value]) => [name.slice(prefix.length), String(value)]));
}

function md5(bytes: Buffer): string {
  return createHash("md5").update(bytes).digest("hex");
}

function escapeXml(text: string): string {
  return text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll('"', "&quot;");
}
