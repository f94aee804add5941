import type { Clock } from "../../core/async/clock.ts";
import { abortable } from "../../core/async/deadlines.ts";
import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { EpochHomes, Epochs } from "../cluster/homes/epochs.ts";
import type { Peer, ReplicaStatus } from "../peer/peer.ts";
import { answerOf, askNodes, isDecided, judge, type LookupAnswer, type SearchResult, unknown } from "./lookup.ts";
import type { UnknownMembers } from "./unknown-members.ts";

/** An older answer is not reused, because repair and trimming may have moved the blob to that node since. */
const ANSWER_MAX_AGE_MS = 1_000;

export interface SearchOptions {
  readonly view: () => ClusterView;
  readonly epochs: Pick<Epochs, "epoch" | "trusted">;
  readonly unknownMembers: Pick<UnknownMembers, "learn">;
  readonly silent: SilentPeers;
  readonly clock: Clock;
}

/** The peers that did not answer their last lookup, each with whether another one is running. */
export type SilentPeers = WeakMap<Peer, "waiting" | "asked">;

type Judge = (answers: readonly LookupAnswer[]) => SearchResult;

/** One search for a blob, which asks each node once. */
export class Search {
  readonly key: Key;
  readonly view: ClusterView;
  readonly signal: AbortSignal | undefined;
  private readonly options: SearchOptions;
  private readonly trusted: EpochHomes | null;
  private readonly begunMs: number;
  private readonly answers = new Map<ViewNode, LookupAnswer>();

  constructor(key: Key, options: SearchOptions, signal?: AbortSignal) {
    this.key = key;
    this.options = options;
    this.signal = signal;
    this.view = options.view();
    this.trusted = options.epochs.trusted;
    this.begunMs = options.clock.nowMs();
  }

  /** Takes what a node has said in response to a download. */
  noteStatus(node: ViewNode, status: ReplicaStatus): void {
    this.answers.set(node, answerOf(node, status));
  }

  /** Returns some nodes that have the blob, with as few requests as possible. Rejects with NOT_FOUND or DONT_KNOW. */
  async nearest(): Promise<readonly LookupAnswer[]> {
    const { ownNode } = this.view;
    const own = answerOf(ownNode, (await ownNode.peer.has([this.key], this.signal))[0]);
    if (own.status.state === "present") return [own];
    const holders = await this.atHome();
    return holders.length > 0 ? holders : this.everywhere();
  }

  /** Returns the nodes in the blob's home that have it. Without any, call `everywhere`. Rejects with NOT_FOUND. */
  async atHome(): Promise<readonly LookupAnswer[]> {
    const { trusted, view } = this;
    if (!trusted) return [];
    const home = trusted.homes.homeOf(this.key).map((uuid) => view.node(uuid) as ViewNode);
    const result = await this.ask(home, (answers) => this.judgeHome(answers, trusted));
    if (result.found) return result.holders;
    if (result.certain) throw this.notFound();
    return [];
  }

  /** Returns all members that have the blob. Rejects with NOT_FOUND or DONT_KNOW. */
  async everywhere(): Promise<readonly LookupAnswer[]> {
    const result = await this.askAllMembers();
    if (result.found) return result.holders;
    if (result.certain) throw this.notFound();
    const why = this.view.joined
      ? `some nodes did not respond: ${result.unsure.join(", ")}`
      : "this node has not joined its neighbors yet";
    throw new CaskError("DONT_KNOW", `${this.key} was not found but may exist: ${why}`);
  }

  /** `cluster/homes/epochs.ts` has the argument. */
  private judgeHome(answers: readonly LookupAnswer[], { epoch, homes }: EpochHomes): SearchResult {
    const { view } = this;
    const result = judge(answers, { self: view.self, joined: view.joined, leastReplicas: homes.plan.leastCount });
    if (result.found) return result;
    const isOfEpoch = (node: ViewNode, status: ReplicaStatus) => {
      if (node === view.ownNode) return this.options.epochs.epoch === epoch;
      return status.state !== "absent" || (status.epoch === epoch && status.members === view.membersDigest);
    };
    // What is left of a deleted blob may be anywhere, and may be in use again.
    const isDeleted = ({ deleted, tombstone }: ReplicaStatus) => deleted !== undefined || tombstone?.isPartial;
    const isTrusted = answers.every(({ node, status }) => isOfEpoch(node, status) && !isDeleted(status));
    return { ...result, certain: result.certain && isTrusted };
  }

  private async askAllMembers(): Promise<SearchResult> {
    const { view, signal } = this;
    const result = await this.ask(view.nodes, (answers) => judge(answers, view));
    if (result.found || !result.certain) return result;
    const answers = this.answersOf(view.nodes);
    const unmet = await abortable(this.options.unknownMembers.learn(answers, view), signal);
    const learned = this.options.view();
    if (learned.membersDigest === view.membersDigest) return judge(answers, view, unmet);
    this.answers.clear();
    return this.ask(learned.nodes, (given) => judge(given, learned, unmet));
  }

  /** A machine without power would take the whole timeout, so it is waited for only if the result depends on it. */
  private async ask(nodes: readonly ViewNode[], judgeOf: Judge): Promise<SearchResult> {
    const { silent, clock } = this.options;
    if (clock.nowMs() > this.begunMs + ANSWER_MAX_AGE_MS) this.answers.clear();
    const resultWith = (further: readonly LookupAnswer[]) => {
      const given = new Map(further.map((answer) => [answer.node, answer]));
      return judgeOf(nodes.map((node) => this.answers.get(node) ?? given.get(node) ?? unknown(node, "it is down")));
    };
    const unasked = nodes.filter((node) => !this.answers.has(node));
    const gone = unasked.filter(({ live, peer }) => !live && silent.has(peer));
    for (const group of [unasked.filter((node) => !gone.includes(node)), gone]) {
      if (group.length === 0) continue;
      if (group === gone && isDecided(resultWith([]))) {
        for (const node of gone) this.askAgain(node);
        break;
      }
      const answers = await askNodes(this.key, group, { resultWith, clock, signal: this.signal });
      for (const answer of answers) this.remember(answer);
    }
    return resultWith([]);
  }

  /** Finds out in the background whether a node is back. Gossip can't tell if only its port is blocked. */
  private askAgain(node: ViewNode): void {
    const { silent, clock } = this.options;
    if (silent.get(node.peer) === "asked") return;
    silent.set(node.peer, "asked");
    const resultWith = (answers: readonly LookupAnswer[]) => judge(answers, this.view);
    void askNodes(this.key, [node], { resultWith, clock }).then(([answer]) =>
      noteSilence(answer as LookupAnswer, silent),
    );
  }

  private remember(answer: LookupAnswer): void {
    this.answers.set(answer.node, answer);
    noteSilence(answer, this.options.silent);
  }

  private answersOf(nodes: readonly ViewNode[]): LookupAnswer[] {
    return nodes.map((node) => this.answers.get(node) ?? unknown(node, "it is down"));
  }

  private notFound(): CaskError {
    return new CaskError("NOT_FOUND", `the cluster does not have ${this.key}`);
  }
}

function noteSilence({ node, status }: LookupAnswer, silent: SilentPeers): void {
  if (status.state === "unknown" && !status.lacking) silent.set(node.peer, "waiting");
  else silent.delete(node.peer);
}
