import { ACCESS_MUTANTS } from "./sim/access/mutants.ts";
import { BACKUP_MUTANTS } from "./sim/backup/mutants.ts";
import { CAPACITY_MUTANTS } from "./sim/capacity/mutants.ts";
import { CLEAN_UP_MUTANTS } from "./sim/clean-up/mutants.ts";
import { EVENT_MUTANTS } from "./sim/events/mutants.ts";
import { HEALTH_MUTANTS } from "./sim/health/mutants.ts";
import { HOME_MUTANTS } from "./sim/homes/mutants.ts";
import { LAGGING_MUTANTS } from "./sim/lagging/mutants.ts";
import { PAST_MUTANTS } from "./sim/past/mutants.ts";
import { PROTOCOL_MUTANTS } from "./sim/protocol/mutants.ts";
import { RACE_MUTANTS } from "./sim/races/mutants.ts";

/** Replaces `from`, which must occur exactly once in `file`. */
export interface Edit {
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

export interface Mutant {
  /** For `npm run campaign mutants -- --only NAME`. */
  readonly name: string;
  /** The defect in one sentence. */
  readonly what: string;
  readonly edits: readonly Edit[];
  /** Only seeds of this kind can find it. */
  readonly seeds?: "names";
  /** The script that must find the defect. Default: the simulator of whole clusters. */
  readonly hunter?:
    | "trim-interleavings"
    | "protocol"
    | "past"
    | "events"
    | "access"
    | "capacity"
    | "clean-up"
    | "backup"
    | "backup-recovery"
    | "health"
    | "homes"
    | "lagging"
    | "races";
  /** Further command-line options for the hunter. */
  readonly options?: readonly string[];
  /** The test file that must find the defect, if the simulators reach the situation rarely or never. */
  readonly test?: string;
}

/**
 * Known defects. `npm run campaign mutants` puts each back into a copy of the code, and the simulators must
 * find it.
 */
export const MUTANTS: readonly Mutant[] = [
  {
    name: "two-zones",
    what: "an upload is acknowledged with all replicas on one machine",
    edits: [
      {
        file: "src/dht/blobs/replicate.ts",
        from: "meetsQuorum(this.holders, this.quorum)",
        to: "this.holders.length >= this.quorum.replicaCount",
      },
    ],
    test: "test/dht/blobs/replicate.test.ts",
  },
  {
    name: "refill-obeys-block",
    what: "a node that is refilling its metadata forgets a peer's public access block when that peer fails",
    edits: [
      {
        file: "src/model/buckets/bucket-statements.ts",
        from: "ignoresAcls: ignoresPublicAcls(settings)",
        to: "ignoresAcls: false",
      },
    ],
    test: "test/model/buckets/settings-of-peers.test.ts",
  },
  {
    name: "plaintext-secret",
    what: "each drive holds the cluster secret in the clear, although there is a master key",
    edits: [
      { file: "src/model/encryption/secret-file.ts", from: "const lines = keyring.isEmpty", to: "const lines = true" },
    ],
    test: "test/server/launch/secrets.slow.test.ts",
  },
  {
    name: "backup-needs-drive",
    what: "only the generated cluster secret decrypts the access keys and policies in a backup",
    edits: [
      {
        file: "src/server/launch/cluster-secret.ts",
        from: "isGenerated: !given && !derived",
        to: "isGenerated: false",
      },
    ],
    test: "test/server/launch/secrets.slow.test.ts",
  },
  {
    name: "purge-leaves-plaintext",
    what: "a purge leaves deleted data in segments that are mostly in use",
    edits: [
      {
        file: "src/model/objects/gc/erasure.ts",
        from: "if (task !== this.begunTask) segments?.beginErasure();",
        to: "",
      },
    ],
    test: "test/model/encryption/encryption.slow.test.ts",
  },
  {
    name: "blob not synced",
    what: "a blob's file is not synced before it gets its name",
    edits: [
      {
        file: "src/dht/storage/fs/staged-file.ts",
        from: "if (!this.durable) await this.open().sync();",
        to: "",
      },
    ],
  },
  {
    name: "folder not synced",
    what: "the folder is not synced after a rename",
    edits: [
      {
        file: "src/dht/storage/disk/file-store.ts",
        from: "      await syncFolder(files, layout.folder(key));\n    } catch (error) {\n      this.syncHasFailed = true;",
        to: "    } catch (error) {\n      this.syncHasFailed = true;",
      },
    ],
  },
  {
    name: "existing replica not checked",
    what: "an upload is acknowledged because a replica exists, without reading its bytes",
    edits: [
      {
        file: "src/dht/storage/disk/file-store.ts",
        from: "return { is: await judge(copy, key, staged), isLegacy: copy.isLegacy, path: copy.path };",
        to: 'await judge(copy, key, staged); return { is: "equal", isLegacy: copy.isLegacy, path: copy.path };',
      },
    ],
  },
  {
    name: "replica overwritten in place",
    what: "a corrupt replica is overwritten in place without being truncated",
    options: ["--fault", "rot"],
    edits: [
      {
        file: "src/dht/storage/disk/file-store.ts",
        from: "    await staged.toDurableFile(); // on a full disk the old replica stays in place\n",
        to:
          "    const inPlace = await files.open(corrupt.path, 1);\n    let at = 0;\n    for await (const chunk of staged.read()) {\n" +
          "      await inPlace.write(chunk, 0, chunk.length, at);\n      at += chunk.length;\n    }\n    await inPlace.close();\n    if (at >= 0) return;\n",
      },
    ],
  },
  {
    name: "bytes not verified",
    what: "bytes from the disk and from other nodes are sent without being verified",
    edits: [
      {
        file: "src/dht/replica/verify.ts",
        from: "  if (!matches) throw new",
        to: "  if (!matches && digest.length === 0) throw new",
      },
    ],
  },
  {
    name: "aborted upload stored",
    what: "an upload that is aborted is stored under the hash of the received bytes",
    edits: [
      {
        file: "src/dht/replica/staged-upload.ts",
        from: "    for await (const chunk of chunks) {",
        to: "    for await (const chunk of untilItBreaks(chunks)) {",
      },
      {
        file: "src/dht/replica/staged-upload.ts",
        from: "export function tooLarge(maxBytes: number, sizeBytes?: number): CaskError {",
        to:
          "async function* untilItBreaks(chunks: AsyncIterable<Uint8Array>) {\n  try {\n    yield* chunks;\n  } catch (_error) {\n    return;\n  }\n}\n\n" +
          "export function tooLarge(maxBytes: number, sizeBytes?: number): CaskError {",
      },
    ],
  },
  {
    name: "transfer without key",
    what: "a replica is sent without its key, so that corrupt bytes are stored under their own hash",
    edits: [
      { file: "src/dht/replica/staged-upload.ts", from: "    expected: key,\n", to: "    expected: undefined,\n" },
      {
        file: "src/dht/replica/local-peer.ts",
        from: "const { stage } = await stageInTime",
        to: "const { key: actual, stage } = await stageInTime",
      },
      {
        file: "src/dht/replica/local-peer.ts",
        from: "this.commitStage(key, stage, purpose).finally",
        to: "this.commitStage(actual, stage, purpose).finally",
      },
    ],
  },
  {
    name: "CASK_WRITEABLE ignored",
    what: "a node with CASK_WRITEABLE=false accepts blobs",
    edits: [
      {
        file: "src/dht/replica/write-state.ts",
        from: 'if (!this.options.writeable) return "CASK_WRITEABLE is false";',
        to: "",
      },
    ],
  },
  {
    name: "shared volume counted twice",
    what: "two nodes use one data folder, and each counts as a replica",
    edits: [
      {
        file: "test/support/sim/sim-process.ts",
        from: "    if (!this.disk.lock(file, this)) throw",
        to: '    if (!this.disk.lock(file, this) && root === "") throw',
      },
      {
        file: "src/dht/blobs/replicate.ts",
        from: "this.copies.set(store, { node: node.uuid, store, outcome });",
        to: "this.copies.set(node.uuid, { node: node.uuid, store, outcome });",
      },
      {
        file: "src/dht/repair/ask-nodes.ts",
        from: "stores.get(key)?.add(vouch.store)",
        to: "stores.get(key)?.add(node.uuid)",
      },
    ],
  },
  {
    name: "one replica is enough",
    what: "an upload succeeds with one replica",
    edits: [
      {
        file: "src/dht/blobs/replicate.ts",
        from: "success: this.isEnough && !this.isAstray,",
        to: "success: copies.length >= 1,",
      },
    ],
  },
  {
    name: "trim without vouches",
    what: "a replica is trimmed although no other node has vouched for its own",
    edits: [
      {
        file: "src/dht/repair/trim.ts",
        from: "vouches.confirmedBy(view.keptReplicas)",
        to: "vouches.confirmedBy(0)",
      },
    ],
  },
  {
    name: "different settings ignored",
    what: "trimming continues although nodes have different replication settings",
    edits: [
      {
        file: "src/dht/repair/trim.ts",
        from: "if (disagreements.length > 0) return",
        to: "if (disagreements.length < 0) return",
      },
      {
        file: "src/dht/replica/vouch-server.ts",
        from: "if (own.replication !== replication || own.maxReplication !== maxReplication) {",
        to: "if (replication < 0 || maxReplication < 0) {",
      },
    ],
  },
  {
    name: "duplicate UUID accepted",
    what: "a second process with the same UUID is not refused",
    options: ["--fault", "twin"],
    edits: [
      {
        file: "src/dht/cluster/heartbeat.ts",
        from: "      if (!isSameProcess(nodeInfo, own)) {",
        to: '      if (own.uuid === "") {',
      },
      {
        file: "src/dht/cluster/heartbeat.ts",
        from: "    if (isSameProcess(answer, cluster.nodeInfo())) return null;",
        to: '    if (answer.uuid !== "") return null;',
      },
      {
        file: "src/dht/cluster/heartbeat.ts",
        from: "return answer.uuid === known.uuid && !isSameProcess(answer, nodeInfo);",
        to: 'return answer.uuid === "";',
      },
    ],
  },
  {
    name: "vouch while trimming",
    what: "a node vouches for a replica that it is trimming itself",
    hunter: "trim-interleavings",
    options: ["--seeds", "20000"],
    edits: [
      {
        file: "src/dht/replica/trim-marks.ts",
        from: "const watch = { key, wasMarked: this.isMarked(key) };",
        to: "const watch = { key, wasMarked: false };",
      },
      {
        file: "src/dht/replica/trim-marks.ts",
        from: "    for (const watch of this.watches) if (watch.key === key) watch.wasMarked = true;\n",
        to: "",
      },
    ],
  },
  {
    name: "vouch without hashing",
    what: "a node vouches for a replica without reading it",
    options: ["--fault", "rot"],
    edits: [
      {
        file: "src/dht/replica/vouch-server.ts",
        from: 'if (!(await verify(copy.body, key))) return NO("its replica is corrupt");',
        to: "copy.body.close();",
      },
    ],
  },
  {
    name: "members not learned",
    what: "members that other nodes know are not added, so that they are not asked before a 404",
    edits: [
      { file: "src/dht/cluster/heartbeat.ts", from: "[...answer.neighbors, answer]", to: "[]" },
      {
        file: "src/dht/cluster/heartbeat.ts",
        from: "    await cluster.learn(isUndecided ? [] : nodeInfo.neighbors);\n",
        to: "",
      },
      { file: "src/dht/cluster/heartbeat.ts", from: "[...nodeInfo.neighbors, nodeInfo]", to: "[]" },
    ],
  },
  {
    name: "replaced disk reports absent",
    what: "a node with a replaced disk reports blobs as absent instead of unknown",
    options: ["--fault", "wipe"],
    edits: [
      {
        file: "src/dht/replica/local-peer.ts",
        from: "    if (isIncomplete()) {",
        to: "    if (isIncomplete() && key.length === 0) {",
      },
    ],
  },
  {
    name: "segment not synced",
    what: "records are acknowledged before their segment is synced",
    options: ["--fault", "powerCut"],
    edits: [
      { file: "src/dht/storage/segments/writer.ts", from: "? constants.O_DSYNC : 0", to: "? constants.O_NOCTTY : 0" },
    ],
  },
  {
    name: "segment deleted too early",
    what: "compaction deletes a segment before its replicas are moved",
    edits: [
      {
        file: "src/dht/storage/segments/compaction.ts",
        from: "    await moveBlobs(blobs);",
        to: "    await segments.drop(segment); await moveBlobs(blobs);",
      },
      {
        file: "src/dht/storage/segments/compaction.ts",
        from: "    const corrupt = await this.move(",
        to: "    await segments.drop(segment); const corrupt = await this.move(",
      },
    ],
  },
  {
    name: "missing segment ignored",
    what: "a start without one of the segments reports its replicas as absent",
    options: ["--fault", "segmentGone"],
    edits: [
      { file: "src/dht/storage/segments/recovery.ts", from: "hasLost: this.lostCount > 0,", to: "hasLost: false," },
    ],
  },
  {
    name: "segment header not repaired",
    what: "damaged segment headers are not repaired while the node runs",
    options: ["--fault", "segmentHeader"],
    edits: [
      {
        file: "src/dht/storage/disk/disk-backend.ts",
        from: "await this.segments.restoreHeaders();",
        to: "await Promise.resolve();",
      },
    ],
  },
  {
    name: "earlier quorum ignored",
    what: "a 404 relies on the current write quorum instead of the lowest one ever used",
    edits: [
      {
        file: "src/dht/cluster/cluster.ts",
        from: "Math.min(this.leastReplicas.count, ...ofMembers)",
        to: "Math.min(this.writeQuorum, ...this.membership.all().map((m) => m.nodeInfo.write_quorum))",
      },
    ],
  },
  {
    name: "changes applied in part",
    what: "a node applies a part of the changes of another one, and remembers them all as seen",
    edits: [
      {
        file: "src/model/metadata/store/apply-answer.ts",
        from: "= mergeAll(db, versions);",
        to: "= mergeAll(db, versions.slice(0, 1));",
      },
    ],
  },
  {
    name: "row purged early",
    what: "a deleted version is forgotten before all members know of its deletion",
    test: "test/model/metadata/store/table-limits.test.ts",
    edits: [
      {
        file: "src/model/metadata/store/gc.ts",
        from: "const isSeen = (seenByAll[name] ?? 0) >= number;",
        to: "const isSeen = true;",
      },
    ],
  },
  {
    name: "one clock ends files",
    what: "a node ends expired files by its own clock, however wrong that is",
    seeds: "names",
    edits: [
      {
        file: "src/model/metadata/store/cluster-clock.ts",
        from: "return offsetMs === undefined ? null : Math.round(nowMs + offsetMs);",
        to: "return offsetMs === undefined ? null : this.own.wallMs();",
      },
    ],
  },
  {
    name: "removal before catching up",
    what: "a node that has started removes blobs before it has asked the others for their changes",
    seeds: "names",
    edits: [
      {
        file: "src/model/objects/gc/garbage-collector.ts",
        from: "    if (!(await this.catchUp())) return { afterMs: CATCH_UP_RETRY_MS };\n",
        to: "",
      },
    ],
  },
  {
    name: "repeated deletion not spread",
    what: "a repeated deletion succeeds because this node has noted the first one, which failed",
    seeds: "names",
    edits: [
      {
        file: "src/model/objects/objects.ts",
        from: "let markerId: string | null = null;",
        to: "let markerId: string | null = null; if (metastore.table.hasDeleteMarker(bucket, name)) return { id: name, details: {} };",
      },
    ],
  },
  {
    name: "repeated completion not spread",
    what: "a repeated completion of an upload succeeds because this node has noted the first one, which failed",
    test: "test/model/objects/multipart/multipart-uploads.test.ts",
    edits: [
      {
        file: "src/model/objects/multipart/multipart-uploads.ts",
        from: '    await replicator.write({ ...NO_CHANGE, quorum: isConditional ? "majority" : undefined });\n',
        to: "",
      },
    ],
  },
  {
    name: "old list not noticed",
    what: "a node does not notice that an older copy of its metadata database was put back",
    test: "test/model/metadata/replication/generation-token.test.ts",
    edits: [
      {
        file: "src/model/metadata/replication/generation-token.ts",
        from: "!metastore.table.tokens().includes(saved)",
        to: 'metastore.table.tokens().includes("")',
      },
    ],
  },
  {
    name: "order by the begin of uploads",
    what: "a change that failed during a long upload hides the file after its completion",
    seeds: "names",
    edits: [
      {
        file: "src/model/metadata/store/format/codec.ts",
        from: "stored.shownMs ?? timeOfId(id)",
        to: "timeOfId(id)",
      },
    ],
  },
  {
    name: "failed completion ends an upload",
    what: "an upload in parts can't be completed after its first completion has failed",
    seeds: "names",
    edits: [
      {
        file: "src/model/objects/multipart/multipart-uploads.ts",
        from: "publish({ expected, upload })",
        to: 'publish({ expected, upload }).finally(() => metastore.write("endParts", id))',
      },
    ],
  },
  {
    name: "deleted name used again",
    what: "an object that was deleted through Cockatiel's API returns if another client sent it again meanwhile",
    test: "test/model/metadata/store/unique-keys.test.ts",
    edits: [
      {
        file: "src/model/metadata/store/changes.ts",
        from: "return known === undefined ||",
        to: 'return known !== "" ||',
      },
    ],
  },
  {
    name: "placement tables without tie-break",
    what: "of two placement tables with the same version, each node keeps its own",
    options: ["--fault", "nonsenseTables"],
    edits: [{ file: "src/dht/placement/table.ts", from: "  return digest > otherDigest;", to: "  return false;" }],
  },
  ...PROTOCOL_MUTANTS,
  ...PAST_MUTANTS,
  ...ACCESS_MUTANTS,
  ...EVENT_MUTANTS,
  ...CAPACITY_MUTANTS,
  ...CLEAN_UP_MUTANTS,
  ...HOME_MUTANTS,
  ...BACKUP_MUTANTS,
  ...HEALTH_MUTANTS,
  ...LAGGING_MUTANTS,
  ...RACE_MUTANTS,
];

/** Returns the file with the defect. Throws if the code to be replaced has changed. */
export function mutated(text: string, { file, from, to }: Edit): string {
  const parts = text.split(from);
  if (parts.length !== 2) throw new Error(`${file}: found ${parts.length - 1} times, expected once: ${from}`);
  return parts.join(to);
}
