import { createHash } from "node:crypto";
import { CaskError, hasCode } from "../../../../src/core/errors.ts";
import type { Key } from "../../../../src/core/key.ts";
import { BlobListing } from "../../../../src/dht/blobs/listing.ts";
import { closeOpened } from "../../../../src/dht/replica/opened.ts";
import type { NodeRun } from "../node-run.ts";
import type { Content } from "./ledger.ts";
import type { Site } from "./site.ts";

const CONTENTS_COUNT = 40;
const BATCH_COUNT = 8;
const { signal } = new AbortController();

/** A service that uploads the same contents again and again, and an operator who cleans them up. */
export class Clients {
  /** The first wrong answer. */
  problem: string | null = null;
  private readonly site: Site;
  private readonly contents: Content[];

  constructor(site: Site) {
    this.site = site;
    this.contents = Array.from({ length: CONTENTS_COUNT }, (_, i) => {
      const sizeBytes = i % 10 === 0 ? 20_000 : 100;
      return site.ledger.add(Buffer.alloc(sizeBytes, createHash("sha1").update(`content ${i}`).digest()));
    });
  }

  async uploadAll(): Promise<void> {
    await Promise.all(this.contents.map((content) => this.upload(content)));
  }

  async upload(content = this.site.pick(this.contents)): Promise<void> {
    const { ledger, cluster } = this.site;
    const { key, bytes } = content.blob;
    ledger.beginUpload(content);
    const result = await this.site.ask((run) => {
      const body = { chunks: chunksOf(bytes), sizeBytes: bytes.length, expected: undefined };
      return run.blobs.put.put({ ...body, complete: async () => undefined });
    });
    const isAcknowledged = !(result instanceof CaskError) && result.success;
    if (hasCode(result, "DELETED")) this.problem ??= `an upload of ${key} was refused as deleted`;
    const outcome = result instanceof CaskError ? result.code : result.copies.map(({ node }) => node).join(" ");
    cluster.say(`put ${key.slice(5, 13)}: ${isAcknowledged ? "acknowledged" : "failed"}, ${outcome}`);
    ledger.endUpload(content, isAcknowledged);
  }

  /** Downloads fill caches and cause read repair, and either could bring a collected blob back. */
  async download(content = this.site.pick(this.contents), through?: NodeRun): Promise<"served" | "absent" | "unknown"> {
    const { key } = content.blob;
    const { state, acknowledgedMs } = content;
    const result = await this.site.ask(async (any) => {
      const { get } = (through ?? any).blobs;
      closeOpened(get.getCached(key) ?? (await get.open(key)));
    });
    if (!(result instanceof CaskError)) return "served";
    if (result.code !== "NOT_FOUND") return "unknown";
    const wasProtected = state === "protected" && content.state === state && content.acknowledgedMs === acknowledgedMs;
    if (wasProtected) this.problem ??= `a download of the protected blob ${key} got 404`;
    return "absent";
  }

  /** Does what `cask gc` does. `beforeBatch` lets uploads and faults meet a batch. Returns whether it has finished. */
  async cleanUp(olderThanMs: number, beforeBatch: (batch: readonly Content[]) => void): Promise<boolean> {
    const { site } = this;
    const { cluster, ledger } = site;
    const cutoffMs = cluster.time.nowMs - olderThanMs;
    const token = await site.ask((run) => run.parts.cleanUp.coordinator.begin(olderThanMs, signal));
    if (token instanceof CaskError) return this.refused("clean-up refused", token);
    const page = await site.ask((run) => listingOf(run).page(undefined, CONTENTS_COUNT + 1, signal));
    if (page instanceof CaskError) return this.refused("clean-up stopped", page);

    const unlisted = page.blobs.map(({ key }) => key).filter(() => site.chance(0.8));
    for (let at = 0; at < unlisted.length; at += BATCH_COUNT) {
      const keys = unlisted.slice(at, at + BATCH_COUNT);
      beforeBatch(keys.map((key) => ledger.of(key)));
      await site.sleep(site.between(0, 30));
      const failure = await this.deleteBatch(token, keys, cutoffMs);
      if (failure) return this.refused("clean-up stopped", failure);
      await site.sleep(site.between(0, 3_000));
    }
    cluster.count("clean-up finished");
    return true;
  }

  private async deleteBatch(token: string, keys: readonly Key[], cutoffMs: number): Promise<CaskError | null> {
    const { cluster, ledger } = this.site;
    const sentMs = cluster.time.nowMs;
    for (const key of keys) ledger.beginDeletion(key, cutoffMs);
    const result = await this.site.ask((run) =>
      run.parts.cleanUp.coordinator.deleteBatch(token, keys, { isDryRun: false, signal }),
    );
    if (result instanceof CaskError) return result;
    cluster.say(`collected ${result.deleted.map((key) => key.slice(5, 13)).join(" ")}`);
    for (const key of result.deleted) {
      ledger.noteDeleted(key, sentMs);
      cluster.count("blob collected");
    }
    for (const { reason } of result.kept) cluster.count(`blob kept as ${reason}`);
    return null;
  }

  private refused(event: string, error: CaskError): false {
    this.site.cluster.count(event);
    this.site.cluster.say(`${event}: ${error.message}`);
    return false;
  }
}

function listingOf({ cluster, blobs, clock }: NodeRun): BlobListing {
  const view = () => cluster.view();
  return new BlobListing({
    view,
    rebuilding: () => cluster.rebuilding(),
    get: blobs.get,
    isDeleted: () => false,
    clock,
  });
}

async function* chunksOf(bytes: Buffer): AsyncGenerator<Uint8Array> {
  yield bytes;
}
