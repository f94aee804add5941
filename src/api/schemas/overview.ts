import * as v from "valibot";
import { CaskError } from "../../core/errors.ts";
import { type Parsed, text } from "../../core/json.ts";
import { PEER_ASK_TIMEOUT_MS } from "../../core/limits.ts";
import type { Message } from "../../dht/peer/messages.ts";
import { isAmount, type Json, PATH } from "../../dht/peer/protocol.ts";

const amount = v.custom<number>(isAmount);

/** The request of `POST /local/overview/`. */
export interface OverviewRequest {
  /** Asks the node to compare its replicas ahead of its schedule. */
  readonly compare?: boolean;
  /** Asks the node to compare its inventory with its storage. */
  readonly audit?: boolean;
}

/** A `Notice` as another node sends it. */
export type ReportedNotice = Parsed<typeof NOTICE>;
const NOTICE = v.object({
  level: v.picklist(["bad", "warn", "good"]),
  text,
  code: text,
  subject: v.optional(text),
  summary: text,
  remedy: v.nullable(text),
});

/** A state of a node that clients or operators must wait out. `reason` usually continues "This node". */
export type Condition = Parsed<typeof CONDITION>;
const CONDITION = v.object({ code: text, reason: text });

/** See `Audit`. */
const AUDIT = v.object({
  /** The time since the clean audit began, or null if there is none. */
  cleanAgeMs: v.nullable(amount),
  lossAgeMs: v.nullable(amount),
  isPending: v.boolean(),
  /** Why the pending audit does not end. */
  obstacle: v.nullable(text),
});

/** What a node has measured about its health. Times are sent as ages, because clocks differ. */
export type NodeHealth = Parsed<typeof HEALTH>;
const HEALTH = v.object({
  /** Why the S3 port is not ready. */
  unready: v.array(CONDITION),
  /** Why no other node should stop, whatever was uploaded lately. */
  unfinished: v.nullable(CONDITION),
  /** See `ReplicationWatermark`. */
  watermarkAgeMs: v.nullable(amount),
  /** See `ReplicaGaps`. */
  gapAgeMs: amount,
  oneDomainGapAgeMs: amount,
  audit: AUDIT,
  /** The base URLs of the peers that it finds persistently slow. */
  slowPeers: v.array(text),
});

/** Work in progress. `secondsLeft`: estimated, or null. */
export type Progress = Parsed<typeof PROGRESS>;
const PROGRESS = v.object({ done: amount, of: amount, secondsLeft: v.nullable(amount) });

/** See `Scrub.status`. */
export type ScrubProgress = Parsed<typeof SCRUB>;
const SCRUB = v.object({
  ...PROGRESS.entries,
  lastPassAgeSeconds: v.nullable(amount),
  dueSeconds: v.nullable(v.number()),
});

/** How a node uses its volume. Null: unknown. */
export type NodeSpace = Parsed<typeof SPACE>;
const SPACE = v.object({
  replicas: v.nullable(amount),
  /** How many of its replicas are beyond CASK_REPLICATION. */
  extraReplicas: amount,
  /** Estimated size of all replicas. */
  storedBytes: v.nullable(amount),
  /** Deleted data that compaction has not freed yet. */
  reclaimableBytes: amount,
  /** What repair may take without costing history. */
  roomBytes: v.nullable(amount),
});

/** What only the node itself knows about its part in the cluster, or what gossip reports too late. */
export type NodeReport = Parsed<typeof REPORT>;
const REPORT = v.object({
  /** See `NodeState`. */
  state: v.object({
    acceptsBlobs: v.boolean(),
    isFailing: v.boolean(),
    isRebuilding: v.boolean(),
    hasMetadata: v.boolean(),
    isLearner: v.boolean(),
    isDraining: v.boolean(),
    isCaughtUp: v.boolean(),
    waitsForSpace: v.optional(v.boolean()),
  }),
  /** Whether `isFailing` may change within seconds, because a test write has not ended. */
  isTestingDrive: v.optional(v.boolean()),
  spread: v.optional(amount),
  /** See `diskIdOf`. Missing if the replicas are on no known disk. */
  disk: v.optional(text),
  /** Equal on nodes with the same current and old cluster secret. Only for nodes. */
  secrets: v.optional(text),
  /** Equal on nodes that see the same live members in the same zones. */
  ring: text,
  voting: v.object({ voters: v.array(text), quorum: amount, leastQuorum: amount, isChanging: v.boolean() }),
  drain: v.object({ state: text, text }),
  /** The retired members that it removes as soon as they stop. */
  removable: v.array(text),
  space: v.optional(SPACE),
  health: HEALTH,
});

/** The response of `POST /local/overview/`: what dashboards show about a node. */
export type NodeOverview = Parsed<typeof OVERVIEW>;
const OVERVIEW = v.object({
  /** With the commit, if it is known. */
  version: v.optional(v.pipe(text, v.regex(/^\d[\w.+-]*$/))),
  freeBytes: v.nullable(amount),
  totalBytes: v.nullable(amount),
  /** Whether the node keeps its replicas in an S3 bucket. */
  isInBucket: v.optional(v.boolean()),
  /** Estimated size of all replicas. */
  storedBytes: v.nullish(amount),
  /** Null while they are being counted. */
  replicas: v.nullable(amount),
  /** The progress of repair, counting the blobs that were queued since the queue was last empty. */
  repair: PROGRESS,
  scrub: SCRUB,
  traffic: v.object({ end: amount, steps: v.array(v.array(amount)) }),
  /** Problems of this node alone. */
  notices: v.array(NOTICE),
  report: REPORT,
});

/** Throws PEER_FAILED. */
export function parseOverview(json: Json): NodeOverview {
  const { success, output } = v.safeParse(OVERVIEW, json);
  if (success) return output;
  throw new CaskError("PEER_FAILED", "the node sent an invalid overview; it may have another version");
}

/** Asks for what the dashboards of other nodes show about the peer. */
export const OVERVIEW_MESSAGE: Message<OverviewRequest, NodeOverview> = {
  path: PATH.overview,
  parseRequest: (json) => ({ compare: json["compare"] === true, audit: json["audit"] === true }),
  parseAnswer: parseOverview,
  stallMs: PEER_ASK_TIMEOUT_MS,
};
