import { keyOfBytes } from "../../../../src/core/key.ts";
import { BUCKET, bodyOf, putFile } from "../names/requests.ts";
import type { NodeRun } from "../node-run.ts";
import { type Site, Violation } from "./site.ts";

/** A purge is not among these, because the status is meant to warn until it has finished. */
export const GARBAGE_KINDS = ["overwrite", "deletion", "expiry", "abortedUpload", "ban"] as const;

/** Stores data and gets rid of it again, in each way that leaves work for garbage collection. */
export class Garbage {
  private readonly site: Site;
  private count = 0;

  constructor(site: Site) {
    this.site = site;
  }

  async overwrite(run: NodeRun): Promise<void> {
    await putFile(run, { ...this.newObject(), name: "overwritten" });
  }

  async deletion(run: NodeRun): Promise<void> {
    const object = this.newObject();
    await putFile(run, object);
    await run.objects.remove(BUCKET, object.name);
  }

  async expiry(run: NodeRun): Promise<void> {
    await putFile(run, { ...this.newObject(), expiresAfterMs: 1_000 });
  }

  async abortedUpload(run: NodeRun): Promise<void> {
    const { name, bytes } = this.newObject();
    const id = await run.multipart.begin({ bucket: BUCKET, name, type: null, headers: {}, metadata: {} });
    await run.multipart.putPart({ id, number: 1 }, bodyOf(bytes));
    await run.multipart.abort(id);
  }

  async ban(run: NodeRun): Promise<void> {
    const { bytes } = this.newObject();
    const { success, failures } = await run.blobs.put.put(bodyOf(bytes));
    if (!success) throw new Violation(`${run.uuid} refuses a blob: ${failures.join("; ")}`);
    this.site.cluster.removable.add(keyOfBytes(bytes));
    await run.objects.bans.add(keyOfBytes(bytes));
  }

  async purge(run: NodeRun): Promise<void> {
    await this.overwrite(run);
    await run.objects.history.purgeDeleted();
  }

  /** Writes delete markers in one change, which is the cheapest way to many rows. */
  async deleteMany(run: NodeRun, count: number): Promise<void> {
    const { metastore } = run;
    const mark = () => metastore.write("putDeleteMarker", BUCKET, this.newObject().name, metastore.newId());
    const store = async () => {
      await Promise.all(Array.from({ length: count }, mark));
    };
    await run.status.replicator.write({ needs: "order", store });
  }

  private newObject() {
    const name = `garbage-${++this.count}`;
    return { name, bytes: Buffer.from(name) };
  }
}
