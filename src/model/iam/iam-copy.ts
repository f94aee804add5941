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
   * Reads again what these records belong to, and returns the names of the access keys among that. If it throws, the
   * copy is partly outdated until `readAll` succeeds.
   */
  update(recordNames: Iterable<string>): Set<string> {
    const { keyNames, keyIds, policies, removedPolicies } = this.records.subjectsOf(recordNames);
    for (const name of policies) this.readPolicy(name);
    const isConcerned = (key: StoredKey) =>
      key.isCorrupt || // it may lack the id by which its other records would find it
      keyIds.has(key.id) ||
      key.policies?.some((name) => removedPolicies.has(name));
    if (keyIds.size > 0 || removedPolicies.size > 0) {
      for (const key of this.keys.values()) if (isConcerned(key)) keyNames.add(key.name);
    }
    for (const name of keyNames) setOrDelete(this.keys, name, this.records.named(name));
    return keyNames;
  }

  readAll(): void {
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
