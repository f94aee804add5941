import * as v from "valibot";
import type { AccessKey } from "../core/access-key.ts";
import { text } from "../core/json.ts";
import { collection, json } from "../metadata/collection.ts";
import type { Records } from "../metadata/store/records.ts";
import type { Sealed } from "./seal.ts";

const KEY_SHAPE = v.object({ id: text, right: text, buckets: v.nullable(v.array(text)) });
const KEYS = collection("keys/", { value: json<Omit<SealedKey, "name" | "sealed">>(KEY_SHAPE) });
const SECRETS = collection("key-secrets/", { value: text });
const ATTACHED = collection("key-policies/", { value: text });
const DISABLED = collection("key-disabled/", { value: text });
export const POLICIES = collection("policies/", { value: text });

/** An access key as the metadata and backups store it. */
export interface SealedKey extends Omit<AccessKey, "secret"> {
  /** Random, because a name can be used again. */
  readonly id: string;
  readonly createdMs: number;
  /** The encrypted secret. */
  readonly sealed: Sealed;
}

export interface StoredKey extends SealedKey {
  /** One of its records is corrupt, so its permissions are unknown. It can only be removed. */
  readonly isCorrupt?: true;
}

/** A policy as backups have it. */
export interface SealedPolicy {
  readonly name: string;
  readonly sealed: Sealed;
}

/**
 * The records of access keys and policies. A key's main record is written once; its encrypted secrets, status and
 * attached policies have their own. So concurrent changes both take effect, and none brings back a removed key.
 */
export class IamRecords {
  private readonly records: Records;

  constructor(records: Records) {
    this.records = records;
  }

  /** Returns the access keys, sorted by name. */
  all(): StoredKey[] {
    const { records } = this;
    const disabled = new Map(records.list(DISABLED));
    return records.list(KEYS).map(([name, record]) => {
      if (record.state !== "present")
        return { name, id: "", right: "read", buckets: [], createdMs: 0, sealed: {}, isCorrupt: true };
      const key = record.value.value;
      const [attached, secrets] = [this.texts(ATTACHED, `${key.id}/`), this.texts(SECRETS, `${key.id}/`)];
      const isCorrupt =
        [...attached.values(), ...secrets.values()].includes(null) || disabled.get(key.id)?.state === "unknown";
      return {
        name,
        ...key,
        ...(attached.size > 0 && { policies: [...attached.keys()] }),
        ...(disabled.has(key.id) && { isDisabled: true }),
        ...(isCorrupt && { isCorrupt }),
        sealed: Object.fromEntries([...secrets].map(([sealId, secret]) => [sealId, secret ?? ""])),
      };
    });
  }

  async add({ name, sealed, policies = [], isDisabled, ...key }: SealedKey): Promise<void> {
    for (const policy of policies) await this.setAttached(key.id, policy, true);
    if (isDisabled) await this.setDisabled(key.id, true);
    for (const [sealId, text] of Object.entries(sealed)) await this.addSecret(key.id, sealId, text);
    await this.records.put(KEYS, name, { value: key });
  }

  addSecret(id: string, sealId: string, value: string): Promise<void> {
    return this.set(SECRETS, `${id}/${sealId}`, value);
  }

  async remove(key: SealedKey): Promise<void> {
    await this.records.deleteObserved(KEYS, key.name);
    await this.removeParts(key);
  }

  /** Deletes the secrets, attachments and status of an access key that was removed or replaced. */
  async removeParts({ id, sealed, policies = [], isDisabled }: SealedKey): Promise<void> {
    for (const sealId of Object.keys(sealed)) await this.set(SECRETS, `${id}/${sealId}`, null);
    for (const policy of policies) await this.setAttached(id, policy, false);
    if (isDisabled) await this.setDisabled(id, false);
  }

  setAttached(id: string, policy: string, isAttached: boolean): Promise<void> {
    return this.set(ATTACHED, `${id}/${policy}`, isAttached ? policy : null);
  }

  setDisabled(id: string, isDisabled: boolean): Promise<void> {
    return this.set(DISABLED, id, isDisabled ? "true" : null);
  }

  /** Returns the policy documents by name, with null for a corrupt one. */
  policies(): Map<string, string | null> {
    return this.texts(POLICIES);
  }

  setPolicy(name: string, text: string | null): Promise<void> {
    return this.set(POLICIES, name, text);
  }

  private set(kind: typeof POLICIES, key: string, value: string | null): Promise<void> {
    return value === null ? this.records.deleteObserved(kind, key) : this.records.put(kind, key, { value });
  }

  private texts(kind: typeof POLICIES, below = ""): Map<string, string | null> {
    const records = this.records.list(kind, below);
    return new Map(records.map(([key, record]) => [key, record.state === "present" ? record.value.value : null]));
  }
}
