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

/**
 * All members together have SEARCH_TIMEOUT_MS to answer. Those that show signs of life get more time, if the result
 * depends on them. Rejects only if `signal` is aborted.
 */
export async function askEverybody(
  key: Key,
  view: ClusterView,
  clock: Clock,
  signal?: AbortSignal,
): Promise<LookupAnswer[]> {
  const gate = new Semaphore("search", SEARCH_CONCURRENCY, MEMBERS_MAX_COUNT + 1);
  const answered = new Map<ViewNode, LookupAnswer>();
  const timeouts = lenient(clock, () => lastSignOfLife(stillNeeded(answered, view)));
  using timeout = new IdleTimeout(timeouts, SEARCH_TIMEOUT_MS, () => new Error("did not respond in time"), signal);
  const ask = async (node: ViewNode) => {
    const asking = gate.run(() => askOne(key, node, timeout.signal), timeout.signal);
    const answer = await asking.catch((error) => unknown(node, error));
    answered.set(node, answer);
    return answer;
  };
  const answers = await Promise.all(view.nodes.map(ask));
  signal?.throwIfAborted();
  return answers;
}

function stillNeeded(answered: ReadonlyMap<ViewNode, LookupAnswer>, view: ClusterView): ViewNode[] {
  const waitedFor = view.nodes.filter((node) => !answered.has(node));
  const result = judge([...answered.values(), ...waitedFor.map((node) => unknown(node, "no answer yet"))], view);
  return result.found || result.certain ? [] : waitedFor;
}

/** `unmet`: nodes that may know members which were not asked. */
export function judge(
  answers: readonly LookupAnswer[],
  view: ClusterView,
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
  if (status?.state === "absent" && (node.unaware || isOfAnotherDisk(node, status.store))) {
    return { node, status: { state: "unknown", reason: "its disk was replaced, and it does not know that yet" } };
  }
  return { node, status: status ?? { state: "unknown", reason: "did not respond" } };
}

/** The node came back with another disk, and this node has not heard of that yet. */
function isOfAnotherDisk({ knownStore }: ViewNode, store: string | undefined): boolean {
  return knownStore !== "" && store !== undefined && store !== knownStore;
}

function unknown(node: ViewNode, error: unknown): LookupAnswer {
  const reason = messageOf(error);
  return { node, status: { state: "unknown", reason } };
}

/** The local replica first, then live nodes, then the others. */
function inOrder(holders: LookupAnswer[], view: ClusterView): LookupAnswer[] {
  const rank = ({ node }: LookupAnswer) => {
    if (node.uuid === view.self) return 0;
    if (node.live && !node.suspect) return 1;
    return node.live ? 2 : 3;
  };
  return [...holders].sort((a, b) => rank(a) - rank(b));
}
