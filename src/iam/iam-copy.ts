import type { IamRecords, StoredKey } from "./iam-records.ts";

/**
 * The stored access keys and policies in memory. A change reads only the keys and policies that it concerns. All others
 * stay the same objects, so that whatever was derived from them can be kept.
 */
export class IamCopy {
  /** The access keys by name, in no particular order. */
  readonly keys = new Map<string, StoredKey>();
  /** See `IamRecords.policy`. */
  readonly policies = new Map<string, string | null>();
  readonly policyIds = new Map<string, string | null>();
  private readonly records: IamRecords;

  constructor(records: IamRecords) {
    this.records = records;
  }

  /**
   * Reads again what these records belong to, or with null everything. Returns whether an access key may have changed.
   * If it throws, the copy is partly outdated until a call with at least the same names succeeds.
   */
  update(changedNames: Iterable<string> | null): boolean {
    if (changedNames === null) {
      this.readAll();
      return true;
    }
    const { keyNames, keyIds, policies, removedPolicies } = this.records.subjectsOf(changedNames);
    for (const name of policies) this.readPolicy(name);
    if (keyNames.size + keyIds.size + removedPolicies.size === 0) return false;
    for (const key of this.keys.values()) {
      // A key whose main record is corrupt has no id by which its other records would find it.
      const isConcerned =
        key.isCorrupt || keyIds.has(key.id) || key.policies?.some((name) => removedPolicies.has(name));
      if (isConcerned) keyNames.add(key.name);
    }
    for (const name of keyNames) setOrDelete(this.keys, name, this.records.named(name));
    return true;
  }

  private readAll(): void {
    const keys = this.records.all();
    const policies = this.records.policyNames().map((name) => ({ name, ...this.records.policy(name) }));
    for (const map of [this.keys, this.policies, this.policyIds]) map.clear();
    for (const key of keys) this.keys.set(key.name, key);
    for (const { name, text, id } of policies) {
      setOrDelete(this.policies, name, text);
      setOrDelete(this.policyIds, name, id);
    }
  }

  private readPolicy(name: string): void {
    const { text, id } = this.records.policy(name);
    setOrDelete(this.policies, name, text);
    setOrDelete(this.policyIds, name, id);
  }
}

function setOrDelete<T>(map: Map<string, T>, name: string, value: T | undefined): void {
  if (value === undefined) map.delete(name);
  else map.set(name, value);
}
