import type { Clock } from "../../core/async/clock.ts";
import { withTimeout } from "../../core/async/deadlines.ts";
import { CaskError } from "../../core/errors.ts";
import type { ClusterView } from "../../dht/cluster/cluster-view.ts";
import { ASK_ENCRYPTION } from "../metadata/protocol/messages.ts";
import type { Sealed } from "./seal.ts";

/** The worker that asks also renews the lease of the access keys, so it must not wait long. */
const ASK_TIMEOUT_MS = 2_000;

/**
 * Knows which cluster secrets the other nodes can decrypt with.
 *
 * When the cluster secret changes, as it does when a single server grows, only the machines that ran with the former
 * secret can open the stored access keys, and they encrypt them again soon afterwards. A new machine may get the
 * records before that. A 403 would tell an application that its valid key is wrong, and SDKs do not retry it. So such a
 * key is unknown, until every other node has said that it can't open the key either.
 */
export class PeerSeals {
  private readonly view: () => ClusterView;
  private readonly clock: Clock;
  /** The seal ids in the last answer of each node, by its UUID. */
  private readonly reported = new Map<string, readonly string[]>();

  constructor({ view, clock }: { readonly view: () => ClusterView; readonly clock: Clock }) {
    this.view = view;
    this.clock = clock;
  }

  /** Whether another node can decrypt this text, or has not said yet that it can't. */
  mayOpen(sealed: Sealed): boolean {
    const members = this.view().nodes.filter(({ peer }) => peer.member);
    return members.some(({ uuid }) => this.reported.get(uuid)?.some((id) => id in sealed) ?? true);
  }

  /** Asks the nodes that run. Never rejects. */
  async ask(): Promise<void> {
    const late = () => new CaskError("PEER_SLOW", "it did not respond in time");
    const answers = this.view().nodes.map(async ({ uuid, live, peer: { member } }) => {
      if (!member || !live) return;
      const report = await withTimeout(this.clock, ASK_TIMEOUT_MS, member.ask(ASK_ENCRYPTION, {}), late).catch(
        () => null,
      );
      if (report?.seals) this.reported.set(uuid, report.seals);
    });
    await Promise.all(answers);
  }
}
