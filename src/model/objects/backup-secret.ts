import * as v from "valibot";
import type { AccessKey } from "../../core/access-key.ts";
import { deriveSecret, Seal } from "../iam/seal.ts";
import { collection, isCorrupt } from "../metadata/collection.ts";
import type { MetadataStore } from "../metadata/store/metadata-store.ts";

/** Both are ids of seals. `root` is empty unless the secret is generated. No backup has this record. */
const BACKUP_SECRET = collection("backups/secret", { secret: v.string(), root: v.string() });

export interface OwnSecrets {
  /** The cluster secret, and during a rotation the other one. A lone plain node may have none. */
  readonly secrets: readonly string[];
  /** The root credentials, as `NAME:PASSWORD`. */
  readonly rootKey: string;
  /** A generated secret is copied with the drives, so only the root credentials tell such a server from its clone. */
  readonly isGenerated: boolean;
  /** The secrets that this machine has used before. */
  readonly former: readonly string[];
}

export function rootKeyOf({ CASK_ADMIN_KEY: root }: { readonly CASK_ADMIN_KEY?: AccessKey | undefined }): string {
  return root ? `${root.name}:${root.secret}` : "";
}

/**
 * Remembers the cluster secret with which the continuous backup runs. A clone of the drives has the record, but is
 * started with another secret. A rotation is told from that because its nodes have both secrets for a while.
 */
export class BackupSecret {
  private readonly metastore: Pick<MetadataStore, "records">;
  private own: OwnSecrets;
  /** What this process had before a reload. A process that has once had the recorded secret is no clone. */
  private readonly earlier: OwnSecrets[] = [];
  /** Whether the record has once had `own`. Nodes differ during a rotation, and must not overwrite it in turns. */
  private hasBeenCurrent = false;
  /** The results of slow derivations. */
  private readonly ids = new Map<string, string>();
  private readonly derived = new Map<string, string>();

  constructor(metastore: Pick<MetadataStore, "records">, own: OwnSecrets) {
    this.metastore = metastore;
    this.own = own;
  }

  renew(changed: Pick<OwnSecrets, "secrets" | "rootKey">): void {
    this.earlier.push(this.own);
    this.own = { ...this.own, ...changed };
    this.hasBeenCurrent = false;
  }

  /** Whether the backup has run with another secret, or the record is damaged. */
  differs(): boolean {
    const record = this.metastore.records.get(BACKUP_SECRET);
    if (record.state !== "present") return isCorrupt(record);
    return ![this.own, ...this.earlier].some((own) => this.continues(record.value, own));
  }

  /** Whether the backup has not recorded any secret yet. */
  isMissing(): boolean {
    return this.own.secrets.length > 0 && this.metastore.records.get(BACKUP_SECRET).state === "absent";
  }

  /** Whether the record must follow a rotation or a reload. */
  needsUpdate(): boolean {
    if (this.hasBeenCurrent || this.metastore.records.get(BACKUP_SECRET).state !== "present") return false;
    this.hasBeenCurrent = !this.isOutdated();
    return !this.hasBeenCurrent && !this.differs();
  }

  /** Whether there is a record, and `record` would change it. */
  isOutdated(): boolean {
    const record = this.metastore.records.get(BACKUP_SECRET);
    if (record.state !== "present") return isCorrupt(record);
    const { secret, root } = this.valueOf(this.own);
    return record.value.secret !== secret || record.value.root !== root;
  }

  async record(): Promise<void> {
    const { own, metastore } = this;
    if (own.secrets.length === 0) await metastore.records.delete(BACKUP_SECRET, "");
    else await metastore.records.put(BACKUP_SECRET, "", this.valueOf(own));
    this.hasBeenCurrent = own === this.own;
  }

  private valueOf({ secrets: [secret = ""], rootKey, isGenerated }: OwnSecrets) {
    return { secret: this.idOf(secret), root: isGenerated ? this.rootIdOf(secret, rootKey) : "" };
  }

  private continues(recorded: { readonly secret: string; readonly root: string }, own: OwnSecrets): boolean {
    const hasRecordedRoot = (secret: string) => recorded.root === this.rootIdOf(secret, own.rootKey);
    const common = own.secrets.find((secret) => this.idOf(secret) === recorded.secret);
    if (common !== undefined) return !own.isGenerated || recorded.root === "" || hasRecordedRoot(common);
    // A lone server that grows into a cluster replaces its generated secret by one from the same root credentials.
    if (recorded.root === "" || !own.former.some(hasRecordedRoot)) return false;
    return own.secrets[0] === this.derived.getOrInsertComputed(own.rootKey, deriveSecret);
  }

  /** It includes the secret, so that a drive whose secret is encrypted allows no guessing of the password. */
  private rootIdOf(secret: string, rootKey: string): string {
    return this.idOf(`${secret}\n${rootKey}`);
  }

  private idOf(secret: string): string {
    return this.ids.getOrInsertComputed(secret, () => new Seal(secret).id);
  }
}
