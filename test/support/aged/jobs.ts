/** The work that may grow with the store. It must go in short steps. */

import { setTimeout as sleep } from "node:timers/promises";
import { FIRST_KEY } from "../../../src/core/key-range.ts";
import { BUCKETS } from "./generator.ts";
import { http, page, s3 } from "./probe.ts";
import { lifecycleOf, nested } from "./s3-probes.ts";
import type { AgedServer, Call } from "./server.ts";

const LARGE = `/files/${BUCKETS.large}/`;
const UPLOADER_COUNT = 16;

/** Requests that work until they are done or their client leaves. They run while all workers are paused. */
export const LONG_REQUESTS: readonly Call[] = [
  http("GET /verify/"),
  http("GET /files-lost/"),
  http("GET /files-found/"),
  http("POST /files-found/", { body: {} }),
  http(`DELETE /files-found/?ids=${"0".repeat(32)}`),
  http("GET /blobs/"),
  http("GET /usage/"),
  ...[BUCKETS.large, BUCKETS.hot, BUCKETS.versioned, BUCKETS.queue].map((bucket) =>
    http(`GET /usage/?place=${bucket}`),
  ),
  http("GET /backup/?versions&position"),
  http("GET /backup/?since=%7B%7D"),
  http("GET /backup/?blobs"),
  // Without a replica, only a search of all rows shows that no object needs the blob.
  http(`DELETE /file/${FIRST_KEY.replaceAll("0", "e")}/`, { resets: true }),
  page(`GET ${LARGE}?search=nowhere`),
  page("GET /files/?search=nowhere"),
  page(`GET ${LARGE}?sort=size`),
  http(`POST /encryption/?place=${BUCKETS.large}`),
];

/** Each runs with all workers, beside what remains of the earlier ones. */
export const BACKGROUND_JOBS: Readonly<Record<string, readonly Call[]>> = {
  "a purge, with the dashboard open": [http("DELETE /files/?deleted"), page("GET /events/")],
  "lifecycle rules, with a listener": [
    s3(`PUT /${BUCKETS.large}?lifecycle`, { body: lifecycleOf(nested("Expiration/Days", "300")) }),
    s3(`PUT /${BUCKETS.versioned}?lifecycle`, {
      body: lifecycleOf(nested("NoncurrentVersionExpiration/NoncurrentDays", "1")),
    }),
    s3(`GET /${BUCKETS.large}?events=s3%3AObjectRemoved%3A%2A`),
  ],
  "expiry and eviction": [http(`PUT ${LARGE}`, { body: { ttl: 86_400, max_bytes: 1_000 } })],
};

/** Reads a response until it ends or the signal is aborted. Rejects if its last line reports an error. */
export async function follow(server: AgedServer, call: Call, signal: AbortSignal): Promise<void> {
  let lastChunk = Buffer.alloc(0);
  try {
    for await (const chunk of await server.open(call, signal)) lastChunk = chunk;
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  const failure = /"error":.*\n$/.exec(String(lastChunk));
  if (failure) throw new Error(`${call.line} ended with ${failure[0]}`);
}

export async function runInBackground(server: AgedServer, calls: readonly Call[], durationMs: number): Promise<void> {
  const signal = AbortSignal.timeout(durationMs);
  const isStream = ({ line }: Call) => line.startsWith("GET");
  for (const call of calls.filter((each) => !isStream(each))) await server.send(call);
  await server.switchWorkers("resume");
  await Promise.all([sleep(durationMs), ...calls.filter(isStream).map((call) => follow(server, call, signal))]);
}

/** Lets the blob index grow, and leaves the next start records that no checkpoint covers. */
export async function upload(server: AgedServer, durationMs: number): Promise<void> {
  const signal = AbortSignal.timeout(durationMs);
  let count = 0;
  const uploader = async () => {
    while (!signal.aborted) await server.send(http(`PUT ${LARGE}uploads/${count++}`, { body: "data" }));
  };
  await Promise.all(Array.from({ length: UPLOADER_COUNT }, uploader));
}
