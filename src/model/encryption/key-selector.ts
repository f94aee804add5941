import { withTimeout } from "../../core/async/deadlines.ts";
import { SharedRun } from "../../core/async/shared-run.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { CaskError, ignoring } from "../../core/errors.ts";
import type { Encrypted } from "../../dht/replica/footer.ts";
import { collection } from "../metadata/collection.ts";
import { isInternal } from "../metadata/object-version.ts";
import { ENCRYPT_ALL_ROW, type EncryptionReport } from "../metadata/protocol/encryption-protocol.ts";
import { ASK_ENCRYPTION } from "../metadata/protocol/messages.ts";
import type { MetadataServices } from "../metadata/replication/replicator.ts";
import type { Cipher } from "./cipher.ts";
import { CUSTOMER_KEY } from "./hashes.ts";
import { type ContentKey, type Keyring, keyOfCustomer } from "./keyring.ts";

/** A master key gets a record here once all nodes have it. The record `client` says that all nodes support SSE-C. */
const KEY_ROWS = "encryption-keys/";

/** Records without fields, by their full names. */
const FLAGS = collection("", {});

const WAIT_MS = 2_000;
const POLL_MS = 50;
const RETRY_MS = 5_000;
const RECOUNT_EVERY_MS = 60_000;

/**
 * What a request asks for: an SSE-C key, the newest master key, or one by its id. By default, the newest if there is
 * one.
 */
export type EncryptionRequest = Cipher | "master" | `master:${string}` | undefined;

export interface KeySelectorOptions
  extends Pick<MetadataServices, "metastore" | "replicator" | "view" | "clock" | "random"> {
  readonly buckets: { encrypts(bucket: string): boolean };
  readonly keyring: Keyring;
  /** CASK_ENCRYPT_ALL, or undefined if the operator has not set it. */
  readonly encryptsAll?: boolean | undefined;
}

/** Decides whether to encrypt a new object, and with which key. A master key is used only once all nodes have it. */
export class KeySelector {
  /** Set during a takeover, whose objects are not new: each stays as MinIO has stored it on the same disk. */
  encryptsOnlyOnRequest = false;
  private readonly options: KeySelectorOptions;
  private readonly comparing = new SharedRun(() => this.compare());
  private readonly flags: () => ReadonlySet<string>;
  /** The peers' reports by address. A report is null if the peer did not respond. */
  private reports: ReadonlyMap<string, EncryptionReport | null> | undefined;
  private wantsCustomerKeys = false;
  /** The last result of `neededKeys`, and a text that changes with whatever it depends on. */
  private counted: { readonly basis: string; readonly uses: ReadonlyMap<string, number> } | undefined;

  constructor(options: KeySelectorOptions) {
    this.options = options;
    const { records } = options.metastore;
    // Corruption must neither switch encryption off nor confirm a key.
    this.flags = records.cached(() => {
      const confirmed = records.list(FLAGS, KEY_ROWS).filter(([, { state }]) => state === "present");
      const forAll = records.list(FLAGS, ENCRYPT_ALL_ROW).map(() => ENCRYPT_ALL_ROW);
      return new Set([...confirmed.map(([id]) => KEY_ROWS + id), ...forAll]);
    });
  }

  /** Whether any node has CASK_ENCRYPT_ALL. */
  get clusterEncryptsAll(): boolean {
    return this.options.encryptsAll === true || this.flags().has(ENCRYPT_ALL_ROW);
  }

  /**
   * Whether the cluster has a master key. A node that lacks it must refuse uploads, and not store them as plaintext.
   */
  get encryptsObjects(): boolean {
    const { keyring } = this.options;
    if (this.encryptsOnlyOnRequest) return false;
    if (!keyring.isEmpty || this.clusterEncryptsAll) return true;
    const confirmed = [...this.flags()].map((name) => name.slice(KEY_ROWS.length));
    return confirmed.some((id) => id !== CUSTOMER_KEY && keyring.stateOf(id) === "missing");
  }

  /** Blobs by hash can't be encrypted, so beside a master key they need the operator's consent. */
  get refusesBlobs(): boolean {
    return this.clusterEncryptsAll || (this.options.encryptsAll !== false && this.encryptsObjects);
  }

  isRequired(bucket: string): boolean {
    return !isInternal({ bucket }) && (this.encryptsObjects || this.options.buckets.encrypts(bucket));
  }

  /** Throws DONT_KNOW if the bucket requires encryption, for an upload that began without it. */
  assertOptional(bucket: string): void {
    if (!this.isRequired(bucket)) return;
    throw new CaskError(
      "DONT_KNOW",
      `${bucket} encrypts new objects now, but this upload began earlier: start it again`,
    );
  }

  /** Returns a new object's encryption key, if any. Rejects with DONT_KNOW if peers may be unable to decrypt. */
  async choose(bucket: string, requested: EncryptionRequest): Promise<ContentKey | undefined> {
    const { keyring, random } = this.options;
    if (typeof requested === "object") {
      await this.assertShared({ key: CUSTOMER_KEY });
      return keyOfCustomer(requested, random);
    }
    if (!requested && !this.isRequired(bucket)) return undefined;
    const [, key] = requested?.split(":") ?? [];
    if (key) return this.assertShared({ key }).then(() => keyring.master(key));
    const [newest] = keyring.ids;
    if (!newest)
      throw new CaskError("DONT_KNOW", "the object must be encrypted, but this node has no key (CASK_ENCRYPTION_KEYS)");
    if (!this.inUse) await this.comparing.run();
    else if (!this.reports && this.changes([]).added.length > 0)
      await this.comparing.run().catch(ignoring("DONT_KNOW", "TOO_FEW_COPIES"));
    if (!this.inUse) throw this.notShared(newest);
    return keyring.master(this.inUse);
  }

  /** Rejects unless all nodes can read objects with this key. */
  async assertShared({ key }: Encrypted): Promise<void> {
    if (key === CUSTOMER_KEY) this.wantsCustomerKeys = true;
    else if (this.options.keyring.stateOf(key) !== "present") {
      throw new CaskError(
        "BAD_REQUEST",
        `it is encrypted with the key ${key}: add that to CASK_ENCRYPTION_KEYS on all nodes`,
      );
    }
    if (!this.flags().has(KEY_ROWS + key)) await this.comparing.run();
    if (!this.flags().has(KEY_ROWS + key)) throw this.notShared(key);
  }

  /** Takes another CASK_ENCRYPTION_KEYS. Throws as `Keyring.renew` does. */
  renew(entries: readonly string[]): void {
    const { keyring, metastore } = this.options;
    const needed = [...metastore.table.keyUses().keys()].filter((id) => keyring.stateOf(id) === "present");
    keyring.renew(entries, needed);
    this.reports = undefined;
  }

  /** Tells a peer which master keys this node has. */
  report(): EncryptionReport {
    return { keys: this.options.keyring.ids, isForAll: this.options.encryptsAll === true };
  }

  /** Contacts peers only while this node's settings differ from the records. */
  async step(): Promise<StepResult> {
    const isDone = () => Object.values(this.changes([])).flat().length === 0;
    if (!isDone() && this.options.replicator.provides("completeCopy"))
      await this.comparing.run().catch(ignoring("DONT_KNOW", "TOO_FEW_COPIES"));
    return isDone() ? "idle" : { afterMs: RETRY_MS };
  }

  /** For operators: the master keys that this node has, or that objects need. */
  status() {
    const { keyring } = this.options;
    const uses = this.neededKeys();
    const ids = [...new Set([...keyring.ids, ...uses.keys()])].filter((id) => id !== CUSTOMER_KEY);
    return ids.map((id) => ({
      id,
      state: keyring.stateOf(id),
      versions: uses.get(id) ?? 0,
      for_new_files: id === this.inUse,
    }));
  }

  /**
   * For a key that this node lacks, the count reads all rows that wait for garbage collection, so it is not repeated.
   */
  private neededKeys(): ReadonlyMap<string, number> {
    const { keyring, metastore, clock } = this.options;
    const nowMs = clock.wallMs();
    const { table } = metastore;
    const period = Math.floor(nowMs / RECOUNT_EVERY_MS);
    const basis = JSON.stringify([[...table.keyUses()], table.lastPurgeMs(), table.hidesRows, keyring.ids, period]);
    if (this.counted?.basis !== basis) {
      const isHeld = (id: string) => id === CUSTOMER_KEY || keyring.stateOf(id) === "present";
      this.counted = { basis, uses: table.neededKeys(nowMs, isHeld) };
    }
    return this.counted.uses;
  }

  private get inUse(): string | undefined {
    return this.options.keyring.ids.find((id) => this.flags().has(KEY_ROWS + id));
  }

  private async compare(): Promise<void> {
    const { metastore, replicator, view, clock } = this.options;
    // A new node does not know all members yet.
    for (let waitedMs = 0; !replicator.provides("completeCopy"); waitedMs += POLL_MS) {
      if (waitedMs >= WAIT_MS)
        throw new CaskError("DONT_KNOW", "this node has not contacted all other nodes yet, so it can't encrypt");
      await clock.sleep(POLL_MS);
    }
    const late = () => new CaskError("PEER_SLOW", "it did not respond in time");
    const asked = view().nodes.flatMap(({ baseUrl, peer: { member } }) => {
      if (!member) return [];
      const report = withTimeout(clock, WAIT_MS, member.ask(ASK_ENCRYPTION, {}), late).catch(() => null);
      return report.then((given) => [baseUrl, given] as const);
    });
    const answers = await Promise.all(asked);
    const changes = () => this.changes(answers.map(([, report]) => report));
    const store = async () => {
      const { added, ended } = changes();
      for (const name of added) await metastore.records.put(FLAGS, name, {});
      for (const name of ended) await metastore.records.delete(FLAGS, name);
    };
    try {
      if (Object.values(changes()).flat().length > 0) await replicator.write({ needs: "current", store });
    } finally {
      this.reports = new Map(answers);
    }
  }

  /** Returns the records to add and delete, given these reports from peers. */
  private changes(reports: ReadonlyArray<EncryptionReport | null>) {
    const { keyring, encryptsAll, metastore } = this.options;
    const rows = this.flags();
    const own = [...keyring.ids, ...(this.wantsCustomerKeys ? [CUSTOMER_KEY] : [])];
    const shared = own.filter((id) => reports.every((report) => hasKey(report, id))).map((id) => KEY_ROWS + id);
    const anyNodeEncryptsAll = encryptsAll || reports.some((report) => report?.isForAll);
    const hasKeyInUse = shared.length > 0 || this.inUse !== undefined;
    const wanted = anyNodeEncryptsAll && hasKeyInUse ? [ENCRYPT_ALL_ROW, ...shared] : shared;
    // A node with outdated settings must not use a key again that the others have given up.
    const kept = [CUSTOMER_KEY, ...own, ...metastore.table.keyUses().keys()].map((id) => KEY_ROWS + id);
    if (encryptsAll || !reports.every((report) => report?.isForAll === false)) kept.push(ENCRYPT_ALL_ROW);
    return { added: wanted.filter((name) => !rows.has(name)), ended: [...rows].filter((name) => !kept.includes(name)) };
  }

  private notShared(id: string): CaskError {
    const lacking = [...(this.reports ?? [])].filter(([, report]) => !hasKey(report, id));
    const why = lacking.map(([url, report]) => `${url} ${report ? "lacks it" : "is down"}`);
    const what = id === CUSTOMER_KEY ? "that they support customer-provided keys (SSE-C)" : `the key ${id}`;
    return new CaskError("DONT_KNOW", `all nodes must confirm ${what} once: ${why.join("; ")}`);
  }
}

function hasKey(report: EncryptionReport | null, id: string): boolean {
  return report !== null && (id === CUSTOMER_KEY || report.keys.includes(id));
}
