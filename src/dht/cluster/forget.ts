import { Semaphore } from "../../core/async/semaphore.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { INTRODUCTIONS_CONCURRENCY, MEMBERS_MAX_COUNT } from "../../core/limits.ts";
import type { Logger } from "../../core/log.ts";
import type { NodeClient } from "../peer/node-client.ts";
import { isGoNode } from "../peer/protocol.ts";
import type { Cluster } from "./cluster.ts";
import { isLive, type Member } from "./membership.ts";

export interface ForgetOptions {
  readonly cluster: Pick<Cluster, "uuid" | "baseUrl" | "member" | "members" | "forget" | "hasForgotten">;
  readonly client: Pick<NodeClient, "forget">;
  readonly log: Logger;
}

/** Base URLs of the nodes that have removed the member, and of those that have not. */
export interface Forgotten {
  readonly told: readonly string[];
  readonly notTold: ReadonlyArray<{ readonly base_url: string; readonly reason: string }>;
}

/** Removes a member that never returns, on all nodes: they learn of members from each other. */
export class Forget {
  private readonly options: ForgetOptions;
  private readonly gate = new Semaphore("removing a member", INTRODUCTIONS_CONCURRENCY, MEMBERS_MAX_COUNT);

  constructor(options: ForgetOptions) {
    this.options = options;
  }

  /** Returns the UUID of the only member whose UUID begins with this. Throws BAD_REQUEST if there are several. */
  find(beginning: string): string {
    const { cluster } = this.options;
    if (beginning === cluster.uuid || cluster.member(beginning) || cluster.hasForgotten(beginning)) return beginning;
    const uuids = [cluster.uuid, ...cluster.members().map(({ nodeInfo }) => nodeInfo.uuid)];
    const found = uuids.filter((uuid) => uuid.startsWith(beginning));
    if (found.length <= 1) return found[0] ?? beginning;
    throw new CaskError("BAD_REQUEST", `uuid: ${found.join(" and ")} begin with ${beginning}: give a longer prefix`);
  }

  /** `forwarded`: the request comes from another node, which notifies the others itself. */
  async forget(uuid: string, forwarded: boolean, signal?: AbortSignal): Promise<Forgotten> {
    const { cluster, log } = this.options;
    this.refuse(uuid, forwarded);
    await cluster.forget(uuid, forwarded);
    log.warn({}, `removed member ${uuid} at an operator's request`);
    const result = { told: [cluster.baseUrl], notTold: [] as Array<{ base_url: string; reason: string }> };
    if (forwarded) return result;
    // Go nodes remember no members
    const others = cluster.members().filter((member) => !isGoNode(member.nodeInfo));
    await Promise.all(
      others.map(async (member) => {
        const { base_url } = member.nodeInfo;
        const reason = await this.tell(member, uuid, signal);
        if (reason === null) result.told.push(base_url);
        else result.notTold.push({ base_url, reason });
      }),
    );
    return result;
  }

  private refuse(uuid: string, forwarded: boolean): void {
    const { cluster } = this.options;
    if (uuid === cluster.uuid) throw new CaskError("BAD_REQUEST", "uuid: that is this node");
    const member = cluster.member(uuid);
    if (!member && !forwarded && !cluster.hasForgotten(uuid)) {
      throw new CaskError("BAD_REQUEST", "uuid: no member with that UUID is known");
    }
    if (member && isLive(member)) {
      throw new CaskError("BAD_REQUEST", `${uuid} is ${member.state}: stop it first, or it will rejoin immediately`);
    }
  }

  /** Returns null if the member was notified, otherwise the reason. */
  private async tell(member: Member, uuid: string, signal?: AbortSignal): Promise<string | null> {
    if (!isLive(member)) return `it is ${member.state}, and learns of the removal when it is back`;
    try {
      await this.gate.run(() => this.options.client.forget(member.nodeInfo.base_url, uuid, signal), signal);
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }
}
