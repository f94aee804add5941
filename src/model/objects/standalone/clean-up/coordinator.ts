/**
 * A clean-up deletes the standalone blobs that a list lacks, while clients use the same contents. Lists are often
 * wrong, so one list only *marks* a blob, on every member. A later list deletes it if all of this holds:
 *
 * - It lacks the blob too, and so did every list in between (`metadata/store/clean-up-marks.ts`).
 * - It was made at least the run's age limit after the mark, by the cluster's clock.
 * - Every member still has its mark. A use removes it, and a new member or a new disk has none.
 *
 * Each batch takes four steps, and each step needs an answer from every member:
 *
 * 1. `check`: each node reports its marks, and reads its replicas to make sure that they belong to no object. A dry run
 *    ends here.
 * 2. `mark`: each node renews its marks. If any node lacked one, it counts from now on all of them.
 * 3. `delete`: each node writes a tombstone beside each mark that is old enough. Then it deletes each replica whose
 *    tombstone is still there, under the lock that a commit of the same blob takes.
 * 4. `finish`: each node removes the marks of the blobs that all have deleted. Until then a single replica may be left,
 *    so a 404 needs an answer from every member (`dht/blobs/search.ts`).
 *
 * A use before the first step saves all replicas. A later one saves those that it relies on, and repair makes the rest:
 * a node removes its mark and its tombstone, under that lock, before it reports a replica as stored, vouches for it, or
 * lets a client download it (`blob-reads.ts`).
 *
 * No node refuses an upload, and nothing is left to do after a crash. A blob that was only partly deleted is not
 * reported as deleted. The next run deletes the rest, or marks it again if repair has been faster.
 */

import { hash } from "node:crypto";
import * as v from "valibot";
import { CaskError, messageOf } from "../../../../core/errors.ts";
import { formatBytes, formatCount } from "../../../../core/format.ts";
import type { Key } from "../../../../core/key.ts";
import type { ViewNode } from "../../../../dht/cluster/cluster-view.ts";
import {
  type CleanUpAnswer,
  type CleanUpRequest,
  type CleanUpRun,
  type Finding,
  RUN,
} from "../../../../dht/peer/clean-up-protocol.ts";
import { DIFFERENCE_MAX_MS } from "../../../metadata/store/cluster-clock.ts";
import type { Uses } from "../../services.ts";
import { askMember, type Participant } from "./participant.ts";

const ENCODED_RUN = v.pipe(v.string(), v.parseJson(), RUN);
const ID_BYTES = 6;
const HASHES_PER_LOG_LINE = 50;

/**
 * Why a blob stays. `marked`: this run has marked it. `read`: the same, after a download had removed its former mark.
 * `recent`: its mark is too recent for this list. `used`: it came into use while it was being deleted.
 */
type Reason = "marked" | "read" | "recent" | "used" | "object" | "unreadable";

export interface KeptBlob {
  readonly key: Key;
  readonly reason: Reason;
  /** For a blob with a mark: a list that is made after this time can delete it. */
  readonly due?: string;
}

export interface BatchResult {
  /** In a dry run, those that would be deleted. */
  readonly deleted: Key[];
  readonly kept: KeptBlob[];
}

export interface BatchOptions {
  /** How long before the beginning of the run its list was made. */
  readonly listAgeMs: number;
  readonly isDryRun: boolean;
  readonly signal: AbortSignal;
}

/** What all members together know about a blob. */
interface Checked {
  readonly key: Key;
  readonly replica: Finding["replica"];
  readonly sizeBytes: number;
  /** Since when all members have had their marks, or null if one has none. */
  readonly markedMs: number | null;
  readonly wasRead: boolean;
}

export interface CoordinatorOptions extends Uses<"metastore" | "view" | "random" | "log"> {
  readonly participant: Pick<Participant, "answer">;
}

/** Coordinates clean-ups. It rejects with DONT_KNOW unless every member takes part. */
export class CleanUpCoordinator {
  private readonly options: CoordinatorOptions;

  constructor(options: CoordinatorOptions) {
    this.options = options;
  }

  /** Returns a token for `deleteBatch`, and changes nothing. Without `list`, the list differs from all others. */
  async begin(
    { olderThanMs, limit, list }: Pick<CleanUpRun, "olderThanMs" | "limit"> & { readonly list?: string | undefined },
    signal: AbortSignal,
  ): Promise<string> {
    const { view, metastore, random } = this.options;
    const id = hash("sha256", list ?? random.hex(ID_BYTES), "buffer").readUIntBE(0, ID_BYTES);
    const undated = { id, begunMs: 0, olderThanMs, limit, members: view().membersDigest };
    await this.askAll({ step: "check", run: undated, keys: [] }, signal);
    const run: CleanUpRun = { ...undated, begunMs: metastore.clock.exactMs() };
    return Buffer.from(JSON.stringify(run)).toString("base64url");
  }

  /**
   * Saves blobs that a list names, even if its run is then refused. One member is enough for that, so it works while
   * others are down. Returns false if there are no marks here, and so no need to send further blobs.
   */
  keep(keys: readonly Key[]): Promise<boolean> {
    return this.options.metastore.write("lapseMarks", keys);
  }

  /** Marks or deletes blobs that the list lacks. It may be repeated, also after nodes have restarted. */
  async deleteBatch(token: string, keys: readonly Key[], options: BatchOptions): Promise<BatchResult> {
    const { listAgeMs, isDryRun, signal } = options;
    const run = parseRun(token);
    const { checked, knownTimesMs } = await this.check(run, [...new Set(keys)], signal);
    // A list that is given again is no newer than the first time, even if the clocks have jumped since.
    const listMadeMs = Math.min(run.begunMs - listAgeMs, ...knownTimesMs);
    const markedByMs = listMadeMs - run.olderThanMs;
    if (!isDryRun) await this.mark(run, checked, listMadeMs, signal);

    const nowMs = this.options.metastore.clock.exactMs();
    const result: BatchResult = { deleted: [], kept: [] };
    const due: Key[] = [];
    for (const { key, replica, markedMs, wasRead } of checked) {
      if (replica === "absent") result.deleted.push(key);
      else if (replica !== "standalone") result.kept.push({ key, reason: replica });
      else if (markedMs !== null && markedMs <= markedByMs) due.push(key);
      else {
        const reasonOfNewMark = wasRead ? "read" : "marked";
        const dueAt = new Date((markedMs ?? nowMs) + run.olderThanMs);
        result.kept.push({ key, reason: markedMs === null ? reasonOfNewMark : "recent", due: dueAt.toISOString() });
      }
    }

    const gone = new Set(isDryRun ? due : await this.delete(run, due, markedByMs));
    for (const key of due) {
      if (gone.has(key)) result.deleted.push(key);
      else result.kept.push({ key, reason: "used" });
    }
    // This includes the blobs that were absent, because an earlier attempt may have broken off just before this step.
    if (!isDryRun && result.deleted.length > 0) await this.askAll({ step: "finish", run, keys: result.deleted });
    return result;
  }

  private async check(run: CleanUpRun, keys: Key[], signal: AbortSignal) {
    const answers = await this.askAll({ step: "check", run, keys }, signal);
    const ofMembers = [...answers].map(([node, { findings }]) => {
      if (findings?.length !== keys.length) throw unexpectedAnswer(node);
      return findings;
    });
    const nowMs = this.options.metastore.clock.exactMs();
    const checked = keys.map((key, at) => {
      const findings = ofMembers.map((each) => each[at] as Finding);
      return combine(key, findings, nowMs);
    });
    return { checked, knownTimesMs: [...answers.values()].flatMap(({ listMadeMs }) => listMadeMs ?? []) };
  }

  /** It also runs for an empty batch, because a list that names all blobs must make their marks lapse. */
  private async mark(
    run: CleanUpRun,
    checked: readonly Checked[],
    listMadeMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const blobs = checked
      .filter(({ replica }) => replica === "standalone" || replica === "unreadable")
      .map(({ key, sizeBytes, markedMs }) => ({ key, sizeBytes, isNew: markedMs === null }));
    for (const [node, { isOverLimit }] of await this.askAll({ step: "mark", run, blobs, listMadeMs }, signal)) {
      if (isOverLimit === undefined) throw unexpectedAnswer(node);
      if (isOverLimit) throw overLimit(run);
    }
  }

  /** Returns the blobs of which no member has a replica any more. It goes on even if the client leaves. */
  private async delete(run: CleanUpRun, keys: Key[], markedByMs: number): Promise<Key[]> {
    if (keys.length === 0) return [];
    // Before the step, because the hashes are needed to undo it even if it breaks off.
    for (let at = 0; at < keys.length; at += HASHES_PER_LOG_LINE) {
      const some = keys.slice(at, at + HASHES_PER_LOG_LINE);
      this.options.log.warn({ keys: some }, `a clean-up is deleting ${formatCount(some.length, "blob")}`);
    }
    const answers = await this.askAll({ step: "delete", run, keys, markedByMs });
    const goneOfMembers = [...answers.values()].map(({ gone }) => new Set(gone));
    return keys.filter((key) => goneOfMembers.every((gone) => gone.has(key)));
  }

  /** Asks nobody if a member is known to be down. */
  private async askAll(request: Extract<CleanUpRequest, { run: CleanUpRun }>, signal?: AbortSignal) {
    const { nodes, membersDigest } = this.options.view();
    if (membersDigest !== request.run.members) {
      throw new CaskError("DONT_KNOW", "the members have changed during the clean-up. Begin it again");
    }
    const down = nodes.find(({ live }) => !live);
    if (down) throw refused(down, 'is down. Start it, or "cask remove" it, and try again');

    const asks = nodes.map(async (node) => [node, await this.ask(node, request, signal)] as const);
    const answers = new Map(await Promise.all(asks));
    signal?.throwIfAborted();
    for (const [node, { refusal }] of answers) if (refusal !== undefined) throw refused(node, refusal);
    return answers;
  }

  private async ask(node: ViewNode, request: CleanUpRequest, signal?: AbortSignal): Promise<CleanUpAnswer> {
    try {
      const answer = await askMember(this.options, node, request, signal);
      return answer ?? { refusal: "can't mark blobs. Upgrade it, and try again" };
    } catch (error) {
      return { refusal: `has failed: ${messageOf(error)}. Check "cask status", and try again` };
    }
  }
}

function combine(key: Key, findings: readonly Finding[], nowMs: number): Checked {
  const kinds = new Set(findings.map(({ replica }) => replica));
  const marks = findings.map(({ mark }) => mark);
  const latestMs = marks.every((mark) => typeof mark === "number") ? Math.max(...marks) : null;
  // A mark from a time when the clocks were ahead would keep its blob until they have caught up.
  const isFromFuture = latestMs !== null && latestMs > nowMs + DIFFERENCE_MAX_MS;
  return {
    key,
    replica: (["object", "unreadable", "standalone"] as const).find((kind) => kinds.has(kind)) ?? "absent",
    sizeBytes: Math.max(...findings.map(({ sizeBytes }) => sizeBytes)),
    markedMs: isFromFuture ? null : latestMs,
    wasRead: marks.includes("read"),
  };
}

function parseRun(token: string): CleanUpRun {
  const parsed = v.safeParse(ENCODED_RUN, Buffer.from(token, "base64url").toString());
  if (parsed.success) return parsed.output;
  throw new CaskError("BAD_REQUEST", "run: expected the value with which the clean-up began");
}

function overLimit({ limit }: CleanUpRun): CaskError {
  const allowed = limit ? `${formatCount(limit.count, "blob")} or ${formatBytes(limit.bytes)}` : "it may";
  return new CaskError(
    "BAD_REQUEST",
    `the clean-up has stopped and has withdrawn all marks, because its list lacks more than ${allowed}. ` +
      "Check the query that makes the list. If it is right, allow a larger share with up_to (upTo in the library)",
  );
}

function refused({ baseUrl }: ViewNode, reason: string): CaskError {
  return new CaskError("DONT_KNOW", `a clean-up needs all nodes, but ${baseUrl} ${reason}`);
}

function unexpectedAnswer({ baseUrl }: ViewNode): CaskError {
  return new CaskError("PEER_FAILED", `${baseUrl} gave an unexpected response to a step of the clean-up`);
}
