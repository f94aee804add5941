import { randomBytes } from "node:crypto";
import { MIB } from "../../../src/core/limits.ts";

const NOISE = randomBytes(48 * MIB);
let madeCount = 0;

/** Returns bytes that differ, at nearly every position, from all that it has returned before. */
export function distinctBytes(sizeBytes: number): Buffer {
  return NOISE.subarray(++madeCount, madeCount + sizeBytes);
}

export interface Content {
  readonly path: string;
  readonly bytes: Buffer;
}

async function send(url: string, method: string, body: Buffer | string | null = null) {
  const headers = { accept: "application/json", "content-type": "application/octet-stream" };
  const response = await fetch(url, { method, headers, body: body as Uint8Array<ArrayBuffer> });
  if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${await response.text()}`);
  return (await response.json()) as Record<string, string>;
}

export async function storeBlob(url: string, bytes: Buffer): Promise<Content> {
  return { path: `/file/${(await send(`${url}/`, "POST", bytes))["key"]}/`, bytes };
}

export async function storeObject(url: string, bytes: Buffer): Promise<Content> {
  const path = `/files/docs/${++madeCount}`;
  await send(url + path, "PUT", bytes);
  return { path, bytes };
}

export async function storeInParts(url: string, bytes: Buffer, partBytes: number): Promise<Content> {
  const path = `/files/docs/${++madeCount}`;
  const upload = `${url}${path}?upload=${(await send(`${url}${path}?uploads`, "POST"))["upload"]}`;
  const parts: unknown[] = [];
  for (let at = 0; at < bytes.length; at += partBytes) {
    parts.push((await send(`${upload}&part=${parts.length + 1}`, "PUT", bytes.subarray(at, at + partBytes)))["sha1"]);
  }
  await send(upload, "POST", JSON.stringify({ parts }));
  return { path, bytes };
}
