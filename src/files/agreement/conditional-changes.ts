import type { ClusterView, ViewNode } from "../../cluster/cluster-view.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import { CaskError } from "../../core/errors.ts";
import { keyOfBytes } from "../../core/key.ts";
import type { ConditionalChange } from "../../peer/directory-protocol.ts";
import type { Directory } from "../directory/directory.ts";
import { etagOf, type FileVersion } from "../file-version.ts";
import { majorityOf } from "./members.ts";
import type { Replication } from "./replication.ts";

export interface ConditionalChangesOptions {
  readonly directory: Directory;
  readonly replication: Replication;
  /** Returns what a name shows on this node. */
  readonly current: (bucket: string, name: string) => FileVersion | null;
  readonly view: () => ClusterView;
}

/**
 * Changes that depend on what a name shows, such as "only if it does not exist". One node decides
 * for each name: the first of its preference list. It reads the name from more than half of all
 * members before, and stores the change on more than half of them.
 *
 * If nodes disagree about who decides, because one has just joined or died, two changes can
 * succeed.
 */
export class ConditionalChanges {
  private readonly options: ConditionalChangesOptions;
  private readonly mutex = new KeyedMutex();

  constructor(options: ConditionalChangesOptions) {
    this.options = options;
  }

  /**
   * Resolves with the number of nodes that have the change. Rejects with PRECONDITION_FAILED. After
   * any other error, the change may take effect later.
   */
  async make(change: Omit<ConditionalChange, "from">): Promise<number> {
    const { self } = this.options.view();
    const decider = this.deciderOf(change);
    const request = { ...change, from: self };
    if (decider.uuid === self) return this.decide(request);
    if (!decider.peer.member) {
      throw new CaskError("NOT_BUILT", `${decider.baseUrl} has no named files: upgrade that node`);
    }
    return decider.peer.member.changeFile(request);
  }

  /** Carries out a change for which this node decides. */
  async decide({ bucket, name, expected, id, from }: ConditionalChange): Promise<number> {
    const { directory, replication, current, view } = this.options;
    if (from !== view().self) await replication.fetchFrom(from); // it noted the upload there
    return this.inTurn(`${bucket}/${name}`, async () => {
      // Unconditional changes are only on `leastReplicas` nodes.
      await replication.fetchFromMajority(view().leastReplicas - 1);
      const found = current(bucket, name);
      // The client repeats a request whose result it did not get.
      if (id !== null && found?.id === id) return this.acknowledged();
      if (!isAsExpected(found, expected)) {
        await this.acknowledged(); // the change that decided must not be lost
        const shown = found === null ? "there is no such file" : `the file has the ETag "${etagOf(found)}"`;
        throw new CaskError("PRECONDITION_FAILED", `nothing was changed, because ${shown}`);
      }
      if (id === null && replication.isAnyAway) await directory.write("hide", bucket, name, directory.newId());
      else if (id === null) await directory.write("remove", bucket, name);
      else if (!(await directory.write("publish", id))) {
        throw new CaskError("DONT_KNOW", "the upload is not known any more");
      }
      return this.acknowledged();
    });
  }

  /** A change whose time is up before its turn is not made. */
  private async inTurn(name: string, change: () => Promise<number>): Promise<number> {
    let isWanted = true;
    try {
      return await this.options.replication.withinLimit(this.mutex.run(name, async () => (isWanted ? change() : 0)));
    } finally {
      isWanted = false;
    }
  }

  /** Resolves with the number of nodes that have all changes: at least a majority. */
  private async acknowledged(): Promise<number> {
    const { replication, view } = this.options;
    const quorum = Math.max(view().writeQuorum, majorityOf(view().nodes));
    const { copies, needed, failures } = await replication.spread(quorum);
    if (copies >= needed) return copies;
    throw new CaskError("TOO_FEW_COPIES", `${copies} of ${needed} nodes noted the change: ${failures.join("; ")}`);
  }

  private deciderOf({ bucket, name }: Pick<ConditionalChange, "bucket" | "name">): ViewNode {
    const view = this.options.view();
    return view.order(keyOfBytes(Buffer.from(`${bucket}/${name}`)))[0] ?? view.ownNode;
  }
}

function isAsExpected(found: FileVersion | null, expected: string): boolean {
  if (expected === "absent") return found === null;
  return found !== null && (expected === "present" || expected === etagOf(found));
}
