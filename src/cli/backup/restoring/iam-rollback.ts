import type { AccessRequest } from "../../../api/schemas/backup.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import type { SealedKey, SealedPolicy } from "../../../model/iam/iam-records.ts";
import { isSameKey } from "./comparison.ts";
import type { IamStates } from "./iam-restore.ts";
import type { RestoreRun } from "./restore-run.ts";

/**
 * Makes the cluster's access keys and policies exactly those of a state. Each step compares with the cluster first, so
 * a repetition does only what is still to be done.
 *
 * The order keeps every step within what the cluster or the state allows. Keys that the state lacks go first, before a
 * policy of theirs can get a wider text. So do the keys that a change of a policy would give a mixture of both, see
 * `wouldBeMixed`. A key returns only once its policies have. Other policies that the state lacks go last, because the
 * cluster refuses to remove one that is attached.
 */
export class IamRollback {
  private readonly run: RestoreRun;
  private readonly saved: IamStates["saved"];
  private readonly policies: ReadonlyMap<string, SealedPolicy>;
  /** The keys that the cluster has at this moment. */
  private readonly keys: Map<string, SealedKey>;
  private readonly failedPolicies = new Set<string>();

  constructor(run: RestoreRun, { saved, cluster }: Omit<IamStates, "limit">) {
    this.run = run;
    this.saved = saved;
    this.policies = cluster.policies;
    this.keys = new Map(cluster.keys);
  }

  async restoreAll(): Promise<void> {
    const { saved } = this;
    await this.assertHasSecret();
    for (const name of [...this.keys.keys()]) {
      if (saved.keys.has(name) || !this.keys.has(name)) continue;
      if (await this.remove(`the access key ${name}`, { kind: "removeKey", name })) this.forget(name);
    }
    const changed = await this.changedPolicies();
    const added = [...this.policies.keys()].filter((name) => !saved.policies.has(name));
    // If a saved key has a policy that the state does not store, it means the built-in one, which the cluster has
    // overridden.
    const attached = new Set([...saved.keys.values()].flatMap(({ policies = [] }) => policies));
    const overriding = added.filter((name) => attached.has(name));
    await this.withdrawMixedKeys(new Set([...changed.map(({ name }) => name), ...overriding]));
    for (const policy of changed) await this.restorePolicy(policy);
    for (const name of overriding) await this.removePolicy(name);
    for (const key of saved.keys.values()) await this.restoreKey(key);
    for (const name of added) if (!attached.has(name)) await this.removePolicy(name);
  }

  /**
   * With a wrong secret, the rollback would remove the keys that work, and bring back none. A single key that can't be
   * decrypted is another matter: it may not have worked at the time of the backup either, and must not block the rest.
   */
  private async assertHasSecret(): Promise<void> {
    const requests: AccessRequest[] = [
      ...[...this.saved.policies.values()].map(
        (policy) => ({ kind: "comparePolicies", policies: [policy, policy] }) as const,
      ),
      ...[...this.saved.keys.values()].map((key) => ({ kind: "checkKey", key }) as const),
    ];
    let refusal: CaskError | undefined;
    for (const request of requests) {
      try {
        return await this.run.sender.sendAccess(request);
      } catch (error) {
        if (!hasCode(error, "BAD_REQUEST")) throw error;
        refusal = error;
      }
    }
    if (refusal) throw new CaskError("BAD_REQUEST", `nothing was restored, because ${refusal.message}`);
  }

  private async changedPolicies(): Promise<SealedPolicy[]> {
    const changed: SealedPolicy[] = [];
    for (const policy of this.saved.policies.values()) {
      const present = this.policies.get(policy.name);
      // If the node can't decrypt the saved text, the attempt to store it reports that.
      const isSame = present && (await this.run.sender.haveSameText(policy, present).catch(() => false));
      if (!isSame) changed.push(policy);
    }
    return changed;
  }

  /** Removes keys until `restoreKey` brings them back. The policies of a key that stays must not change. */
  private async withdrawMixedKeys(changing: ReadonlySet<string>): Promise<void> {
    if (this.run.isDry) return;
    for (const key of [...this.keys.values()]) {
      const policies = this.policiesOf(key).filter((name) => changing.has(name));
      if (!this.keys.has(key.name) || !this.wouldBeMixed(key, policies.length)) continue;
      if (await this.send(`the access key ${key.name}`, { kind: "removeKey", name: key.name })) this.forget(key.name);
      else for (const name of policies) this.failedPolicies.add(name);
    }
  }

  private policiesOf({ policies = [], account }: SealedKey): readonly string[] {
    return account ? (this.keys.get(account.parent)?.policies ?? []) : policies;
  }

  /**
   * Only an unchanged key with one changing policy goes from the cluster's rights to the state's in one step. A key
   * that differs would get the saved text of a policy that it did not have then. With two changing policies, it would
   * have the Allow of one side without the Deny of the other.
   */
  private wouldBeMixed(key: SealedKey, changingCount: number): boolean {
    return changingCount > 1 || (changingCount === 1 && !isSameKey(key, this.saved.keys.get(key.name)));
  }

  private async removePolicy(name: string): Promise<void> {
    if (this.failedPolicies.has(name)) return;
    if (!(await this.remove(`the policy ${name}`, { kind: "removePolicy", name }))) this.failedPolicies.add(name);
  }

  private async restorePolicy(policy: SealedPolicy): Promise<void> {
    if (this.failedPolicies.has(policy.name)) return;
    const isDone = await this.put(`the policy ${policy.name}`, { kind: "putPolicy", policy });
    if (!isDone) this.failedPolicies.add(policy.name);
  }

  private async restoreKey(key: SealedKey): Promise<void> {
    const what = `the access key ${key.name}`;
    if (isSameKey(key, this.keys.get(key.name))) return;
    const policy = key.policies?.find((name) => this.failedPolicies.has(name));
    if (policy !== undefined) this.run.addProblem(`${what}: left out, because its policy ${policy} is not restored`);
    else if (await this.put(what, { kind: "putKey", key })) this.forget(key.name);
  }

  /** Removing or replacing a user also removes its service accounts. */
  private forget(name: string): void {
    this.keys.delete(name);
    for (const key of this.keys.values()) {
      if (key.account?.parent !== name) continue;
      this.keys.delete(key.name);
      if (!this.saved.keys.has(key.name)) this.noteRemoval(`the access key ${key.name}`);
    }
  }

  private async put(what: string, request: AccessRequest): Promise<boolean> {
    const { run } = this;
    if (!(await this.send(what, request))) return false;
    run.counts.restored++;
    run.note(`${what} ${run.isDry ? "would return" : "returns"}`);
    return true;
  }

  private async remove(what: string, request: AccessRequest): Promise<boolean> {
    const isDone = this.run.isDry || (await this.send(what, request));
    if (isDone) this.noteRemoval(what);
    return isDone;
  }

  private noteRemoval(what: string): void {
    this.run.note(`${what} ${this.run.isDry ? "would be" : "is"} removed, because it is not in the snapshot`);
  }

  private async send(what: string, request: AccessRequest): Promise<boolean> {
    const { run } = this;
    const outcome = await run.attempt(what, () => run.sender.sendAccess(request));
    if (outcome === "problems") run.counts.problems++;
    else if (outcome !== "restored") run.addProblem(`${what}: it is in use, or has just been changed; repeat this`);
    return outcome === "restored";
  }
}
