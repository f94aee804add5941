import * as v from "valibot";
import type { AccessKey } from "../../core/access-key.ts";
import { CaskError } from "../../core/errors.ts";
import { text } from "../../core/json.ts";
import type { Random } from "../../core/random.ts";
import { type Collection, collection, isCorrupt, json, type Reading } from "../metadata/collection.ts";
import type { Records } from "../metadata/store/records.ts";
import { createRecord, type RecordServices, updateRecord } from "../metadata/update-record.ts";
import type { Sealed } from "./seal.ts";

const GENERATION_BYTES = 8;

const KEY_SHAPE = v.object({ id: text, right: text, buckets: v.nullable(v.array(text)) });
const KEYS = collection("keys/", { value: json<MainRecord>(KEY_SHAPE) });
const SECRETS = collection("key-secrets/", { value: text });
const ATTACHED = collection("key-policies/", { value: text, generation: v.optional(text) });
const DISABLED = collection("key-disabled/", { value: text });
export const POLICIES = collection("policies/", { value: text, id: v.optional(text) });

/**
 * This collection and the next outlive the access keys and policies that they name, so that the next owner of a name
 * inherits nothing that was issued before.
 */
const KEY_REVOCATIONS = collection("key-revocations/", { ms: json<number>(v.number()), rekeyedId: v.optional(text) });
const POLICY_GENERATIONS = collection("policy-generations/", { value: text });

/** An access key as the metadata and backups store it. */
export interface SealedKey extends Omit<AccessKey, "secret" | "claims"> {
  /** A random id, because a name can be used again. */
  readonly id: string;
  readonly createdMs: number;
  /** When a key of this name was last removed or got a new secret. It grows with each revocation. */
  readonly revokedMs?: number;
  /** The encrypted secret. */
  readonly sealed: Sealed;
}

type MainRecord = Omit<SealedKey, "name" | "sealed">;

/** Who changes the status of a key. Only a service account has a parent. */
type Actor = "administrator" | "parent";

interface KeyEdit {
  readonly fields?: Pick<SealedKey, "isUser" | "account" | "endsMs">;
  /** Replaces all encrypted copies of the secret. */
  readonly sealed: Sealed;
  /** The time of the edit, if it sets a new secret. */
  readonly revokedMs?: number | undefined;
}

export interface StoredKey extends SealedKey {
  /** One of the access key's records is corrupt, so its permissions are unknown. It can only be removed. */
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

/** What a cluster remembers of its removals. A name may have been used again since. */
export interface Removals {
  /** See `SealedKey.revokedMs`. The time is null if its record is corrupt. */
  readonly keys: readonly { readonly name: string; readonly ms: number | null }[];
  readonly policies: readonly string[];
}

/** The access keys and policies that some records belong to. */
interface Subjects {
  readonly keyNames: Set<string>;
  readonly keyIds: Set<string>;
  readonly policies: Set<string>;
  /** The policies with a new generation, which disables the keys that they are attached to. */
  readonly removedPolicies: Set<string>;
}

/** Each field is undefined if the name has none, and null if a record is corrupt. */
interface StoredPolicy {
  readonly text: string | null | undefined;
  /** Changes when the policy is created or removed, but not when it is edited. */
  readonly id: string | null | undefined;
}

/**
 * The records of access keys and policies. A key's status and attached policies have their own records, and its main
 * record and secrets change conditionally. So concurrent changes both take effect, and none brings back a removed key.
 */
export class IamRecords {
  private readonly services: RecordServices;
  private readonly records: Records;
  private readonly random: Pick<Random, "hex">;

  constructor(services: RecordServices, random: Pick<Random, "hex">) {
    this.random = random;
    this.services = services;
    this.records = services.metastore.records;
  }

  /** Returns the access keys, sorted by name. */
  all(): StoredKey[] {
    return this.records.list(KEYS).map(([name, record]) => this.assemble(name, record));
  }

  named(name: string): StoredKey | undefined {
    const record = this.records.get(KEYS, name);
    return record.state === "present" || isCorrupt(record) ? this.assemble(name, record) : undefined;
  }

  /** When an access key with this name was last removed or got a new secret. Null if that is not known of any. */
  revokedMsOf(name: string): number | null {
    const record = this.records.get(KEY_REVOCATIONS, name);
    return record.state === "present" ? record.value.ms : null;
  }

  removals(): Removals {
    const keys = this.records.list(KEY_REVOCATIONS).map(([name, record]) => {
      return { name, ms: record.state === "present" ? record.value.ms : null };
    });
    return { keys, policies: [...this.records.allKeys(POLICY_GENERATIONS)] };
  }

  /** Tells what must be read again after these records have changed. It mirrors `assemble` and `policy`. */
  subjectsOf(recordNames: Iterable<string>): Subjects {
    const names = [...recordNames];
    const keysIn = (...kinds: Collection<unknown>[]) =>
      kinds.flatMap(({ prefix }) =>
        names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length)),
      );
    return {
      keyNames: new Set(keysIn(KEYS, KEY_REVOCATIONS)),
      keyIds: new Set(keysIn(SECRETS, ATTACHED, DISABLED).map((key) => key.split("/", 1)[0] as string)),
      policies: new Set(keysIn(POLICIES, POLICY_GENERATIONS)),
      removedPolicies: new Set(keysIn(POLICY_GENERATIONS)),
    };
  }

  /** Joins a key's main record with its other records. */
  private assemble(name: string, record: Reading<{ value: MainRecord }>): StoredKey {
    const { records } = this;
    if (record.state !== "present")
      return { name, id: "", right: "read", buckets: [], createdMs: 0, sealed: {}, isCorrupt: true };
    const key = record.value.value;
    const attached = new Map(records.list(ATTACHED, `${key.id}/`));
    const secrets = this.texts(SECRETS, `${key.id}/`);
    const disabled = records.get(DISABLED, key.id);
    const revocation = records.get(KEY_REVOCATIONS, name);
    const revoked = revocation.state === "present" ? revocation.value : undefined;
    const parts = [...attached.values(), revocation, disabled];
    const isDamaged = [...secrets.values()].includes(null) || parts.some((part) => isCorrupt(part));
    const [removedPolicy] =
      [...attached].find(([policy, attachment]) => {
        const generation = attachment.state === "present" ? attachment.value.generation : undefined;
        return generation !== undefined && generation !== (this.generationOf(policy) ?? generation);
      }) ?? [];
    return {
      name,
      ...key,
      ...(attached.size > 0 && { policies: [...attached.keys()] }),
      ...((disabled.state === "present" || isCorrupt(disabled)) && { isDisabled: true }),
      ...(removedPolicy !== undefined && { removedPolicy, isDisabled: true }),
      ...(revoked && { revokedMs: revoked.ms }),
      ...(revoked?.rekeyedId === key.id && { createdMs: revoked.ms }),
      ...(isDamaged && { isCorrupt: true }),
      sealed: Object.fromEntries([...secrets].map(([sealId, secret]) => [sealId, secret ?? ""])),
    };
  }

  /** Resolves with false if the name is taken, also by a request that overlaps this one. Nothing is written then. */
  add({ name, sealed, policies = [], isDisabled, revokedMs, ...key }: SealedKey): Promise<boolean> {
    const { id } = key;
    return createRecord(this.services, KEYS, name, (batch) => {
      batch.put(KEYS, name, { value: key });
      if (revokedMs !== undefined && this.records.get(KEY_REVOCATIONS, name).state === "absent")
        batch.put(KEY_REVOCATIONS, name, { ms: revokedMs });
      for (const policy of policies) batch.put(ATTACHED, `${id}/${policy}`, this.attachmentOf(policy));
      if (isDisabled) batch.put(DISABLED, id, { value: "true" });
      for (const [sealId, value] of Object.entries(sealed)) batch.put(SECRETS, `${id}/${sealId}`, { value });
    });
  }

  /**
   * Changes a key and its secret. `edit` gets the latest state, and runs again after a concurrent edit. The key keeps
   * its id, so concurrent changes of its policies hold. Resolves with false if it was removed.
   */
  update({ id, name }: SealedKey, edit: (current: StoredKey) => KeyEdit): Promise<boolean> {
    return updateRecord(this.services, KEYS, name, (main, batch) => {
      if (main.value.id !== id) throw new CaskError("DONT_KNOW", `the key ${name} was replaced meanwhile: try again`);
      const current = this.assemble(name, { state: "present", value: main, timesMs: [] });
      const { fields, sealed, revokedMs } = edit(current);
      for (const sealId of Object.keys(current.sealed))
        if (!(sealId in sealed)) batch.delete(SECRETS, `${id}/${sealId}`);
      for (const [sealId, value] of Object.entries(sealed))
        if (value !== current.sealed[sealId]) batch.put(SECRETS, `${id}/${sealId}`, { value });
      if (revokedMs !== undefined)
        batch.put(KEY_REVOCATIONS, name, { ms: Math.max(revokedMs, validSinceMs(current) + 1), rekeyedId: id });
      return { value: { ...main.value, ...fields } };
    });
  }

  /** With null for the time, the key does not count as revoked, so a restore may bring it back. */
  async remove(key: StoredKey, nowMs: number | null): Promise<void> {
    const { id, name, sealed, policies = [], isDisabled } = key;
    await this.records.atomically((batch) => {
      if (nowMs !== null) batch.put(KEY_REVOCATIONS, name, { ms: Math.max(nowMs, validSinceMs(key) + 1) });
      batch.delete(KEYS, name);
    });
    for (const sealId of Object.keys(sealed)) await this.records.deleteObserved(SECRETS, `${id}/${sealId}`);
    for (const policy of policies) await this.setAttached(id, policy, false);
    if (isDisabled) await this.setDisabled(id, false);
  }

  setAttached(id: string, policy: string, isAttached: boolean): Promise<void> {
    const key = `${id}/${policy}`;
    if (!isAttached) return this.records.deleteObserved(ATTACHED, key);
    return this.records.put(ATTACHED, key, this.attachmentOf(policy));
  }

  private attachmentOf(policy: string) {
    return { value: policy, generation: this.generationOf(policy) ?? "" };
  }

  setDisabled(id: string, isDisabled: boolean, actor: Actor = "administrator"): Promise<void> {
    if (!isDisabled) return this.records.deleteObserved(DISABLED, id);
    // The parent's record yields, so that it can't replace one that an administrator writes through another node.
    const isParent = actor === "parent";
    return this.records.put(DISABLED, id, { value: isParent ? "parent" : "true" }, isParent);
  }

  /** Returns who disabled the access key, or undefined if it is enabled. */
  disabledBy(id: string): Actor | undefined {
    const record = this.records.get(DISABLED, id);
    if (record.state === "absent") return undefined;
    return record.state === "present" && record.value.value === "parent" ? "parent" : "administrator";
  }

  /** Returns the names that have a policy, or had one. */
  policyNames(): string[] {
    return [...new Set([...this.records.allKeys(POLICIES), ...this.records.allKeys(POLICY_GENERATIONS)])];
  }

  policy(name: string): StoredPolicy {
    const record = this.records.get(POLICIES, name);
    if (isCorrupt(record)) return { text: null, id: null };
    const generation = this.records.get(POLICY_GENERATIONS, name);
    if (record.state === "present") {
      const { value, id } = record.value;
      return { text: isCorrupt(generation) ? null : value, id: id ?? this.generationOf(name) };
    }
    if (isCorrupt(generation)) return { text: null, id: null };
    return { text: undefined, id: generation.state === "present" ? generation.value.value : undefined };
  }

  /** A policy name gets a new generation whenever its policy is removed. Returns null if the record is corrupt. */
  private generationOf(policy: string): string | null {
    const record = this.records.get(POLICY_GENERATIONS, policy);
    if (record.state === "present") return record.value.value;
    return record.state === "absent" ? "" : null;
  }

  /** An edit keeps the policy's id. A policy that was removed meanwhile gets a new one, so that no session revives. */
  async putPolicy(name: string, text: string): Promise<void> {
    const { records, random } = this;
    const isEdited =
      records.get(POLICIES, name).state === "present" &&
      (await updateRecord(this.services, POLICIES, name, ({ id }) => ({ value: text, id })));
    await records.atomically((batch) => {
      if (isCorrupt(records.get(POLICY_GENERATIONS, name)))
        batch.put(POLICY_GENERATIONS, name, { value: random.hex(GENERATION_BYTES) });
      if (!isEdited) batch.put(POLICIES, name, { value: text, id: random.hex(GENERATION_BYTES) });
    });
  }

  removePolicy(name: string): Promise<void> {
    return this.records.atomically((batch) => {
      batch.put(POLICY_GENERATIONS, name, { value: this.random.hex(GENERATION_BYTES) });
      batch.delete(POLICIES, name);
    });
  }

  /** Unlike a removal, this keeps the policy's generation, so its attachments stay valid for the built-in one. */
  removeOverride(name: string): Promise<void> {
    return this.records.delete(POLICIES, name);
  }

  private texts(kind: typeof SECRETS, below = ""): Map<string, string | null> {
    const records = this.records.list(kind, below);
    return new Map(records.map(([key, record]) => [key, record.state === "present" ? record.value.value : null]));
  }
}

/** Returns a value that changes whenever a stored access key or policy does. */
export function iamRevision(records: Pick<Records, "revisionOfAll">): string {
  const kinds = [KEYS, SECRETS, ATTACHED, DISABLED, POLICIES, KEY_REVOCATIONS, POLICY_GENERATIONS];
  return kinds.map((kind) => records.revisionOfAll(kind)).join(" ");
}
