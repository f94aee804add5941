import { createHash, createHmac } from "node:crypto";
import { type RequestOptions, request } from "node:http";

/**
 * Signs requests as Amazon documents it, without the library that the node uses: a mistake there
 * must not hide itself.
 */

export interface Credentials {
  readonly name: string;
  readonly secret: string;
}

export interface ToSend {
  readonly method: string;
  /** With percent-encoding and parameters. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** Signs the parameters as they are, as MinIO's clients do with a repeated one. */
  readonly keepsOrder?: boolean;
  /** Makes a slow client: the headers are sent at once, and the body when this has resolved. */
  readonly beforeBody?: () => Promise<void>;
}

export interface Answered {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** As the server spelled them. */
  readonly headerNames: readonly string[];
  readonly body: string;
  readonly bytes: Buffer;
  /** The code in an error, or "". */
  readonly code: string;
}

export interface SignOptions {
  readonly atMs?: number;
  /** Changes the request after it was signed. */
  readonly change?: (request: Signed) => Signed;
}

export interface Signed {
  readonly headers: Readonly<Record<string, string>>;
  readonly path: string;
}

const REGION = "eu-west-9";

export function sha256(text: string | Uint8Array): string {
  return createHash("sha256").update(text).digest("hex");
}

export function dateOf(atMs: number): string {
  return new Date(atMs).toISOString().replaceAll(/[-:]|\.\d+/g, "");
}

function hmac(key: string | Uint8Array, text: string): Buffer {
  return createHmac("sha256", key).update(text).digest();
}

/** Signs texts with the key of a day. */
export function signerOf(secret: string, date: string): (text: string) => string {
  const key = [date.slice(0, 8), REGION, "s3", "aws4_request"].reduce<string | Buffer>(hmac, `AWS4${secret}`);
  return (text) => hmac(key, text).toString("hex");
}

export function scopeOf(date: string): string {
  return `${date.slice(0, 8)}/${REGION}/s3/aws4_request`;
}

/** Returns the headers of a request, with `authorization`. */
export function signedHeaders(
  url: string,
  { method, path, headers = {}, body = "", keepsOrder }: ToSend,
  { name, secret }: Credentials,
  atMs = Date.now(),
): Record<string, string> {
  const date = dateOf(atMs);
  const all: Record<string, string> = {
    host: new URL(url).host,
    "x-amz-date": date,
    "x-amz-content-sha256": sha256(body),
    ...headers,
  };
  const names = Object.keys(all).sort();
  const [rawPath = "", query = ""] = path.split("?", 2);
  const parameters = query === "" ? [] : query.split("&").map((pair) => (pair.includes("=") ? pair : `${pair}=`));
  const canonical = [
    method,
    rawPath,
    (keepsOrder ? parameters : parameters.sort()).join("&"),
    ...names.map((header) => `${header}:${(all[header] as string).trim()}`),
    "",
    names.join(";"),
    all["x-amz-content-sha256"],
  ].join("\n");
  const signature = signerOf(secret, date)(`AWS4-HMAC-SHA256\n${date}\n${scopeOf(date)}\n${sha256(canonical)}`);
  const authorization = `AWS4-HMAC-SHA256 Credential=${name}/${scopeOf(date)}, SignedHeaders=${names.join(";")}, Signature=${signature}`;
  return { ...all, authorization };
}

/** Signs and sends a request, whose path is not changed. */
export function sendSigned(url: string, toSend: ToSend, credentials: Credentials, options: SignOptions = {}) {
  const signed = { headers: signedHeaders(url, toSend, credentials, options.atMs), path: toSend.path };
  return sendRaw(url, { ...toSend, ...(options.change?.(signed) ?? signed) });
}

export function sendRaw(
  url: string,
  { method, path, headers = {}, body = "", beforeBody }: ToSend,
  transport: Pick<RequestOptions, "agent" | "createConnection"> = { agent: false },
): Promise<Answered> {
  const { hostname, port } = new URL(url);
  return new Promise((resolve, reject) => {
    const length = { "content-length": String(Buffer.byteLength(body)) };
    const sent = request({ hostname, port, method, path, headers: { ...length, ...headers }, ...transport });
    sent.on("response", async (answer) => {
      const parts: Buffer[] = [];
      try {
        for await (const part of answer) parts.push(part as Buffer);
      } catch (error) {
        return reject(error);
      }
      const bytes = Buffer.concat(parts);
      const text = bytes.toString();
      const code = /<Code>(\w+)<\/Code>/.exec(text)?.[1] ?? "";
      const headerNames = answer.rawHeaders.filter((_, i) => i % 2 === 0);
      resolve({ status: answer.statusCode ?? 0, headers: answer.headers, headerNames, body: text, bytes, code });
    });
    sent.on("error", reject);
    if (beforeBody) {
      sent.flushHeaders();
      beforeBody().then(() => sent.end(body), reject);
    } else sent.end(body);
  });
}
