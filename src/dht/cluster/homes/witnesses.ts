import type { Clock } from "../../../core/async/clock.ts";
import { untilAny } from "../../../core/async/deadlines.ts";
import type { Key } from "../../../core/key.ts";
import { PEER_ASK_TIMEOUT_MS } from "../../../core/limits.ts";
import type { ClusterView, ViewNode } from "../cluster-view.ts";
import type { Epochs } from "./epochs.ts";

export interface WitnessesOptions {
  readonly epochs: Pick<Epochs, "pledged" | "leavePledged" | "hasLeft">;
  readonly view: () => ClusterView;
  /** The handshake, in which the other node enters the epoch of this one. */
  readonly meet: (node: ViewNode) => Promise<unknown>;
  readonly clock: Clock;
}

/**
 * Keeps the pledge of `Epochs` for an upload that has too few replicas at home. Nodes that can't store it, such as full
 * ones, can still leave the epoch. Each must be asked only once for all uploads.
 */
export class Witnesses {
  private readonly options: WitnessesOptions;
  private readonly meetings = new Map<string, Promise<unknown>>();

  constructor(options: WitnessesOptions) {
    this.options = options;
  }

  /** Resolves with whether every search would find the blob on these holders. Never rejects. */
  async find(key: Key, holders: readonly ViewNode[]): Promise<boolean> {
    const { epochs, view, clock } = this.options;
    const { pledged } = epochs;
    if (!pledged) return true;
    const home = pledged.homes.homeOf(key);
    const isWitness = (uuid: string) =>
      holders.some((node) => node.uuid === uuid) || epochs.hasLeft(uuid, pledged.epoch);
    const areEnough = () => home.filter(isWitness).length >= pledged.homes.plan.leastCount;
    if (areEnough()) return true;
    try {
      await epochs.leavePledged();
    } catch (_unsaved) {
      return areEnough();
    }
    const asked = view().nodes.filter(({ uuid, live }) => live && home.includes(uuid) && !isWitness(uuid));
    const meetings = areEnough() ? [] : asked.map((node) => this.meetOnce(node));
    await untilAny(clock, PEER_ASK_TIMEOUT_MS, meetings, areEnough);
    return areEnough();
  }

  private meetOnce(node: ViewNode): Promise<unknown> {
    const meeting =
      this.meetings.get(node.uuid) ??
      this.options
        .meet(node)
        .catch(() => undefined) // it is no witness then
        .finally(() => this.meetings.delete(node.uuid));
    this.meetings.set(node.uuid, meeting);
    return meeting;
  }
}
