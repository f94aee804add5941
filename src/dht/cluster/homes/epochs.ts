/**
 * Why a 404 may rest on the home of a blob, which is six nodes however large the cluster is.
 *
 * An epoch is a number and a map of homes. Each node goes through three stages in it, and gossips the first two:
 *
 * 1. It *enters* the epoch. If it then leaves a blob astray, by an upload or a trim, it never checks that epoch.
 * 2. When all members have entered, it compares its blobs with their owners. If all are at home, it has *checked* the
 *    epoch. That is a pledge, which it keeps across restarts and partitions, until the other nodes have left the epoch.
 * 3. When all members have checked, the epoch is *confirmed*, and a search asks only the home.
 *
 * The pledge is that two nodes in the home of each acknowledged blob are witnesses: they hold a replica, or have
 * durably entered a later epoch. A search trusts only answers from its own epoch, and does without one node at most.
 * So it meets a witness, and either finds the blob or asks everybody. If blobs may have a single replica, there is one
 * witness, and a search needs all answers.
 *
 * The pledge does not depend on what a node hears later, so it holds for nodes that look dead too. A new member takes
 * it over in its first handshake. Go nodes and those of 0.11 give none, and no epoch is confirmed beside them.
 */

import { withTimeout } from "../../../core/async/deadlines.ts";
import type { StepResult } from "../../../core/async/worker.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Key } from "../../../core/key.ts";
import type { Services } from "../../../core/services.ts";
import type { NodeInfo } from "../../peer/protocol.ts";
import { type Cluster, REMEMBER_TIMEOUT_MS } from "../cluster.ts";
import type { ClusterView } from "../cluster-view.ts";
import type { Placements } from "../placements.ts";
import { announcementOf, epochIn } from "./announcement.ts";
import { type EpochFile, type EpochState, type Pledge, parsePledge } from "./epoch-file.ts";
import { HomeCheck } from "./home-check.ts";
import { HomeMap, presentPlan } from "./home-map.ts";

/**
 * After a change of the members, the next epoch waits this long for each member. Changes come in groups, and an epoch
 * makes every node gossip twice.
 */
const AFTER_CHANGE_MS = 40;

/** It waits this long after a blob was left astray. Otherwise a nearly full cluster would gossip without a pause. */
const AFTER_STRAY_MS = 30_000;

export interface EpochHooks {
  /** `step` has something to do. */
  onDue(): void;
  /** This node has something to announce. */
  onSaved(): void;
  /** There is a new `check`. */
  onCheck(): void;
}

export interface EpochsOptions extends EpochHooks, Services {
  readonly cluster: Cluster;
  readonly placements: Placements;
  readonly file: EpochFile;
}

/** The homes of one epoch. */
export interface EpochHomes {
  readonly epoch: number;
  readonly homes: HomeMap;
}

export class Epochs {
  private readonly options: EpochsOptions;
  /** It binds this node at once, but is announced only when it is saved. */
  private state: EpochState;
  private saving = Promise.resolve();
  /** Those of the present epoch. Null in a small cluster. */
  private homes: HomeMap | null = null;
  private pledgedHomes: HomeMap | null = null;
  /** Set if the present epoch must not be checked or trusted: when this node may begin the next one. */
  private spoiledUntilMs: number | null = null;
  private running: HomeCheck | null = null;
  private hasToldOfOutsider = false;
  private present: { readonly view: ClusterView; readonly homes: HomeMap | null } | undefined;
  /** The epochs that members have told in handshakes, which gossip may not have reported yet. */
  private readonly told = new Map<string, number>();

  constructor(options: EpochsOptions) {
    this.options = options;
    const { file, placements } = options;
    this.state = file.saved;
    const { epoch, stage, pledge } = this.state;
    this.pledgedHomes = pledge && new HomeMap(pledge.plan, placements);
    if (stage === "entered") {
      this.spoil(0); // the last process may have left a blob astray
    } else {
      this.homes = this.pledgedHomes;
      file.announced = announcementOf(epoch, this.homes?.id, true);
    }
  }

  /**
   * What an answer about a replica must name. It must be read after the lookup. Until this node has checked its epoch,
   * that is 0: if it has lost its file, it may have been a witness against that epoch before.
   */
  get epoch(): number {
    return this.state.stage === "entered" ? 0 : this.state.epoch;
  }

  /** What a search may rely on, or null. It must be read before the first lookup. */
  get trusted(): EpochHomes | null {
    const homes = this.wanted;
    return homes && this.state.stage === "confirmed" ? { epoch: this.state.epoch, homes } : null;
  }

  /** The homes in which uploads should put replicas, or null if that would save no epoch. */
  get wanted(): HomeMap | null {
    return this.spoiledUntilMs === null && this.homes?.id === this.presentHomes()?.id ? this.homes : null;
  }

  get pledged(): EpochHomes | null {
    const { pledge } = this.state;
    return pledge && this.pledgedHomes && { epoch: pledge.epoch, homes: this.pledgedHomes };
  }

  /** What comparisons should report to, or null. It is only there while all members are up. */
  get check(): HomeCheck | null {
    return this.wanted && this.isEverybodyUp ? this.running : null;
  }

  /**
   * Must be called before an upload is acknowledged, with the nodes that hold it. Returns whether they keep the pledge.
   * If not, others must become witnesses first.
   */
  noteHolders(key: Key, holders: readonly { readonly uuid: string }[]): boolean {
    const isAstray = this.homes !== null && !this.homes.isAtHome(key, holders);
    if (isAstray) {
      this.spoil(AFTER_STRAY_MS);
      this.options.onDue();
    }
    if (this.pledgedHomes === this.homes) return !isAstray;
    return this.pledgedHomes?.isAtHome(key, holders) ?? true;
  }

  /** Must resolve before this node trims its replica, which these nodes keep. */
  async noteTrim(key: Key, keepers: readonly { readonly uuid: string }[]): Promise<void> {
    if (this.noteHolders(key, keepers)) return;
    if (this.pledgedHomes?.homeOf(key).includes(this.options.cluster.uuid)) await this.leavePledged();
  }

  /** Makes this node a witness for all blobs. Rejects if that is not saved in time. */
  async leavePledged(): Promise<void> {
    const { pledge, epoch } = this.state;
    if (!pledge || this.hasLeft(this.options.cluster.uuid, pledge.epoch)) return;
    if (epoch <= pledge.epoch) this.enter(pledge.epoch + 1);
    await this.savedInTime();
  }

  /** Whether a node can never again answer in that epoch. */
  hasLeft(uuid: string, epoch: number): boolean {
    const { cluster, file } = this.options;
    if (uuid === cluster.uuid) return file.saved.epoch > epoch;
    return this.epochOf(uuid) > epoch || cluster.hasForgotten(uuid);
  }

  /** Learns the epoch and the pledge of another node from a handshake. */
  async hear({ uuid, epoch: announcement, pledge }: NodeInfo): Promise<void> {
    const { cluster, placements, log } = this.options;
    const epoch = epochIn(announcement);
    if (cluster.member(uuid)) this.told.set(uuid, epoch);
    if (epoch > this.state.epoch) this.enter(epoch);
    const offered = pledge === undefined ? null : parsePledge(pledge);
    if (offered && offered.epoch > (this.state.pledge?.epoch ?? 0)) {
      this.pledgedHomes = new HomeMap(offered.plan, placements);
      this.change({ pledge: offered });
    }
    await this.savedInTime().catch((error: unknown) => log.debug({ err: error }, "could not save the epoch"));
  }

  /** Returns this node's pledge if the other node has an earlier one, or none. */
  pledgeFor({ pledged }: NodeInfo): Pledge | undefined {
    const { pledge } = this.state;
    return pledge && pledged !== undefined && pledge.epoch > pledged ? pledge : undefined;
  }

  noteViewChange(): void {
    if (this.presentHomes() || this.homes) this.options.onDue();
  }

  async step(): Promise<StepResult> {
    const { cluster, clock } = this.options;
    const present = this.presentHomes();
    if (present?.id !== this.homes?.id) this.spoil(0);
    const latest = Math.max(present ? 1 : 0, ...cluster.members().map(({ nodeInfo }) => epochIn(nodeInfo.epoch)));
    if (latest > this.state.epoch) this.enter(latest);
    else if (this.isNextEpochDue()) this.enter(this.state.epoch + 1);
    await this.saved();
    this.advance();
    await this.saved();
    const waitMs = (this.spoiledUntilMs ?? 0) - clock.nowMs();
    return present && waitMs > 0 ? { afterMs: waitMs } : "idle";
  }

  private isNextEpochDue(): boolean {
    const { cluster, clock } = this.options;
    const { epoch, stage } = this.state;
    if (this.spoiledUntilMs === null) return false;
    // A member that knows no epochs may leave blobs astray. That must be remembered even after it has gone.
    if (this.presentHomes() === null) return stage !== "entered";
    // Otherwise nodes would begin epochs faster than gossip can spread them.
    const hasSpread = cluster.members().every(({ nodeInfo }) => epochIn(nodeInfo.epoch) >= epoch);
    return hasSpread && this.isEverybodyUp && clock.nowMs() >= this.spoiledUntilMs;
  }

  private enter(epoch: number): void {
    const { epoch: before, stage } = this.state;
    if (stage === "confirmed")
      this.options.log.info({}, "all nodes are asked for a missing blob, until repair is done");
    this.homes = this.presentHomes();
    this.running = null;
    this.spoiledUntilMs = null;
    // A node that has lost its file may have been in this epoch before, and left a blob astray.
    if (before === 0) this.spoil(AFTER_CHANGE_MS * this.options.cluster.view().nodes.length);
    this.change({ epoch, stage: "entered" });
    this.options.onDue();
  }

  private advance(): void {
    const { epoch, stage, pledge } = this.state;
    if (pledge && this.isVoid(pledge)) {
      this.pledgedHomes = null;
      this.change({ pledge: null });
    }
    const homes = this.wanted;
    if (!homes || stage === "confirmed") return;
    const entered = announcementOf(epoch, homes.id, false);
    const checked = announcementOf(epoch, homes.id, true);
    if (stage === "checked") {
      if (!this.haveAllAnnounced(checked)) return;
      this.change({ stage: "confirmed" });
      this.options.log.info({}, `${homes.plan.size} nodes are asked for a missing blob`);
    } else if (this.running?.hasPassed) {
      this.running = null;
      this.pledgedHomes = homes;
      this.change({ stage: "checked", pledge: { epoch, plan: homes.plan } });
      this.options.onDue();
    } else if (!this.running && this.haveAllAnnounced(entered, checked)) {
      this.running = new HomeCheck(homes, () => this.options.onDue());
      this.options.onCheck();
    }
  }

  /** Whether nobody can rely on a pledge any more, or it is for a cluster that this node has no longer. */
  private isVoid({ epoch, plan }: Pledge): boolean {
    const { cluster } = this.options;
    if (plan.nodes.every(({ uuid }) => this.hasLeft(uuid, epoch))) return true;
    return this.state.stage === "entered" && cluster.joined && !plan.nodes.some(({ uuid }) => cluster.member(uuid));
  }

  private haveAllAnnounced(...accepted: string[]): boolean {
    const { cluster, file } = this.options;
    const all = [file.announced, ...cluster.members().map(({ nodeInfo }) => nodeInfo.epoch)];
    return all.every((announcement) => accepted.includes(announcement ?? ""));
  }

  private spoil(pauseMs: number): void {
    this.spoiledUntilMs = Math.max(this.spoiledUntilMs ?? 0, this.options.clock.nowMs() + pauseMs);
  }

  private get isEverybodyUp(): boolean {
    const { joined, nodes } = this.options.cluster.view();
    return joined && nodes.every(({ live }) => live);
  }

  private epochOf(uuid: string): number {
    return Math.max(epochIn(this.options.cluster.member(uuid)?.nodeInfo.epoch), this.told.get(uuid) ?? 0);
  }

  /** The homes that the members would have now. Null if they are few, or one of them knows no epochs. */
  private presentHomes(): HomeMap | null {
    const { cluster, placements, log } = this.options;
    const view = cluster.view();
    if (this.present?.view === view) return this.present.homes;
    const plan = presentPlan(cluster, placements.table);
    const outsider = cluster.members().find(({ isMet, nodeInfo }) => isMet && nodeInfo.epoch === undefined);
    const homes = plan && !outsider ? new HomeMap(plan, placements) : null;
    const hasChanged = this.present !== undefined && this.present.homes?.id !== homes?.id;
    if (plan && outsider && !this.hasToldOfOutsider) {
      this.hasToldOfOutsider = true;
      const why = "runs an earlier release, or its CASK_BASE_URL, CASK_UUID and CASK_ZONE leave no room in gossip";
      log.info({}, `all nodes are asked for a missing blob, because ${outsider.nodeInfo.base_url} ${why}`);
    }
    this.present = { view, homes };
    if (hasChanged) this.spoil(AFTER_CHANGE_MS * view.nodes.length);
    return homes;
  }

  private change(changes: Partial<EpochState>): void {
    const { file, onSaved } = this.options;
    this.state = { ...this.state, ...changes };
    const { epoch, stage } = this.state;
    this.saving = file.save(this.state, announcementOf(epoch, this.homes?.id, stage !== "entered")).then(onSaved);
    this.saving.catch(() => undefined); // `saved` reports it
  }

  /** Resolves when the present state is saved. Tries again if the last attempt has failed. */
  private async saved(): Promise<void> {
    await this.saving.catch(() => {
      this.change({});
      return this.saving;
    });
  }

  private async savedInTime(): Promise<void> {
    const { file, clock } = this.options;
    if (file.saved === this.state) return;
    const late = () => new CaskError("STORAGE_FAILED", `epoch.json was not written within ${REMEMBER_TIMEOUT_MS} ms`);
    await withTimeout(clock, REMEMBER_TIMEOUT_MS, this.saved(), late);
  }
}
