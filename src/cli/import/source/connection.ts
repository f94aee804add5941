import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import { S3Client } from "@aws-sdk/client-s3";
import { extendedEncodeURIComponent as encoded } from "@smithy/core/protocols";
import { parseXml } from "../../../api/s3/xml.ts";
import type { Clock } from "../../../core/async/clock.ts";
import { retry } from "../../../core/async/retry.ts";
import { CaskError, messageOf } from "../../../core/errors.ts";
import { MIB } from "../../../core/limits.ts";
import { credentialsAsInAwsCli } from "../../../dht/storage/s3/credentials.ts";
import { shortLine } from "../../../server/takeover/problems.ts";
import { redirectedServer } from "./redirect.ts";

const ATTEMPTS_COUNT = 4;
/** A source that says "slow down" gets 12 seconds of pauses, and others 1.4. */
const ATTEMPTS_IF_BUSY_COUNT = 7;
const PAUSE_MS = 200;
const IDLE_MS = 120_000;
const HEADERS_MAX_BYTES = 65_536;
const DOCUMENT_MAX_BYTES = 32 * MIB;

/** Proxies and providers rewrite this header, which would break a signature that covers it. */
const UNSIGNED_HEADERS = new Set(["accept-encoding"]);

/** If these are not set, Garage answers without an error code. For others, such a 404 may come from a proxy. */
const WITH_BARE_404 = ["lifecycle", "cors", "website"];

/** There is no method with which a request could change the source. */
export interface SourceRequest {
  readonly method?: "GET" | "HEAD";
  /** Without the first slash, and not encoded. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly isAnonymous?: boolean;
}

export class SourceError extends Error {
  /** Null if there was no complete response. */
  readonly status: number | null;
  /** The error code of S3. Empty in a response to HEAD, and in one from a proxy. */
  readonly code: string;

  constructor(message: string, status: number | null = null, code = "") {
    super(message);
    this.status = status;
    this.code = code;
  }

  get isTemporary(): boolean {
    return this.status === null || this.status === 429 || (this.status >= 500 && this.status !== 501);
  }
}

export function hasStatus(error: unknown, ...statuses: number[]): error is SourceError {
  return error instanceof SourceError && error.status !== null && statuses.includes(error.status);
}

/** Whether the source itself says that the bucket, object or version does not exist. */
export function isAbsent(error: unknown): boolean {
  return hasStatus(error, 404) && /^NoSuch(Bucket|Key|Version)$/.test(error.code);
}

export function brokenResponse(error: unknown): SourceError {
  return new SourceError(`the source did not respond completely: ${messageOf(error)}`);
}

/**
 * Reads from an S3 server. Amazon's SDK finds the credentials and signs. It does not send the requests, because its
 * parsers drop MinIO's extensions and the order between versions and delete markers.
 */
export class SourceConnection {
  readonly url: URL;
  private readonly clock: Clock;
  private readonly agent: http.Agent;
  private readonly sdk: S3Client["config"];
  private readonly signer: ReturnType<S3Client["config"]["signer"]>;
  /** The subresources of objects that the server does not implement. */
  private readonly unimplemented = new Set<string>();
  private region: string;

  constructor(address: string, region: string | undefined, clock: Clock) {
    const url = URL.parse(address);
    // The address is not repeated, because it may contain a secret.
    if (!url || !/^https?:$/.test(url.protocol) || url.href !== `${url.origin}/`)
      throw new CaskError(
        "BAD_REQUEST",
        "expected only the address of an S3 server, such as https://minio.example.com:9000",
      );
    this.url = url;
    this.clock = clock;
    this.region = region ?? "us-east-1";
    this.agent = new (url.protocol === "https:" ? https : http).Agent({ keepAlive: true });
    this.sdk = new S3Client({ region: this.region, credentialDefaultProvider: credentialsAsInAwsCli(clock) }).config;
    this.signer = this.sdk.signer();
  }

  credentials(): Promise<{ readonly accessKeyId: string; readonly secretAccessKey: string }> {
    return this.sdk.credentials();
  }

  /** Resolves with a successful response, whose body the caller must read or destroy. Rejects with a SourceError. */
  open(request: SourceRequest): Promise<IncomingMessage> {
    return this.repeating(() => this.attempt(request));
  }

  read(request: SourceRequest): Promise<Pick<IncomingMessage, "headers"> & { readonly body: Buffer }> {
    return this.repeating(async () => {
      const response = await this.attempt(request);
      return { headers: response.headers, body: await bodyOf(response) };
    });
  }

  /** Returns a subresource such as `?tagging`, or undefined if it is not set or the server lacks the feature. */
  async subresource({ path, query }: SourceRequest, name: string): Promise<string | undefined> {
    const isOfObject = path.includes("/");
    if (isOfObject && this.unimplemented.has(name)) return undefined;
    try {
      const text = (await this.read({ path, query: { ...query, [name]: "" } })).body.toString();
      // Some servers ignore an unknown subresource.
      return text === "" || /^(<\?xml[^>]*>)?\s*<ListBucketResult/.test(text) ? undefined : text;
    } catch (error) {
      const isUnset = hasStatus(error, 404) && (error.code !== "" || WITH_BARE_404.includes(name)) && !isAbsent(error);
      const isUnknownFeature = hasStatus(error, 400, 405, 501) && /NotImplemented|MethodNotAllowed/.test(error.code);
      if (isUnknownFeature && isOfObject && error.status === 501) this.unimplemented.add(name);
      if (isUnset || isUnknownFeature) return undefined;
      throw error;
    }
  }

  close(): void {
    this.agent.destroy();
  }

  private repeating<T>(attempt: () => Promise<T>): Promise<T> {
    let signedRegion = this.region;
    const pauseMsAfter = (error: unknown, count: number) => {
      const maySucceed = error instanceof SourceError && (error.isTemporary || signedRegion !== this.region);
      const maxCount = hasStatus(error, 429, 503) ? ATTEMPTS_IF_BUSY_COUNT : ATTEMPTS_COUNT;
      if (!maySucceed || count >= maxCount) throw error;
      signedRegion = this.region;
      return PAUSE_MS * 2 ** (count - 1);
    };
    return retry(attempt, { clock: this.clock, pauseMsAfter });
  }

  private async attempt(request: SourceRequest): Promise<IncomingMessage> {
    const response = await this.send(request);
    const status = response.statusCode ?? 0;
    if (status < 300) return response;
    const text = (await bodyOf(response)).toString();
    const field = (name: string) => shortLine(fieldOfError(text, name));
    const code = field("Code");
    if (code === "AuthorizationHeaderMalformed") this.region = field("Region") || this.region;
    const reason = code === "" ? "" : ` ${code} (${field("Message")})`;
    const [bucket = ""] = request.path.split("/");
    const redirect = { from: this.url, bucket, endpoint: field("Endpoint"), headers: response.headers };
    const server = status < 400 ? redirectedServer(redirect) : undefined;
    const advice = server ? `. It redirects to ${server.host}: import from ${server.origin}` : "";
    throw new SourceError(`the source answered ${status}${reason}${advice}`, status, code);
  }

  private async send(request: SourceRequest): Promise<IncomingMessage> {
    const { method = "GET", query = {} } = request;
    const { protocol, hostname, host } = this.url;
    const path = `/${request.path.split("/").map(encoded).join("/")}`;
    const unsigned = { method, protocol, hostname, path, query, headers: { host, ...request.headers } };
    const signer = await this.signer;
    const signing = { signingRegion: this.region, unsignableHeaders: UNSIGNED_HEADERS };
    const { headers } = request.isAnonymous ? unsigned : await signer.sign(unsigned, signing);
    const parameters = Object.entries(query).map(([name, value]) => `${name}=${encoded(value)}`);
    const target = parameters.length === 0 ? path : `${path}?${parameters.join("&")}`;
    const limits = { timeout: IDLE_MS, maxHeaderSize: HEADERS_MAX_BYTES };
    return new Promise((resolve, reject) => {
      const sent = http.request(this.url, { method, path: target, headers, agent: this.agent, ...limits }, resolve);
      sent.on("error", (error) => reject(new SourceError(`the source did not respond: ${messageOf(error)}`)));
      sent.on("timeout", () => sent.destroy(new Error(`no bytes for ${IDLE_MS / 1_000} s`)));
      sent.end();
    });
  }
}

/**
 * Returns a field of an error document, or "". S3 answers in XML, MinIO's admin API in JSON, and a proxy in neither.
 */
function fieldOfError(document: string, name: string): string {
  const [element] = new RegExp(`<${name}>[^<]*</${name}>`).exec(document) ?? [];
  if (element === undefined) return fieldOfJson(document, name);
  try {
    return String(parseXml(`<Error>${element}</Error>`, "Error")[name]);
  } catch (_notEscaped) {
    return element.slice(element.indexOf(">") + 1, element.lastIndexOf("<"));
  }
}

function fieldOfJson(document: string, name: string): string {
  try {
    return String(JSON.parse(document)[name] ?? "");
  } catch (_notJson) {
    return "";
  }
}

async function bodyOf(response: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  try {
    for await (const chunk of response) {
      sizeBytes += chunk.length;
      if (sizeBytes > DOCUMENT_MAX_BYTES) throw new Error(`the document has more than ${DOCUMENT_MAX_BYTES} bytes`);
      chunks.push(chunk);
    }
  } catch (error) {
    throw brokenResponse(error);
  }
  return Buffer.concat(chunks);
}
