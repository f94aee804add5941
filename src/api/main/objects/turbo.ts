import type { IncomingHttpHeaders } from "node:http";
import { CaskError } from "../../../core/errors.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import { readBody } from "../../http/transfer/read-body.ts";
import { sendJson } from "../../http/transfer/responses.ts";
import type { Headers } from "../../http/transfer/serve-content.ts";
import type { ObjectExchange } from "../../serving/context.ts";

/** What Turborepo gets back with an artifact: its signature, the time saved, and the commit. */
const ARTIFACT_HEADERS = ["tag", "duration", "sha", "dirty-hash"];

/** The most artifacts that one query may ask about. */
const HASHES_MAX_COUNT = 1_000;

/** Returns the artifact headers of an upload, as user metadata for its cache entry. */
export function artifactMetadata(headers: IncomingHttpHeaders): Record<string, string> {
  const sent = ARTIFACT_HEADERS.map((name) => [`artifact-${name}`, headers[`x-artifact-${name}`]?.toString()]);
  return Object.fromEntries(sent.filter(([, value]) => value !== undefined));
}

export function artifactHeaders({ details: { metadata } }: ObjectVersion): Headers {
  const names = ARTIFACT_HEADERS.map((name) => `artifact-${name}`).filter((name) => metadata[name] !== undefined);
  return Object.fromEntries(names.map((name) => [`x-${name}`, metadata[name] as string]));
}

/** `POST /v8/artifacts`: says which artifacts exist. */
export async function queryArtifacts(
  { context, req, res }: ObjectExchange,
  find: (name: string) => Promise<ObjectVersion | null>,
): Promise<void> {
  const { hashes } = parseJsonObject(await readBody(req, context));
  const areValid = Array.isArray(hashes) && hashes.length <= HASHES_MAX_COUNT;
  if (!areValid || !hashes.every((hash) => typeof hash === "string")) {
    throw new CaskError("BAD_REQUEST", `hashes: expected at most ${HASHES_MAX_COUNT} strings`);
  }
  const found = hashes.map(async (hash: string) => [hash, artifactJson(await find(turboName(hash)))] as const);
  sendJson(res, 200, Object.fromEntries(await Promise.all(found)));
}

export function turboName(hash: string): string {
  return `turbo/${hash}`;
}

function artifactJson(version: ObjectVersion | null) {
  if (!version) return null;
  const { "artifact-duration": duration, "artifact-tag": tag } = version.details.metadata;
  return { size: version.sizeBytes, taskDurationMs: Number(duration ?? 0), tag };
}
