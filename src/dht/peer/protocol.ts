import { hkdfSync } from "node:crypto";
import * as v from "valibot";
import { CaskError, hasCode } from "../../core/errors.ts";
import { count, isTrue, listOf, mapOf, type Parsed, parserOf, text } from "../../core/json.ts";
import type { Key } from "../../core/key.ts";
import { MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import { SHORTAGES } from "../../core/space-policy.ts";

/** Paths, headers and JSON bodies of requests between nodes, for both sides. */

export const HEADER = {
  /** The cluster secret (for Go nodes), or the value derived from it. */
  secret: "x-cask-cluster-secret",
  /** In the first request of a connection, and in its response: see `proof.ts`. */
  challenge: "x-cask-challenge",
  proof: "x-cask-proof",
  /** The UUID of the intended node in a request, of the responding node in a response. */
  node: "x-cask-node",
  /** In a request: the sender's version of cask. Go nodes send none. */
  version: "x-cask-version",
  /** In a response: the volume that holds the replica. */
  store: "x-cask-store",
  /** In the response to a GET: "true" if the blob belongs to an object, and is large. */
  ofFile: "x-cask-of-file",
  /** In a 404 to a GET: the `ReplicaStatus` as JSON. */
  holding: "x-cask-holding",
  /** In a PUT without a body, between the drives of a machine: see `SharedStage`. */
  stagedBy: "x-cask-staged-by",
  stagedName: "x-cask-staged-name",
  /** In such a PUT, and in a response with frames: the size of the whole blob. */
  blobSize: "x-cask-blob-size",
  /** In a request that stores replicas: their `ReplicaPurpose`. */
  purpose: "x-cask-purpose",
  /** In a batch of replicas that may take long to arrive: their keys, with commas between them. */
  keys: "x-cask-keys",
  /** In the response to a PUT: stored, known or replaced. */
  outcome: "x-cask-outcome",
  /** In `102 Processing`: "true" if the node waits for the request's bytes, and not for its disk. */
  awaitsBytes: "x-cask-awaits-bytes",
  /** In a response: "true" while writes to the node's storage hang. */
  hanging: "x-cask-hanging",
  /** In a request of a client: the expected hash of the body, 40 hexadecimal digits. */
  contentSha1: "x-content-sha1",
} as const;

export const PATH = {
  local: "/local/",
  localBlob: (key: Key) => `/local/${key}/`,
  batch: "/local/batch/",
  fetch: "/local/fetch/",
  has: "/local/has/",
  describe: "/local/describe/",
  uploads: "/local/uploads/",
  cleanUp: "/local/clean-up/",
  vouch: "/local/vouch/",
  digests: "/local/digests/",
  keys: "/local/keys/",
  changes: "/local/changes/",
  announce: "/local/announce/",
  changeFile: "/local/change-file/",
  names: "/local/names/",
  encryption: "/local/encryption/",
  compareMetadata: "/local/compare-names/",
  table: "/local/placement/",
  overview: "/local/overview/",
  action: "/local/action/",
  heartbeat: "/heartbeat/",
  forget: "/forget/",
} as const;

/** The value that nodes send in place of the secret, which is never sent itself. */
export function deriveNodeSecret(secret: string): string {
  return Buffer.from(hkdfSync("sha256", secret, "", "cask node requests v1", 32)).toString("hex");
}

/** Virtual nodes of a Go Cask node, which does not report them. */
export const GO_POINTS = 16;
/** Replicas that a Go Cask node guarantees: it tries 3, and acknowledges an upload after one. */
export const GO_REPLICATION = 1;

/** CASK_REPLICATION=all, as nodes announce it: no cluster has more members. */
export const ALL_NODES = 1_000;

/** Go nodes report neither version nor start nonce. */
export function isGoNode({ version, start_nonce }: NodeInfo): boolean {
  return version === "unknown" && start_nonce === "";
}

export type Json = Record<string, unknown>;

/** Returns the fields of an object, and none for any other value. */
export function fieldsOf(value: unknown): Json {
  return typeof value === "object" && value !== null ? (value as Json) : {};
}

export function parseJsonObject(text: string): Json {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new CaskError("BAD_REQUEST", "the body is not JSON", error);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw new CaskError("BAD_REQUEST", "the body is not a JSON object");
  }
  return value as Json;
}

/** Returns null in place of BAD_REQUEST. */
export function unlessMalformed<T>(parse: () => T): T | null {
  try {
    return parse();
  } catch (error) {
    if (hasCode(error, "BAD_REQUEST")) return null;
    throw error;
  }
}

/** The error in the response of a node. Other programs respond with any text. */
export function errorIn(text: string): { readonly code: string; readonly message: string } {
  const { code, message } = fieldsOf(unlessMalformed(() => parseJsonObject(text))?.["error"]);
  return { code: String(code ?? ""), message: String(message ?? text.trim()).slice(0, 500) || "no reason given" };
}

const shortText = (maxChars: number, fallback = "") => v.optional(v.pipe(text, v.maxLength(maxChars)), fallback);
const replicas = v.optional(count(1, ALL_NODES), GO_REPLICATION);

/** A missing UUID or address is refused like an empty one, with the same advice. */
export const NEIGHBOR = v.object({
  uuid: v.optional(v.pipe(v.unknown(), v.transform(parseNodeId)), ""),
  base_url: v.optional(v.pipe(v.unknown(), v.transform(parseBaseUrl)), ""),
  /** The node's volume id, or the former one while the node does not know that its disk was replaced. */
  store: shortText(64),
  /** Replicas of every acknowledged blob that the member may hold. 1 for Go nodes. */
  replication: replicas,
  /** The id of its machine. Only nodes of `cask server` have one. */
  machine: v.optional(v.pipe(text, v.maxLength(64))),
  /** The number of folders in the path of its drive's mount point: 0 on the root file system. */
  mount_depth: v.optional(count()),
  /** How many folders below the top of its file system that mount begins. */
  bind_depth: v.optional(count()),
});

/** What a node of `cask server` knows from the layout record of its drive. */
const LAYOUT = v.object({
  cluster: shortText(64),
  /** The name of its default quorums, which a new machine adopts. */
  quorums: shortText(64),
  /** Whether an operator wrote its `seeds`, and so may have asked to merge two clusters. */
  may_merge: isTrue,
});

export type Neighbor = Parsed<typeof NEIGHBOR>;

const times = mapOf(count(), MEMBERS_MAX_COUNT);

/** What nodes exchange so that all learn of removals (decision 050). All values are wall-clock milliseconds. */
export type RemovalRecords = Parsed<typeof REMOVAL_RECORDS>;
export const REMOVAL_RECORDS = v.object({
  /** When each node was removed, by UUID. 0 if that is unknown. */
  removed: times,
  /** The latest time at which each member is known to have run, by UUID. */
  alive: times,
  /** When `cask retire` was run, by volume. A new drive in the same machine is not retired. */
  retired: times,
});

/** Body of `POST /heartbeat/` and its response. The first names are those of Go Cask. */
const NODE_INFO = v.object({
  uuid: NEIGHBOR.entries.uuid,
  base_url: NEIGHBOR.entries.base_url,
  writeable: isTrue,
  version: shortText(64, "unknown"),
  store: shortText(64),
  /** Random, new for each process. */
  start_nonce: shortText(64),
  started_ms: v.optional(count(0, Number.MAX_SAFE_INTEGER), 0),
  /** The node has met another member, or has no neighbors. */
  joined: v.fallback(v.boolean(), true),
  /** The node has a new data folder or lost blobs: "absent" from it means "unknown". */
  incomplete: isTrue,
  /** The node is being drained: its replicas do not count any more. */
  draining: isTrue,
  /** Always true. Without it, a node of 0.11 would send this member its secret without demanding a proof. */
  gives_proof: v.optional(v.boolean()),
  /** The node's drain has ended. */
  drained: v.optional(v.boolean()),
  /** Each of its blobs was in at least so many failure domains when it last compared them with their owners. */
  spread: v.optional(count(1)),
  /** When its data folder last started at a new address, if ever. Only in heartbeats. */
  moved_ms: v.optional(v.number()),
  /** The removals, returns and retirements that the node knows. Only heartbeats carry them. */
  removals: v.optional(REMOVAL_RECORDS),
  replication: replicas,
  /** Replicas that the node makes durable before it acknowledges an upload. */
  write_quorum: replicas,
  /** Every acknowledged blob that the node may hold has at least this many replicas. */
  least_replicas: replicas,
  max_replication: v.optional(count(1, ALL_NODES), 4),
  points: v.optional(count(1, 4_096), GO_POINTS),
  /** Rack, room or site; "" if it has none. */
  zone: shortText(64),
  /** The id of its placement table; "" if it uses the ring. */
  placement: shortText(32),
  /** See `announcementOf`. Missing if the node knows no epochs. */
  epoch: v.optional(v.pipe(text, v.maxLength(32))),
  /** The epoch of its pledge, or 0. Only in the request of a heartbeat. */
  pledged: v.optional(count()),
  /** Its pledge, if that of the requester is earlier. Only in the response to a heartbeat. */
  pledge: v.optional(v.unknown()),
  free_bytes: v.fallback(v.nullable(v.custom<number>(isAmount)), null),
  /** What its volume has no room for. Missing if it has plenty, or the node does not report it. */
  shortage: v.optional(v.fallback(v.optional(v.picklist(SHORTAGES)), undefined)),
  neighbors: v.nullish(listOf(NEIGHBOR, MEMBERS_MAX_COUNT), []),
  /** The node or one of its members has objects or blobs. */
  has_data: isTrue,
  /** The node's CASK_NEIGHBORS: base URLs or gossip addresses. */
  seeds: v.optional(v.pipe(v.unknown(), v.transform(textsIn)), []),
  /** See `digestKeys`; "" if the node does not report it. */
  access_keys: shortText(64),
  /** `host:port` of the gossip port, or "" if there is none or the node does not report it (Go). */
  gossip_address: shortText(300),
  machine: NEIGHBOR.entries.machine,
  mount_depth: NEIGHBOR.entries.mount_depth,
  bind_depth: NEIGHBOR.entries.bind_depth,
  /** Only in heartbeats, not in gossip. */
  layout: v.optional(LAYOUT),
});

function textsIn(value: unknown): readonly string[] {
  const texts = Array.isArray(value) ? value.filter((each) => typeof each === "string" && each.length <= 300) : [];
  return texts.slice(0, MEMBERS_MAX_COUNT) as string[];
}

export interface NodeInfo extends Parsed<typeof NODE_INFO> {
  /** In a response: the volume with which the requester was known before, if any. */
  readonly known_store?: string;
}

export function parseNodeInfo(json: Json): NodeInfo {
  // Go nodes report only `replication`, and demand all of these replicas.
  const { known_store: known, replication, write_quorum = replication, least_replicas = replication } = json;
  return {
    ...parserOf(NODE_INFO, (field, why) => `${field}: ${why}`)({ ...json, write_quorum, least_replicas }),
    ...(typeof known === "string" ? { known_store: known.slice(0, 64) } : {}),
  };
}

/** Accepts 1 to 64 letters, digits, dots, dashes or underscores. Throws BAD_REQUEST. */
export function parseNodeId(value: unknown): string {
  if (typeof value !== "string" || !/^[A-Za-z0-9._-]{1,64}$/.test(value)) {
    throw new CaskError("BAD_REQUEST", "uuid: expected 1 to 64 letters, digits, dots, dashes or underscores");
  }
  return value;
}

export function parseBaseUrl(value: unknown): string {
  const url = typeof value === "string" && value.length <= 256 ? baseUrlOf(value) : null;
  if (url !== null) return url;
  throw new CaskError("BAD_REQUEST", "base_url: expected http://host:port or https://host:port");
}

/** Null for anything but an absolute http(s) URL without query. Removes slashes at the end. */
export function baseUrlOf(text: string): string | null {
  const url = URL.parse(text);
  if (!url || !/^https?:$/.test(url.protocol) || url.search || url.hash || url.username || url.password) return null;
  return url.origin + url.pathname.replace(/\/+$/, ""); // `href` would keep an empty query or fragment
}

/** Excludes negative numbers and infinity, which JSON can express as 1e999. */
export function isAmount(value: unknown): value is number {
  return typeof value === "number" && Number.isFinite(value) && value >= 0;
}
