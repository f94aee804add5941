/**
 * Restores access keys and policies. Each one comes back exactly as the state has it, or is left out and named.
 *
 * What a key allows also depends on its policies and, for a service account, on its parent. If one of those is not as
 * the state has it, the key would come back as something that it never was, so it is left out too.
 */

import { CaskError, hasCode } from "../../../core/errors.ts";
import { type Removals, type SealedKey, type SealedPolicy, validSinceMs } from "../../../model/iam/iam-records.ts";
import { fetchRemovals } from "../cluster-info.ts";
import type { AccessLimit } from "./access-limit.ts";
import { isSameKey } from "./comparison.ts";
import type { CurrentSettings } from "./current-settings.ts";
import { ROLLBACK_OPTION } from "./restore-options.ts";
import type { RestoreRun } from "./restore-run.ts";
import type { SavedAccess } from "./saved-access.ts";

export interface IamStates {
  readonly saved: SavedAccess;
  readonly cluster: Pick<CurrentSettings, "keys" | "policies">;
  readonly limit: AccessLimit | undefined;
  /** Whether the cluster has all changes of the state. It has then removed each key and policy that it lacks. */
  readonly hasState: () => Promise<boolean>;
  /** Whether the cluster has replaced the one that saved the state. Its own newest state then limits the restore. */
  readonly isReplaced: () => Promise<boolean>;
}

const REMOVED = "it was removed later";
const UNKNOWN = "the node can't tell whether it was removed later until you upgrade it";

export class IamRestore {
  private readonly run: RestoreRun;
  private readonly states: IamStates;
  /** The policy names that mean something else in the cluster than in the state. */
  private readonly differentPolicies = new Set<string>();
  /** The policy names that mean something else in the later state, or of which that is unknown. */
  private readonly revokedPolicies = new Set<string>();
  private readonly revokedKeys = new Set<string>();
  private removals: Removals | undefined;
  /** Why none of the keys and policies that the cluster lacks may return. */
  private reasonForAll: string | undefined;

  constructor(run: RestoreRun, states: IamStates) {
    this.run = run;
    this.states = states;
  }

  /**
   * Without the option `keys`, it only says what that would restore. One at a time, because users precede their
   * accounts.
   */
  async restoreAll(): Promise<void> {
    const { saved, cluster, limit } = this.states;
    const needed = await this.laterPolicyForWebIdentities();
    if (needed !== undefined) {
      const options = limit?.options ? `--keys ${limit.options}` : "--keys";
      const reason =
        `OIDC identities could gain access without the policy ${needed}, which was added or changed later. ` +
        `Restore the newest state first, with ${options}, or add ${ROLLBACK_OPTION}`;
      if (this.run.options.keys) throw new CaskError("BAD_REQUEST", `nothing was restored, because ${reason}`);
      return this.run.note(`left out the access keys and policies, because ${reason}`);
    }
    const lacksKey = saved.keys.keys().some((name) => !cluster.keys.has(name));
    const lacksPolicy = saved.policies.keys().some((name) => !cluster.policies.has(name));
    if (lacksKey || lacksPolicy) {
      this.removals = await fetchRemovals(this.run.options.cask);
      this.reasonForAll = await this.whyNoneReturns();
    }
    // A stored policy overrides the built-in one of its name, so it matters even to a state that lacks it.
    for (const name of [...cluster.policies.keys(), ...(limit?.access.policies.keys() ?? [])]) {
      if (saved.policies.has(name)) continue;
      const names = cluster.policies.has(name) ? this.differentPolicies : this.revokedPolicies;
      names.add(name);
    }
    for (const policy of saved.policies.values()) await this.restorePolicy(policy);
    for (const key of saved.keys.values()) await this.restoreKey(key);
    if (!this.run.options.keys) return;
    for (const name of cluster.keys.keys()) {
      if (!saved.keys.has(name)) this.noteAdded(`the access key ${name}`, `"cask key remove" or ${ROLLBACK_OPTION}`);
    }
    for (const name of cluster.policies.keys()) {
      if (!saved.policies.has(name)) this.noteAdded(`the policy ${name}`, ROLLBACK_OPTION);
    }
  }

  /**
   * Returns a policy of the later state that the cluster would lack, if that can widen access.
   *
   * A key whose policy is left out is left out too. But an OIDC identity gets whichever of its claimed policies exist.
   * It would get the others without the Deny of the missing one, or the built-in policy that the missing one overrides.
   */
  private async laterPolicyForWebIdentities(): Promise<string | undefined> {
    const { saved, cluster, limit } = this.states;
    if (!limit || !this.run.hasWebIdentities) return undefined;
    for (const [name, later] of limit.access.policies) {
      if (!cluster.policies.has(name) && (await this.compare(later, saved.policies.get(name))) === "different")
        return name;
    }
    return undefined;
  }

  private async whyNoneReturns(): Promise<string | undefined> {
    const { hasState, isReplaced } = this.states;
    if (await hasState()) return REMOVED;
    if (await isReplaced()) return "this cluster has continued the backup without it";
    // Even a cluster without data may have been in use, and have removed it.
    return this.removals ? undefined : UNKNOWN;
  }

  /** A revocation from before the saved key was valid concerns a former key of its name. */
  private isKeyRemoved(saved: SealedKey): boolean {
    const removal = this.removals?.keys.find(({ name }) => name === saved.name);
    return removal !== undefined && (removal.ms === null || removal.ms > validSinceMs(saved));
  }

  private noteRemoved(what: string, reason: string): void {
    const text = `left out ${what}, because ${reason}; ${ROLLBACK_OPTION} restores it`;
    if (reason === UNKNOWN && this.run.options.keys) this.run.addProblem(text);
    else this.run.note(text);
  }

  private noteAdded(what: string, remedy: string): void {
    this.run.note(`${what} is not in the snapshot, and stays; if it must go, ${remedy} removes it`);
  }

  private async restorePolicy(saved: SealedPolicy): Promise<void> {
    const { run } = this;
    const { cluster, limit } = this.states;
    const { name } = saved;
    const what = `the policy ${name}`;
    const present = cluster.policies.get(name);
    const removal = this.removals?.policies.includes(name) ? REMOVED : this.reasonForAll;
    if (!present && removal !== undefined) {
      this.revokedPolicies.add(name);
      return this.noteRemoved(what, removal);
    }
    const later = limit && (await this.compare(saved, limit.access.policies.get(name)));
    if (later && later !== "same") this.revokedPolicies.add(name);
    if (!present && later === "different") {
      run.note(`left out ${what}, because ${limit?.reason}; ${ROLLBACK_OPTION} restores it`);
      return;
    }
    if (!present && later instanceof Error) {
      const text = `left out ${what}, because it can't be compared with that of the later state: ${later.message}`;
      if (run.options.keys) run.addProblem(text);
      else run.note(text);
      return;
    }
    if (!run.options.keys || (present && run.isDry)) {
      if (!present) run.note(`left out ${what}; --keys restores it`);
      else if ((await this.compare(saved, present)) === "different") this.noteDifferent(name);
      return;
    }
    // The node compares the texts, and stores only a missing policy.
    const outcome = await run.attempt(what, () => run.sender.sendLine({ accessPolicy: saved }));
    if (outcome === "newer") this.noteDifferent(name);
    else if (outcome === "problems") this.differentPolicies.add(name);
    if (outcome === "problems" || (outcome === "restored" && !present)) run.counts[outcome]++;
  }

  private noteDifferent(name: string): void {
    this.differentPolicies.add(name);
    if (!this.run.options.keys) return;
    this.run.note(`the policy ${name} differs from the saved one, and stays; ${ROLLBACK_OPTION} replaces it`);
  }

  /** Returns the reason if the node can't tell, because it lacks the secret or is too old. */
  private async compare(saved: SealedPolicy, other: SealedPolicy | undefined): Promise<"same" | "different" | Error> {
    try {
      return other !== undefined && (await this.run.sender.haveSameText(saved, other)) ? "same" : "different";
    } catch (error) {
      if (!hasCode(error, "BAD_REQUEST")) throw error;
      return error;
    }
  }

  private async restoreKey(saved: SealedKey): Promise<void> {
    const { run } = this;
    const what = `the access key ${saved.name}`;
    const differs = `${what} differs from the saved one, and stays; ${ROLLBACK_OPTION} replaces it`;
    const present = this.states.cluster.keys.get(saved.name);
    const revocation = this.whyRevoked(saved);
    // Even if the cluster has the key: its disks may be from before the revocation, and its service accounts must not
    // return.
    if (revocation !== undefined) this.revokedKeys.add(saved.name);
    if (present) {
      if (run.options.keys && !isSameKey(saved, present)) run.note(differs);
      return;
    }
    const removal = this.isKeyRemoved(saved) ? REMOVED : this.reasonForAll;
    if (removal !== undefined) {
      this.revokedKeys.add(saved.name);
      return this.noteRemoved(what, removal);
    }
    const conflict = revocation === undefined ? this.whyConflicting(saved) : undefined;
    if (conflict !== undefined && run.options.keys) {
      run.addProblem(`${what}: left out, because ${conflict}; ${ROLLBACK_OPTION} restores both`);
    } else if (revocation !== undefined || conflict !== undefined) {
      run.note(`left out ${what}, because ${revocation ?? conflict}; ${ROLLBACK_OPTION} restores it`);
    } else if (!run.options.keys) {
      run.note(`left out ${what}; --keys restores it`);
    } else {
      const outcome = await run.attempt(what, () => run.sender.sendLine({ accessKey: saved }));
      if (outcome === "restored") run.note(`${what} ${run.isDry ? "would return" : "returns"}`);
      if (outcome === "newer") run.note(differs);
      else run.counts[outcome]++;
    }
  }

  /** Returns why the key would allow something that the later state may not, or undefined. */
  private whyRevoked(saved: SealedKey): string | undefined {
    const { limit } = this.states;
    if (limit && !isSameKey(saved, limit.access.keys.get(saved.name))) return limit.reason;
    const policy = saved.policies?.find((name) => this.revokedPolicies.has(name));
    if (policy !== undefined) return `its policy ${policy} may have been changed later`;
    const parent = saved.account?.parent;
    return parent !== undefined && this.revokedKeys.has(parent)
      ? `the rights of its parent ${parent} may have been changed later`
      : undefined;
  }

  /** Returns why the key would allow something else in this cluster than in the state, or undefined. */
  private whyConflicting({ policies, account }: SealedKey): string | undefined {
    const { saved, cluster } = this.states;
    const parent = account && saved.keys.get(account.parent);
    const policy = (parent?.policies ?? policies)?.find((name) => this.differentPolicies.has(name));
    if (policy !== undefined) return `the cluster's policy ${policy} is not the saved one`;
    const presentParent = parent && cluster.keys.get(parent.name);
    if (!presentParent || isSameKey(parent, presentParent)) return undefined;
    return `the cluster's user ${parent.name}, its parent, is not the saved one`;
  }
}
