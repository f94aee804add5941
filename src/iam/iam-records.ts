import * as v from "valibot";
import type { AccessKey } from "../core/access-key.ts";
import { text } from "../core/json.ts";
import type { Random } from "../core/random.ts";
import { collection, isCorrupt, json } from "../metadata/collection.ts";
import type { Records } from "../metadata/store/records.ts";
import type { Sealed } from "./seal.ts";

const GENERATION_BYTES = 8;

const KEY_SHAPE = v.object({ id: text, right: text, buckets: v.nullable(v.array(text)) });
const KEYS = collection("keys/", { value: json<Omit<SealedKey, "name" | "sealed">>(KEY_SHAPE) });
const SECRETS = collection("key-secrets/", { value: text });
const ATTACHED = collection("key-policies/", { value: text, generation: v.optional(text) });
const DISABLED = collection("key-disabled/", { value: text });
export const POLICIES = collection("policies/", { value: text, id: v.optional(text) });

/** These two outlive what they name, so that the next owner of a name inherits nothing that was issued before. */
const KEY_REVOCATIONS = collection("key-revocations/", { ms: json<number>(v.number()), rekeyedId: v.optional(text) });
const POLICY_GENERATIONS = collection("policy-generations/", { value: text });

/** An access key as the metadata and backups store it. */
export interface SealedKey extends Omit<AccessKey, "secret" | "claims"> {
  /** Random, because a name can be used again. */
  readonly id: string;
  readonly createdMs: number;
  /** When a key of this name was last removed or got a new secret. It grows with each revocation. */
  readonly revokedMs?: number;
  /** The encrypted secret. */
  readonly sealed: Sealed;
}

export type KeyChanges = Pick<SealedKey, "isUser" | "account" | "endsMs">;

export interface StoredKey extends SealedKey {
  /** One of its records is corrupt, so its permissions are unknown. It can only be removed. */
  readonly isCorrupt?: true;
  /** A policy that was removed while another node attached it. The key is disabled until it is detached. */
  readonly removedPolicy?: string;
}

/** Distinguishes a key from the earlier and later ones of its name. Unlike the id, it survives a backup and restore. */
export function validSinceMs({ createdMs, revokedMs = 0 }: StoredKey): number {
  return Math.max(createdMs, revokedMs);
}

/** A policy as backups have it. */
export interface SealedPolicy {
  readonly name: string;
  readonly sealed: Sealed;
}

/**
 * The records of access keys and policies. A key's main record rarely changes; its encrypted secrets, status and
 * attached policies have their own. So concurrent changes both take effect, and none brings back a removed key.
 */
export class IamRecords {
  private readonly records: Records;
  private readonly random: Pick<Random, "hex">;

  constructor(records: Records, random: Pick<Random, "hex">) {
    this.random = random;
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
      const [attached, secrets] = [new Map(records.list(ATTACHED, `${key.id}/`)), this.texts(SECRETS, `${key.id}/`)];
      const revocation = records.get(KEY_REVOCATIONS, name);
      const revoked = revocation.state === "present" ? revocation.value : undefined;
      const parts = [...attached.values(), revocation, disabled.get(key.id)];
      const isDamaged = [...secrets.values()].includes(null) || parts.some((part) => part && isCorrupt(part));
      const [removedPolicy] =
        [...attached].find(([policy, attachment]) => {
          const generation = attachment.state === "present" ? attachment.value.generation : undefined;
          return generation !== undefined && generation !== (this.generationOf(policy) ?? generation);
        }) ?? [];
      return {
        name,
        ...key,
        ...(attached.size > 0 && { policies: [...attached.keys()] }),
        ...(disabled.has(key.id) && { isDisabled: true }),
        ...(removedPolicy !== undefined && { removedPolicy, isDisabled: true }),
        ...(revoked && { revokedMs: revoked.ms }),
        ...(revoked?.rekeyedId === key.id && { createdMs: revoked.ms }),
        ...(isDamaged && { isCorrupt: true }),
        sealed: Object.fromEntries([...secrets].map(([sealId, secret]) => [sealId, secret ?? ""])),
      };
    });
  }

  async add({ name, sealed, policies = [], isDisabled, revokedMs, ...key }: SealedKey): Promise<void> {
    if (revokedMs !== undefined && this.records.get(KEY_REVOCATIONS, name).state === "absent")
      await this.records.put(KEY_REVOCATIONS, name, { ms: revokedMs });
    for (const policy of policies) await this.setAttached(key.id, policy, true);
    if (isDisabled) await this.setDisabled(key.id, true);
    for (const [sealId, text] of Object.entries(sealed)) await this.addSecret(key.id, sealId, text);
    await this.records.put(KEYS, name, { value: key });
  }

  addSecret(id: string, sealId: string, value: string): Promise<void> {
    return this.set(SECRETS, `${id}/${sealId}`, value);
  }

  /**
   * Changes a key and its secret. It keeps its id, so concurrent changes of its policies hold. `revokedMs`: the time, if
   * the secret is a new one.
   */
  update(former: StoredKey, changes: KeyChanges, sealed: Sealed, revokedMs?: number): Promise<void> {
    const { id, name } = former;
    return this.records.atomically((batch) => {
      const main = this.records.get(KEYS, name);
      if (main.state === "present" && Object.keys(changes).length > 0)
        batch.put(KEYS, name, { value: { ...main.value.value, ...changes } });
      for (const sealId of Object.keys(former.sealed))
        if (!(sealId in sealed)) batch.delete(SECRETS, `${id}/${sealId}`);
      for (const [sealId, value] of Object.entries(sealed)) batch.put(SECRETS, `${id}/${sealId}`, { value });
      if (revokedMs !== undefined)
        batch.put(KEY_REVOCATIONS, name, { ms: Math.max(revokedMs, validSinceMs(former) + 1), rekeyedId: id });
    });
  }

  async remove(key: StoredKey, nowMs: number): Promise<void> {
    const { id, name, sealed, policies = [], isDisabled } = key;
    await this.records.atomically((batch) => {
      batch.put(KEY_REVOCATIONS, name, { ms: Math.max(nowMs, validSinceMs(key) + 1) });
      batch.delete(KEYS, name);
    });
    for (const sealId of Object.keys(sealed)) await this.set(SECRETS, `${id}/${sealId}`, null);
    for (const policy of policies) await this.setAttached(id, policy, false);
    if (isDisabled) await this.setDisabled(id, false);
  }

  setAttached(id: string, policy: string, isAttached: boolean): Promise<void> {
    const key = `${id}/${policy}`;
    if (!isAttached) return this.records.deleteObserved(ATTACHED, key);
    return this.records.put(ATTACHED, key, { value: policy, generation: this.generationOf(policy) ?? "" });
  }

  setDisabled(id: string, isDisabled: boolean): Promise<void> {
    return this.set(DISABLED, id, isDisabled ? "true" : null);
  }

  /** Returns the policy documents by name, with null for a corrupt one. */
  policies(): Map<string, string | null> {
    const unknown = [...this.texts(POLICY_GENERATIONS)].filter(([, generation]) => generation === null);
    return new Map([...this.texts(POLICIES), ...unknown]);
  }

  /** Returns a value for each name that changes when its policy is created or removed, but not edited. Null: corrupt. */
  policyIds(): Map<string, string | null> {
    const ids = this.texts(POLICY_GENERATIONS);
    for (const [name, record] of this.records.list(POLICIES)) {
      ids.set(name, record.state === "present" ? (record.value.id ?? this.generationOf(name)) : null);
    }
    return ids;
  }

  /** A policy name gets a new generation whenever its policy is removed. Null: corrupt. */
  private generationOf(policy: string): string | null {
    const record = this.records.get(POLICY_GENERATIONS, policy);
    return record.state === "present" ? record.value.value : record.state === "absent" ? "" : null;
  }

  /** A null text removes the policy. */
  setPolicy(name: string, text: string | null): Promise<void> {
    const former = this.records.get(POLICIES, name);
    const id = former.state === "present" ? former.value.id : this.random.hex(GENERATION_BYTES);
    return this.records.atomically((batch) => {
      if (text === null || isCorrupt(this.records.get(POLICY_GENERATIONS, name)))
        batch.put(POLICY_GENERATIONS, name, { value: this.random.hex(GENERATION_BYTES) });
      if (text === null) batch.delete(POLICIES, name);
      else batch.put(POLICIES, name, { value: text, id });
    });
  }

  private set(kind: typeof SECRETS, key: string, value: string | null): Promise<void> {
    return value === null ? this.records.deleteObserved(kind, key) : this.records.put(kind, key, { value });
  }

  private texts(kind: typeof SECRETS, below = ""): Map<string, string | null> {
    const records = this.records.list(kind, below);
    return new Map(records.map(([key, record]) => [key, record.state === "present" ? record.value.value : null]));
  }
}
