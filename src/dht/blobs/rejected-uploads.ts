import * as v from "valibot";
import { messageOf } from "../../core/errors.ts";
import { isKey, type Key } from "../../core/key.ts";
import type { Logger } from "../../core/log.ts";
import type { StateFile } from "../storage/fs/state-file.ts";

export const REJECTED_UPLOADS_FILE = "rejected-uploads.json";
export const REJECTED_UPLOADS_MAX_COUNT = 1_000;

const UPLOAD = v.object({
  key: v.custom<Key>((key) => typeof key === "string" && isKey(key)),
  /** Of the rejected bytes, in hexadecimal. */
  sha256: v.string(),
  /** The UUIDs of the nodes on which this upload may have made a replica. */
  nodes: v.array(v.string()),
});
const CONTENT = v.object({ uploads: v.array(UPLOAD) });

export type RejectedUpload = Readonly<v.InferOutput<typeof UPLOAD>>;

type ListFile = Pick<StateFile, "read" | "write" | "written">;

/** The failed uploads that `Twins` has yet to check, oldest first. A change is durable after `save`. */
export class RejectedUploads {
  private readonly file: ListFile;
  private readonly log: Logger;
  private uploads: RejectedUpload[] = [];
  private nextSave: Promise<void> | undefined;

  constructor(file: ListFile, log: Logger) {
    this.file = file;
    this.log = log;
  }

  get all(): readonly RejectedUpload[] {
    return this.uploads;
  }

  /** Never rejects: a node that does not start would help nobody to find a twin. */
  async load(): Promise<void> {
    try {
      const json = await this.file.read((value) => v.parse(CONTENT, value));
      this.uploads = v.parse(CONTENT, json ?? { uploads: [] }).uploads;
    } catch (error) {
      this.log.warn({}, `earlier failed uploads will not be checked for a SHA-1 collision: ${messageOf(error)}`);
    }
  }

  /** Replaces an earlier entry for the same bytes, so that a check of it that is under way does not remove this one. */
  add({ key, sha256, nodes }: RejectedUpload): void {
    const earlier = this.uploads.find((upload) => upload.sha256 === sha256);
    if (earlier) this.remove(earlier);
    this.uploads.push({ key, sha256, nodes: [...new Set([...(earlier?.nodes ?? []), ...nodes])] });
    const dropped = this.uploads.length > REJECTED_UPLOADS_MAX_COUNT ? this.uploads.shift() : undefined;
    if (dropped) {
      this.log.warn(
        { key: dropped.key },
        `too many uploads have failed, so that of ${dropped.key} will not be checked for a SHA-1 collision`,
      );
    }
  }

  remove(upload: RejectedUpload): void {
    this.uploads = this.uploads.filter((other) => other !== upload);
  }

  /** In an outage all uploads fail, so those that wait for the disk share one write. Never rejects. */
  save(): Promise<void> {
    this.nextSave ??= this.file.written().then(async () => {
      this.nextSave = undefined;
      try {
        await this.file.write({ uploads: this.uploads });
      } catch (error) {
        this.log.warn({ err: error }, `a restart would lose the list of failed uploads: ${messageOf(error)}`);
      }
    });
    return this.nextSave;
  }
}
