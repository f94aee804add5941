import { CaskError } from "../../core/errors.ts";
import { GOSSIP_METADATA_BYTES } from "../../core/limits.ts";
import { type NodeInfo, parseJsonObject, parseNodeInfo, unlessMalformed } from "../peer/protocol.ts";

/** Go nodes read only the fields with full names. The others are short to save space. */
const SHORT_NAMES = {
  version: "v",
  store: "st",
  start_nonce: "n",
  started_ms: "t",
  joined: "j",
  incomplete: "i",
  draining: "d",
  drained: "e",
  spread: "s",
  replication: "r",
  write_quorum: "q",
  least_replicas: "l",
  max_replication: "m",
  points: "p",
  zone: "z",
  placement: "b",
  access_keys: "k",
  has_data: "h",
  free_bytes: "f",
  shortage: "g",
  machine: "c",
  mount_depth: "o",
  bind_depth: "u",
  gives_proof: "a",
  epoch: "w",
} as const satisfies Partial<Record<keyof NodeInfo, string>>;

const NAMES = Object.entries(SHORT_NAMES) as ReadonlyArray<[keyof typeof SHORT_NAMES, string]>;

/** Free space is rounded to this unit, because each change is broadcast. */
const FREE_STEP_BYTES = 2 ** 30;

/** Throws BAD_CONFIG if it is too large. `plainSecret`: included for Go nodes. */
export function encodeMetadata(nodeInfo: NodeInfo, plainSecret: string | undefined): Buffer {
  const { uuid, base_url, writeable, draining, replication, write_quorum, least_replicas, free_bytes } = nodeInfo;
  const told = {
    ...nodeInfo,
    draining: draining || undefined,
    write_quorum: write_quorum === replication ? undefined : write_quorum,
    least_replicas: least_replicas === replication ? undefined : least_replicas,
    zone: nodeInfo.zone || undefined,
    placement: nodeInfo.placement || undefined,
    access_keys: nodeInfo.access_keys || undefined,
    has_data: nodeInfo.has_data || undefined,
    free_bytes: free_bytes === null ? null : Math.floor(free_bytes / FREE_STEP_BYTES),
  };
  const short = Object.fromEntries(NAMES.map(([name, letters]) => [letters, told[name]]));
  const json = { uuid, base_url, writeable, neighbors: null, secret: plainSecret, ...short };
  const bytes = Buffer.from(JSON.stringify(json));
  if (bytes.length > GOSSIP_METADATA_BYTES) {
    // Drop optional fields until it fits. The size check of the settings at the start reserves no room for them.
    if (nodeInfo.epoch) return encodeMetadata({ ...nodeInfo, epoch: undefined }, plainSecret);
    if (nodeInfo.gives_proof) return encodeMetadata({ ...nodeInfo, gives_proof: undefined }, plainSecret);
    if (nodeInfo.bind_depth !== undefined) return encodeMetadata({ ...nodeInfo, bind_depth: undefined }, plainSecret);
    if (nodeInfo.shortage) return encodeMetadata({ ...nodeInfo, shortage: undefined }, plainSecret);
    if (nodeInfo.spread) return encodeMetadata({ ...nodeInfo, spread: undefined }, plainSecret);
    if (nodeInfo.machine)
      return encodeMetadata({ ...nodeInfo, machine: undefined, mount_depth: undefined }, plainSecret);
    throw new CaskError(
      "BAD_CONFIG",
      `the gossip metadata of this node has ${bytes.length} bytes, the limit is ` +
        `${GOSSIP_METADATA_BYTES}: choose a shorter CASK_BASE_URL, ` +
        `CASK_UUID${plainSecret === undefined ? " or CASK_ZONE" : ", CASK_ZONE or CASK_CLUSTER_SECRET"}`,
    );
  }
  return bytes;
}

/** Returns null for members of other applications. */
export function parseMetadata(bytes: Uint8Array) {
  return unlessMalformed(() => {
    const json = parseJsonObject(Buffer.from(bytes).toString("utf8"));
    const { uuid, base_url, writeable, secret, f } = json;
    const told = Object.fromEntries(NAMES.map(([name, letters]) => [name, json[letters]]));
    const free_bytes = typeof f === "number" ? f * FREE_STEP_BYTES : f;
    const nodeInfo = parseNodeInfo({ uuid, base_url, writeable, ...told, free_bytes });
    return { nodeInfo, secret: typeof secret === "string" ? secret : undefined };
  });
}
