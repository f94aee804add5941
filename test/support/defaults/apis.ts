/** The four ways in which clients reach an object. Each method rejects unless it has got a definite answer. */

import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { ROOT } from "../machines/machine.ts";
import { INHERITED } from "../processes/processes.ts";
import { signedHeaders } from "../s3/signed-request.ts";
import type { Member } from "./sites.ts";

export const BUCKET = "docs";

const TIMEOUT_MS = 6_000;

export interface Target extends Pick<Member, "url" | "s3Url"> {
  readonly token: string | undefined;
  readonly name: string;
}

export interface Api {
  put(target: Target, text: string): Promise<unknown>;
  delete(target: Target): Promise<unknown>;
  /** Null: the object does not exist. */
  get(target: Target): Promise<string | null>;
}

function overHttp(send: (target: Target, method: string, body?: string) => Promise<Response>): Api {
  async function ask(target: Target, method: string, body?: string): Promise<string | null> {
    const response = await send(target, method, body);
    const text = await response.text();
    if (response.status === 404 && method === "GET") return null;
    if (!response.ok) throw new Error(`${response.status} ${text}`);
    return text;
  }
  return {
    put: (target, text) => ask(target, "PUT", text),
    delete: (target) => ask(target, "DELETE"),
    get: (target) => ask(target, "GET"),
  };
}

const s3 = overHttp(({ s3Url, name }, method, body) => {
  const path = `/${BUCKET}/${name}`;
  const headers = signedHeaders(s3Url, { method, path, ...(body && { body }) }, ROOT);
  return fetch(s3Url + path, { method, headers, body: body ?? null, signal: AbortSignal.timeout(TIMEOUT_MS) });
});

const files = overHttp(({ url, token, name }, method, body) => {
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  return fetch(`${url}/files/${BUCKET}/${name}`, { method, headers, body: body ?? null, signal });
});

const bucketOf = ({ url, token }: Target) => new Cask({ nodes: [url], ...(token && { token }) }).bucket(BUCKET);
const inTime = () => ({ signal: AbortSignal.timeout(TIMEOUT_MS) });

const library: Api = {
  put: (target, text) => bucketOf(target).put(target.name, text, inTime()),
  delete: (target) => bucketOf(target).delete(target.name, inTime()),
  get: async (target) => (await bucketOf(target).get(target.name, inTime()))?.text() ?? null,
};

async function cask({ url, token }: Target, args: readonly string[], input = ""): Promise<string> {
  const env = { ...INHERITED, CASK_URL: url, CASK_TOKEN: token };
  const options = { env, timeout: 2 * TIMEOUT_MS, killSignal: "SIGKILL" } as const;
  const running = promisify(execFile)(process.execPath, [resolve("dist/cli/cask.js"), ...args], options);
  running.child.stdin?.end(input);
  return (await running).stdout;
}

const cli: Api = {
  put: (target, text) => cask(target, ["put", "-", `${BUCKET}/${target.name}`], text),
  delete: (target) => cask(target, ["rm", `${BUCKET}/${target.name}`]),
  get: (target) =>
    cask(target, ["get", `${BUCKET}/${target.name}`, "-"]).catch((error: Error) => {
      if (/does not exist/.test(error.message)) return null;
      throw error;
    }),
};

export const APIS = { S3: s3, "/files/": files, "the client library": library, "the CLI": cli };

export type ApiName = keyof typeof APIS;
