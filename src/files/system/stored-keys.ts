import { hash } from "node:crypto";
import type { ClusterView } from "../../cluster/cluster-view.ts";
import { type AccessKey, ANONYMOUS, administersAll, SECRET_MIN_CHARS } from "../../core/access-key.ts";
import { KeyedMutex } from "../../core/async/keyed-mutex.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { checkBucket } from "../../core/bucket-name.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { grantsOf } from "../../core/grants.ts";
import type { Random } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import { type Agreement, NO_CHANGE } from "../agreement/agreement.ts";
import type { Directory } from "../directory/directory.ts";
import { checkName } from "../names.ts";
import { KeyRows, type SealedKey } from "./key-rows.ts";
import { Seal } from "./seal.ts";

const [SECRET_BYTES, ID_BYTES] = [20, 8];
const KEYS_MAX_COUNT = 1_000;
const BUCKETS_MAX_COUNT = 100;
const RENEW_RETRY_MS = 250;

/**
 * A node trusts its stored keys for this time after it has asked enough others. A removal needs a majority and the
 * quorum, and a renewal reaches one of these nodes. A removal that misses a node waits for this time.
 */
export const LEASE_MS = 10_000;

const SECRET_MAX_CHARS = 128;

/** The form of the secrets that cask makes. */
export const STORED_SECRET = /^[0-9a-f]{40}$/;

export interface KeySettings {
  /** CASK_ACCESS_KEYS. */
  readonly configured: readonly AccessKey[];
  /** The cluster secret and, during a rotation, the other one. */
  readonly secrets: readonly string[];
}

export interface StoredKeysOptions extends Services, KeySettings {
  readonly directory: Directory;
  readonly agreement: Pick<Agreement, "isReady" | "hear" | "hasHeardKeysWithin" | "areMostLive" | "write">;
  readonly view: () => ClusterView;
  readonly random: Random;
}

export type NewKey = Omit<AccessKey, "secret">;

export interface ListedKey extends NewKey {
  /** Null for a key of CASK_ACCESS_KEYS. */
  readonly createdMs: number | null;
  /** Why it does not work, or will stop working. */
  readonly problem: string | null;
}

interface Known {
  /** `Directory.settingsChanges` when the rows were read. */
  readonly asOf: number;
  /** When the next of the keys ends. */
  readonly untilMs: number;
  readonly rows: readonly SealedKey[];
  readonly byName: ReadonlyMap<string, AccessKey>;
  /** By hashes, so that the time of a lookup reveals nothing about secrets. */
  readonly bySecret: ReadonlyMap<string, AccessKey>;
}

/** Access keys that operators add and remove while the cluster runs. They spread like names. */
export class StoredKeys {
  /** Called when a key has stopped working. */
  onRemoval: () => void = () => undefined;
  private readonly options: StoredKeysOptions;
  private readonly rows: KeyRows;
  private readonly mutex = new KeyedMutex();
  private configured: readonly AccessKey[] = [];
  private secrets: readonly string[] = [];
  private seals: readonly Seal[] = [];
  private known: Known = { asOf: -1, untilMs: 0, rows: [], byName: new Map(), bySecret: new Map() };

  constructor(options: StoredKeysOptions) {
    this.options = options;
    this.rows = new KeyRows(options.directory);
    this.renew(options);
  }

  renew({ configured, secrets }: KeySettings): void {
    this.configured = configured;
    this.secrets = secrets;
    this.seals = secrets.map((secret) => new Seal(secret));
    this.known = { ...this.known, asOf: -1 };
  }

  /** What must be set before keys can be added, or null. */
  get missingSetting(): string | null {
    // Without it, a node that lost its list would be open to everybody.
    if (!this.configured.some(administersAll)) return "a key with the right admin in CASK_ACCESS_KEYS";
    return this.seals.length === 0 ? "CASK_CLUSTER_SECRET" : null;
  }

  get hasAny(): boolean {
    this.refresh();
    return this.known.rows.length > 0;
  }

  /** False while this node may have missed a change. It finds no key then. */
  get isCertain(): boolean {
    const { agreement } = this.options;
    if (!this.hasAny && this.missingSetting !== null) return true;
    if (!this.refresh()) return false;
    // Without keys, the lease is not renewed. Others announce the first one, and a node that returns fetches it.
    return agreement.hasHeardKeysWithin(LEASE_MS) || (!this.hasAny && agreement.isReady && agreement.areMostLive);
  }

  /** Must resolve before this node confirms new keys, so that they work at once. */
  async renewIfEnded(): Promise<void> {
    if (this.hasAny && !this.isCertain) await this.renewLease();
  }

  named(name: string): AccessKey | null {
    return (this.isCertain && this.known.byName.get(name)) || null;
  }

  withSecret(secret: string): AccessKey | null {
    return (this.hasAny && this.isCertain && this.known.bySecret.get(hash("sha256", secret))) || null;
  }

  /** Whether the secret was that of a key when this node last knew. It admits nobody. */
  hadSecret(secret: string): boolean {
    return this.known.bySecret.has(hash("sha256", secret));
  }

  /** Renews the lease, and encrypts secrets for a new cluster secret. */
  async step(): Promise<StepResult> {
    if (!this.hasAny) return "idle";
    const isRenewed = await this.renewLease();
    await this.sealAll().catch((error: unknown) => {
      // The worker must not back off, or the lease would end.
      const text = `could not encrypt the access keys for both cluster secrets, keep both: ${messageOf(error)}`;
      this.options.log.warn({ err: error }, text);
    });
    return isRenewed ? "idle" : { afterMs: RENEW_RETRY_MS };
  }

  /** Also those of CASK_ACCESS_KEYS. Rejects with DONT_KNOW. */
  async list(): Promise<ListedKey[]> {
    const stored = (await this.current()).map((row) => {
      return { ...keyIn(row), createdMs: row.createdMs, problem: this.problemOf(row) };
    });
    return [...this.configured.map(({ secret: _, ...key }) => ({ ...key, createdMs: null, problem: null })), ...stored];
  }

  /** Whether a key would stop working without CASK_CLUSTER_SECRET_OLD. Null if that is not set. */
  needsOldSecret(): boolean | null {
    const [own, old] = this.seals;
    if (!own || !old) return null;
    return this.rows.all().some(({ sealed }) => old.id in sealed && !(own.id in sealed));
  }

  /** For backups. */
  sealed(): SealedKey[] {
    return this.rows.all();
  }

  /** Makes a key, by default with a random secret. Rejects with PRECONDITION_FAILED if the name is in use. */
  async add(key: NewKey, secret?: string): Promise<AccessKey> {
    const { random, directory } = this.options;
    const made = { ...key, secret: secret ?? random.hex(SECRET_BYTES) };
    await this.store(made, directory.clock.wallMs());
    return made;
  }

  /** Like `add`, for a key from a backup. */
  async restore(row: SealedKey): Promise<void> {
    const key = this.open(row);
    if (key) return this.store(key, row.createdMs);
    throw new CaskError("BAD_REQUEST", OTHER_SECRET);
  }

  /** Resolves when no node accepts the key, also none that is cut off. Returns false if there was none. */
  async remove(name: string): Promise<boolean> {
    const { view, clock } = this.options;
    const isCurrent = await this.renewLease();
    const row = this.rows.all().find((each) => each.name === name);
    if (row)
      await this.rows.remove(row); // also if too few respond: the key may be stolen
    else if (this.isConfigured(name)) {
      throw new CaskError("BAD_REQUEST", `${name} is in CASK_ACCESS_KEYS: remove it there, on all nodes`);
    }
    const copies = await this.acknowledged("Other nodes may still accept the key: repeat this when they are back");
    if (!isCurrent) throw uncertainKeys();
    if (copies < view().nodes.length) await clock.sleep(LEASE_MS);
    return row !== undefined;
  }

  private async store({ secret, ...key }: AccessKey, createdMs: number): Promise<void> {
    const { random } = this.options;
    if (this.missingSetting) throw new CaskError("BAD_REQUEST", `to add keys, set ${this.missingSetting} on all nodes`);
    checkKey(key);
    checkSecret(secret);
    await this.mutex.run(key.name, async () => {
      const rows = await this.current();
      if (this.isConfigured(key.name) || rows.some(({ name }) => name === key.name)) {
        throw new CaskError("PRECONDITION_FAILED", `there is a key ${key.name} already: choose another name`);
      }
      this.checkUnused(secret, rows);
      if (rows.length >= KEYS_MAX_COUNT)
        throw new CaskError("BAD_REQUEST", `there are ${rows.length} keys: remove one`);
      const sealed = this.seals.map((seal) => [seal.id, seal.encrypt(secret, contextOf(key), random)]);
      const row = { ...key, id: random.hex(ID_BYTES), createdMs, sealed: Object.fromEntries(sealed) };
      await this.rows.add(row);
      await this.acknowledged("The key was not added").catch(async (error: unknown) => {
        await this.rows.remove(row); // nobody learns its secret
        throw error;
      });
    });
  }

  /** Its owner could use both, and a bearer token would not say which one is meant. */
  private checkUnused(secret: string, rows: readonly SealedKey[]): void {
    const keys = [...this.configured, ...rows.flatMap((row) => this.open(row) ?? [])];
    if (!keys.some((key) => key.secret === secret) && !this.secrets.includes(secret)) return;
    throw new CaskError("BAD_REQUEST", "another key or the cluster has this secret: choose another one");
  }

  /** Returns how many nodes have all changes of this one. */
  private async acknowledged(otherwise: string): Promise<number> {
    const { agreement } = this.options;
    try {
      return await agreement.write({ ...NO_CHANGE, quorum: "majority" });
    } catch (error) {
      await agreement.write({ ...NO_CHANGE, quorum: 1 });
      throw new CaskError("TOO_FEW_COPIES", `${messageOf(error)}. ${otherwise}`);
    }
  }

  private async renewLease(): Promise<boolean> {
    return (await this.options.agreement.hear("keys")).length === 0;
  }

  private async current(): Promise<SealedKey[]> {
    if (await this.renewLease()) return this.rows.all();
    throw uncertainKeys();
  }

  private async sealAll(): Promise<void> {
    this.refresh();
    const writes = this.known.rows.flatMap((row) => {
      const missing = this.seals.filter(({ id }) => !(id in row.sealed));
      const key = missing.length > 0 && this.open(row);
      if (!key) return [];
      const encrypt = (seal: Seal) => seal.encrypt(key.secret, contextOf(key), this.options.random);
      return missing.map((seal) => this.rows.addSecret(row.id, seal.id, encrypt(seal)));
    });
    await Promise.all(writes);
    if (writes.length > 0) await this.options.agreement.write({ ...NO_CHANGE, quorum: 1 });
  }

  /** Reads the rows if they may have changed. Returns false if that fails: configured keys must still work. */
  private refresh(): boolean {
    const { directory, log } = this.options;
    const [before, asOf] = [this.known, directory.settingsChanges];
    if (before.asOf === asOf && !this.isOver(before.untilMs)) return true;
    try {
      const rows = this.rows.all();
      const valid = rows.filter((row) => !this.isConfigured(row.name) && !this.isOver(endOf(row)));
      const keys = valid.flatMap((row) => this.open(row) ?? []);
      const untilMs = Math.min(...keys.map(endOf));
      const bySecret = new Map(keys.map((key) => [hash("sha256", key.secret), key]));
      this.known = { asOf, untilMs, rows, bySecret, byName: new Map(keys.map((key) => [key.name, key])) };
    } catch (error) {
      log.error({ err: error }, `could not read the stored access keys: ${messageOf(error)}`);
      return false;
    }
    if ([...before.bySecret.keys()].some((each) => !this.known.bySecret.has(each))) this.onRemoval();
    return true;
  }

  private open(row: SealedKey): AccessKey | null {
    for (const seal of this.seals) {
      const secret = seal.decrypt(row.sealed[seal.id] ?? "", contextOf(row));
      if (secret !== null) return { ...keyIn(row), secret };
    }
    return null;
  }

  private problemOf(row: SealedKey): string | null {
    if (this.isConfigured(row.name)) return "CASK_ACCESS_KEYS has a key with this name, which is used instead";
    if (this.isOver(endOf(row))) return "the key has ended: remove it";
    return this.open(row) ? null : OTHER_SECRET;
  }

  private isOver(endMs: number): boolean {
    return Number.isFinite(endMs) && endMs <= this.options.directory.clock.wallMs();
  }

  private isConfigured(name: string): boolean {
    return this.configured.some((key) => key.name === name);
  }
}

const OTHER_SECRET = "the key is encrypted with another cluster secret: set that as CASK_CLUSTER_SECRET_OLD";

export function uncertainKeys(): CaskError {
  return new CaskError("DONT_KNOW", "this node may have missed changes of access keys: try again, or use another node");
}

function keyIn({ name, right, buckets, grants, endsMs }: NewKey): NewKey {
  return { name, right, buckets, ...(grants && { grants }), ...(endsMs !== undefined && { endsMs }) };
}

function endOf({ endsMs }: NewKey): number {
  return endsMs ?? Number.POSITIVE_INFINITY;
}

/**
 * Somebody who can write to a backup must not be able to give a key more rights. A version of cask
 * that does not know a limit of the key can't decrypt its secret.
 */
function contextOf({ name, right, buckets, grants, endsMs }: NewKey): string {
  const limits = [grants?.map((grant) => [grant.bucket, grant.prefix, grant.right]), endsMs];
  return JSON.stringify([name, right, buckets, ...(grants || endsMs !== undefined ? limits : [])]);
}

/** It must fit into the header of a request. */
function checkSecret(secret: string): void {
  if (/^[!-~]+$/.test(secret) && secret.length >= SECRET_MIN_CHARS && secret.length <= SECRET_MAX_CHARS) return;
  const length = `${SECRET_MIN_CHARS} to ${SECRET_MAX_CHARS}`;
  throw new CaskError("BAD_REQUEST", `the secret needs ${length} printable ASCII characters, without spaces`);
}

function checkKey(key: NewKey): void {
  const [{ name }, grants] = [key, grantsOf(key)];
  if (!/^\w[\w.-]{0,63}$/.test(name) || name === ANONYMOUS) {
    throw new CaskError(
      "BAD_REQUEST",
      `name: expected up to 64 letters, digits, dots and dashes, and not ${ANONYMOUS}`,
    );
  }
  if (grants.length === 0 || grants.length > BUCKETS_MAX_COUNT) {
    throw new CaskError("BAD_REQUEST", `buckets: expected 1 to ${BUCKETS_MAX_COUNT} names, or * for all`);
  }
  if (key.grants?.some(({ right }) => right === "admin")) {
    throw new CaskError("BAD_REQUEST", "admin is for whole buckets, and for keys without other rights");
  }
  for (const { bucket, prefix } of grants) {
    if (bucket !== null) checkBucket(bucket);
    if (prefix !== "") checkName(prefix);
  }
}
