import { retry } from "../core/async/retry.ts";
import { CaskError } from "../core/errors.ts";
import type { NodeRequests } from "./node-requests.ts";

/** The duration of a long poll. It must be shorter than the response timeout. */
const WAIT_SECONDS = 20;

/** The number of attempts if a response breaks off. `NodeRequests` retries those that never begin. */
const ATTEMPTS_COUNT = 3;

/** The creation or deletion of an object or a version. */
export interface ChangeEvent {
  readonly type: "created" | "deleted";
  readonly name: string;
  /** The time of the event in ISO format. */
  readonly time: string;
  /** The object's size. Like `etag`, it is set only for a creation. */
  readonly size?: number;
  readonly etag?: string;
  readonly version_id: string;
  /** Set if a noncurrent version was deleted, which leaves the object as it is. */
  readonly noncurrent?: true;
  /** The event type in S3, such as `s3:ObjectCreated:Copy`. */
  readonly kind: string;
  /** Identifies the event. Of two events for one object key, the later one has the greater text. */
  readonly sequencer: string;
}

export interface ChangesAnswer {
  readonly events: readonly ChangeEvent[];
  readonly cursor: string;
  /** Further events can be fetched at once. */
  readonly more: boolean;
}

export interface WatchOptions {
  /** Where to begin: a cursor, or a time. Default: now. */
  readonly cursor?: string | Date | undefined;
  readonly prefix?: string | undefined;
  readonly suffix?: string | undefined;
  /** Whether to wait for more events. If false, the loop ends after the last one. */
  readonly follow?: boolean | undefined;
  /** Called when the loop has handled all events before this cursor. Save it to resume later. */
  readonly onCursor?: ((cursor: string) => unknown) | undefined;
  readonly signal?: AbortSignal | undefined;
}

export async function cursorOfNow(requests: NodeRequests, path: string, { prefix = "", signal }: WatchOptions) {
  return (await ask(requests, path, { cursor: "now", prefix }, signal)).cursor;
}

export async function* watch(requests: NodeRequests, path: string, options: WatchOptions): AsyncGenerator<ChangeEvent> {
  const { cursor: from = "now", prefix = "", suffix = "", follow = true, onCursor, signal } = options;
  let cursor = typeof from === "string" ? from : from.toISOString();
  // The first request does not wait: if it were repeated, "now" would be later.
  for (let wait = 0; ; wait = follow ? WAIT_SECONDS : 0) {
    const answer = await ask(requests, path, { cursor, prefix, suffix, wait: String(wait) }, signal);
    yield* answer.events;
    if (answer.cursor !== cursor) await onCursor?.(answer.cursor);
    if (!follow && !answer.more) return;
    cursor = answer.cursor;
  }
}

function ask(requests: NodeRequests, path: string, query: Record<string, string>, signal?: AbortSignal) {
  const pauseMsAfter = (error: unknown, count: number) => {
    if (error instanceof CaskError || signal?.aborted) throw error;
    if (count < ATTEMPTS_COUNT) return 0;
    throw new CaskError("PEER_FAILED", "the event stream keeps being interrupted", error);
  };
  const target = `${path}?events&${new URLSearchParams(query)}`;
  return retry(() => requests.json<ChangesAnswer>(target, { signal }), { clock: requests.clock, pauseMsAfter });
}
