import type { AccessKey } from "../../core/access-key.ts";
import type { Directory } from "../directory/directory.ts";
import { SYSTEM_BUCKET } from "../file-version.ts";

const KEYS = "keys/";
const SECRETS = "key-secrets/";

/** An access key as the directory and backups have it. */
export interface SealedKey extends Omit<AccessKey, "secret"> {
  /** Random, because a name can be used again. */
  readonly id: string;
  readonly createdMs: number;
  /** The secret, by the ids of the seals that encrypted it. */
  readonly sealed: Readonly<Record<string, string>>;
}

/**
 * The rows of access keys. That of a key is written once. Its encrypted secrets have their own, so a
 * node that adds one never brings back a key that another node removed.
 */
export class KeyRows {
  private readonly directory: Directory;

  constructor(directory: Directory) {
    this.directory = directory;
  }

  /** In the order of their names. */
  all(): SealedKey[] {
    return this.below(KEYS).map(([name, text]) => {
      const key = JSON.parse(text) as Omit<SealedKey, "name" | "sealed">;
      return { name, ...key, sealed: Object.fromEntries(this.below(`${SECRETS}${key.id}/`)) };
    });
  }

  async add({ name, sealed, ...key }: SealedKey): Promise<void> {
    for (const [sealId, text] of Object.entries(sealed)) await this.addSecret(key.id, sealId, text);
    await this.directory.add(SYSTEM_BUCKET, KEYS + name, { value: JSON.stringify(key) });
  }

  addSecret(id: string, sealId: string, value: string): Promise<void> {
    return this.directory.add(SYSTEM_BUCKET, `${SECRETS}${id}/${sealId}`, { value });
  }

  async remove({ name, id, sealed }: SealedKey): Promise<void> {
    const names = [KEYS + name, ...Object.keys(sealed).map((sealId) => `${SECRETS}${id}/${sealId}`)];
    for (const each of names) await this.directory.write("remove", SYSTEM_BUCKET, each);
  }

  private below(prefix: string): [name: string, value: string][] {
    const { files } = this.directory.table.list(SYSTEM_BUCKET, { prefix, limit: Number.MAX_SAFE_INTEGER });
    return files.map(({ name, details }) => [name.slice(prefix.length), details.metadata["value"] as string]);
  }
}
