import type { StepResult } from "../../core/async/worker.ts";
import { CaskError } from "../../core/errors.ts";
import { groupsOf } from "../../core/groups.ts";
import type { Key } from "../../core/key.ts";
import { FIRST_KEY, keyAfter } from "../../core/key-range.ts";
import { REPAIR_BATCH_COUNT, VOUCH_BYTES_MAX } from "../../core/limits.ts";
import { quoted } from "../../core/printable.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import { isShortOf } from "../../core/space-policy.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { Inventory } from "../storage/inventory.ts";
import { askForVouches, askOwners, type IsInUse } from "./ask-nodes.ts";
import { drainRefusal } from "./drain-refusal.ts";
import type { Repair } from "./repair.ts";
import { ownersOf } from "./repair-plan.ts";

/** Wait of a drain before it retries blobs that could not be moved. */
export const DRAIN_RETRY_MS = 10_000;

/** Wait of a drain that started during uploads. */
const DRAIN_COMMITS_WAIT_MS = 500;

const HANDOVER_POLL_MS = 1_000;

export interface DrainOptions extends Services {
  readonly view: () => ClusterView;
  readonly inventory: Pick<Inventory, "keysIn" | "count" | "ready">;
  readonly own: Pick<LocalPeer, "has" | "activeCommits">;
  readonly store: string;
  readonly isInUse: IsInUse;
  readonly repair: Pick<Repair, "repair">;
  /** The start of the drain, kept on disk; null if the node is not draining. */
  readonly sinceMs: () => number | null;
  readonly begin: (sinceMs: number | null) => Promise<void>;
  /** Resolves with what the handover of the vote and the metadata waits for, or with null when it is complete. */
  readonly pendingResignation: () => Promise<string | null>;
  readonly markDrained: () => Promise<void>;
  readonly random: Random;
}

/**
 * Moves all blobs off a node before it is shut down. It deletes nothing, but an operator destroys the disk on its word.
 *
 * A drain is complete when one whole pass has found each blob vouched for by CASK_REPLICATION other volumes or
 * garbage-collected by them, and the node has handed over its vote and its metadata. A pass takes long, and three
 * things could outdate it meanwhile:
 *
 * - A new replica could arrive behind its position. So the node is read-only, and a pass begins only after the last
 *   commit has ended.
 * - Another node could trim its replica, relying on this one. So a draining node vouches for nothing.
 * - A node that has vouched could leave. So a pass counts only if the ring is the same at its end, and even a finished
 *   drain starts over when the ring changes.
 *
 * A vouch says that a node has just read its replica, and that it is on another volume than this one. Once a drain has
 * finished, the operator may destroy the disk at any moment, so whatever the others lose afterwards is an ordinary
 * loss. The mark of `markDrained` therefore stays when a drain starts over. Otherwise the removal of a retired
 * machine's first drive would take it from the other drives, which would then stay members after they have stopped.
 */
export class Drain {
  private readonly options: DrainOptions;
  private next: Key | undefined = FIRST_KEY;
  /** Blobs that enough other nodes have confirmed in this pass. */
  private vouched = 0;
  private lacking = 0;
  private done = false;
  private handover: string | null = null;
  /** Tells a step that the drain was canceled or began again while it waited. */
  private passCount = 0;
  /** Base URLs of nodes that did not confirm in this pass, with the reason. */
  private readonly refusals = new Map<string, string>();
  /** The ring at the start of this pass. Nodes that confirmed may be missing from another one. */
  private ring = "";

  constructor(options: DrainOptions) {
    this.options = options;
  }

  /** Rejects with BAD_REQUEST if the other nodes can't take the blobs, or if the caller knows an `obstacle`. */
  async begin(obstacle: string | null = null): Promise<void> {
    const { view: current, sinceMs, begin, clock, log } = this.options;
    if (sinceMs() !== null) return;
    const view = current();
    const refusal = drainRefusal(view, [view.self]) ?? obstacle;
    if (refusal) throw new CaskError("BAD_REQUEST", `this node can't be drained: ${refusal}`);
    this.startOver();
    await begin(clock.wallMs());
    log.warn({}, "an operator started to drain this node. It is read-only and moves its blobs to other nodes");
  }

  async cancel(): Promise<void> {
    await this.options.begin(null);
    this.startOver();
    this.options.log.warn({}, "the drain was canceled");
  }

  status() {
    const since = this.options.sinceMs();
    const keys = this.options.inventory.ready ? this.options.inventory.count : 0;
    const { vouched, lacking } = this;
    if (since === null) return { state: "no", since: null, keys, vouched: 0, lacking: 0, text: "not draining" };
    const text = this.done
      ? `all blobs have enough replicas on other nodes. Shut this node down. If you ran "cask retire", the cluster then removes it. Otherwise run "cask remove ${quoted(this.options.view().self)}"`
      : `${vouched} of ${keys} blobs have ${this.options.view().replication} confirmed replicas on other nodes${this.waitingFor()}`;
    const state = this.done ? "done" : "draining";
    return { state, since: new Date(since).toISOString(), keys, vouched, lacking, text };
  }

  private waitingFor(): string {
    const view = this.options.view();
    const refusal = drainRefusal(view, [view.self]);
    if (refusal) return `; the drain can't end: ${refusal}`;
    if (this.handover) return `; the handover of its vote and metadata waits for ${this.handover}`;
    // Sorted, because the CLI prints this text whenever it changes.
    const reasons = [...this.refusals].map(([baseUrl, reason]) => `${baseUrl} (${reason})`).sort();
    if (reasons.length === 0) return "";
    const isShort = view.nodes.some((node) => !node.draining && isShortOf("rebalance", node.shortage));
    return `; waiting for ${reasons.join(", ")}${isShort ? "; some nodes are short of space" : ""}`;
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { sinceMs, inventory, log } = this.options;
    if (sinceMs() === null || !inventory.ready) return "idle";
    const { ringDigest } = this.options.view();
    if (this.done && this.ring === ringDigest) return "idle";
    if (this.done) {
      log.warn(
        {},
        "the cluster has changed since the drain was complete, so all blobs are checked again. Don't shut this node down yet",
      );
      this.startOver();
    }
    if (this.next === FIRST_KEY) {
      // running commits may add a key that this pass has already passed
      if (this.options.own.activeCommits > 0) return { afterMs: DRAIN_COMMITS_WAIT_MS };
      this.ring = ringDigest;
      this.refusals.clear();
    }
    const keys =
      this.next === undefined ? [] : inventory.keysIn({ from: this.next, to: undefined }, REPAIR_BATCH_COUNT);
    if (keys.length > 0) {
      const { passCount } = this;
      const outcomes = await this.options.repair.repair(keys, signal);
      const good = await this.vouchedFor(keys, this.options.view(), signal);
      // If the drain began again meanwhile, this batch must not move the new pass past the keys that it has not
      // checked.
      if (passCount !== this.passCount) return "busy";
      this.vouched += good.size;
      this.lacking += keys.length - good.size;
      const bad = outcomes.find(({ key, error }) => !good.has(key) && error !== null);
      if (bad) log.info({ key: bad.key }, `${bad.key} can't be moved yet: ${bad.error}`);
      this.next = keyAfter(keys.at(-1) as Key);
      return "busy";
    }
    if (this.lacking === 0 && this.ring !== ringDigest) {
      this.startOver(); // confirmations from the start of this pass may be outdated
      return "busy";
    }
    if (this.lacking === 0) return this.finish();
    log.warn(
      {},
      `drain: ${this.lacking} of ${inventory.count} blobs do not have enough replicas on other nodes yet${this.waitingFor()}`,
    );
    this.startOver();
    return { afterMs: DRAIN_RETRY_MS };
  }

  private async finish(): Promise<StepResult> {
    const { pendingResignation, markDrained, view, log } = this.options;
    const { passCount } = this;
    const isOutdated = () => passCount !== this.passCount || this.ring !== view().ringDigest;
    this.handover = await pendingResignation();
    if (this.handover !== null || isOutdated()) return { afterMs: HANDOVER_POLL_MS };
    await markDrained();
    if (isOutdated()) return "busy";
    this.done = true;
    log.warn({}, this.status().text);
    return "idle";
  }

  private startOver(): void {
    this.passCount++;
    this.handover = null;
    this.next = FIRST_KEY;
    this.vouched = 0;
    this.lacking = 0;
    this.done = false;
  }

  /** A key that is no longer on this node needs no confirmation. */
  private async vouchedFor(keys: readonly Key[], view: ClusterView, signal: AbortSignal): Promise<Set<Key>> {
    const statuses = await this.options.own.has(keys, signal);
    const sizes = new Map<Key, number>();
    const good = new Set<Key>();
    for (const [i, key] of keys.entries()) {
      const status = statuses[i];
      if (status?.state === "present") sizes.set(key, status.sizeBytes ?? 0);
      else if (status?.state === "absent") good.add(key);
    }
    const { clock, random, log, isInUse, store: ownStore } = this.options;
    const nodesOf = (key: Key) =>
      ownersOf(view.repairOrder(key), view.replication).filter(
        (node) => node.live && node.uuid !== view.self && !node.peer.isGo,
      );
    for (const group of groupsOf(sizes, ([, sizeBytes]) => sizeBytes, { maxBytes: VOUCH_BYTES_MAX })) {
      const nonce = random.hex(16);
      const vouches = await askForVouches({
        sizes: new Map(group),
        nodesOf,
        nonce,
        ownStore,
        view,
        clock,
        log,
        signal,
      });
      for (const key of vouches.confirmedBy(view.replication)) good.add(key);

      // An owner that has garbage-collected the blob of an ended version takes no replica. Waiting for this node's own
      // collection would not help, because under steady deletions each pass meets other such blobs.
      //
      // If all owners say `collected`, the blob needs no vouch at all. That would lose an object that a rebuild from
      // footers has revived here, so `askOwners` ignores `collected` while this node has a live row for the blob.
      const unconfirmed = group.map(([key]) => key).filter((key) => !good.has(key));
      for (const [key, answers] of await askOwners(unconfirmed, nodesOf, { isInUse, clock, log, signal })) {
        const collectedCount = [...answers.values()].filter(({ deleted }) => deleted === "collected").length;
        if (vouches.confirmedBy(view.replication - collectedCount).has(key)) good.add(key);
      }
      if (unconfirmed.every((key) => good.has(key))) continue;
      for (const [node, reason] of vouches.refusals) this.refusals.set(node.baseUrl, reason);
    }
    return good;
  }
}
