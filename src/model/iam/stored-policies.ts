import { isDeepStrictEqual } from "node:util";
import { LRUCache } from "lru-cache";
import { type AccessKey, administersAll } from "../../core/access-key.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { KIB } from "../../core/limits.ts";
import { memorySizes } from "../../core/memory/budget.ts";
import { corruptRecord } from "../metadata/collection.ts";
import { type IamRecords, POLICIES, type SealedPolicy } from "./iam-records.ts";
import { denyAll, parsePolicyJson, readPolicy } from "./policy/document.ts";
import type { Statement } from "./policy/evaluate.ts";
import { withIamFieldNames } from "./policy/field-names.ts";
import { markedForMinio, unmarked } from "./policy/minio.ts";
import { claimsIn, variablesOf } from "./policy/variables.ts";
import type { KeyCheck, StoredKeys } from "./stored-keys.ts";

export const POLICIES_MAX_COUNT = 1_000;

/** The most policies that one access key or OIDC identity can have. */
export const ATTACHED_MAX_COUNT = 20;

/** The statements of a policy take about so many bytes for each character of its text. */
const COMPILED_FACTOR = 5;

/** MinIO's built-in policies. A stored policy with the same name takes precedence. */
export const BUILT_IN: ReadonlyMap<string, string> = new Map(
  Object.entries({
    readwrite: ["s3:*"],
    readonly: ["s3:GetBucketLocation", "s3:GetObject"],
    writeonly: ["s3:PutObject"],
  }).map(([name, Action]) => [
    name,
    JSON.stringify({ Version: "2012-10-17", Statement: [{ Effect: "Allow", Action, Resource: ["arn:aws:s3:::*"] }] }),
  ]),
);

type Principal = Pick<AccessKey, "name" | "account" | "claims">;

/** A placeholder principal, for checks that hold for every principal. */
const SOMEBODY: Principal = { name: "somebody" };

type AttachmentChange = "attach" | "detach" | "only";

/** Named IAM policies and their attachments to access keys. The lease of `StoredKeys` covers them too. */
export class StoredPolicies {
  private readonly keys: StoredKeys;
  private readonly compiled = new LRUCache<
    string,
    { readonly text: string; readonly statements: readonly Statement[] }
  >({
    maxSize: memorySizes().recordCacheBytes,
    sizeCalculation: ({ text }, id) => KIB + id.length + COMPILED_FACTOR * text.length,
  });

  constructor(keys: StoredKeys) {
    this.keys = keys;
  }

  /** Whether the policy exists, as far as this node knows. Check `StoredKeys.isCertain` first. */
  has(name: string): boolean {
    return this.textOf(name) !== undefined;
  }

  /**
   * A missing policy denies everything. It may have had a Deny, so leaving it out could let the key's other policies
   * allow more.
   */
  statementsOf(name: string, principal = SOMEBODY): readonly Statement[] {
    const text = this.textOf(name);
    if (text === undefined) return [denyAll(`the missing policy ${name}`)];
    if (text === null) return [unknownPolicy(POLICIES.prefix + name)];
    const id = text.includes("${")
      ? JSON.stringify([name, principal.account?.parent ?? principal.name, principal.claims])
      : name;
    const known = this.compiled.get(id);
    const statements = known?.text === text ? known.statements : compile(name, text, principal);
    this.compiled.set(id, { text, statements }); // the same string is compared faster than an equal one
    return statements;
  }

  /** The JWT claims that a policy refers to. */
  claimsOf(name: string): string[] {
    return claimsIn(this.textOf(name) ?? "");
  }

  /** Returns the policy documents by name. Rejects with DONT_KNOW. */
  async list(): Promise<Map<string, string>> {
    await this.keys.catchUp();
    return new Map([...BUILT_IN, ...this.intactTexts()]);
  }

  /**
   * Adds or replaces a policy. Resolves when no node authorises by the old one. `check` gets the present text, or null,
   * while this node changes no other key or policy. It may throw to refuse the change.
   */
  async put(name: string, text: string, check?: (present: string | null) => void): Promise<void> {
    checkPolicy(name, text);
    await this.keys.change((rows) => {
      check?.(this.textOf(name) ?? null);
      return this.write(rows, name, text);
    });
  }

  private async write(rows: IamRecords, name: string, text: string): Promise<void> {
    const { policyTexts: stored } = this.keys;
    if (!stored.has(name) && stored.size >= POLICIES_MAX_COUNT)
      throw new CaskError("BAD_REQUEST", `the limit of ${POLICIES_MAX_COUNT} policies is reached: remove one`);
    if (stored.get(name) !== text) await rows.putPolicy(name, text);
  }

  /** Removes a policy. Returns false if it did not exist. For `check`, see `put`. */
  remove(name: string, check?: (present: string | null) => void): Promise<boolean> {
    return this.keys.change(async (rows) => {
      if (!this.has(name)) return false;
      check?.(this.textOf(name) ?? null);
      if (!this.keys.policyTexts.has(name)) throw new CaskError("BAD_REQUEST", `the policy ${name} is built in`);
      const user = this.keys.localKeys().find(({ policies }) => policies?.includes(name));
      if (user)
        throw new CaskError("PRECONDITION_FAILED", `the policy ${name} is attached to ${user.name}: detach it first`);
      await rows.removePolicy(name);
      return true;
    });
  }

  /**
   * Like `remove`, but a policy that overrides a built-in one may stay attached. Its keys then have the built-in one.
   */
  async removeOrRevert(name: string): Promise<void> {
    if (BUILT_IN.has(name)) await this.keys.change((rows) => rows.removeOverride(name));
    else await this.remove(name);
  }

  /**
   * Attaches or detaches policies. `only` attaches them and detaches all others.
   *
   * Each attachment is a record of its own, so requests are authorised between two of these writes, and a crash can end
   * the change there. A policy that allows much is often limited by another one with a Deny. So policies with a Deny
   * are attached first and detached last, and nothing is detached before everything is attached. A policy that only
   * allows is then never in effect without those that limit it. Policies that each have a Deny are in no particular
   * order among themselves.
   *
   * `check` runs while this node changes no other key or policy.
   */
  attach(key: string, names: readonly string[], how: AttachmentChange, check?: KeyCheck): Promise<void> {
    return this.keys.restrict(key, async (rows, row) => {
      check?.(row);
      const former = row.policies ?? [];
      const added = how === "detach" ? [] : names.filter((name) => !former.includes(name));
      const removed = former.filter((name) => isDetached(name, names, how));
      this.checkAttachable(row, added, former.length - removed.length);

      const hasDeny = (name: string) => this.statementsOf(name).some((statement) => statement.denies);
      const withDeny = (policies: readonly string[]) => policies.filter(hasDeny);
      const withoutDeny = (policies: readonly string[]) => policies.filter((name) => !hasDeny(name));
      for (const name of [...withDeny(added), ...withoutDeny(added)]) await rows.setAttached(row.id, name, true);
      for (const name of [...withoutDeny(removed), ...withDeny(removed)]) await rows.setAttached(row.id, name, false);
    });
  }

  /** Throws BAD_REQUEST unless these policies can be attached to the access key. */
  checkAttachable(key: Parameters<typeof administersAll>[0], names: readonly string[], keptCount = 0): void {
    if (key.account)
      throw new CaskError("BAD_REQUEST", `${key.name} is a service account, and has the policies of its parent`);
    const unknown = names.find((name) => !this.has(name));
    if (unknown !== undefined) throw new NoSuchPolicy(unknown);
    if (names.length + keptCount > ATTACHED_MAX_COUNT)
      throw new CaskError("BAD_REQUEST", `a key has at most ${ATTACHED_MAX_COUNT} policies`);
    if (names.length > 0 && key.only)
      throw new CaskError("BAD_REQUEST", `${key.name} is for ${key.only} only: add a second key for the policies`);
    if (names.length > 0 && administersAll(key))
      throw new CaskError("BAD_REQUEST", `${key.name} administers the cluster, so no policy can limit it`);
  }

  /** Returns the policies encrypted for a backup, so that write access to the backup can't change them. */
  sealed(): SealedPolicy[] {
    return this.intactTexts().map(([name, text]) => ({
      name,
      sealed: this.keys.seals.encrypt(text, contextOfPolicy(name)),
    }));
  }

  /** Returns the text of a policy from a backup. Throws BAD_REQUEST if no secret decrypts it. */
  open({ name, sealed }: SealedPolicy): string {
    const text = this.keys.seals.decrypt(sealed, contextOfPolicy(name));
    if (text === null)
      throw new CaskError(
        "BAD_REQUEST",
        "the policy is encrypted with another cluster secret: set that as CASK_CLUSTER_SECRET_OLD, or start `cask server` with the root credentials and master keys that it had at the backup",
      );
    return text;
  }

  /** Rejects with PRECONDITION_FAILED if another policy has this name. */
  async restore(saved: SealedPolicy): Promise<void> {
    const { name } = saved;
    const text = this.open(saved);
    // The check and the write are one change. Otherwise the older policy would replace one that this node stores in
    // between. A policy that another node stores at the same moment can still lose, like any change that overlaps a
    // restore.
    await this.keys.change(async (rows) => {
      const present = this.keys.policyTexts.get(name) ?? text;
      if (!isDeepStrictEqual(unmarked(present), unmarked(text)))
        throw new CaskError("PRECONDITION_FAILED", `a different policy ${name} already exists`);
      checkPolicy(name, present);
      await this.write(rows, name, present);
    });
  }

  private intactTexts(): [name: string, text: string][] {
    const sorted = [...this.keys.policyTexts].sort(([a], [b]) => (a < b ? -1 : 1));
    return sorted.map(([name, text]) => {
      if (text === null) throw corruptRecord(POLICIES.prefix + name);
      return [name, text];
    });
  }

  /**
   * Returns a policy's text, or null if the stored policy is corrupt. The built-in one of its name may allow more, so
   * it is no substitute.
   */
  private textOf(name: string): string | null | undefined {
    const stored = this.keys.policyTexts.get(name);
    return stored === undefined ? BUILT_IN.get(name) : stored;
  }
}

function isDetached(attached: string, named: readonly string[], how: AttachmentChange): boolean {
  switch (how) {
    case "attach":
      return false;
    case "detach":
      return named.includes(attached);
    case "only":
      return !named.includes(attached);
  }
}

/** Stands in for a corrupt policy, which may have denied anything. Requests that it refuses get 503. */
export function unknownPolicy(record: string): Statement {
  return { ...denyAll(`the damaged record ${record}`), isUnknown: true };
}

/** The associated data with which a backup encrypts a policy. */
export function contextOfPolicy(name: string): string {
  return `policy ${name}`;
}

export class NoSuchPolicy extends CaskError {
  constructor(name: string) {
    super("BAD_REQUEST", `there is no policy ${name.slice(0, 128)}`);
  }
}

export function checkPolicy(name: string, text: string): void {
  if (!/^\w[\w+=.@:-]{0,127}$/.test(name))
    throw new CaskError("BAD_REQUEST", "name: expected up to 128 letters, digits or the characters _+=.@:-");
  readPolicy(text, name, { variables: variablesOf(SOMEBODY) });
}

/** Returns what is stored for a policy that arrives through MinIO's admin API. Throws BAD_REQUEST. */
export function fromMinio(sent: string): string {
  const text = JSON.stringify(withIamFieldNames(parsePolicyJson(sent)));
  readPolicy(text, "the policy", { variables: variablesOf(SOMEBODY), isForMinio: true });
  return markedForMinio(text);
}

/** A policy that can't be read denies everything. */
export function compile(name: string, text: string, principal: Principal): readonly Statement[] {
  try {
    return readPolicy(text, `the policy ${name}`, { variables: variablesOf(principal) });
  } catch (error) {
    return [denyAll(`the policy ${name}, which can't be read (${messageOf(error)})`)];
  }
}
