import { type Clock, IdleTimeout } from "../../core/async/clock.ts";
import { abortable } from "../../core/async/deadlines.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import { messageOf } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import { MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import { lastSignOfLife, lenient } from "../peer/lenient-clock.ts";
import type { ReplicaStatus } from "../peer/peer.ts";

const SEARCH_CONCURRENCY = 64;

const SEARCH_TIMEOUT_MS = 1_000;

export interface LookupAnswer {
  readonly node: ViewNode;
  readonly status: ReplicaStatus;
}

export type SearchResult =
  | { readonly found: true; readonly holders: readonly LookupAnswer[] }
  /** `certain`: enough members answered "absent" to rule out an acknowledged blob. */
  | { readonly found: false; readonly certain: boolean; readonly unsure: readonly string[] };

export interface Asking {
  /** The result if no further node answered. */
  readonly resultWith: (answers: readonly LookupAnswer[]) => SearchResult;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}

/** Asks all members, whether gossip reports them alive or not. Rejects only if `signal` is aborted. */
export function askEverybody(key: Key, view: ClusterView, clock: Clock, signal?: AbortSignal): Promise<LookupAnswer[]> {
  const resultWith = (answers: readonly LookupAnswer[]) => {
    const silent = view.nodes.filter((node) => !answers.some((answer) => answer.node === node));
    return judge([...answers, ...silent.map((node) => unknown(node, "no answer yet"))], view);
  };
  return askNodes(key, view.nodes, { resultWith, clock, signal });
}

/**
 * The nodes together have SEARCH_TIMEOUT_MS to answer. Those that show signs of life get more time, if the result
 * depends on them. Rejects only if `signal` is aborted.
 */
export async function askNodes(
  key: Key,
  nodes: readonly ViewNode[],
  { resultWith, clock, signal }: Asking,
): Promise<LookupAnswer[]> {
  const gate = new Semaphore("search", SEARCH_CONCURRENCY, MEMBERS_MAX_COUNT + 1);
  const answered = new Map<ViewNode, LookupAnswer>();
  const stillNeeded = () =>
    isDecided(resultWith([...answered.values()])) ? [] : nodes.filter((node) => !answered.has(node));
  const timeouts = lenient(clock, () => lastSignOfLife(stillNeeded()));
  using timeout = new IdleTimeout(timeouts, SEARCH_TIMEOUT_MS, () => new Error("did not respond in time"), signal);
  const ask = async (node: ViewNode) => {
    const asking = gate.run(() => askOne(key, node, timeout.signal), timeout.signal);
    const answer = await asking.catch((error) => unknown(node, error));
    answered.set(node, answer);
    return answer;
  };
  const answers = await Promise.all(nodes.map(ask));
  signal?.throwIfAborted();
  return answers;
}

export function isDecided(result: SearchResult): boolean {
  return result.found || result.certain;
}

/** `unmet`: nodes that may know members which were not asked. */
export function judge(
  answers: readonly LookupAnswer[],
  view: Pick<ClusterView, "self" | "joined" | "leastReplicas">,
  unmet: readonly string[] = [],
): SearchResult {
  const holders = answers.filter(({ status }) => status.state === "present");
  if (holders.length > 0) return { found: true, holders: inOrder(holders, view) };
  const unsure = answers.flatMap(({ node, status }) =>
    status.state === "unknown" ? [`${node.baseUrl} (${status.reason})`] : [],
  );
  // An acknowledged blob has at least that many replicas. If fewer members are silent, one of the
  // others would have it. This does not hold if a replica is known to be corrupt or lost, because
  // the same fault may have affected others.
  const wasStored = answers.some(({ status }) => status.state === "unknown" && status.wasStored);
  // Nor does it hold if a download has saved one replica while a clean-up was deleting the others.
  const leastReplicas = answers.some(({ status }) => status.tombstone?.isPartial) ? 1 : view.leastReplicas;
  const certain = view.joined && !wasStored && unmet.length === 0 && unsure.length < leastReplicas;
  return { found: false, certain, unsure: [...unsure, ...unmet.map((url) => `${url} (knows other members)`)] };
}

async function askOne(key: Key, node: ViewNode, signal: AbortSignal): Promise<LookupAnswer> {
  const [status] = await abortable(node.peer.has([key], signal), signal);
  return answerOf(node, status);
}

/** What the status of a node's replica means to this node. */
export function answerOf(node: ViewNode, status: ReplicaStatus | undefined): LookupAnswer {
  if (status?.state === "absent" && (node.unaware || isOfAnotherDisk(node, status.store))) {
    return { node, status: { state: "unknown", reason: "its disk was replaced, and it does not know that yet" } };
  }
  return { node, status: status ?? { state: "unknown", reason: "did not respond" } };
}

/** The node came back with another disk, and this node has not heard of that yet. */
function isOfAnotherDisk({ knownStore }: ViewNode, store: string | undefined): boolean {
  return knownStore !== "" && store !== undefined && store !== knownStore;
}

export function unknown(node: ViewNode, error: unknown): LookupAnswer {
  const reason = messageOf(error);
  return { node, status: { state: "unknown", reason } };
}

/** The local replica first, then live nodes, then the others. */
function inOrder(holders: LookupAnswer[], view: Pick<ClusterView, "self">): LookupAnswer[] {
  const rank = ({ node }: LookupAnswer) => {
    if (node.uuid === view.self) return 0;
    if (node.live && !node.suspect) return 1;
    return node.live ? 2 : 3;
  };
  return [...holders].sort((a, b) => rank(a) - rank(b));
}
