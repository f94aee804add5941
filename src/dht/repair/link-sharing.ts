import type { Clock } from "../../core/async/clock.ts";
import { Semaphore } from "../../core/async/semaphore.ts";
import { REPAIR_BATCH_COUNT } from "../../core/limits.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";

const REST_MAX_MS = 5_000;

/** A repair that rests may be all that tells whether a link is busy, so the finding must outlast the rest. */
const BUSY_REMEMBERED_MS = 2 * REST_MAX_MS;

export interface LinkSharingOptions {
  readonly view: () => ClusterView;
  /** Whether this node serves clients, or stores their uploads. */
  readonly hasClients: () => boolean;
  readonly clock: Clock;
}

/** While clients use a busy link, repair moves one blob at a time, and then rests for as long as that took. */
export class LinkSharing {
  private readonly options: LinkSharingOptions;
  private readonly turns = new Semaphore("repairs on a busy link", 1, REPAIR_BATCH_COUNT);
  private busyMs = Number.NEGATIVE_INFINITY;

  constructor(options: LinkSharingOptions) {
    this.options = options;
  }

  async run<T>(transfer: () => Promise<T>, signal: AbortSignal): Promise<T> {
    if (!this.isContended()) return transfer();
    const { clock } = this.options;
    return this.turns.run(async () => {
      const begunMs = clock.nowMs();
      const result = await transfer();
      if (this.isContended()) await clock.sleep(Math.min(clock.nowMs() - begunMs, REST_MAX_MS), signal);
      return result;
    }, signal);
  }

  private isContended(): boolean {
    const { view, hasClients, clock } = this.options;
    if (view().nodes.some(({ peer }) => peer.isLinkBusy)) this.busyMs = clock.nowMs();
    return clock.nowMs() < this.busyMs + BUSY_REMEMBERED_MS && hasClients();
  }
}
