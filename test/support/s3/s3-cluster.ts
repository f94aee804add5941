import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  type S3Client,
} from "@aws-sdk/client-s3";
import { freePorts } from "../processes/free-ports.ts";
import { ProcessCluster } from "../processes/processes.ts";
import { codeOf, s3ClientFor } from "./s3-client.ts";

export const Bucket = "docs";
const CREATORS_COUNT = 20;

let cluster: ProcessCluster;
let clients: S3Client[] = [];

/** Starts three nodes with an empty bucket, and a client for each. */
export function useS3Cluster(): void {
  beforeAll(async () => {
    cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "3", CASK_WRITE_QUORUM: "2" });
    const ports = await freePorts(3);
    for (const [i, node] of cluster.nodes.entries()) node.start({ CASK_S3_API_PORT: String(ports[i]) });
    await cluster.untilFormed();
    clients = ports.map((port) => s3ClientFor(`http://127.0.0.1:${port}`, { maxAttempts: 3 }));
    await client(0).send(new CreateBucketCommand({ Bucket }));
  }, 60_000);
  afterAll(async () => {
    for (const each of clients) each.destroy();
    await cluster.stop();
  });
}

/** A client of one node after the other. */
export const client = (i: number) => clients[i % 3] as S3Client;

export async function read(i: number, Key: string): Promise<string> {
  const { Body } = await client(i).send(new GetObjectCommand({ Bucket, Key }));
  return (await Body?.transformToString()) ?? "";
}

export function testReadsAfterWrites(roundCount: number): void {
  test("every node shows at once what another one stored, replaced and deleted", async () => {
    for (let i = 0; i < roundCount; i++) {
      const Key = `key/${i % 10}`;
      await client(i).send(new PutObjectCommand({ Bucket, Key, Body: `${i}` }));
      expect(await read(i + 1, Key)).toBe(`${i}`);
      expect(await read(i + 2, Key)).toBe(`${i}`);
      if (i % 3 > 0) continue;
      await client(i + 1).send(new DeleteObjectCommand({ Bucket, Key }));
      expect(await codeOf(read(i, Key))).toBe("NoSuchKey");
      expect(await codeOf(read(i + 2, Key))).toBe("NoSuchKey");
      const { Contents = [] } = await client(i).send(new ListObjectsV2Command({ Bucket, Prefix: Key }));
      expect(Contents).toEqual([]);
    }
  }, 60_000);
}

export function testRacingCreators(roundCount: number): void {
  test("of 20 clients that create one object through three nodes, one wins each time", async () => {
    for (let round = 0; round < roundCount; round++) {
      const Key = `race/${round}`;
      const create = (i: number) =>
        codeOf(client(i).send(new PutObjectCommand({ Bucket, Key, Body: `${i}`, IfNoneMatch: "*" })));
      const codes = await Promise.all(Array.from({ length: CREATORS_COUNT }, (_creator, i) => create(i)));
      const winner = codes.indexOf("");
      expect(codes.filter((code) => code === "PreconditionFailed")).toHaveLength(CREATORS_COUNT - 1);
      expect(await Promise.all([0, 1, 2].map((i) => read(i, Key)))).toEqual(Array(3).fill(`${winner}`));
    }
  }, 300_000);
}
