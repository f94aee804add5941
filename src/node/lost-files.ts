import { setImmediate as turn } from "node:timers/promises";
import { CACHE_BUCKET } from "../access/access.ts";
import { Worker } from "../core/async/worker.ts";
import { hasCode } from "../core/errors.ts";
import type { Files } from "../files/files.ts";
import { LostFiles, type NamedFile } from "../repair/lost-files.ts";
import type { NodeParts } from "./parts.ts";

const LOOK_EVERY_MS = 1_000;

/** Requests wait for one step, and each of its names may need a read from the disk. */
const [STEP_COUNT, PAGE_COUNT] = [10, 200];

export function buildLostFiles({
  config,
  named: { files },
  members,
  replicas,
  foreground,
  clock,
  random,
  log,
}: NodeParts) {
  const lostFiles = new LostFiles({
    // Builds make entries again, and one copy is enough for them.
    pages: () => pagesOf(files, [CACHE_BUCKET, ...config.CASK_CACHE_SPACES]),
    isCurrent: ({ bucket, name, id }) => files.current(bucket, name)?.id === id || files.history.isOld(id),
    view: () => members.cluster.view(),
    ownLosses: () => replicas.localPeer.quarantinedCount + replicas.backend.vanishedCount,
    foreground,
    clock,
    log,
  });
  const step = (signal: AbortSignal) => lostFiles.step(signal);
  return { lostFiles, worker: new Worker({ name: "lost files", intervalMs: LOOK_EVERY_MS, step, clock, random, log }) };
}

async function* pagesOf(files: Files, leftOut: readonly string[]) {
  // Lists are uncertain exactly when so many nodes are down that files may be unavailable.
  const buckets = await files.bucketRequests.list().catch((error: unknown) => {
    if (!hasCode(error, "DONT_KNOW") || !files.listStatus.isComplete) throw error;
    return files.buckets.list();
  });
  for (const bucket of buckets.filter((each) => !leftOut.includes(each))) {
    if (files.buckets.hasVersioning(bucket)) {
      for await (const page of files.history.known(bucket, true)) yield page.filter(({ sizeBytes }) => sizeBytes >= 0);
      continue;
    }
    const page: NamedFile[] = [];
    for (let from: string | null = ""; from !== null; ) {
      const step = files.listKnown(bucket, { from, limit: STEP_COUNT });
      if (page.push(...step.files) >= PAGE_COUNT || step.next === null) yield page.splice(0);
      await turn(); // or requests would wait for the whole search
      from = step.next;
    }
  }
}
