import { CaskError } from "../../../../src/core/errors.ts";
import type { Key } from "../../../../src/core/key.ts";
import { KIB } from "../../../../src/core/limits.ts";
import { BUCKET, bodyOf, getFile } from "../names/requests.ts";
import type { NodeRun } from "../node-run.ts";
import type { KnownBlob } from "../oracle.ts";
import type { Ledger } from "./ledger.ts";
import { SEGMENT_THRESHOLD_BYTES, type Site, Violation } from "./site.ts";

const REQUEST_TIMEOUT_MS = 60_000;
const CONCURRENT_UPLOADS_COUNT = 4;

/** User metadata that makes a few rows take as much of a small disk as millions do of a real one. */
const NOTES = Object.fromEntries(["a", "b", "c", "d"].map((name) => [name, name.repeat(1_900)]));

/** With these errors, an upload has certainly not changed its object. */
const REFUSALS = ["NO_SPACE", "TOO_FEW_COPIES", "READ_ONLY"];

/** Sends requests, and writes their results into the ledger. Only uploads may fail. */
export class Clients {
  private readonly site: Site;
  private readonly ledger: Ledger;
  private uploadsCount = 0;
  private gossipedMs = 0;
  /** Why the last batch of uploads was not accepted in full; null if it was. */
  refusal: CaskError | null = null;
  /** The objects whose last upload failed for lack of room for metadata, and may or may not have taken effect. */
  private readonly uncertain = new Set<string>();

  constructor(site: Site, ledger: Ledger) {
    this.site = site;
    this.ledger = ledger;
  }

  async createBucket(): Promise<void> {
    const run = this.anyNode();
    const settings = { createdMs: run.clock.wallMs(), ttlSeconds: null };
    await this.complete("creating the bucket", run.objects.bucketRequests.set(BUCKET, settings));
  }

  /** Uploads some objects at once, of which the first may overwrite one. Returns whether all were accepted. */
  async upload(count = CONCURRENT_UPLOADS_COUNT): Promise<boolean> {
    const { site, ledger } = this;
    const overwritten = site.chance(0.3) ? site.pick([...ledger.current.keys()]) : undefined;
    this.refusal = null;
    const uploads = Array.from({ length: count }, (_, i) => this.put(i === 0 ? overwritten : undefined));
    await this.complete("an upload", Promise.all(uploads));
    return this.refusal === null;
  }

  /** Like `upload`, with new objects that consist mostly of metadata. */
  async uploadMetadata(): Promise<boolean> {
    this.refusal = null;
    const uploads = Array.from({ length: CONCURRENT_UPLOADS_COUNT }, () => this.put(undefined, NOTES));
    await this.complete("an upload", Promise.all(uploads));
    return this.refusal === null;
  }

  private async put(overwritten: string | undefined, notes?: Record<string, string>): Promise<void> {
    const { site, ledger } = this;
    const text = `object-${++this.uploadsCount}`;
    const name = overwritten ?? text;
    const sizeBytes = site.chance(0.6)
      ? site.between(20 * KIB, SEGMENT_THRESHOLD_BYTES)
      : site.between(70 * KIB, 120 * KIB);
    const bytes = Buffer.alloc(notes ? text.length : Math.round(sizeBytes), text);
    const object = { bucket: BUCKET, name, type: null, headers: {}, metadata: notes ?? {}, expiresMs: null };
    try {
      const { version } = await this.anyNode().objects.put(object, bodyOf(bytes));
      const blob = site.cluster.oracle.blobs.get(version.details.parts[0]?.key as Key) as KnownBlob;
      ledger.add({ name, bytes, blob });
      site.note(overwritten ? "overwrite" : "upload");
    } catch (error) {
      const isUncertain = site.cluster.running().some(({ metadataRoom }) => metadataRoom.isFull);
      if (!(error instanceof CaskError && (isUncertain || REFUSALS.includes(error.code)))) throw error;
      if (isUncertain) this.uncertain.add(name);
      this.refusal = error;
      site.note("upload refused");
      site.cluster.say(`${name} is refused: ${error.message}`);
    }
  }

  /** Deletes about this share of the objects, and those whose state is uncertain. */
  async delete(share: number): Promise<void> {
    const { site, ledger } = this;
    const chosen = [...ledger.current.keys()].filter(() => site.chance(share));
    const names = [...new Set([...chosen, ...this.uncertain])];
    this.uncertain.clear();
    site.say(`deleting ${names.length} of ${ledger.current.size} objects`);
    const deletions = names.map((name) => {
      site.note(site.hasFullDrive ? "deletion with a full drive" : "deletion");
      ledger.end(name);
      return this.anyNode().objects.remove(BUCKET, name);
    });
    await this.complete("a deletion", Promise.all(deletions));
  }

  async purge(): Promise<void> {
    this.site.say("purging");
    this.ledger.history = [];
    await this.complete("a purge", this.anyNode().objects.history.purgeDeleted());
  }

  async readAll(): Promise<void> {
    if (this.uncertain.size > 0) await this.delete(0);
    const reads = [...this.ledger.current.values()].map(async ({ name, bytes }) => {
      const found = await getFile(this.anyNode(), name);
      if (!found.bytes.equals(bytes)) throw new Violation(`${name} has other bytes than were acknowledged`);
    });
    await this.complete("a download", Promise.all(reads));
  }

  /** Like a load balancer, it avoids the nodes that are not ready. */
  private anyNode(): NodeRun {
    const ready = this.site.cluster.running().filter(({ metadataRoom }) => !metadataRoom.isStuck);
    if (ready.length === 0) throw new Violation("no node can write metadata");
    return this.site.pick(ready);
  }

  private async complete(what: string, request: Promise<unknown>): Promise<void> {
    const { cluster } = this.site;
    const { time } = cluster;
    const deadlineMs = time.nowMs + REQUEST_TIMEOUT_MS;
    let isSettled = false;
    void Promise.allSettled([request]).then(() => {
      isSettled = true;
    });
    while (!isSettled) {
      if (time.nowMs > deadlineMs) throw new Violation(`${what} got no response`);
      await time.runUntil(time.nowMs + 50);
      if (time.nowMs < this.gossipedMs + 500) continue;
      this.gossipedMs = time.nowMs;
      await cluster.pass(1);
    }
    await request.catch((error: unknown) => {
      throw error instanceof CaskError ? new Violation(`${what} failed: ${error.message}`) : error;
    });
  }
}
