import { createHash } from "node:crypto";
import { publicContent } from "../../../../src/api/main/blobs/public-content.ts";
import { CaskError, hasCode } from "../../../../src/core/errors.ts";
import type { Key } from "../../../../src/core/key.ts";
import { BlobListing } from "../../../../src/dht/blobs/listing.ts";
import { closeOpened } from "../../../../src/dht/replica/opened.ts";
import { blobRulesOf } from "../../../../src/server/node/blob-rules.ts";
import { stub } from "../../fakes/stub.ts";
import type { NodeRun } from "../node-run.ts";
import type { Content } from "./ledger.ts";
import type { Site } from "./site.ts";

const CONTENTS_COUNT = 40;
const BATCH_COUNT = 8;
const { signal } = new AbortController();

/** Only the first two are uses. */
export type Reading = "GET" | "HEAD" | "backup";

/** The hashes that an export has named, and when it was made. */
export interface List {
  readonly id: string;
  readonly named: ReadonlySet<Key>;
  readonly madeMs: number;
}

/** A service that uploads and reads the same contents again and again, and an operator who cleans them up. */
export class Clients {
  /** The first wrong answer. */
  problem: string | null = null;
  private readonly site: Site;
  private readonly contents: Content[];
  private readonly lists: List[] = [];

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

  /** Reads fill caches and cause read repair, and either could bring a collected blob back. */
  async read(
    how: Reading,
    content = this.site.pick(this.contents),
    through?: NodeRun,
  ): Promise<"served" | "absent" | "unknown"> {
    const { ledger, cluster } = this.site;
    const { key } = content.blob;
    const { state, entitledByMs } = content;
    const begunMs = cluster.time.nowMs;
    const result = await this.site.ask(async ({ blobs, parts }) => {
      const context = { get: blobs.get, rules: blobRulesOf(stub(parts)) };
      const served = publicContent(stub(context), key, { isBackup: how === "backup" });
      if (how === "HEAD") await served.size(signal);
      else closeOpened(served.getCached?.() ?? (await served.open(signal)));
    }, through);
    if (how !== "backup") cluster.say(`${how} ${key.slice(5, 13)}: ${result?.code ?? "found"}`);
    if (result === undefined) {
      if (how !== "backup") ledger.noteUse(content, begunMs);
      return "served";
    }
    if (result.code !== "NOT_FOUND") return "unknown";
    const wasProtected = state === "protected" && content.state === state && content.entitledByMs === entitledByMs;
    if (wasProtected) this.problem ??= `a download of the protected blob ${key} got 404`;
    return "absent";
  }

  /** A right list names the first quarter of the contents, and a wrong one any. A stale one was given before. */
  list(kind: "right" | "wrong" | "stale"): List {
    const { site, lists } = this;
    site.cluster.count(`${kind} list`);
    if (kind === "stale" && lists.length > 0) return site.pick(lists.slice(-3));
    const named = this.contents.filter((_content, i) => (kind === "wrong" ? site.chance(0.3) : i < CONTENTS_COUNT / 4));
    const keys = named.map(({ blob }) => blob.key);
    const list = { id: `list ${lists.length}`, named: new Set(keys), madeMs: site.cluster.time.nowMs };
    lists.push(list);
    return list;
  }

  /** Does what `cask gc` does. `beforeBatch` lets uses and faults meet a batch. Returns whether it has finished. */
  async cleanUp(list: List, olderThanMs: number, beforeBatch: (batch: readonly Content[]) => void): Promise<boolean> {
    const { site } = this;
    const { cluster, ledger } = site;
    // A program has no list of the hashes in use, and leaves out this step.
    if (site.chance(0.5)) {
      const kept = await site.ask((run) => run.parts.cleanUp.coordinator.keep([...list.named]));
      if (kept instanceof CaskError) return this.refused("clean-up refused", kept);
      ledger.noteNamed(list.named);
    }
    const token = await site.ask((run) => run.parts.cleanUp.coordinator.begin({ olderThanMs, list: list.id }, signal));
    if (token instanceof CaskError) return this.refused("clean-up refused", token);
    const run = {
      token,
      listAgeMs: Math.ceil(cluster.time.nowMs - list.madeMs),
      markedByMs: list.madeMs - olderThanMs,
    };
    const page = await site.ask((node) => listingOf(node).page(undefined, CONTENTS_COUNT + 1, signal));
    if (page instanceof CaskError) return this.refused("clean-up stopped", page);

    const unlisted = page.blobs.filter(({ key }) => !list.named.has(key)).map(({ key }) => ledger.of(key));
    for (let at = 0; at <= unlisted.length; at += BATCH_COUNT) {
      const batch = unlisted.slice(at, at + BATCH_COUNT);
      beforeBatch(batch);
      await site.sleep(site.between(0, 30));
      const failure = await this.deleteBatch(run, batch);
      if (failure) return this.refused("clean-up stopped", failure);
      ledger.noteNamed(list.named);
      await site.sleep(site.between(0, 1_000));
    }
    cluster.count("clean-up finished");
    return true;
  }

  private async deleteBatch(
    { token, listAgeMs, markedByMs }: { token: string; listAgeMs: number; markedByMs: number },
    batch: readonly Content[],
  ): Promise<CaskError | null> {
    const { cluster, ledger } = this.site;
    const sentMs = cluster.time.nowMs;
    const untouchable = batch.filter(
      (content) => !ledger.beginBatch(content, markedByMs) && content.state === "protected",
    );
    const keys = batch.map(({ blob }) => blob.key);
    const result = await this.site.ask((run) =>
      run.parts.cleanUp.coordinator.deleteBatch(token, keys, { listAgeMs, isDryRun: false, signal }),
    );
    for (const content of batch) ledger.endBatch(content, result instanceof CaskError);
    if (result instanceof CaskError) return result;

    const outcomes = [...result.deleted.map((key) => ({ key, reason: "deleted" })), ...result.kept];
    cluster.say(`batch: ${outcomes.map(({ key, reason }) => `${key.slice(5, 13)} ${reason}`).join(", ")}`);
    for (const { key, reason } of outcomes) {
      cluster.count(reason === "deleted" ? "blob collected" : `blob kept as ${reason}`);
      // A blob that is kept as used has lost the replicas that its use did not rely on.
      if ((reason === "deleted" || reason === "used") && untouchable.includes(ledger.of(key))) {
        this.problem ??= `a clean-up has deleted replicas of ${key} without two lists that entitle it`;
      }
      if (reason === "deleted") ledger.noteDeleted(ledger.of(key), sentMs);
    }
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
