import { hash } from "node:crypto";
import { type AccessKey, administersAll } from "../../core/access-key.ts";
import { inheriting } from "./account-parents.ts";
import type { StoredKey } from "./iam-records.ts";

export interface KeyIndexOptions {
  /** All stored access keys by name. Whoever changes it calls `update`. */
  readonly rows: ReadonlyMap<string, StoredKey>;
  readonly configuredKey: (name: string) => AccessKey | undefined;
  /** Returns the access key with its secret, or null if that can't be decrypted. */
  readonly open: (row: StoredKey) => AccessKey | null;
  readonly hasExpired: (row: StoredKey) => boolean;
}

/** Finds the stored access keys that work. */
export class KeyIndex {
  /** The access keys that are enabled, have not expired, and don't have the name of a configured one. */
  readonly valid = new Map<string, StoredKey>();
  /** The valid access keys whose secret this node can't decrypt. */
  readonly unopened = new Map<string, StoredKey>();
  readonly corrupt = new Set<string>();
  /** The access keys that work. A service account has the permissions of its parent, and does not work without it. */
  readonly byName = new Map<string, AccessKey>();
  /** No access key in `byName` expires before this time. */
  untilMs = Number.POSITIVE_INFINITY;
  /** By the secret's hash, so that the timing of a lookup reveals nothing about secrets. */
  private readonly bySecret = new Map<string, Set<AccessKey>>();
  /** The names of the valid service accounts, by the name of their parent. */
  private readonly accounts = new Map<string, Set<string>>();
  private readonly options: KeyIndexOptions;

  constructor(options: KeyIndexOptions) {
    this.options = options;
  }

  withSecret(secret: string): AccessKey[] {
    return [...(this.bySecret.get(hash("sha256", secret)) ?? [])];
  }

  /** Decides again about these access keys and their service accounts. Returns whether a secret has stopped working. */
  update(changed: Iterable<string>): boolean {
    const names = new Set(changed);
    for (const name of [...names]) for (const account of this.accounts.get(name) ?? []) names.add(account);
    const former = [...names].flatMap((name) => this.byName.get(name) ?? []);
    for (const name of names) this.remove(name);
    const rows = [...names].flatMap((name) => this.options.rows.get(name) ?? []);
    for (const row of rows) if (!row.account) this.add(row);
    for (const row of rows) if (row.account) this.add(row);
    return former.some(({ name, secret }) => this.byName.get(name)?.secret !== secret);
  }

  updateAll(): boolean {
    this.untilMs = Number.POSITIVE_INFINITY;
    return this.update([...this.options.rows.keys(), ...this.valid.keys(), ...this.corrupt]);
  }

  private remove(name: string): void {
    const parent = this.valid.get(name)?.account?.parent;
    const key = this.byName.get(name);
    if (parent !== undefined) deleteFrom(this.accounts, parent, name);
    if (key) deleteFrom(this.bySecret, hash("sha256", key.secret), key);
    for (const each of [this.valid, this.unopened, this.corrupt, this.byName]) each.delete(name);
  }

  /** The parent of a service account must be added first. */
  private add(row: StoredKey): void {
    const { configuredKey, hasExpired, open } = this.options;
    const { name } = row;
    if (row.isCorrupt) this.corrupt.add(name);
    if (configuredKey(name) || hasExpired(row) || row.isDisabled) return;
    this.valid.set(name, row);
    if (row.account) addTo(this.accounts, row.account.parent, name);
    const opened = open(row);
    if (!opened && !row.isCorrupt) this.unopened.set(name, row);
    const key = opened && this.withParent(opened);
    if (!key) return;
    this.byName.set(name, key);
    addTo(this.bySecret, hash("sha256", key.secret), key);
    this.untilMs = Math.min(this.untilMs, key.endsMs ?? Number.POSITIVE_INFINITY);
  }

  /** Returns null for a service account whose parent is unusable. A later user of the same name is not its parent. */
  private withParent(key: AccessKey): AccessKey | null {
    if (!key.account) return key;
    const { parent: name, parentId } = key.account;
    if (parentId === "") {
      const configured = this.options.configuredKey(name);
      return configured && administersAll(configured) ? inheriting(key, configured) : null;
    }
    const parent = this.valid.get(name)?.id === parentId ? this.byName.get(name) : undefined;
    return parent && !parent.account ? inheriting(key, parent) : null;
  }
}

function addTo<T>(sets: Map<string, Set<T>>, name: string, member: T): void {
  sets.set(name, (sets.get(name) ?? new Set<T>()).add(member));
}

function deleteFrom<T>(sets: Map<string, Set<T>>, name: string, member: T): void {
  const set = sets.get(name);
  set?.delete(member);
  if (set?.size === 0) sets.delete(name);
}
