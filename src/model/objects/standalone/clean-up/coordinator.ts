/**
 * A clean-up deletes standalone blobs while clients upload the same contents, and no upload writes metadata. It must
 * never delete a blob that was uploaded since its *cutoff*. Each node notes in memory which replicas it has used
 * (`dht/replica/recent-uses.ts`), and the protocol has three steps, each of which needs an answer from every member:
 *
 * 1. `begin`: each node turns the age limit into a cutoff on its own monotonic clock, so clock skew does not matter. It
 *    refuses if it has started since then, or if a member was removed, because those uses are unknown.
 * 2. `check`: each node says which blobs of a batch it has used since its cutoff. They stay on all nodes. That covers
 *    every upload up to this step, because its node and all its holders have noted it, and none has restarted.
 * 3. `delete`: each node deletes its replicas of the others. It checks its uses again, under the lock that a commit of
 *    the same blob takes. So an upload after the second step keeps every replica that it has counted toward its quorum,
 *    and repair makes the rest. If one of them is trimmed meanwhile, the nodes that vouch for it have used theirs.
 *
 * No node refuses an upload, and nothing is left to do after a crash: a batch that was only partly deleted is not
 * reported as deleted, and the next clean-up finds what remains of it. `tombstones.ts` uses the tombstones of the
 * third step.
 */

import * as v from "valibot";
import { CaskError, messageOf, PeerRefusal } from "../../../../core/errors.ts";
import { formatDuration } from "../../../../core/format.ts";
import type { Key } from "../../../../core/key.ts";
import type { ViewNode } from "../../../../dht/cluster/cluster-view.ts";
import {
  type CleanUpAnswer,
  type CleanUpRequest,
  MOMENT,
  RUN_NUMBER,
  type Verdict,
} from "../../../../dht/peer/clean-up-protocol.ts";
import type { Uses } from "../../services.ts";
import type { Participant } from "./participant.ts";
import type { RunNumbers } from "./run-numbers.ts";

/** The client keeps this between its requests, so that any node can take each of them. */
const RUN = v.object({ number: RUN_NUMBER, members: v.string(), cutoffs: v.record(v.string(), MOMENT) });
const ENCODED_RUN = v.pipe(v.string(), v.parseJson(), RUN);
type Run = v.InferOutput<typeof RUN>;

/** Why a blob stays, from the most to the least important reason. */
const REASONS = ["object", "recent", "unreadable"] as const;

export interface BatchResult {
  /** In a dry run, those that would be deleted. */
  readonly deleted: Key[];
  readonly kept: { readonly key: Key; readonly reason: (typeof REASONS)[number] }[];
}

export interface CoordinatorOptions extends Uses<"view" | "clock" | "log"> {
  readonly participant: Pick<Participant, "answer">;
  readonly runNumbers: Pick<RunNumbers, "next">;
}

/** Coordinates clean-ups. It rejects with DONT_KNOW, and says when to try again, unless every member takes part. */
export class CleanUpCoordinator {
  private readonly options: CoordinatorOptions;

  constructor(options: CoordinatorOptions) {
    this.options = options;
  }

  /** Returns a token for `deleteBatch`. */
  async begin(olderThanMs: number, signal: AbortSignal): Promise<string> {
    const { view, clock, runNumbers } = this.options;
    const { nodes, membersDigest: members } = view();
    const askedMs = clock.nowMs();
    const answers = await this.askAll(nodes, () => ({ step: "begin", olderThanMs, members }), signal);
    // A node has read its clock at some time during the request, so its cutoff may be late by that much.
    const delayMs = clock.nowMs() - askedMs;
    const cutoffs: Run["cutoffs"] = {};
    for (const [node, { cutoff }] of answers) {
      if (!cutoff) throw unexpectedAnswer(node);
      cutoffs[node.uuid] = { ...cutoff, timeMs: cutoff.timeMs - delayMs };
    }
    const run: Run = { number: await runNumbers.next(), members, cutoffs };
    return Buffer.from(JSON.stringify(run)).toString("base64url");
  }

  /** Deletes those of the blobs that nobody has used since the cutoff. It may be repeated. */
  async deleteBatch(
    token: string,
    keys: readonly Key[],
    { isDryRun, signal }: { readonly isDryRun: boolean; readonly signal: AbortSignal },
  ): Promise<BatchResult> {
    const run = parseRun(token);
    const checked = await this.askVerdicts("check", run, keys, signal);
    const isUnused = (key: Key) => reasonToKeep(checked.get(key)) === undefined && checked.get(key)?.has("unused");
    const unused = isDryRun ? [] : [...checked.keys()].filter(isUnused);
    const afterwards = unused.length > 0 ? await this.askVerdicts("delete", run, unused, signal) : undefined;

    const result: BatchResult = { deleted: [], kept: [] };
    for (const [key, verdicts] of checked) {
      const reason = reasonToKeep(afterwards?.get(key) ?? verdicts);
      if (reason) result.kept.push({ key, reason });
      else result.deleted.push(key);
    }
    return result;
  }

  private async askVerdicts(step: "check" | "delete", run: Run, keys: readonly Key[], signal: AbortSignal) {
    const { nodes, membersDigest } = this.options.view();
    const requestFor = ({ uuid }: ViewNode): CleanUpRequest => {
      const cutoff = run.cutoffs[uuid];
      if (cutoff && membersDigest === run.members) {
        return { step, run: run.number, cutoff, members: run.members, keys: [...keys] };
      }
      throw new CaskError("DONT_KNOW", "the members have changed during the clean-up. Begin it again");
    };
    const byKey = new Map(keys.map((key) => [key, new Set<Verdict>()]));
    for (const [node, { verdicts }] of await this.askAll(nodes, requestFor, signal)) {
      if (verdicts?.length !== keys.length) throw unexpectedAnswer(node);
      for (const [at, verdict] of verdicts.entries()) byKey.get(keys[at] as Key)?.add(verdict);
    }
    return byKey;
  }

  /** Asks nobody if a member is known to be down. */
  private async askAll(
    nodes: readonly ViewNode[],
    requestFor: (node: ViewNode) => CleanUpRequest,
    signal: AbortSignal,
  ): Promise<Map<ViewNode, CleanUpAnswer>> {
    const requests = new Map(nodes.map((node) => [node, requestFor(node)]));
    const down = nodes.find(({ live }) => !live);
    if (down) throw refused(down, { reason: 'is down. Start it, or "cask remove" it, and try again' });

    const asks = [...requests].map(async ([node, request]) => [node, await this.ask(node, request, signal)] as const);
    const answers = new Map(await Promise.all(asks));
    signal.throwIfAborted();
    const refusals = [...answers].flatMap(([node, { refusal }]) => (refusal ? { node, refusal } : []));
    const waitMsOf = ({ refusal }: (typeof refusals)[number]) => refusal.waitMs ?? Number.MAX_SAFE_INTEGER;
    const [longest] = refusals.sort((a, b) => waitMsOf(b) - waitMsOf(a));
    if (longest) throw refused(longest.node, longest.refusal);
    return answers;
  }

  private async ask({ uuid, peer }: ViewNode, request: CleanUpRequest, signal: AbortSignal): Promise<CleanUpAnswer> {
    const { view, participant } = this.options;
    try {
      if (uuid === view().self) return await participant.answer(request, signal);
      return (await peer.cleanUp?.(request, signal)) ?? TOO_OLD;
    } catch (error) {
      if (error instanceof PeerRefusal && UNKNOWN_ROUTE_CODES.includes(error.peerCode)) return TOO_OLD;
      return { refusal: { reason: `has failed: ${messageOf(error)}. Check "cask status", and try again` } };
    }
  }
}

/** How a node of 0.10 answers a route that it lacks, without and with access keys. */
const UNKNOWN_ROUTE_CODES = ["NO_ROUTE", "UNAUTHORIZED"];

const TOO_OLD: CleanUpAnswer = { refusal: { reason: "keeps no record of its uploads. Upgrade it, and try again" } };

function parseRun(token: string): Run {
  const parsed = v.safeParse(ENCODED_RUN, Buffer.from(token, "base64url").toString());
  if (parsed.success) return parsed.output;
  throw new CaskError("BAD_REQUEST", "run: expected the value with which the clean-up began");
}

function reasonToKeep(verdicts: ReadonlySet<Verdict> | undefined) {
  return REASONS.find((reason) => verdicts?.has(reason));
}

function refused({ baseUrl }: ViewNode, { reason, waitMs }: NonNullable<CleanUpAnswer["refusal"]>): CaskError {
  const problem = `a clean-up needs all nodes, but ${baseUrl} ${reason}`;
  if (waitMs === undefined) return new CaskError("DONT_KNOW", problem);
  const unitMs = waitMs > 120_000 ? 60_000 : 1_000;
  return new CaskError("DONT_KNOW", `${problem}. Try again in ${formatDuration(Math.ceil(waitMs / unitMs) * unitMs)}`);
}

function unexpectedAnswer({ baseUrl }: ViewNode): CaskError {
  return new CaskError("PEER_FAILED", `${baseUrl} gave an unexpected response to a step of the clean-up`);
}
