import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { fieldsOf, parseNodeId, parseNodeInfo, REMOVAL_RECORDS, type RemovalRecords } from "../peer/protocol.ts";
import type { FileSystem } from "../storage/fs/file-system.ts";
import { StateFile } from "../storage/fs/state-file.ts";
import { type KnownMember, knownMember } from "./membership.ts";

/** What a node saves about its cluster. A 404 is only correct if all these members were asked. */
export interface KnownCluster {
  readonly members: readonly KnownMember[];
  readonly forgotten: readonly string[];
  /** Each acknowledged blob has at least so many replicas. Null in files of older versions. */
  readonly leastReplicas: number | null;
  /** Set once a member has reported data: this node belongs to that cluster, even while it is empty. */
  readonly haveData?: boolean;
  /**
   * Set once this node has closed for lack of access keys. It holds protected data even after the members with keys are
   * removed, so only keys that open everything on purpose clear this.
   */
  readonly needsKeys?: boolean;
  /** Release 0.11 drops this when it starts, which shows that `epoch.json` may have missed uploads. */
  readonly keepsEpochs?: boolean;
  readonly removals?: RemovalRecords | undefined;
  /** The base URL of the node that saved these members. Empty: some other address than the present one. */
  readonly ownUrl?: string | undefined;
  /** See `NodeInfo.moved_ms`. */
  readonly movedMs?: number | undefined;
}

export class KnownMembers {
  private readonly file: StateFile;
  private isClosed = false;
  private written = "";

  constructor(stateFolder: string, files?: FileSystem) {
    this.file = new StateFile(stateFolder, "members.json", files);
  }

  async load(): Promise<KnownCluster> {
    const value = await this.file.read(parseKnown);
    if (value === null) return { members: [], forgotten: [], leastReplicas: null };
    try {
      const known = parseKnown(value);
      this.written = JSON.stringify(value);
      return known;
    } catch (error) {
      const message = "members.json is invalid: restore it, or move it away to start without it";
      throw new CaskError("BAD_ROOT", message, error);
    }
  }

  async save(known: KnownCluster): Promise<void> {
    const { members, forgotten, leastReplicas, haveData, needsKeys, keepsEpochs, removals, ownUrl, movedMs } = known;
    const sorted = [...members].sort((a, b) => (a.uuid < b.uuid ? -1 : 1));
    const content: KnownCluster = {
      members: sorted,
      forgotten,
      leastReplicas,
      ...(haveData && { haveData }),
      ...(needsKeys && { needsKeys }),
      ...(keepsEpochs && { keepsEpochs }),
      removals,
      ownUrl,
      movedMs,
    };
    const text = JSON.stringify(content);
    if (text === this.written || this.isClosed) return;
    await this.file.write(content);
    this.written = text;
  }

  /** After this, a late answer of another node writes nothing into a folder that this node has given up. */
  close(): Promise<void> {
    this.isClosed = true;
    return this.file.written();
  }
}

/** Throws for anything unexpected. */
function parseKnown(value: object): KnownCluster {
  const { members, forgotten = [], leastReplicas = null, haveData, needsKeys } = fieldsOf(value);
  const { keepsEpochs, removals, ownUrl, movedMs } = fieldsOf(value);
  if (!Array.isArray(members) || !Array.isArray(forgotten)) throw new Error("expected lists of members");
  if (leastReplicas !== null && !Number.isSafeInteger(leastReplicas)) throw new Error("expected a number of replicas");
  return {
    members: members.map(parseMember),
    forgotten: forgotten.map(parseNodeId),
    leastReplicas: leastReplicas as number | null,
    ...(haveData === true && { haveData }),
    ...(needsKeys === true && { needsKeys }),
    ...(keepsEpochs === true && { keepsEpochs }),
    ...(v.is(REMOVAL_RECORDS, removals) && { removals }),
    ...(typeof ownUrl === "string" && { ownUrl }),
    ...(typeof movedMs === "number" && { movedMs }),
  };
}

function parseMember(value: unknown): KnownMember {
  const { uuid, baseUrl, store, points, zone, replication, leastReplicas, accessKeys, version } = fieldsOf(value);
  // The validation for network data also fits this file.
  const placed = { points, zone, replication, least_replicas: leastReplicas, access_keys: accessKeys, version };
  const { machine, mountDepth, bindDepth, drained, spread, givesProof } = fieldsOf(value);
  const nodeInfo = parseNodeInfo({
    uuid,
    base_url: baseUrl,
    store,
    machine,
    mount_depth: mountDepth,
    bind_depth: bindDepth,
    gives_proof: givesProof,
    drained,
    spread,
    ...placed,
  });
  return knownMember({ nodeInfo, knownStore: nodeInfo.store });
}
