import type { AccessKey } from "../core/access-key.ts";
import { SYSTEM_BUCKET } from "../metadata/object-version.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";
import type { Sealed } from "./seal.ts";

const KEYS = "keys/";
const SECRETS = "key-secrets/";
const ATTACHED = "key-policies/";
const DISABLED = "key-disabled/";
const POLICIES = "policies/";

/** An access key as the directory and backups have it. */
export interface SealedKey extends Omit<AccessKey, "secret"> {
  /** Random, because a name can be used again. */
  readonly id: string;
  readonly createdMs: number;
  /** The secret. */
  readonly sealed: Sealed;
}

/** A policy as backups have it. */
export interface SealedPolicy {
  readonly name: string;
  readonly sealed: Sealed;
}

/**
 * The rows of access keys and policies. That of a key is written once. Its encrypted secrets, its status and each of
 * its policies have their own. So changes through two nodes both count, and none brings back a removed key.
 */
export class IamRecords {
  private readonly metastore: MetadataStore;

  constructor(metastore: MetadataStore) {
    this.metastore = metastore;
  }

  /** In the order of their names. */
  all(): SealedKey[] {
    const attached = Map.groupBy(this.below(ATTACHED), ([name]) => name.split("/")[0]);
    const disabled = new Map(this.below(DISABLED));
    return this.below(KEYS).map(([name, text]) => {
      const key = JSON.parse(text) as Omit<SealedKey, "name" | "sealed">;
      const policies = attached.get(key.id)?.map(([, policy]) => policy);
      const state = { ...(policies && { policies }), ...(disabled.has(key.id) && { isDisabled: true as const }) };
      return { name, ...key, ...state, sealed: Object.fromEntries(this.below(`${SECRETS}${key.id}/`)) };
    });
  }

  async add({ name, sealed, policies = [], isDisabled, ...key }: SealedKey): Promise<void> {
    for (const policy of policies) await this.setAttached(key.id, policy, true);
    if (isDisabled) await this.setDisabled(key.id, true);
    for (const [sealId, text] of Object.entries(sealed)) await this.addSecret(key.id, sealId, text);
    await this.metastore.add(SYSTEM_BUCKET, KEYS + name, { value: JSON.stringify(key) });
  }

  addSecret(id: string, sealId: string, value: string): Promise<void> {
    return this.metastore.add(SYSTEM_BUCKET, `${SECRETS}${id}/${sealId}`, { value });
  }

  async remove(key: SealedKey): Promise<void> {
    await this.set(KEYS + key.name, null);
    await this.removeParts(key);
  }

  /** Of a key that was removed or replaced. */
  async removeParts({ id, sealed, policies = [], isDisabled }: SealedKey): Promise<void> {
    for (const sealId of Object.keys(sealed)) await this.set(`${SECRETS}${id}/${sealId}`, null);
    for (const policy of policies) await this.setAttached(id, policy, false);
    if (isDisabled) await this.setDisabled(id, false);
  }

  setAttached(id: string, policy: string, isAttached: boolean): Promise<void> {
    return this.set(`${ATTACHED}${id}/${policy}`, isAttached ? policy : null);
  }

  setDisabled(id: string, isDisabled: boolean): Promise<void> {
    return this.set(DISABLED + id, isDisabled ? "true" : null);
  }

  /** Their texts by name. */
  policies(): Map<string, string> {
    return new Map(this.below(POLICIES));
  }

  setPolicy(name: string, text: string | null): Promise<void> {
    return this.set(POLICIES + name, text);
  }

  private async set(name: string, value: string | null): Promise<void> {
    await (value === null
      ? this.metastore.write("remove", SYSTEM_BUCKET, name)
      : this.metastore.add(SYSTEM_BUCKET, name, { value }));
  }

  private below(prefix: string): [name: string, value: string][] {
    const { files } = this.metastore.table.list(SYSTEM_BUCKET, { prefix, limit: Number.MAX_SAFE_INTEGER });
    return files.map(({ name, details }) => [name.slice(prefix.length), details.metadata["value"] as string]);
  }
}
