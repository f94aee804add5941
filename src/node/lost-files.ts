import { Worker } from "../core/async/worker.ts";
import type { Files } from "../files/files.ts";
import { CACHE_BUCKET } from "../http/server/access.ts";
import { LostFiles } from "../repair/lost-files.ts";
import type { NodeParts } from "./parts.ts";

const LOOK_EVERY_MS = 1_000;
const PAGE_COUNT = 1_000;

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
    isCurrent: ({ bucket, name, id }) => files.current(bucket, name)?.id === id,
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
  if (!files.status().complete) await files.prepareLists();
  for (const bucket of files.buckets.list().filter((each) => !leftOut.includes(each))) {
    for (let from: string | null = ""; from !== null; ) {
      const page = await files.list(bucket, { from, limit: PAGE_COUNT, withParts: true });
      // The answer of another node has no parts.
      yield page.files.map((file) =>
        file.details.parts.length > 0 ? file : (files.current(bucket, file.name) ?? file),
      );
      from = page.next;
    }
  }
}
