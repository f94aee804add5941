/** Ends messages about full disks. */
export const SPACE_ADVICE =
  "delete objects and run `cask purge`, which frees their space at once, delete unused blobs with `cask gc`, or add a node";

/** The error codes, whose meaning never changes. `retry`: the same request may succeed later. */
export const ERROR_CODES = {
  BAD_KEY: { retry: false, meaning: "The blob hash is not `sha1:` and 40 lowercase hexadecimal digits." },
  BAD_REQUEST: { retry: false, meaning: "The request is malformed. The message names the problem." },
  BAD_TYPE: {
    retry: false,
    meaning:
      "The content type does not fit the upload, or is one with which clients alter the body. Nothing was stored.",
  },
  BAD_METHOD: { retry: false, meaning: "The endpoint exists, but does not support this method." },
  BAD_RANGE: { retry: false, meaning: "The requested range is outside the blob." },
  KEY_MISMATCH: { retry: false, meaning: "The content does not match the given hash. Nothing was stored." },
  KEY_COLLISION: {
    retry: false,
    meaning: "Different bytes with the same SHA-1 are already stored. They were kept, and the upload was rejected.",
  },
  TOO_LARGE: { retry: false, meaning: "The upload is larger than `CASK_MAX_UPLOAD_SIZE`." },
  QUOTA_EXCEEDED: { retry: false, meaning: "The bucket would exceed its quota. Nothing was stored." },
  NO_SPACE: {
    retry: true,
    meaning:
      "This node's disk is too full for the upload. `cask purge` frees the space of deleted objects, and `cask gc` that of unused blobs.",
  },
  READ_ONLY: { retry: true, meaning: "The node currently accepts no uploads. `/status/` names the reason." },
  TOO_FEW_COPIES: {
    retry: true,
    meaning: "The data or its metadata did not reach the write quorum. What was stored is kept.",
  },
  NOT_FOUND: { retry: false, meaning: "There is no such blob, object or upload." },
  NO_ROUTE: { retry: false, meaning: "The node does not know this path. That says nothing about any blob or object." },
  DELETED: { retry: false, meaning: "The blob or object was deleted." },
  NAME_DELETED: { retry: false, meaning: "A Cockatiel object was deleted, and its key can't be reused." },
  CURSOR_EXPIRED: {
    retry: false,
    meaning: "Events after the cursor may have been purged. Take a new cursor, then list the bucket.",
  },
  NOT_CACHED: {
    retry: true,
    meaning: "A build cache could not store the entry. With this status, tools do not repeat the upload.",
  },
  PRECONDITION_FAILED: {
    retry: false,
    meaning: "The object does not meet the request's condition. Nothing was changed.",
  },
  DONT_KNOW: {
    retry: true,
    meaning:
      "The answer depends on nodes that did not respond, or on metadata that this node still lacks. The message says which.",
  },
  CORRUPT: { retry: true, meaning: "The replica failed its checksum. It was moved to quarantine." },
  STORAGE_FAILED: { retry: true, meaning: "The disk or object store returned an error, or did not answer in time." },
  PEER_FAILED: { retry: true, meaning: "Another node could not be reached, or returned an error." },
  PEER_SLOW: { retry: true, meaning: "Another node made no progress within the time allowed." },
  WRONG_NODE: { retry: false, meaning: "The request is for a node with another UUID." },
  UNAUTHORIZED: { retry: false, meaning: "The request has no valid access key (`CASK_ACCESS_KEYS`)." },
  FORBIDDEN: { retry: false, meaning: "The cluster secret is missing or wrong, or the access key lacks permission." },
  CLOSED: {
    retry: true,
    meaning: "This node has no access keys, but other nodes have some. It serves no clients until that is corrected.",
  },
  CROSS_ORIGIN: {
    retry: false,
    meaning: "A browser sent a cross-origin request that is not allowed, or used an unknown host name.",
  },
  OTHER_CLUSTER: { retry: false, meaning: "The node belongs to another cluster that has the same secret." },
  UUID_IN_USE: { retry: false, meaning: "Another live node has the same UUID." },
  STALLED: { retry: true, meaning: "The client sent or accepted no bytes for longer than the timeout." },
  OVERLOADED: { retry: true, meaning: "A queue of this node is full." },
  STOPPING: { retry: true, meaning: "The node is shutting down." },
  BAD_CONFIG: { retry: false, meaning: "The settings are invalid. The message lists all problems." },
  ROOT_IN_USE: { retry: false, meaning: "Another process uses the same data folder." },
  BAD_ROOT: {
    retry: false,
    meaning: "The data folder can't be used: it is not writeable, or was written by a newer version.",
  },
  NOT_BUILT: { retry: false, meaning: "The feature does not exist in this version yet." },
  INTERNAL: { retry: true, meaning: "A bug in cask. Please report it with the log lines around it." },
} as const satisfies Record<string, { retry: boolean; meaning: string }>;

export type ErrorCode = keyof typeof ERROR_CODES;

/** An error with a code from docs/http.md. */
export class CaskError extends Error {
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = "CaskError";
    this.code = code;
  }

  get retry(): boolean {
    return ERROR_CODES[this.code].retry;
  }
}

/** The node can't do this yet, for a reason that will pass. A worker waits for that, and does not count as failing. */
export class NotYetError extends CaskError {
  constructor(message: string) {
    super("DONT_KNOW", message);
  }
}

/** An error with which another node has answered, as opposed to a failure to reach it. */
export class PeerRefusal extends CaskError {
  /** The code that the other node has sent. `code` is what it means for this node. */
  readonly peerCode: string;

  constructor(code: ErrorCode, message: string, peerCode: string) {
    super(code, message);
    this.peerCode = peerCode;
  }
}

export function hasCode(error: unknown, code: ErrorCode): error is CaskError {
  return error instanceof CaskError && error.code === code;
}

/** Returns a rejection handler that swallows errors with these codes, and rethrows all others. */
export function ignoring(...codes: ErrorCode[]) {
  return (error: unknown): undefined => {
    if (!codes.some((code) => hasCode(error, code))) throw error;
  };
}

/** Wraps an error of a library. Returns a CaskError unchanged. */
export function asCaskError(error: unknown, code: ErrorCode, message: string): CaskError {
  if (error instanceof CaskError) return error;
  return new CaskError(code, `${message}: ${messageOf(error)}`, error);
}

/** Returns the message of anything that was thrown, or its code or name if it has none. */
export function messageOf(error: unknown): string {
  // Not `instanceof`, which is false for errors from workers and vm contexts.
  const { message, code, name } = fieldsOf(error);
  const said = [message, code, name].find((text) => typeof text === "string" && text !== "");
  return said === undefined ? String(error) : String(said);
}

/** The error numbers of Linux that Node.js reports as "UNKNOWN" or "Unknown system error". */
const LINUX_CODES = new Map([
  [-74, "EBADMSG"],
  [-117, "EUCLEAN"],
  [-122, "EDQUOT"],
]);

/** The same for macOS. */
const MACOS_CODES = new Map([
  [-69, "EDQUOT"],
  [-94, "EBADMSG"],
]);

/** Returns the `code` of a Node.js system error, such as "ENOENT", or undefined. */
export function systemCode(error: unknown): string | undefined {
  const { code, errno } = fieldsOf(error);
  if (error instanceof CaskError || typeof code !== "string") return undefined;
  if (typeof errno !== "number" || !/^unknown/i.test(code)) return code;
  return (process.platform === "linux" ? LINUX_CODES : MACOS_CODES).get(errno) ?? code;
}

/** Anything can be thrown, so this makes its properties safe to read. */
export function fieldsOf(error: unknown): Readonly<Record<string, unknown>> {
  return typeof error === "object" && error !== null ? (error as Record<string, unknown>) : {};
}

/** Begins a message with the address of a node, unless it does already. */
export function withAddress(baseUrl: string, message: string): string {
  return message.startsWith(`${baseUrl}:`) ? message : `${baseUrl}: ${message}`;
}

/** Its message has several lines. The CLI shows other errors as one line, so that an object key can't forge a line. */
export class MultilineError extends CaskError {}
