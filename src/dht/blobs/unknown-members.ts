import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { LookupAnswer } from "./lookup.ts";

export interface UnknownMembersOptions {
  readonly view: () => ClusterView;
  /** Asks a node for its members, which become members here. */
  readonly meet: (node: ViewNode) => Promise<unknown>;
}

/** Finds members that only other nodes know. They may have the blob that is being searched. */
export class UnknownMembers {
  private readonly options: UnknownMembersOptions;
  private readonly meeting = new Map<string, Promise<unknown>>();
  /** For each node, the two member lists (as digests) for which it had no unknown members. */
  private readonly harmless = new Map<string, string>();

  constructor(options: UnknownMembersOptions) {
    this.options = options;
  }

  /** Resolves with the base URLs of nodes that did not respond. */
  async learn(answers: readonly LookupAnswer[], view: ClusterView): Promise<readonly string[]> {
    const failed: string[] = [];
    await Promise.all(
      answers.map(async ({ node, status }) => {
        const theirs = status.state === "absent" ? status.members : undefined;
        if (theirs === undefined || theirs === view.membersDigest) return;
        const both = `${theirs} ${view.membersDigest}`;
        if (this.harmless.get(node.uuid) === both) return;
        try {
          await this.meetOnce(node);
          if (this.options.view().membersDigest === view.membersDigest) this.harmless.set(node.uuid, both);
        } catch (_unknown) {
          failed.push(node.baseUrl);
        }
      }),
    );
    return failed;
  }

  private meetOnce(node: ViewNode): Promise<unknown> {
    const active = this.meeting.get(node.uuid);
    if (active) return active;
    const meeting = this.options.meet(node).finally(() => this.meeting.delete(node.uuid));
    this.meeting.set(node.uuid, meeting);
    return meeting;
  }
}
