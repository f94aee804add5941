/** Slow downloads while one machine after the other is restarted. */
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { GetObjectCommand } from "@aws-sdk/client-s3";
import { MIB, STOP_TIMEOUT_MS } from "../../../src/core/limits.ts";
import type { Fleet } from "../machines/fleet.ts";
import type { Machine } from "../machines/machine.ts";
import type { Client } from "./client.ts";
import { type Content, expectBody, sizeOf } from "./content.ts";
import { startMachines } from "./servers.ts";
import { SharedObject, UNVERSIONED } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";
import { put } from "./uploads.ts";

/** Enough that a node of a machine with several drives has to relay some. */
const OBJECT_COUNT = 6;

/** More than the system buffers for a connection, so that the server still has bytes to send when it is stopped. */
const MIN_BYTES = 8 * MIB;

const DOWNLOAD_MS = 0.4 * STOP_TIMEOUT_MS;

interface Stored {
  readonly object: SharedObject;
  readonly content: Content;
}

export async function restartUnderDownloads(fleet: Fleet, clients: readonly Client[]): Promise<Outcome> {
  const uploader = clients[0] as Client;
  const { choices, workspace } = uploader;
  const stored: Stored[] = [];
  for (let i = 0; i < OBJECT_COUNT; i++) {
    const object = new SharedObject(UNVERSIONED, `slow-${i}`, choices.pick(workspace.objects).encryption);
    const content = workspace.pool.make(MIN_BYTES + choices.below(MIB), choices);
    await put(uploader, object, content);
    stored.push({ object, content });
  }
  const outcomes: Outcome[] = [];
  for (const machine of fleet.machines) {
    outcomes.push(await stopUnderDownloads(machine, clients, stored));
    for (const client of clients) client.closeConnections();
    await startMachines(fleet);
  }
  return outcomes.includes("ok") ? "ok" : "skipped";
}

/**
 * On a busy host, the downloads may not fit into the grace period. So a cut is a violation only if the machine has stopped
 * before that period was over, or if the download came from another machine.
 */
async function stopUnderDownloads(
  machine: Machine,
  clients: readonly Client[],
  stored: readonly Stored[],
): Promise<Outcome> {
  const downloads = await Promise.all(clients.map((client, i) => begin(client, stored[i % stored.length] as Stored)));
  const begunMs = performance.now();
  const stopping = machine.stop().then(() => performance.now() - begunMs);
  const results = await Promise.allSettled(
    downloads.map(({ body, content }) => expectBody(slowly(body, content), content)),
  );
  const hasUsedGracePeriod = (await stopping) >= STOP_TIMEOUT_MS;
  for (const [i, result] of results.entries()) {
    if (result.status === "fulfilled") continue;
    const source = (clients[i] as Client).machine;
    const isCut = (result.reason as NodeJS.ErrnoException).code === "ECONNRESET";
    if (isCut && hasUsedGracePeriod && source === machine) continue;
    throw new Error(`a download from ${source.host} failed during the stop of ${machine.host}: ${result.reason}`);
  }
  return results.every(({ status }) => status === "fulfilled") ? "ok" : "skipped";
}

async function begin({ s3 }: Client, { object, content }: Stored) {
  const { Body } = await s3.send(new GetObjectCommand(object.access));
  return { body: Body as Readable, content };
}

/** Reads a body at the rate at which it takes DOWNLOAD_MS. */
async function* slowly(body: Readable, content: Content): AsyncGenerator<Uint8Array> {
  const begunMs = performance.now();
  let receivedBytes = 0;
  for await (const chunk of body) {
    yield chunk;
    receivedBytes += chunk.length;
    const dueMs = begunMs + (DOWNLOAD_MS * receivedBytes) / sizeOf(content);
    if (dueMs > performance.now()) await sleep(dueMs - performance.now());
  }
}
