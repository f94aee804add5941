import type { StepResult } from "../../core/async/worker.ts";
import type { Services } from "../../core/services.ts";
import { isGoNode } from "../peer/protocol.ts";
import type { Cluster } from "./cluster.ts";
import type { Forget } from "./forget.ts";
import type { Heartbeat } from "./heartbeat.ts";
import type { Identity } from "./identity.ts";
import { isLive, type Member } from "./membership.ts";

export const DEPARTURES_EVERY_MS = 2_000;

/** After its start, a node takes all members for dead until gossip reports them. */
const UNMET_WAIT_MS = 15_000;

export interface DeparturesOptions extends Services {
  readonly cluster: Cluster;
  readonly heartbeat: Pick<Heartbeat, "meet">;
  readonly forget: Pick<Forget, "forget">;
  readonly identity: Pick<Identity, "markRetired">;
}

/** Carries out retirements, and fetches the removals that this node has missed. */
export class Departures {
  private readonly options: DeparturesOptions;
  private turn = 0;

  constructor(options: DeparturesOptions) {
    this.options = options;
  }

  /** The members that this node removes as soon as they stop. */
  get removable(): Member[] {
    const { cluster } = this.options;
    return cluster.members().filter(({ nodeInfo }) => nodeInfo.drained && cluster.retiredMs(nodeInfo.uuid));
  }

  /** Retires these nodes, and tells all live members. */
  async retire(uuids: readonly string[], signal?: AbortSignal): Promise<void> {
    await this.options.cluster.retire(uuids);
    await Promise.all(this.peers.map((member) => this.meet(member, signal)));
    await this.drainIfRetired();
  }

  async step(signal: AbortSignal): Promise<StepResult> {
    const { cluster, forget, clock } = this.options;
    await this.drainIfRetired();
    if (cluster.members().every(isLive)) return "idle";
    const { peers } = this;
    const peer = peers[this.turn++ % peers.length];
    if (peer) await this.meet(peer, signal);
    const hasStopped = (member: Member) =>
      !isLive(member) && (member.isMet || clock.nowMs() > member.stateSinceMs + UNMET_WAIT_MS);
    const stopped = this.removable.find(hasStopped);
    if (!stopped) return "idle";
    // Its drain may have been canceled while this node was down. Then the others must be able to undo the removal.
    await forget.forget(stopped.nodeInfo.uuid, !stopped.isMet, signal);
    return "busy";
  }

  private async drainIfRetired(): Promise<void> {
    const { cluster, identity, log } = this.options;
    if (!(await identity.markRetired(cluster.retiredMs(cluster.uuid) ?? 0))) return;
    log.warn({}, 'an operator retired this machine, so this node drains. To keep it, run "cask drain --cancel"');
  }

  private get peers(): Member[] {
    return this.options.cluster.members().filter((member) => isLive(member) && !isGoNode(member.nodeInfo));
  }

  private async meet({ nodeInfo }: Member, signal?: AbortSignal): Promise<void> {
    const { heartbeat, log } = this.options;
    await heartbeat.meet(nodeInfo.base_url, signal).catch((error: unknown) => {
      log.debug({ err: error }, `could not exchange removals with ${nodeInfo.base_url}`);
    });
  }
}
