import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import * as S3 from "@aws-sdk/client-s3";
import { listOf } from "../../conformance/steps.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { s3ClientFor } from "../s3/s3-client.ts";
import { AS_OPERATOR, DiskNodes } from "./disk-nodes.ts";
import type { RunQuery } from "./index-queries.ts";
import { PostgresServer, whyNoPostgres } from "./postgres.ts";
import { eventually } from "./processes.ts";
import { TemporaryFolders } from "./temporary-folder.ts";

const OPERATIONS_PER_ROUND = 12;
const BUCKETS = ["plain", "versioned", "switching"];
const MASTER_KEY = Buffer.alloc(32, 7).toString("base64");

const folders = new TemporaryFolders();
let nodes: DiskNodes;

/** Stops the nodes of each test, and removes their folders. */
export function useIndexedNodes(): void {
  afterEach(async () => {
    await nodes.stop();
    await folders.removeAll();
  });
}

/** Random changes of a few objects and blobs, through any node. */
class Workload {
  readonly blobs = new Set<string>();
  private readonly random: SeededRandom;
  private readonly clients = nodes.urls.map((_url, i) => s3ClientFor(nodes.s3Url(i)));

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  async prepare(): Promise<void> {
    for (const Bucket of BUCKETS) await this.pick(this.clients).send(new S3.CreateBucketCommand({ Bucket }));
    await this.setVersioning("versioned", "Enabled");
  }

  async round(): Promise<void> {
    for (let i = 0; i < OPERATIONS_PER_ROUND; i++) await this.pick(this.operations())();
  }

  close(): void {
    for (const client of this.clients) client.destroy();
  }

  private operations(): (() => Promise<unknown>)[] {
    const s3 = this.pick(this.clients);
    const object = { Bucket: this.pick(BUCKETS), Key: this.pick(["a", "b"]) };
    const Body = this.random.hex(this.pick([8, 20, 50]));
    const put = () => s3.send(new S3.PutObjectCommand({ ...object, Body }));
    const remove = (VersionId?: string) => s3.send(new S3.DeleteObjectCommand({ ...object, VersionId }));
    const removeVersion = async (isLatest: boolean) => {
      const listed = await s3.send(new S3.ListObjectVersionsCommand({ Bucket: object.Bucket, Prefix: object.Key }));
      const all = [...(listed.Versions ?? []), ...(listed.DeleteMarkers ?? [])];
      const chosen = this.pick(all.filter(({ IsLatest }) => IsLatest === isLatest));
      if (chosen) await remove(chosen.VersionId);
    };
    const uploadInParts = async () => {
      const { UploadId } = await s3.send(new S3.CreateMultipartUploadCommand(object));
      const upload = { ...object, UploadId };
      const { ETag } = await s3.send(new S3.UploadPartCommand({ ...upload, PartNumber: 1, Body }));
      const MultipartUpload = { Parts: [{ PartNumber: 1, ETag }] };
      const end = this.pick(["complete", "complete", "abort", "none"]);
      if (end === "complete") await s3.send(new S3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload }));
      if (end === "abort") await s3.send(new S3.AbortMultipartUploadCommand(upload));
    };
    const ban = async () => {
      const key = this.pick([...this.blobs]);
      if (this.blobs.delete(key)) await nodes.run(`rm ${key}`);
    };
    const store = async () => this.blobs.add((await nodes.cask.store(Body)).key);
    const rare = [
      ban,
      () => nodes.run("purge --all --yes"),
      () => nodes.run(`encrypt ${object.Bucket}`),
      () =>
        fetch(`${nodes.urls[0]}/files/${object.Bucket}/${object.Key}?undelete`, {
          method: "POST",
          headers: AS_OPERATOR,
        }),
      () => this.setVersioning("switching", "Enabled"),
      () => this.setVersioning("switching", "Suspended"),
    ];
    const deletions = [remove, () => removeVersion(true), () => removeVersion(false)];
    return [put, put, put, uploadInParts, store, ...deletions, this.pick(rare), this.pick(rare)];
  }

  private setVersioning(Bucket: string, Status: S3.BucketVersioningStatus) {
    return this.pick(this.clients).send(
      new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status } }),
    );
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.next() * choices.length)] as T;
  }
}

async function linesOf(query: RunQuery, sql: string): Promise<string[]> {
  return (await query(sql)).map((row) => Object.values(row).join(" ")).sort();
}

/** Waits until the index agrees with what clients and disks show, and returns its rows. */
async function settledRows(query: RunQuery, workload: Workload) {
  const objects: string[] = [];
  for (const bucket of BUCKETS) {
    for (const { name, size, modified } of await listOf(nodes.cask.bucket(bucket).list())) {
      objects.push(`${bucket} ${name} ${size} ${modified}`);
    }
  }
  await eventually(async () => {
    const statuses = await Promise.all(nodes.urls.map((_url, i) => nodes.status(i)));
    expect(statuses.filter(({ index }) => index?.writes_files)).toHaveLength(1);
    for (const { index } of statuses) expect(index).toMatchObject({ waiting: 0, comparing: false });
    expect(await linesOf(query, "SELECT bucket, name, bytes, modified FROM cask_files")).toEqual(objects.sort());
    expect(await linesOf(query, "SELECT key FROM cask_blobs")).toEqual([...workload.blobs].sort());
    // Garbage collection goes on in the background, so the replicas are compared with the disks each time.
    const kindOf = (key: string) => (workload.blobs.has(key) ? "blob" : "object");
    const replicas = nodes
      .storedKeys()
      .flatMap((key) => nodes.holdersOf(key).map((i) => `${key} node${i} ${kindOf(key)}`));
    expect(await linesOf(query, "SELECT key, node, kind FROM cask_replicas")).toEqual(replicas);
  });
  return {
    parts: await linesOf(query, "SELECT * FROM cask_file_blobs"),
    blobs: await linesOf(query, "SELECT * FROM cask_blobs"),
  };
}

async function checkSeed(seed: number, roundCount: number, url: string, query: RunQuery): Promise<void> {
  const settings = {
    CASK_INDEX: url,
    CASK_REPLICATION: "2",
    CASK_ENCRYPTION_KEYS: MASTER_KEY,
    CASK_ENCRYPT_ALL: "false",
  };
  nodes = await DiskNodes.start(await folders.make(), 2, settings);
  const workload = new Workload(seed);
  await workload.prepare();
  for (let round = 0; round < roundCount; round++) {
    await workload.round();
    await settledRows(query, workload);
  }

  // The index misses these changes, and must find them by comparing.
  await nodes.stop();
  await nodes.start({ CASK_INDEX: join(await folders.make(), "other.sqlite") });
  await nodes.run("encrypt");
  await workload.round();
  workload.close();
  await nodes.stop();
  await nodes.start();
  const maintained = await settledRows(query, workload);

  await nodes.stop();
  await query("DROP TABLE cask_index");
  await nodes.start();
  expect(maintained).toEqual(await settledRows(query, workload));
}

export function testRebuildInSqlite(seeds: readonly number[], roundCount: number): void {
  test.each(seeds)(
    "with seed %i, the index in SQLite equals a rebuilt one",
    async (seed) => {
      const path = join(await folders.make(), "index.sqlite");
      await checkSeed(seed, roundCount, path, async (sql) => {
        const db = new DatabaseSync(path, { timeout: 5_000 });
        try {
          return db.prepare(sql).all();
        } finally {
          db.close();
        }
      });
    },
    180_000,
  );
}

export function testRebuildInPostgres(seeds: readonly number[], roundCount: number): void {
  (whyNoPostgres ? describe.skip : describe)(whyNoPostgres ? `skipped: ${whyNoPostgres}` : "in PostgreSQL", () => {
    test.each(seeds)(
      "with seed %i, the index equals a rebuilt one",
      async (seed) => {
        const postgres = await PostgresServer.start();
        await checkSeed(seed, roundCount, postgres.url, (sql) => postgres.query(sql)).finally(() => postgres.remove());
      },
      180_000,
    );
  });
}
