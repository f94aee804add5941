import { readdir, readFile } from "node:fs/promises";
import type { Agent, IncomingMessage, RequestOptions } from "node:http";
import { join } from "node:path";
import { trustedAuthorities } from "../../../config/trust.ts";
import { fieldsOf } from "../../../core/errors.ts";
import { decodeText } from "../../../core/text.ts";
import { configFolder } from "./aliases.ts";
import { type Call, unless } from "./call.ts";

// An import would evaluate all exports, and so load Node's WebSocket client in each health check.
const http = process.getBuiltinModule("node:http");

export const IDLE_MS = 60_000;

/** Init containers start at the same moment as their server, and many scripts don't wait for it. */
const PATIENCE_MS = 10_000;
const PAUSE_MS = 250;
const UNREACHABLE = /^(ECONNREFUSED|ECONNRESET|EPIPE|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT|50[234])$/;

export async function agentFor(call: Call, url: string): Promise<Agent> {
  const { protocol, hostname } = new URL(url);
  const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
  const options = { keepAlive: true, ...(!isLoopback && { proxyEnv: call.io.env }) };
  if (protocol === "http:") return new http.Agent(options);
  const https = process.getBuiltinModule("node:https");
  const tls = process.getBuiltinModule("node:tls");
  if (call.has("insecure")) return new https.Agent({ ...options, rejectUnauthorized: false });
  const folder = join(configFolder(call), "certs", "CAs");
  const ca = trustedAuthorities(undefined);
  for (const name of (await readdir(folder).catch(unless("ENOENT", "ENOTDIR", "EACCES"))) ?? []) {
    ca.push((await readFile(join(folder, name)).then(decodeText, unless("EISDIR"))) ?? "");
  }
  return new https.Agent({ ...options, secureContext: tls.createSecureContext({ ca: [...new Set(ca)] }) });
}

/** The agent in `options` decides about TLS. */
export function send(url: URL, options: RequestOptions, body?: Uint8Array): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    const request = http.request(url, { timeout: IDLE_MS, ...options }, resolve).on("error", reject);
    request.on("timeout", () => request.destroy(new Error(`${url.origin} did not respond`))).end(body);
  });
}

/** Repeats a request while the server is unreachable or starting. */
export async function patiently<T>({ io: { clock } }: Call, request: () => Promise<T>): Promise<T> {
  const endMs = clock.nowMs() + PATIENCE_MS;
  for (;;) {
    try {
      return await request();
    } catch (error) {
      const { code, $metadata } = fieldsOf(error);
      if (clock.nowMs() >= endMs || !UNREACHABLE.test(`${code ?? fieldsOf($metadata)["httpStatusCode"]}`)) throw error;
    }
    await clock.sleep(PAUSE_MS);
  }
}
