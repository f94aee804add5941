/** What nodes ask each other about metadata. `api/main/objects/member-routes.ts` answers. */
import type { Message } from "../../../dht/peer/messages.ts";
import { type Json, PATH } from "../../../dht/peer/protocol.ts";
import { type EncryptionReport, parseEncryptionReport } from "./encryption-protocol.ts";
import {
  METADATA_ANSWER_MAX_BYTES,
  type MetadataAnswer,
  type MetadataComparison,
  type MetadataQuery,
  parseCompared,
  parseMetadataAnswer,
  parseMetadataComparison,
  parseMetadataQuery,
} from "./metadata-protocol.ts";
import {
  type Announcement,
  CHANGES_LINE_MAX_BYTES,
  type ChangesPart,
  type ChangesRequest,
  type ConditionalChange,
  type Confirmation,
  parseAnnouncement,
  parseChangesPart,
  parseChangesRequest,
  parseConditionalChange,
  parseConfirmation,
  type VersionRecord,
} from "./replication-protocol.ts";

/** Fetches the changes of the peer's metadata that this node lacks. The answer comes in parts. */
export const FETCH_CHANGES: Message<ChangesRequest, ChangesPart> = {
  path: PATH.changes,
  parseRequest: parseChangesRequest,
  parseAnswer: parseChangesPart,
  maxBytes: CHANGES_LINE_MAX_BYTES,
};

/** The peer answers when it has the announced changes on disk. It fetches those that are not included. */
export const ANNOUNCE_CHANGES: Message<Announcement, Confirmation> = {
  path: PATH.announce,
  parseRequest: parseAnnouncement,
  parseAnswer: parseConfirmation,
  maxBytes: CHANGES_LINE_MAX_BYTES,
};

/**
 * Lets the peer decide about a change. It answers with the number of nodes that have the change. It refuses with
 * PRECONDITION_FAILED, or if that is uncertain.
 */
export const DECIDE_CHANGE: Message<ConditionalChange, number> = {
  path: PATH.changeFile,
  parseRequest: parseConditionalChange,
  parseAnswer: (json) => Number(json["copies"]),
};

/** The peer answers from its metadata, and refuses unless that is complete and current. */
export const QUERY_METADATA: Message<MetadataQuery, MetadataAnswer> = {
  path: PATH.names,
  parseRequest: parseMetadataQuery,
  parseAnswer: parseMetadataAnswer,
  maxBytes: METADATA_ANSWER_MAX_BYTES,
};

/** Compares a range of rows. The answer is the peer's rows, or null if they are the same. */
export const COMPARE_METADATA: Message<MetadataComparison, readonly VersionRecord[] | null> = {
  path: PATH.compareMetadata,
  parseRequest: parseMetadataComparison,
  parseAnswer: parseCompared,
  maxBytes: METADATA_ANSWER_MAX_BYTES,
};

export const ASK_ENCRYPTION: Message<Json, EncryptionReport> = {
  path: PATH.encryption,
  parseRequest: (json) => json,
  parseAnswer: parseEncryptionReport,
};
