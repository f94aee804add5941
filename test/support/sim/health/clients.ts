import { CaskError, messageOf } from "../../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../../src/core/key.ts";
import { BUCKET, bodyOf, getFile } from "../names/requests.ts";
import type { NodeRun } from "../node-run.ts";
import type { KnownBlob } from "../oracle.ts";
import { type Site, Violation } from "./site.ts";

const UPLOAD_EVERY_MS = 1_000;

export interface Upload {
  /** The content, which is also the key of an object. */
  readonly name: string;
  readonly isObject: boolean;
  readonly blob: KnownBlob;
}

/** Uploads objects and blobs by hash, and keeps a ledger of what was acknowledged. */
export class Clients {
  readonly acknowledged: Upload[] = [];
  private readonly site: Site;
  private count = 0;

  constructor(site: Site) {
    this.site = site;
  }

  /** Rejects unless the upload is acknowledged. */
  async upload(run: NodeRun, isObject = this.site.chance(0.5)): Promise<void> {
    const { site } = this;
    const name = `${isObject ? "object" : "blob"}-${++this.count}`;
    const blob = await (isObject ? this.putObject(run, name) : this.putBlob(run, name));
    this.acknowledged.push({ name, isObject, blob });
    site.cluster.say(`${run.uuid} acknowledges ${name}`);
    if (site.lacksReplicas(blob)) site.note("acknowledged with too few replicas");
    if (site.machinesWith(blob).length === 1) site.note("acknowledged on one machine");
  }

  /** An upload that a fault may prevent. */
  async tryUpload(run: NodeRun, isObject?: boolean): Promise<void> {
    try {
      await this.upload(run, isObject);
    } catch (error) {
      if (!(error instanceof CaskError)) throw error;
    }
  }

  /** Begins uploads at a steady pace, however long they take. */
  async keepUploading(run: NodeRun, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      void this.tryUpload(run);
      await run.clock.sleep(UPLOAD_EVERY_MS);
    }
  }

  async read(run: NodeRun, { name, isObject, blob }: Upload): Promise<void> {
    try {
      const isRight = isObject
        ? (await getFile(run, name)).bytes.toString() === name
        : await this.site.cluster.download(run, blob.key);
      if (!isRight) throw new Error("its bytes did not arrive");
    } catch (error) {
      throw new Violation(`${name} can't be read through ${run.uuid}: ${messageOf(error)}`);
    }
  }

  private async putObject(run: NodeRun, name: string): Promise<KnownBlob> {
    const object = { bucket: BUCKET, name, type: null, headers: {}, metadata: {}, expiresMs: null };
    const { version } = await run.objects.put(object, bodyOf(Buffer.from(name)));
    return this.site.cluster.oracle.blobs.get(version.details.parts[0]?.key as Key) as KnownBlob;
  }

  private async putBlob(run: NodeRun, name: string): Promise<KnownBlob> {
    const bytes = Buffer.from(name);
    const blob = this.site.cluster.oracle.uploaded(keyOfBytes(bytes), bytes);
    const { success, failures } = await run.blobs.put.put(bodyOf(bytes));
    if (!success) throw new CaskError("TOO_FEW_COPIES", failures.join("; "));
    return blob;
  }
}
