import { readdirSync, readlinkSync } from "node:fs";
import { open, rm, truncate } from "node:fs/promises";
import { join } from "node:path";
import { MIB } from "../../../src/core/limits.ts";
import { type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";
import {
  type Content,
  distinctBytes,
  storeBlob,
  storeInParts,
  storeObject,
} from "../../support/send-threads/contents.ts";
import { stressDownloads } from "../../support/send-threads/stress.ts";
import { countsOf, watchThreads } from "../../support/send-threads/watched-threads.ts";

jest.setTimeout(180_000);

const onLinux = process.platform === "linux" ? describe : describe.skip;
if (process.platform !== "linux") console.warn("skipped the tests of send threads: they run only on Linux");

onLinux("downloads at one of two nodes", () => {
  const slowFile = { sizeBytes: 3 * MIB + 77, delayMs: 3_600_000 };
  let cluster: ProcessCluster;
  let node: NodeProcess;

  async function expectDownload({ path, bytes }: Content, start = 0, end = bytes.length - 1, at = node) {
    const isWhole = end + 1 - start === bytes.length;
    const response = await fetch(at.url + path, { headers: isWhole ? {} : { range: `bytes=${start}-${end}` } });
    expect(Buffer.from(await response.arrayBuffer()).equals(bytes.subarray(start, end + 1))).toBe(true);
  }

  /** A single download may find the threads still starting, or the socket full. */
  async function expectThreadsToSend(leastBytes: number, download: () => Promise<void>) {
    for (let attempt = 0; attempt < 200; attempt++) {
      const before = await countsOf(node);
      await download();
      if ((await countsOf(node)).sentBytes - before.sentBytes >= leastBytes) return;
    }
    throw new Error(`threads never sent ${leastBytes} bytes of the download`);
  }

  const fileOf = ({ path }: Content, { root } = node) => join(root, "sha1", path.slice(11, 13), path.slice(13, -1));

  beforeAll(async () => {
    cluster = await ProcessCluster.prepare(2, { CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "2" });
    node = cluster.node(0);
    for (const each of cluster.nodes) {
      watchThreads(each, { slowFile });
      each.start({ CASK_MEMORY: each === node ? "2GiB" : "512MiB" });
    }
    await cluster.untilFormed();
  });
  afterAll(() => cluster.stop());

  test.each([
    ["a blob", storeBlob],
    ["an object", storeObject],
    ["a multipart object", (url: string, bytes: Buffer) => storeInParts(url, bytes, 6 * MIB)],
  ])("threads send %s and its ranges", async (_, store) => {
    const content = await store(node.url, distinctBytes(18 * MIB + 5));
    await expectThreadsToSend(13 * MIB, () => expectDownload(content));
    await expectThreadsToSend(7 * MIB, () => expectDownload(content, 4 * MIB + 1, 14 * MIB + 3));
  });

  test("a node with a small memory budget sends on its main thread", async () => {
    const content = await storeBlob(node.url, distinctBytes(4 * MIB));
    for (let i = 0; i < 30; i++) await expectDownload(content, 0, 4 * MIB - 1, cluster.node(1));
    expect((await countsOf(cluster.node(1))).sentBytes).toBe(0);
  });

  test("a node with CASK_SEND_THREADS=false sends on its main thread", async () => {
    const other = cluster.node(1);
    await other.stop();
    other.start({ CASK_MEMORY: "2GiB", CASK_SEND_THREADS: "false" });
    await cluster.untilFormed();
    const content = await storeBlob(other.url, distinctBytes(4 * MIB));
    for (let i = 0; i < 30; i++) await expectDownload(content, 0, 4 * MIB - 1, other);
    expect((await countsOf(other)).sentBytes).toBe(0);
  });

  test("the other node sends the rest after a corrupt block, and the replica goes to quarantine", async () => {
    const content = await storeBlob(node.url, distinctBytes(20 * MIB));
    const file = await open(fileOf(content), "r+");
    await file.write("damage", 2 * MIB).finally(() => file.close());
    await expectDownload(content);
    await until("the replica is in quarantine", async () => node.output.includes("was moved to quarantine"));
  });

  test.each([
    ["is truncated", (content: Content) => truncate(fileOf(content), 30 * MIB)],
    ["is deleted everywhere", (content: Content) => Promise.all(cluster.nodes.map((at) => rm(fileOf(content, at))))],
  ])("a download completes if its replica %s meanwhile", async (_, change) => {
    const content = await storeBlob(node.url, distinctBytes(40 * MIB));
    const response = await fetch(node.url + content.path);
    await change(content);
    expect(Buffer.from(await response.arrayBuffer()).equals(content.bytes)).toBe(true);
  });

  test("reads that hang in threads hold up no download, and only their files stay open", async () => {
    const hanging = await storeBlob(node.url, distinctBytes(slowFile.sizeBytes));
    const other = await storeBlob(node.url, distinctBytes(2 * MIB));
    await Promise.all(Array.from({ length: 8 }, () => expectDownload(hanging)));
    await expectThreadsToSend(MIB, () => expectDownload(other));
    const folder = `/proc/${node.pid}/fd`;
    await until("only the files of hanging reads are open", async () => {
      const paths = readdirSync(folder).map((fd) => readlinkSync(join(folder, fd)));
      return [...new Set(paths.filter((path) => path.includes("/sha1/")))].join() === fileOf(hanging);
    });
    await node.stop();
  });
});

onLinux("with resets, stalls, pipelining, dying threads and uploads", () => {
  test("no response or file gets a wrong byte", async () => {
    const result = await stressDownloads({ downloadCount: 1_500, seed: 1, killEvery: 200 });
    expect(result.faults).toEqual([]);
    expect(result.killedCount).toBeGreaterThan(0);
    expect(result.completeCount).toBeGreaterThan(500);
  });
});
