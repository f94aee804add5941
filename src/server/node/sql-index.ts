import { isDeepStrictEqual } from "node:util";
import { processVariables } from "../../config/process-variables.ts";
import { trustedAuthorities } from "../../config/trust.ts";
import type { Clock } from "../../core/async/clock.ts";
import { Worker } from "../../core/async/worker.ts";
import type { Key } from "../../core/key.ts";
import { FIRST_KEY, keyAfter } from "../../core/key-range.ts";
import type { Members } from "../../dht/node/members.ts";
import type { Replicas } from "../../dht/node/replicas.ts";
import type { ForegroundLoad } from "../../dht/repair/foreground-load.ts";
import { describeReplica } from "../../dht/replica/describe.ts";
import type { Inventory } from "../../dht/storage/inventory.ts";
import { isInternal } from "../../model/metadata/object-version.ts";
import type { Replicator } from "../../model/metadata/replication/replicator.ts";
import type { MetadataStore } from "../../model/metadata/store/metadata-store.ts";
import type { BackupHold } from "../../model/objects/backup-hold.ts";
import type { Source } from "../../model/sql-index/feed.ts";
import { isPostgres } from "../../model/sql-index/postgres-address.ts";
import { isoTime, SqlIndex } from "../../model/sql-index/sql-index.ts";
import { checksumOfParts, type NodeState } from "../../model/sql-index/tables.ts";
import type { NodeDependencies } from "./dependencies.ts";

const WRITE_EVERY_MS = 1_000;

/** The rows among which one step looks for current versions. */
const SEARCHED_MAX_COUNT = 5_000;

const MEET_WITHIN_MS = 60_000;

export interface SqlIndexDependencies extends Required<NodeDependencies> {
  readonly replicas: Pick<Replicas, "backend">;
  readonly members: Pick<Members, "cluster">;
  readonly metastore: MetadataStore;
  readonly objectLayer: { readonly replicator: Pick<Replicator, "provides"> };
  readonly foreground: ForegroundLoad;
  readonly backupHold: Pick<BackupHold, "isHeld" | "canBegin">;
  /** Undefined without CASK_SSL_CA. */
  readonly authorities: readonly string[] | undefined;
}

/** Connects the index with what it copies. Null without CASK_INDEX. */
export function buildIndex({
  config,
  members,
  replicas,
  metastore,
  objectLayer,
  foreground,
  backupHold,
  authorities,
  ...parts
}: SqlIndexDependencies) {
  if (config.CASK_INDEX === undefined) return null;
  const { cluster } = members;
  const index = new SqlIndex({
    url: config.CASK_INDEX,
    env: { ...processVariables() },
    authorities: isPostgres(config.CASK_INDEX) ? (authorities ?? trustedAuthorities(undefined)) : undefined,
    replicas: replicaSource(replicas.backend),
    files: fileSource(metastore, objectLayer.replicator),
    self: () => ({
      node: cluster.uuid,
      url: cluster.baseUrl,
      zone: config.CASK_ZONE ?? "",
      replication: cluster.replication,
    }),
    states: statesOf(cluster, parts.clock),
    isRemoved: (node) => cluster.hasForgotten(node),
    yieldTo: (signal) => foreground.yieldTo(signal),
    clock: parts.clock,
  });
  const noteFiles = followMetadata(metastore, index);
  let hasHadData = false;
  const step = async (signal: AbortSignal) => {
    if (backupHold.isHeld()) return "idle";
    // An empty cluster may be about to become a test copy, and would replace production's rows with none.
    if (!hasHadData && backupHold.canBegin()) {
      const { backend } = replicas;
      hasHadData = (backend.ready && backend.count > 0) || !metastore.table.usedBuckets().next().done;
      if (!hasHadData) return "idle";
    }
    await noteFiles(signal);
    return index.step(signal);
  };
  return {
    workers: [new Worker({ name: "index", intervalMs: WRITE_EVERY_MS, step, ...parts })],
    noteReplica: (key: Key) => index.noteReplica(key),
    status: () => index.status(),
    close: () => index.close(),
  };
}

/** Returns a function that tells the index which versions have changed since its last call. */
function followMetadata(metastore: MetadataStore, index: SqlIndex): (signal: AbortSignal) => Promise<void> {
  let seen = metastore.table.versionVector();
  let { wholeAnswersCount } = metastore;
  return async (signal) => {
    // A full copy from a peer drops rows without a trace.
    if (wholeAnswersCount !== metastore.wholeAnswersCount) index.noteAllFiles();
    wholeAnswersCount = metastore.wholeAnswersCount;

    const now = metastore.table.versionVector();
    if (index.status().writes_files && !isDeepStrictEqual(seen, now)) {
      const pacer = metastore.pacer(signal);
      for await (const { versions } of pacer.each(metastore.changes(seen))) {
        for await (const version of pacer.each(versions)) {
          if (isInternal(version)) continue;
          for (const id of [version.id, ...metastore.table.rearrangedBy(version.id)]) index.noteFile(id);
        }
      }
    }
    seen = now;
  };
}

function replicaSource(backend: Inventory): Source {
  return {
    isReady: () => backend.ready,
    list: (after, limit) => {
      const from = after === "" ? FIRST_KEY : keyAfter(after as Key);
      return from === undefined ? [] : backend.keysIn({ from, to: undefined }, limit);
    },
    rows: async (key) => {
      const replica = await describeReplica(backend, key as Key).catch(() => "unreadable" as const);
      if (replica === null) return [];
      if (replica !== "unreadable") return [[key, replica.sizeBytes, replica.isObjectData ? "object" : "blob"]];
      const stat = await backend.stat(key as Key).catch(() => null); // the inventory does not count it either
      return stat ? [[key, stat.sizeBytes, null]] : [];
    },
  };
}

function fileSource(metastore: MetadataStore, replicator: Pick<Replicator, "provides">): Source {
  return {
    isReady: () => replicator.provides("completeCopy"),
    list: (after, limit, last) => metastore.table.liveIds(after, limit, last),
    reach: (after) => metastore.table.idAhead(after, SEARCHED_MAX_COUNT),
    rows: async (id) => {
      const version = metastore.table.currentById(id);
      if (!version) return [];
      const { bucket, name, details } = version;
      const modified = isoTime(details.modifiedMs);
      return details.parts.map(({ key }, part) => [id, part, key, bucket, name, version.sizeBytes, modified]);
    },
    checksums: async (ids) => {
      const checksums: string[] = [];
      for await (const id of metastore.pacer().each(ids)) {
        checksums.push(checksumOfParts(metastore.table.currentById(id)?.details.parts ?? []));
      }
      return checksums;
    },
  };
}

/** How this node sees the others and itself. */
function statesOf(cluster: Members["cluster"], clock: Clock): () => NodeState[] {
  const startedMs = clock.nowMs();
  return () => {
    const nowMs = clock.nowMs();
    const wallTime = (atMs: number) => isoTime(clock.wallMs() - nowMs + atMs);
    // After a start, members count as dead until they are met.
    const hasWaited = nowMs > startedMs + MEET_WITHIN_MS;
    const others = cluster.members().filter(({ isMet }) => isMet || hasWaited);
    return [
      { node: cluster.uuid, state: "alive", since: wallTime(startedMs) },
      ...others.map(({ nodeInfo, state, stateSinceMs }) => {
        return { node: nodeInfo.uuid, state, since: wallTime(stateSinceMs) };
      }),
    ];
  };
}
