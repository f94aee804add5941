import assert from "node:assert/strict";
import { createHash, hash } from "node:crypto";
import { Upload } from "@aws-sdk/lib-storage";
import { request } from "undici";
import type { BackupLine } from "../../../src/api/schemas/backup.ts";
import { freePorts } from "../processes/free-ports.ts";
import { ProcessCluster, SECRET, until } from "../processes/processes.ts";
import { s3ClientFor } from "../s3/s3-client.ts";

const CONCURRENCY = 48;
export const JSON_TYPE = { "content-type": "application/json" };

export function bytesOf(seed: string, outputLength: number): Buffer {
  return createHash("shake128", { outputLength }).update(seed).digest();
}

export async function times(count: number, work: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const run = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, run));
}

/** Repeats a request after 503, as SDKs do. */
export async function send(method: string, url: string, body: Buffer | string | null = null, headers = {}) {
  for (let attempt = 1; ; attempt++) {
    const response = await request(url, { method, body, headers });
    const bytes = Buffer.from(await response.body.arrayBuffer());
    if (response.statusCode < 300) return bytes;
    assert(response.statusCode === 503 && attempt < 5, `${method} ${url}: ${response.statusCode} ${bytes}`);
  }
}

/** Three real nodes with files of all kinds, whose contents it remembers. */
export class FilledCluster {
  processes!: ProcessCluster;
  url = "";
  /** The SHA-1 that each path must have. */
  readonly hashes = new Map<string, string>();
  private s3Url = "";

  /** Deletes all disks, and starts new nodes. */
  async renew(): Promise<void> {
    await this.stop();
    const [port] = await freePorts(1);
    this.processes = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_GOSSIP_PROFILE: "lan" });
    for (const [i, node] of this.processes.nodes.entries())
      node.start(i === 0 ? { CASK_S3_API_PORT: String(port) } : {});
    await this.processes.untilMet();
    this.url = this.processes.node(0).url;
    this.s3Url = `http://127.0.0.1:${port}`;
    await until("it lists files", async () => (await fetch(`${this.url}/files/`)).ok);
  }

  async stop(): Promise<void> {
    await this.processes?.stop();
  }

  async put(place: string, bytes: Buffer, headers = {}): Promise<void> {
    await send("PUT", `${this.url}/files/${place}`, bytes, headers);
    this.hashes.set(`/files/${place}`, hash("sha1", bytes));
  }

  /** Leaves `count` files, and a hundredth as many blobs without names. */
  async fill(count: number): Promise<void> {
    await send("PUT", `${this.s3Url}/media`);
    await send("PUT", `${this.s3Url}/empty`, null, { "x-amz-acl": "public-read" });
    await send("PUT", `${this.url}/files/docs/`, '{"ttl":864000,"max_bytes":1e11,"quota_bytes":2e11}', JSON_TYPE);
    await times(count, (i) => (i % 10 === 0 ? this.addObject(i) : this.addFile(i)));
  }

  private async addFile(i: number): Promise<void> {
    const place = `docs/${i % 97}/${i}`;
    const bytes = bytesOf(`file ${i}`, 100 + ((i * 7_919) % 8_000));
    const kind = i % 100;
    if (kind === 1) await this.put(place, bytesOf(`replaced ${i}`, 100));
    if (kind === 2)
      for (const method of ["PUT", "DELETE"]) await send(method, `${this.url}/files/${place}-deleted`, "x");
    if (kind === 3) {
      const blob = bytesOf(`blob ${i}`, 2_000);
      const path = `/file/sha1:${hash("sha1", blob)}/`;
      await send("PUT", this.url + path, blob);
      this.hashes.set(path, hash("sha1", blob));
    }
    await this.put(place, bytes, kind === 4 ? { "x-cask-expires": "86400" } : { "x-cask-meta-number": String(i) });
  }

  private async addObject(i: number): Promise<void> {
    const isInParts = i % 10_000 === 0;
    const Body = bytesOf(`object ${i}`, isInParts ? 11e6 : 4_000);
    this.hashes.set(`/files/media/${i}`, hash("sha1", Body));
    const headers = { "x-amz-acl": "public-read", "x-amz-tagging": `number=${i}`, "content-type": "image/png" };
    const params = { Bucket: "media", Key: String(i), Body, Tagging: "kind=film" };
    if (isInParts) await new Upload({ client: s3ClientFor(this.s3Url, { maxAttempts: 5 }), params }).done();
    else await send("PUT", `${this.s3Url}/media/${i}`, Body, headers);
  }

  /** Returns a line for each bucket and file, with all that a restore must keep. Leaves out the bucket `load`. */
  async facts(): Promise<string[]> {
    const text = await send("GET", `${this.processes.node(1).url}/backup/`, null, { "x-cask-cluster-secret": SECRET });
    const ofCluster = new Set([
      "id",
      "key",
      "blobBytes",
      "born",
      "order",
      "shownMs",
      "timesMs",
      "setMs",
      "changedAsCurrentMs",
      "inherits",
      "follows",
      "privateMs",
      "sum",
      "uploadChecksums",
    ]);
    const sorted = (name: string, value: unknown) => {
      if (ofCluster.has(name)) return undefined;
      return value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value;
    };
    const lines = String(text)
      .trimEnd()
      .split("\n")
      .filter((line) => !line.includes('"bucket":"load"'));
    return lines.map((line) => JSON.stringify(JSON.parse(line) as BackupLine, sorted));
  }

  /** Also fetches all files and blobs. */
  async assertEqual(facts: readonly string[]): Promise<void> {
    const found = await this.facts();
    for (const [i, line] of facts.entries()) assert.equal(found[i], line); // the last line ends the list
    const all = [...this.hashes];
    await times(all.length, async (i) => {
      const [path, sha1] = all[i] as [string, string];
      assert.equal(hash("sha1", await send("GET", this.processes.node(i % 3).url + path)), sha1, path);
    });
  }
}
