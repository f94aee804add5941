/**
 * The rules of a bucket are one row of the system bucket, and so is each replay. The rules of a row that have the same
 * target form a *queue*. It stores no events, only a cursor.
 */
import { CaskError } from "../../../core/errors.ts";
import { covers, type Vector } from "../../../peer/replication-protocol.ts";
import { SYSTEM_BUCKET } from "../../object-version.ts";
import { begin, publish } from "../changes.ts";
import { isIntact } from "../codec.ts";
import { after } from "../lists.ts";
import { noteIn, setNote } from "../registers.ts";
import { detailsOf, end } from "../rows.ts";
import { LIVE, LIVE_OF_KEY } from "../schema.ts";
import type { SqliteFile } from "../sqlite-file.ts";
import { areCovered, expanded, versionVector } from "../version-vectors.ts";
import { type EventRule, textOfRule } from "./event.ts";
import { joinCursors } from "./pages.ts";

const RULES = "event-rules/";

/** Of one bucket, with the removed ones that still have a backlog. */
const SPANS_MAX_COUNT = 500;

/** A rule, and the changes to which it applies. */
export interface Span {
  readonly rule: EventRule;
  readonly since: Vector;
  /** Set when the rule is removed. */
  readonly until?: Vector;
  /** Only of a replay: the time of its first event, and when it was asked for. */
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
  const sql = `SELECT DISTINCT name FROM versions WHERE state = ${LIVE} AND bucket = ? AND name >= ? AND name < ?`;
  return db.all(sql, SYSTEM_BUCKET, RULES, after(RULES)).map(({ name }) => (name as string).slice(RULES.length));
}

function rowsOf(db: SqliteFile, source: string) {
  return db.all(`SELECT * FROM versions WHERE ${LIVE_OF_KEY}`, SYSTEM_BUCKET, RULES + source);
}

/** Returns null if the row is damaged. */
function spansOf(db: SqliteFile, source: string): Span[] | null {
  const rows = rowsOf(db, source);
  const row = rows.find(isIntact);
  if (!row) return rows.length === 0 ? [] : null;
  return JSON.parse(detailsOf(row["details"] as string).metadata["spans"] as string);
}

/** The rules that apply to the next change. */
export function eventRules(db: SqliteFile, bucket: string): EventRule[] {
  const row = rowsOf(db, bucket).find(isIntact);
  return row ? JSON.parse(detailsOf(row["details"] as string).metadata["rules"] as string) : [];
}

/** Returns null if the rules are damaged. With a damaged cursor, a queue begins again. */
export function queuesOf(db: SqliteFile, source: string): Queue[] | null {
  const all = spansOf(db, source);
  if (!all) return null;
  return [...Map.groupBy(all, ({ rule }) => rule.target)].map(([target, spans]) => {
    const [sent, skipped] = (["sent", "skipped"] as const).map((kind) => progressOf(db, kind, { source, target }));
    const cursor = joinCursors(db, (spans[0] as Span).since, sent?.cursor ?? {}, skipped?.cursor ?? {});
    return { ...sent, source, target, bucket: bucketOf(source), spans, cursor };
  });
}

/** Whether a rule was removed, and a cursor has passed all its events. */
export function isSpent(db: SqliteFile, { until }: Span, cursor: Vector): boolean {
  return until !== undefined && covers(expanded(db, cursor), until);
}

/** An equal rule goes on. A removed one stays until its backlog is sent. `id`: for the row. */
export function setEventRules(db: SqliteFile, bucket: string, rules: readonly EventRule[], id: string): void {
  const [queues, now] = [queuesOf(db, bucket), versionVector(db)];
  if (queues && eventRules(db, bucket).map(textOfRule).join() === rules.map(textOfRule).join()) return;
  const added = new Map(rules.map((rule) => [textOfRule(rule), rule]));
  const former = (queues ?? []).flatMap(({ spans, cursor }) => spans.filter((span) => !isSpent(db, span, cursor)));
  const kept = former.map((span) =>
    span.until || added.delete(textOfRule(span.rule)) ? span : { ...span, until: now },
  );
  // Rules that replace damaged ones go on where those were.
  const sinceOf = ({ target }: EventRule) =>
    (!queues && progressOf(db, "sent", { source: bucket, target })?.cursor) || now;
  const spans = [...kept, ...[...added.values()].map((rule) => ({ rule, since: sinceOf(rule) }))];
  if (spans.length > SPANS_MAX_COUNT) {
    throw new CaskError("OVERLOADED", `too many removed rules of ${bucket} have a backlog: see \`cask events\``);
  }
  for (const row of rowsOf(db, bucket)) if (!isIntact(row)) end(db, row["id"] as string);
  store(db, bucket, id, { spans, rules });
}

/** Sends the events of these rules again, from a time until now. */
export function addReplay(db: SqliteFile, bucket: string, rules: readonly EventRule[], fromMs: number, id: string) {
  const spans = rules.map((rule) => ({
    rule,
    since: {},
    until: versionVector(db),
    replay: { fromMs, askedMs: db.nowMs },
  }));
  store(db, `${bucket}/${id}`, id, { spans, rules: [] });
}

function store(db: SqliteFile, source: string, id: string, content: { spans: Span[]; rules: readonly EventRule[] }) {
  const metadata = { spans: JSON.stringify(content.spans), rules: JSON.stringify(content.rules) };
  const details = JSON.stringify({ parts: [], modifiedMs: 0, metadata });
  begin(db, { id, bucket: SYSTEM_BUCKET, name: RULES + source, expiresMs: null, sizeBytes: 0, details });
  publish(db, id);
}

/** Whether all rules of a source are spent, and no node can bring back earlier ones. `stable`: what all nodes have. */
export function areRulesSpent(db: SqliteFile, source: string, stable: Vector): boolean {
  if (!queuesOf(db, source)?.every((queue) => isFinished(db, queue))) return false;
  return source !== bucketOf(source) || areCovered(db, { bucket: SYSTEM_BUCKET, name: RULES + source }, stable);
}

export function endSpentRules(db: SqliteFile, source: string, stable: Vector): void {
  if (!areRulesSpent(db, source, stable)) return;
  for (const { id } of rowsOf(db, source)) end(db, id as string);
}

export function isFinished(db: SqliteFile, { spans, cursor }: Queue): boolean {
  return spans.every((span) => isSpent(db, span, cursor));
}

/** What an operator has skipped has a row of its own, so that the sender can't overwrite it. */
type Kind = "sent" | "skipped";

function progressOf(db: SqliteFile, kind: Kind, { source, target }: QueueName): Progress | undefined {
  return noteIn(db, `events-${kind}/${target}/${source}`);
}

/** Of two nodes that do this at once, one wins. That is safe: from any saved cursor, events are only repeated. */
export function saveProgress(db: SqliteFile, kind: Kind, queue: QueueName, progress: Progress): void {
  const former = progressOf(db, kind, queue);
  const cursor = joinCursors(db, former?.cursor ?? {}, progress.cursor);
  setNote(db, `events-${kind}/${queue.target}/${queue.source}`, { ...former, ...progress, cursor });
}
