import type { Key } from "../../../core/key.ts";
import type { Random } from "../../../core/random.ts";
import type { CommitOutcome } from "../backend.ts";
import { commitOver, compare } from "../fs/commit-rule.ts";
import type { S3Replica } from "./blob-object.ts";
import type { S3Removal } from "./delete.ts";
import { BadAnswer } from "./errors.ts";
import type { S3Layout } from "./layout.ts";
import { makePutTag, type S3Objects, type S3Stat, WrongLength } from "./objects.ts";
import type { S3Quarantine } from "./quarantine.ts";
import type { S3Uploads, UploadSource } from "./upload.ts";

export interface S3CommitOptions {
  readonly objects: S3Objects;
  readonly uploads: S3Uploads;
  readonly layout: S3Layout;
  readonly quarantine: S3Quarantine;
  readonly removal: Pick<S3Removal, "settled" | "notePut">;
  readonly random: Random;
  readonly open: (name: string) => Promise<S3Replica | null>;
}

const NONCE_BYTES = 8;

/** Turns a staged upload into an object. The caller must serialise changes of a key. */
export class S3Commit {
  private readonly options: S3CommitOptions;

  constructor(options: S3CommitOptions) {
    this.options = options;
  }

  async commit(key: Key, staged: UploadSource): Promise<CommitOutcome> {
    const { layout, quarantine, removal } = this.options;
    await removal.settled(key);
    const name = layout.blob(key);
    const existing = await this.examine(key, name, staged);
    return commitOver(key, existing.is, {
      place: () => this.place(name, staged),
      replace: async () => {
        if (existing.is === "corrupt") await quarantine.keep(key, name, existing.stat);
        await this.place(name, staged); // replaces the corrupt object, which exists until then
      },
    });
  }

  /** S3 acknowledges durable objects. The result is checked whatever the response was. */
  private async place(name: string, staged: UploadSource): Promise<void> {
    const { uploads, objects, random, removal } = this.options;
    const putTag = makePutTag(staged.sizeBytes, random.hex(NONCE_BYTES));
    let failure: unknown;
    try {
      await uploads.put(name, staged, putTag, () => removal.notePut(name));
    } catch (error) {
      failure = error; // the object may exist although the response was lost
      removal.notePut(name);
    }
    const stat = await objects.head(name);
    if (stat?.putTag === putTag) return;
    throw failure ?? new BadAnswer(`S3 acknowledged ${name}, but it is missing or different`);
  }

  private async examine(
    key: Key,
    name: string,
    staged: UploadSource,
  ): Promise<{ is: "absent" | "equal" | "other" } | { is: "corrupt"; stat: S3Stat }> {
    let copy: S3Replica | null;
    try {
      copy = await this.options.open(name);
    } catch (error) {
      if (!(error instanceof WrongLength)) throw error;
      const again = await this.options.objects.look(name); // replacing a good replica would be worse
      if (again?.generation === error.stat.generation) return { is: "corrupt", stat: error.stat };
      throw error;
    }
    if (!copy) return { is: "absent" };
    try {
      const is = await compare(key, copy, staged);
      return is === "corrupt" ? { is, stat: copy.stat } : { is };
    } finally {
      await copy.close();
    }
  }
}
