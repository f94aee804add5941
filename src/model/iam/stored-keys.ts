import { type AccessKey, administersAll, type ServiceAccount } from "../../core/access-key.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import { type MetadataServices, NO_CHANGE } from "../metadata/replication/replicator.ts";
import { parentOf } from "./account-parents.ts";
import { IamCopy } from "./iam-copy.ts";
import { IamRecords, iamRevision, type Removals, type SealedKey, type StoredKey, validSinceMs } from "./iam-records.ts";
import { KeyIndex } from "./key-index.ts";
import {
  checkKey,
  checkSecret,
  contextInBackup,
  contextOf,
  hasState,
  type NewKey,
  withoutSecret,
} from "./key-validation.ts";
import { PeerSeals } from "./peer-seals.ts";
import { Seals } from "./seal.ts";

const SECRET_BYTES = 20;
const ID_BYTES = 8;
export const KEYS_MAX_COUNT = 1_000;
const RENEW_RETRY_MS = 250;

/** All changes share one mutex, because each checks the records of other access keys and policies. */
const ALL = "";

/**
 * How long a node trusts its stored access keys after it has asked enough peers.
 *
 * The lease keeps a partitioned node from accepting a removed key. A removal must reach a majority and the write
 * quorum, and every renewal reaches one of those nodes. A removal that misses any node waits until that node's lease
 * has run out.
 */
export const LEASE_MS = 10_000;

/** The form of the secrets that cask makes. */
export const STORED_SECRET = /^[0-9a-f]{40}$/;

export interface KeySettings {
  /** The access keys of CASK_ACCESS_KEYS. */
  readonly configured: readonly AccessKey[];
  /** The cluster secret and, during a rotation, the other one. */
  readonly secrets: readonly string[];
}

export interface StoredKeysOptions extends MetadataServices, KeySettings {
  /** Earlier cluster secrets, which only decrypt. See `Seals`. */
  readonly formerSecrets?: readonly string[] | undefined;
  /** Called when an access key has stopped working. */
  readonly onKeyRevoked: () => void;
}

export interface ListedKey extends NewKey {
  /** The creation time, or null for a key of CASK_ACCESS_KEYS. */
  readonly createdMs: number | null;
  /** Why the access key does not work, or will stop working. */
  readonly problem: string | null;
}

/** Gets the present state of an access key just before a change, and may throw to refuse that. */
export type KeyCheck = (present: StoredKey) => void;

interface KeyChanges extends Pick<NewKey, "isUser" | "endsMs"> {
  readonly account?: Pick<ServiceAccount, "policy" | "label" | "description">;
}

interface Addition {
  readonly createdMs: number;
  readonly needsPermissions: boolean;
  /** Whether a failure must leave no revocation, which would keep the key from a repeated restore. */
  readonly isRepeatable?: boolean;
  readonly check?: (() => void) | undefined;
}

/** Access keys that operators add and remove while the cluster runs. They are replicated with the metadata. */
export class StoredKeys {
  /** The seals are replaced when the cluster secrets change. */
  seals: Seals;
  private readonly options: StoredKeysOptions;
  private readonly rows: IamRecords;
  private readonly copy: IamCopy;
  private readonly known: KeyIndex;
  /** `MetadataStore.recordChanges` when `copy` and `known` were last brought up to date, or -1. */
  private asOf = -1;
  /** The results of decryption with the present seals. An entry lives as long as its row. */
  private opened = new WeakMap<StoredKey, AccessKey | null>();
  private readonly peerSeals: PeerSeals;
  private readonly mutex = new KeyedMutex();
  private configured: readonly AccessKey[] = [];
  private secrets: readonly string[] = [];

  constructor(options: StoredKeysOptions) {
    this.options = options;
    this.rows = new IamRecords(options, options.random);
    this.copy = new IamCopy(this.rows);
    this.known = new KeyIndex({
      rows: this.copy.keys,
      configuredKey: (name) => this.configuredKey(name),
      open: (row) => this.open(row),
      hasExpired: (row) => this.isOver(endOf(row)),
    });
    this.peerSeals = new PeerSeals(options);
    this.seals = new Seals([], options.random);
    this.renew(options);
  }

  renew({ configured, secrets }: KeySettings): void {
    this.configured = configured;
    this.secrets = secrets;
    this.seals = new Seals(secrets, this.options.random, this.options.formerSecrets);
    this.opened = new WeakMap();
    this.asOf = -1;
  }

  /** What must be set before keys can be added, or null. */
  get missingSetting(): string | null {
    // Without a configured key, a node that lost its metadata would be open to everybody.
    if (!this.configured.some(administersAll)) return "a key with the right admin in CASK_ACCESS_KEYS";
    return this.secrets.length === 0 ? "CASK_CLUSTER_SECRET" : null;
  }

  get hasAny(): boolean {
    this.refresh();
    return this.copy.keys.size > 0;
  }

  /** The stored access keys that this node accepts. */
  get usable(): AccessKey[] {
    return this.isCertain ? [...this.known.byName.values()] : [];
  }

  /** The stored policies by name, as far as this node knows. A corrupt one is null. */
  get policyTexts(): ReadonlyMap<string, string | null> {
    this.refresh();
    return this.copy.policies;
  }

  private get needsLease(): boolean {
    return this.hasAny || this.copy.policies.size > 0;
  }

  /** False while this node may have missed a change. No stored access key is accepted then. */
  get isCertain(): boolean {
    const { replicator } = this.options;
    if (!this.needsLease && this.missingSetting !== null) return true;
    if (!this.refresh()) return false;
    // Without keys, the lease is not renewed. Others announce the first one, and a node that returns fetches it.
    return (
      replicator.hasPulledIamWithin(LEASE_MS) ||
      (!this.needsLease && replicator.provides("localSettings") && replicator.areMostLive)
    );
  }

  /** Must resolve before this node confirms new keys, so that they work at once. */
  async renewIfEnded(): Promise<void> {
    if (this.needsLease && !this.isCertain) await this.renewLease();
  }

  /** For peers. Undefined without stored access keys, because an id takes long to derive. */
  get sealIds(): string[] | undefined {
    return this.hasAny ? this.seals.ids : undefined;
  }

  /** Throws as `assertReadable` does. */
  named(name: string): AccessKey | null {
    const key = this.isCertain ? this.known.byName.get(name) : undefined;
    if (key) return key;
    this.assertReadable(name);
    return null;
  }

  /**
   * Like `assertIntact`, but also throws for an access key that only another node may be able to open (see
   * `PeerSeals`).
   */
  assertReadable(name?: string): void {
    this.assertIntact(name);
    const parent = name === undefined ? undefined : this.known.valid.get(name)?.account?.parent;
    const concerned = [...this.known.unopened.values()].filter(
      (row) => name === undefined || [name, parent].includes(row.name),
    );
    if (concerned.some(({ sealed }) => this.peerSeals.mayOpen(sealed)))
      throw new CaskError("DONT_KNOW", NOT_OPENED_YET);
  }

  /** Throws DONT_KNOW if the access key with this name is corrupt. Without a name, throws if any is. */
  assertIntact(name?: string): void {
    this.refresh();
    const { corrupt } = this.known;
    if (name === undefined ? corrupt.size > 0 : corrupt.has(name)) throw new CaskError("DONT_KNOW", CORRUPT_KEY);
  }

  /** Identifies an access key that `named` has found. It changes if the key is added again or gets a new secret. */
  idOf(name: string): string | undefined {
    const row = this.known.valid.get(name);
    return row && `${row.id}${row.revokedMs ?? ""}`;
  }

  /** When an earlier access key of this name was removed, or 0. A new secret needs no such time: it ends by itself. */
  removedMs(name: string): number {
    const { revokedMs = 0, createdMs } = this.known.valid.get(name) ?? {};
    return revokedMs === createdMs ? 0 : revokedMs;
  }

  /** See `IamRecords.policy`. Empty for a built-in policy, and for one that an older release has stored. */
  policyIdOf(policy: string): string {
    const id = this.refresh() ? this.copy.policyIds.get(policy) : null;
    if (id === null) throw damagedPolicy();
    return id ?? "";
  }

  /**
   * The HMAC keys of an access key's login cookies and share links: the first signs, and all verify.
   *
   * Users may share a secret, so they sign with one that is bound to their name. So does any key whose name has had
   * another secret, so that revoked cookies stay revoked. Other keys sign with the bare secret.
   */
  signingKeysOf({ name, secret, isUser }: AccessKey): readonly [string, ...string[]] {
    const row = this.known.valid.get(name);
    if (!row) return [secret];
    const bound = JSON.stringify([name, validSinceMs(row), secret]);
    return isUser || row.revokedMs !== undefined ? [bound] : [secret, bound];
  }

  /** Finds an access key by its secret. Without a name, the secret is a bearer token. */
  withSecret(secret: string, name?: string): AccessKey | null {
    const isMeant = (key: AccessKey) => (name === undefined ? !key.isUser : key.name === name);
    if (!this.hasAny || !this.isCertain) return null;
    return this.known.withSecret(secret).find(isMeant) ?? null;
  }

  /** Whether the secret was valid when the keys were last read. That may be stale, so never authenticate with it. */
  hadSecret(secret: string): boolean {
    return this.known.withSecret(secret).length > 0;
  }

  /** Renews the lease, and encrypts secrets for a new cluster secret. */
  async step(): Promise<StepResult> {
    if (!this.needsLease) return "idle";
    if (!(await this.renewLease())) return { afterMs: RENEW_RETRY_MS };
    await this.sealAll().catch((error: unknown) => {
      // The worker must not back off, or the lease would end.
      const text = `could not encrypt the access keys for both cluster secrets, keep both: ${messageOf(error)}`;
      this.options.log.warn({ err: error }, text);
    });
    if (this.known.unopened.size > 0) await this.peerSeals.ask();
    return "idle";
  }

  /** Lists the stored access keys and those of CASK_ACCESS_KEYS. Rejects with DONT_KNOW. */
  async list(): Promise<ListedKey[]> {
    await this.catchUp();
    this.refresh();
    const stored = this.rows.all().map((row) => {
      return { ...withoutSecret(row), createdMs: row.createdMs, problem: this.problemOf(row) };
    });
    return [...this.configured.map(({ secret: _, ...key }) => ({ ...key, createdMs: null, problem: null })), ...stored];
  }

  /** Whether a key would stop working without CASK_CLUSTER_SECRET_OLD. Null if that is not set. */
  needsOldSecret(): boolean | null {
    const [own, old] = this.seals.all;
    if (!own || !old) return null;
    return this.rows.all().some(({ sealed }) => old.id in sealed && !(own.id in sealed));
  }

  /** Returns the access keys with their secrets encrypted for a backup. Service accounts follow their parents. */
  sealed(): SealedKey[] {
    const rows = this.rows
      .all()
      .map(intact)
      .sort((a, b) => Number(Boolean(a.account)) - Number(Boolean(b.account)));
    return rows.flatMap(({ removedPolicy: _removed, ...row }) => {
      const parent = parentOf(row, rows);
      if (row.account?.parentId && !parent) return [];
      // A restore gives the parent a new id.
      const saved =
        parent && row.account ? { ...row, account: { ...row.account, parentId: `${parent.createdMs}` } } : row;
      const isSealedForBackup = this.seals.decrypt(row.sealed, contextInBackup(saved)) !== null;
      if (isSealedForBackup) return row;
      const key = this.open(row);
      return key ? { ...saved, sealed: this.seals.encrypt(key.secret, contextInBackup(saved)) } : row;
    });
  }

  /** A value that changes whenever a stored access key or policy does. */
  get revision(): string {
    return iamRevision(this.options.metastore.records);
  }

  /**
   * Makes a key, by default with a random secret. Rejects with PRECONDITION_FAILED if the name is in use. `check` runs
   * on current records, while this node changes no other key or policy, and may throw to refuse the key.
   */
  async add(key: NewKey, secret?: string, check?: () => void): Promise<AccessKey> {
    const { metastore } = this.options;
    const made = { ...key, secret: secret ?? this.newSecret() };
    const needsPermissions = !key.policies && !key.isUser;
    await this.store(made, { createdMs: metastore.clock.wallMs(), needsPermissions, check });
    return made;
  }

  newSecret(): string {
    return this.options.random.hex(SECRET_BYTES);
  }

  /** See `IamRecords.revokedMsOf`. Unlike `removedMs`, it also answers for a name that is free. */
  revokedMsOf(name: string): number | null {
    return this.rows.revokedMsOf(name);
  }

  /** Includes all acknowledged removals. Rejects with DONT_KNOW. */
  async removals(): Promise<Removals> {
    await this.catchUp();
    return this.rows.removals();
  }

  /** Rejects as `add` would for this name. */
  async assertNameIsFree(name: string): Promise<void> {
    if (this.isConfigured(name) || (await this.currentNamed(name))) throw nameTaken(name);
  }

  /**
   * Like `add`, for a key from a backup. `replaces` removes the stored key of that name, once the saved one is
   * decrypted.
   */
  async restore(row: SealedKey, { replaces = false } = {}): Promise<void> {
    const secret = this.secretOfSaved(row);
    const fields = withoutSecret(await this.withPresentParent(row));
    const key = { ...fields, secret, ...(row.revokedMs && { revokedMs: row.revokedMs }) };
    if (replaces && (await this.currentNamed(row.name))) await this.remove(row.name);
    return this.store(key, { createdMs: row.createdMs, needsPermissions: false, isRepeatable: true });
  }

  /** Decrypts the secret of a key from a backup. Throws BAD_REQUEST if no cluster secret does. */
  secretOfSaved(row: SealedKey): string {
    const secret = this.seals.decrypt(row.sealed, contextInBackup(row));
    if (secret === null) {
      const otherwise = "start `cask server` with the root credentials and master keys that it had at the backup";
      throw new CaskError("BAD_REQUEST", `${OTHER_SECRET}, or ${otherwise}`);
    }
    return secret;
  }

  /**
   * A backup identifies the parent of a service account by its creation time. This replaces that with its present id.
   */
  private async withPresentParent(saved: SealedKey): Promise<SealedKey> {
    const { account } = saved;
    if (!account?.parentId) return saved;
    const parent = await this.currentNamed(account.parent);
    if (parent && `${parent.createdMs}` === account.parentId)
      return { ...saved, account: { ...account, parentId: parent.id } };
    throw new CaskError(
      "BAD_REQUEST",
      `this service account belongs to the user ${account.parent} of the backup, which the cluster does not have. ` +
        "If another user has that name, restore with --rollback-access, which replaces it",
    );
  }

  /**
   * Resolves when no node accepts the key, also none that is cut off. Returns false if there was none. `check` gets the
   * very row that is then removed.
   */
  async remove(name: string, check?: KeyCheck): Promise<boolean> {
    const { view, clock } = this.options;
    const isCurrent = await this.renewLease();
    const row = this.rows.named(name);
    if (row) {
      check?.(row);
      // The key may be stolen, so it is removed here even if too few nodes respond.
      await this.rows.remove(row, this.options.metastore.clock.wallMs());
    } else if (this.isConfigured(name)) {
      throw new CaskError("BAD_REQUEST", `${name} is in CASK_ACCESS_KEYS: remove it there, on all nodes`);
    }
    for (const child of this.localKeys().filter(({ account }) => account?.parent === name))
      await this.rows.remove(child, clock.wallMs());
    const copies = await this.acknowledged("Other nodes may still accept the key: repeat this when they are back");
    if (!isCurrent) throw uncertainKeys();
    if (copies < view().nodes.length) await clock.sleep(LEASE_MS);
    return row !== undefined;
  }

  /** For `mc admin user add`. An existing user keeps its permissions and policies. A new secret ends its sessions. */
  putUser(name: string, secret: string, isDisabled: boolean): Promise<void> {
    return this.addOrChangeUser(name, secret, isDisabled).catch((error: unknown) => {
      const wasAddedMeanwhile = hasCode(error, "PRECONDITION_FAILED") && !this.isConfigured(name);
      if (!wasAddedMeanwhile) throw error;
      return this.addOrChangeUser(name, secret, isDisabled);
    });
  }

  private addOrChangeUser(name: string, secret: string, isDisabled: boolean): Promise<void> {
    return this.change(async (rows) => {
      const former = rows.named(name);
      if (former?.account) throw new CaskError("BAD_REQUEST", `${name} is a service account: choose another name`);

      const keepsSecret = former !== undefined && this.open(intact(former))?.secret === secret;
      if (keepsSecret && !this.isConfigured(name)) {
        if (isDisabled !== Boolean(former.isDisabled)) await rows.setDisabled(former.id, isDisabled);
        return;
      }

      const base: NewKey = former ?? { name, right: "read", buckets: [] };
      const key = withoutSecret({ ...base, isUser: true, isDisabled: isDisabled || undefined });
      checkKey(key, false);
      checkSecret(secret, key);
      const nowMs = this.options.metastore.clock.wallMs();
      if (!former || this.isConfigured(name)) {
        await this.addRow({ ...key, secret }, nowMs, this.localKeys()); // refuses the name of a configured key
        return;
      }

      // Disable first and enable last, so that no step in between accepts a secret that should not work.
      if (isDisabled) await rows.setDisabled(former.id, true);
      await this.update(former, former.isUser ? {} : { isUser: true }, secret);
      if (former.isDisabled && !isDisabled) await rows.setDisabled(former.id, false);
    });
  }

  /** Changes an access key, and optionally its secret. Call it within `change`. */
  async update(former: StoredKey, { account, ...changes }: KeyChanges, newSecret?: string): Promise<void> {
    const exists = await this.rows.update(former, (current) => {
      const fields = { ...changes, ...(current.account && { account: { ...current.account, ...account } }) };
      const key = withoutSecret({ ...intact(current), ...fields });
      const secret = newSecret ?? this.open(current)?.secret;
      if (secret === undefined) throw new CaskError("BAD_REQUEST", OTHER_SECRET);
      checkSecret(secret, key);
      this.checkUnused({ ...key, secret }, []);
      const revokedMs = newSecret === undefined ? undefined : this.options.metastore.clock.wallMs();
      return { fields, sealed: this.seals.encrypt(secret, contextOf(key)), revokedMs };
    });
    // The right answer depends on the request: one that adds a user would now create it, and an edit would find none.
    if (!exists) throw new CaskError("DONT_KNOW", `the key ${former.name} was removed meanwhile: try again`);
  }

  /** `check` runs while this node changes no other key or policy. */
  setDisabled(name: string, isDisabled: boolean, check?: KeyCheck): Promise<void> {
    return this.restrict(name, (rows, key) => {
      check?.(key);
      return rows.setDisabled(key.id, isDisabled);
    });
  }

  /** Like `change`, for the status or the policies of a key. */
  restrict(name: string, write: (rows: IamRecords, key: SealedKey) => Promise<void>): Promise<void> {
    return this.change(async (rows) => {
      if (this.isConfigured(name))
        throw new CaskError("BAD_REQUEST", `${name} is in CASK_ACCESS_KEYS: change it there`);
      const key = rows.named(name);
      if (!key) throw new NoSuchAccessKey(name);
      await write(rows, intact(key));
    });
  }

  /** Runs `write` on up-to-date records. Resolves when no node, even a partitioned one, authorises by the old ones. */
  async change<T>(write: (rows: IamRecords) => Promise<T>): Promise<T> {
    const { view, clock } = this.options;
    this.checkSettings();
    const result = await this.mutex.run(ALL, () => this.catchUp().then(() => write(this.rows)));
    const copies = await this.acknowledged("Some nodes may have the change: repeat this when the others are back");
    if (copies < view().nodes.length) await clock.sleep(LEASE_MS);
    return result;
  }

  /** Encrypts a key's secret for all cluster secrets. */
  private async reseal(row: SealedKey): Promise<void> {
    await this.rows.update(row, (current) => {
      const key = this.open(current);
      const renewed = key && this.seals.encrypt(key.secret, contextOf(key));
      return { sealed: { ...current.sealed, ...renewed } };
    });
  }

  private checkSettings(): void {
    if (this.missingSetting) throw new CaskError("BAD_REQUEST", `to add keys, set ${this.missingSetting} on all nodes`);
  }

  private async addRow(
    { secret, ...key }: AccessKey & Pick<SealedKey, "revokedMs">,
    createdMs: number,
    others: readonly SealedKey[],
  ): Promise<SealedKey> {
    if (this.isConfigured(key.name) || others.some(({ name }) => name === key.name)) throw nameTaken(key.name);
    this.checkUnused({ ...key, secret }, others);
    if (others.length >= KEYS_MAX_COUNT)
      throw new CaskError("BAD_REQUEST", `the limit of ${KEYS_MAX_COUNT} access keys is reached: remove one`);
    const sealed = this.seals.encrypt(secret, contextOf(key));
    const row = { ...key, id: this.options.random.hex(ID_BYTES), createdMs, sealed };
    if (!(await this.rows.add(row))) throw nameTaken(key.name);
    return row;
  }

  private async store(
    key: AccessKey & Pick<SealedKey, "revokedMs">,
    { createdMs, needsPermissions, isRepeatable, check }: Addition,
  ): Promise<void> {
    this.checkSettings();
    checkKey(key, needsPermissions);
    checkSecret(key.secret, key);
    await this.mutex.run(ALL, async () => {
      const others = await this.current();
      check?.();
      const row = await this.addRow(key, createdMs, others);
      await this.acknowledged("The key was not added").catch(async (error: unknown) => {
        await this.rows.remove(row, isRepeatable ? null : this.options.metastore.clock.wallMs()); // nobody learns its secret
        throw error;
      });
    });
  }

  /** Refuses a secret that is in use: its owner could use both keys, and a bearer token would be ambiguous. */
  private checkUnused({ secret, isUser }: AccessKey, rows: readonly SealedKey[]): void {
    // A user's secret is no bearer token, so other access keys may have it too.
    const hasToken = (key: AccessKey | null) => key?.secret === secret && !key.isUser;
    const isTokenInUse = !isUser && (this.configured.some(hasToken) || rows.some((row) => hasToken(this.open(row))));
    if (!isTokenInUse && !this.secrets.includes(secret)) return;
    throw new CaskError("BAD_REQUEST", "another key or the cluster has this secret: choose another one");
  }

  /** Replicates the local changes to a majority, and returns how many nodes have them. `otherwise` ends the error. */
  private async acknowledged(otherwise: string): Promise<number> {
    const { replicator } = this.options;
    try {
      return await replicator.write({ ...NO_CHANGE, quorum: "majority" });
    } catch (error) {
      await replicator.write({ ...NO_CHANGE, quorum: 1 });
      throw new CaskError("TOO_FEW_COPIES", `${messageOf(error)}. ${otherwise}`);
    }
  }

  private async renewLease(): Promise<boolean> {
    return (await this.options.replicator.pull("keys")).length === 0;
  }

  /** Resolves when this node has all acknowledged changes. Rejects with DONT_KNOW. */
  async catchUp(): Promise<void> {
    if (!(await this.renewLease())) throw uncertainKeys();
  }

  /** Returns the keys after all acknowledged changes, in no particular order. Rejects with DONT_KNOW. */
  async current(): Promise<StoredKey[]> {
    await this.catchUp();
    return this.localKeys();
  }

  /** Like `current`, for one key. */
  async currentNamed(name: string): Promise<StoredKey | undefined> {
    await this.catchUp();
    return this.rows.named(name);
  }

  /** Returns the keys as far as this node knows, in no particular order. Throws if they can't be read. */
  localKeys(): StoredKey[] {
    return this.refresh() ? [...this.copy.keys.values()] : this.rows.all();
  }

  private async sealAll(): Promise<void> {
    this.refresh();
    const lacksSeal = (row: StoredKey) => this.seals.all.some(({ id }) => !(id in row.sealed));
    const writes = [...this.copy.keys.values()]
      .filter((row) => lacksSeal(row) && this.open(row))
      .map((row) => this.reseal(row));
    await Promise.all(writes);
    if (writes.length > 0) await this.options.replicator.write({ ...NO_CHANGE, quorum: 1 });
  }

  /** Reads the rows if they may have changed. Returns false if that fails: configured keys must still work. */
  private refresh(): boolean {
    const { metastore, log } = this.options;
    const asOf = metastore.recordChanges;
    const hasExpired = this.isOver(this.known.untilMs);
    if (this.asOf === asOf && !hasExpired) return true;
    let hasRevoked: boolean;
    try {
      const changed = hasExpired ? null : metastore.records.changedSince(this.asOf);
      if (changed === null) this.copy.readAll();
      hasRevoked = changed === null ? this.known.updateAll() : this.known.update(this.copy.update(changed));
      this.asOf = asOf;
    } catch (error) {
      this.asOf = -1;
      log.error({ err: error }, `could not read the stored access keys: ${messageOf(error)}`);
      return false;
    }
    if (hasRevoked) this.options.onKeyRevoked();
    return true;
  }

  /** Returns the access key with its secret, or null if that can't be decrypted. The key may be disabled. */
  open(row: StoredKey): AccessKey | null {
    const known = this.opened.get(row);
    if (known !== undefined) return known;
    const key = this.decrypt(row);
    this.opened.set(row, key);
    return key;
  }

  private decrypt(row: StoredKey): AccessKey | null {
    if (row.isCorrupt) return null;
    const decrypt = (isRestricted: boolean) => this.seals.decrypt(row.sealed, contextOf(row, isRestricted));
    const secret = decrypt(hasState(row)) ?? decrypt(!hasState(row));
    return secret === null ? null : { ...withoutSecret(row), secret };
  }

  private problemOf(row: StoredKey): string | null {
    if (row.isCorrupt) return CORRUPT_KEY;
    if (this.isConfigured(row.name)) return "CASK_ACCESS_KEYS has a key with this name, which is used instead";
    if (row.account && !this.known.byName.has(row.account.parent) && !this.isConfigured(row.account.parent))
      return `its parent ${row.account.parent} is disabled or gone`;
    if (row.removedPolicy) return `its policy ${row.removedPolicy} was removed, so it allows nothing: detach that`;
    if (this.isOver(endOf(row))) return "the key has expired: remove it";
    return this.open(row) ? null : OTHER_SECRET;
  }

  private isOver(endMs: number): boolean {
    return Number.isFinite(endMs) && endMs <= this.options.metastore.clock.wallMs();
  }

  /** Returns the access key of CASK_ACCESS_KEYS with this name. */
  configuredKey(name: string): AccessKey | undefined {
    return this.configured.find((key) => key.name === name);
  }

  private isConfigured(name: string): boolean {
    return this.configuredKey(name) !== undefined;
  }
}

function nameTaken(name: string): CaskError {
  return new CaskError("PRECONDITION_FAILED", `the access key ${name} already exists: choose another name`);
}

function intact(key: StoredKey): StoredKey {
  if (key.isCorrupt) throw new CaskError("DONT_KNOW", CORRUPT_KEY);
  return key;
}

const CORRUPT_KEY = "an access key is damaged on disk: a cluster repairs it; on a single node, remove and add it again";
const NOT_OPENED_YET =
  "an access key is still encrypted with a former cluster secret, which another node may have: try again, and start any node that is down";
const OTHER_SECRET = "the key is encrypted with another cluster secret: set that as CASK_CLUSTER_SECRET_OLD";

export function uncertainKeys(): CaskError {
  return new CaskError("DONT_KNOW", "this node may have missed changes of access keys: try again, or use another node");
}

export function damagedPolicy(): CaskError {
  return new CaskError("DONT_KNOW", "a policy is damaged on this node: see its log");
}

/** Not NOT_FOUND: clients take a 404 of these routes for a node that lacks the route. */
export class NoSuchAccessKey extends CaskError {
  constructor(name: string) {
    super("BAD_REQUEST", `there is no stored access key ${name.slice(0, 100)}`);
  }
}

function endOf({ endsMs }: NewKey): number {
  return endsMs ?? Number.POSITIVE_INFINITY;
}
