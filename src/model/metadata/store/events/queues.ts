/**
 * A bucket's notification rules are one record, and so is each replay. The rules of a record that have the same target
 * form a *queue*. It stores no events, only a cursor.
 */

import * as v from "valibot";
import { CaskError } from "../../../../core/errors.ts";
import { collection, json } from "../../collection.ts";
import { SYSTEM_BUCKET } from "../../object-version.ts";
import { covers, type Vector, vector } from "../../protocol/replication-protocol.ts";
import { putRecord, remove } from "../changes.ts";
import { after } from "../lists.ts";
import { encodeRecord, readRecord, recordEntries, recordPageEnd } from "../record-rows.ts";
import { REGISTERS, setNote } from "../registers.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { areCovered, expanded, versionVector } from "../version-vectors.ts";
import { type EventRule, textOfRule } from "./event.ts";
import { joinCursors } from "./pages.ts";

/** `rules` apply to the next change. `spans` also has the removed rules that still have a backlog. */
export const EVENT_RULES = collection("event-rules/", {
  spans: json<readonly Span[]>(v.array(v.object({ rule: v.object({ target: v.string() }), since: vector }))),
  rules: json<readonly EventRule[]>(v.array(v.object({ target: v.string() }))),
});
const RULES = EVENT_RULES.prefix;

/** The rule limit per bucket, including removed rules that still have a backlog. */
const SPANS_MAX_COUNT = 500;

/** A rule, and the changes to which it applies. */
export interface Span {
  readonly rule: EventRule;
  readonly since: Vector;
  /** Set when the rule is removed. */
  readonly until?: Vector;
  /** Set for a replay: the time of its first event, and when it was requested. */
  readonly replay?: { readonly fromMs: number; readonly askedMs: number };
}

/** `source`: a bucket, or for a replay the bucket, a slash and an id. */
export interface QueueName {
  readonly source: string;
  readonly target: string;
}

/** Why the oldest event of a queue was not delivered. */
export interface Failure {
  readonly message: string;
  readonly atMs: number;
  readonly stamp: string;
  readonly name: string;
}

export interface Progress {
  readonly cursor: Vector;
  /** The UUID of the node that sends. */
  readonly sender?: string | undefined;
  readonly failure?: Failure | undefined;
  /** Changes with each save, so that a sender whose requests wait for a connection does not look stalled. */
  readonly heartbeat?: number;
}

export interface Queue extends QueueName, Progress {
  readonly bucket: string;
  /** The oldest first. */
  readonly spans: readonly Span[];
}

export function bucketOf(source: string): string {
  return source.split("/", 1)[0] as string;
}

export function eventSources(db: SqliteFile): string[] {
  const sources = new Set<string>();
  const end = after(RULES) as string;
  // The rules of all buckets may not fit into memory.
  for (let from = RULES; from !== end;) {
    const pageEnd = recordPageEnd(db, from, end);
    for (const { name } of recordEntries(db, from, pageEnd)) sources.add(name.slice(RULES.length));
    from = pageEnd;
  }
  return [...sources];
}

/** Returns the bucket itself if it has rules, and its replays. */
export function eventSourcesOf(db: SqliteFile, bucket: string): string[] {
  const replays = `${RULES}${bucket}/`;
  const entries = [...recordEntries(db, RULES + bucket), ...recordEntries(db, replays, after(replays))];
  return [...new Set(entries.map(({ name }) => name.slice(RULES.length)))];
}

/** The rules that apply to the next change. Empty if they are corrupt, which `queuesOf` reports. */
export function eventRules(db: SqliteFile, bucket: string): readonly EventRule[] {
  const record = readRecord(db, EVENT_RULES, bucket);
  return record.state === "present" ? record.value.rules : [];
}

/** Returns null if the rules are damaged. With a damaged cursor, a queue begins again. */
export function queuesOf(db: SqliteFile, source: string): Queue[] | null {
  const record = readRecord(db, EVENT_RULES, source);
  if (record.state !== "present") return record.state === "absent" ? [] : null;
  return [...Map.groupBy(record.value.spans, ({ rule }) => rule.target)].map(([target, spans]) => {
    const progress = savedProgress(db, { source, target }, (spans[0] as Span).since);
    return { ...progress, source, target, bucket: bucketOf(source), spans };
  });
}

/** Reads no rules, which may be long. The cursor is at least `since`. */
export function savedProgress(db: SqliteFile, name: QueueName, since: Vector): Progress {
  const [sent, skipped] = (["sent", "skipped"] as const).map((kind) => progressOf(db, kind, name));
  return { ...sent, cursor: joinCursors(db, since, sent?.cursor ?? {}, skipped?.cursor ?? {}) };
}

/** Whether a rule was removed, and a cursor has passed all its events. */
export function isSpent(db: SqliteFile, { until }: Span, cursor: Vector): boolean {
  return until !== undefined && covers(expanded(db, cursor), until);
}

/** An unchanged rule keeps its position, and a removed one stays until its backlog is sent. `id` is the new row's. */
export function setEventRules(db: SqliteFile, bucket: string, rules: readonly EventRule[], id: string): void {
  const queues = queuesOf(db, bucket);
  const now = versionVector(db);
  if (queues && eventRules(db, bucket).map(textOfRule).join() === rules.map(textOfRule).join()) return;
  const added = new Map(rules.map((rule) => [textOfRule(rule), rule]));
  const former = (queues ?? []).flatMap(({ spans, cursor }) => spans.filter((span) => !isSpent(db, span, cursor)));
  const kept = former.map((span) =>
    span.until || added.delete(textOfRule(span.rule)) ? span : { ...span, until: now },
  );
  // Rules that replace corrupt ones resume at the saved cursor.
  const sinceOf = ({ target }: EventRule) =>
    (!queues && progressOf(db, "sent", { source: bucket, target })?.cursor) || now;
  const spans = [...kept, ...[...added.values()].map((rule) => ({ rule, since: sinceOf(rule) }))];
  if (spans.length > SPANS_MAX_COUNT) {
    throw new CaskError("OVERLOADED", `too many removed rules of ${bucket} have a backlog: see \`cask events\``);
  }
  const corruptIds = recordEntries(db, RULES + bucket).flatMap((entry) => (entry.row ? [] : entry.id));
  putRecord(db, encodeRecord(id, RULES + bucket, { spans, rules }), corruptIds);
}

/** Sends the events of these rules again, from a time until now. */
export function addReplay(db: SqliteFile, bucket: string, rules: readonly EventRule[], fromMs: number, id: string) {
  const replay = { fromMs, askedMs: db.nowMs };
  const spans = rules.map((rule) => ({ rule, since: {}, until: versionVector(db), replay }));
  putRecord(db, encodeRecord(id, `${RULES}${bucket}/${id}`, { spans, rules: [] }));
}

/** Whether all rules of a source are spent, and no node can bring back earlier ones. `stable`: what all nodes have. */
export function areRulesSpent(db: SqliteFile, source: string, stable: Vector): boolean {
  if (!queuesOf(db, source)?.every((queue) => isFinished(db, queue))) return false;
  return source !== bucketOf(source) || areCovered(db, { bucket: SYSTEM_BUCKET, name: RULES + source }, stable);
}

export function endSpentRules(db: SqliteFile, source: string, stable: Vector): void {
  if (areRulesSpent(db, source, stable)) remove(db, SYSTEM_BUCKET, RULES + source);
}

export function isFinished(db: SqliteFile, { spans, cursor }: Queue): boolean {
  return spans.every((span) => isSpent(db, span, cursor));
}

/** What an operator has skipped has a row of its own, so that the sender can't overwrite it. */
type Kind = "sent" | "skipped";

const PROGRESS = collection(`${REGISTERS}events-`, { note: json<Progress>(v.object({ cursor: vector })) });

function progressOf(db: SqliteFile, kind: Kind, { source, target }: QueueName): Progress | undefined {
  const record = readRecord(db, PROGRESS, `${kind}/${target}/${source}`);
  return record.state === "present" ? record.value.note : undefined;
}

/** Of concurrent saves, one wins. That is safe: resuming from any saved cursor can only repeat events. */
export function saveProgress(db: SqliteFile, kind: Kind, queue: QueueName, progress: Progress): void {
  const former = progressOf(db, kind, queue);
  const cursor = joinCursors(db, former?.cursor ?? {}, progress.cursor);
  setNote(db, `events-${kind}/${queue.target}/${queue.source}`, { ...former, ...progress, cursor });
}
