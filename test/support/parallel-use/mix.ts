import { downloadArchive } from "./archives.ts";
import { getBlob, postBlob } from "./blobs.ts";
import type { Client } from "./client.ts";
import { copy } from "./copies.ts";
import { disconnectCopy, disconnectDownload, disconnectUpload } from "./disconnects.ts";
import { get, getOverHttp, getRange, getVersion } from "./downloads.ts";
import { multipart, partCopy } from "./multipart.ts";
import { rollback, undelete } from "./restores.ts";
import { type SharedObject, VERSIONED } from "./shared-object.ts";
import { tag } from "./tags.ts";
import type { Outcome } from "./tally.ts";
import { put, putIfNoneMatch, remove } from "./uploads.ts";

export interface Operation {
  readonly name: string;
  /** Its share of all operations, in percent. */
  readonly weight: number;
  /** Rejects on a violation. */
  readonly run: (client: Client, object: SharedObject) => Promise<Outcome>;
  readonly appliesTo?: (object: SharedObject) => boolean;
}

export const MIX: readonly Operation[] = [
  { name: "put", weight: 12, run: put },
  { name: "conditional-put", weight: 1, run: putIfNoneMatch },
  { name: "multipart", weight: 2, run: multipart },
  { name: "copy", weight: 9, run: copy },
  { name: "part-copy", weight: 3, run: partCopy },
  { name: "get", weight: 24, run: get },
  { name: "range", weight: 10, run: getRange },
  { name: "get-version", weight: 4, run: getVersion, appliesTo: ({ bucket }) => bucket === VERSIONED },
  { name: "get-over-http", weight: 9, run: getOverHttp, appliesTo: ({ encryption }) => encryption !== "SSE-C" },
  { name: "tag", weight: 2, run: tag },
  { name: "delete", weight: 1, run: remove },
  { name: "undelete", weight: 2, run: undelete },
  { name: "rollback", weight: 2, run: rollback },
  { name: "disconnect-download", weight: 2, run: disconnectDownload },
  { name: "disconnect-upload", weight: 1, run: disconnectUpload },
  { name: "disconnect-copy", weight: 1, run: disconnectCopy },
  { name: "zip", weight: 2, run: downloadArchive },
  { name: "post-blob", weight: 3, run: postBlob },
  { name: "get-blob", weight: 10, run: getBlob },
];

/** These take seconds, so each round runs them at a fixed point. */
const LONG_OPERATIONS = ["backup", "large-object", "poll-after-download", "rolling-restart"];

export const OPERATION_NAMES = [...MIX.map(({ name }) => name), ...LONG_OPERATIONS];
