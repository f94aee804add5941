import { LogRing, silentLogger } from "../../core/log.ts";
import { buildAccess } from "./access.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { withParts } from "./node.ts";
import { type NodeParts, startParts, stopParts } from "./parts.ts";

export type OfflineNode = ReturnType<typeof offlineNodeOf>;

function offlineNodeOf(parts: NodeParts) {
  const { objects, multipart, sidecars } = parts.objectLayer;
  const { storedKeys, policies } = buildAccess(parts, () => undefined); // It has no clients to disconnect.
  return { metastore: parts.metastore, objects, multipart, sidecars, storedKeys, policies };
}

/** Opens a lone node for `work`, without ports and workers: nobody reads it, and nothing in it expires. */
export async function withOfflineNode(
  given: Omit<NodeDependencies, "logRing" | "onFatal">,
  work: (node: OfflineNode) => Promise<void>,
): Promise<void> {
  const config = { ...given.config, CASK_GOSSIP_PORT: "off", CASK_WRITE_QUORUM: 1, CASK_CACHE_BYTES: 0 } as const;
  const dependencies = { ...given, config, logRing: new LogRing(), onFatal: () => undefined };
  const { folders, ...parts } = await withParts(dependencies, (built, pinned) => ({
    ...built,
    workers: [],
    folders: pinned,
  }));
  try {
    await startParts(parts, async () => {
      // These rounds complete a new metadata database.
      while ((await parts.objectLayer.replicator.rounds.step()) === "busy");
    });
    await work(offlineNodeOf(parts));
  } finally {
    // "stopped" in the log would alarm the operator, whose server is about to start.
    await stopParts({ ...parts, log: silentLogger() }, async () => undefined);
    await folders.close();
  }
}
