import { createHash } from "node:crypto";
import { request } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { ProcessCluster } from "../processes/processes.ts";
import { s3Settings } from "./s3-server.ts";

export interface LargeBlobReport {
  readonly seconds: number;
  /** The maximum resident memory during the transfer, minus that before it. */
  readonly growthBytes: number;
  readonly same: boolean;
}

/**
 * Transfers a blob of this size to a node with an S3 backend and back. Requires `npm run build`.
 */
export async function largeBlobThrough(s3Url: string, sizeBytes: number): Promise<LargeBlobReport> {
  const cluster = await ProcessCluster.prepare(1);
  const node = cluster.node(0);
  // Without a budget, the amount of garbage that a node keeps depends on the machine's memory.
  node.start({
    ...s3Settings(s3Url),
    CASK_MEMORY: "256MiB",
    CASK_STATE_DIR: node.root,
    CASK_S3_PREFIX: `large-${Date.now()}`,
  });
  await cluster.untilMet();
  const before = node.memoryBytes();
  let most = before;
  const sampler = setInterval(() => {
    most = Math.max(most, node.memoryBytes());
  }, 50);
  const begunMs = performance.now();
  try {
    const sent = createHash("sha1");
    const key = await upload(node.url, counted(sizeBytes, sent));
    const received = createHash("sha1");
    const answer = await fetch(`${node.url}/file/${key}/`);
    for await (const chunk of answer.body ?? []) received.update(chunk);
    const digest = sent.digest("hex");
    const same = answer.status === 200 && key === `sha1:${digest}` && received.digest("hex") === digest;
    return { seconds: (performance.now() - begunMs) / 1000, growthBytes: most - before, same };
  } finally {
    clearInterval(sampler);
    await cluster.stop();
  }
}

async function upload(url: string, bytes: AsyncIterable<Buffer>): Promise<string> {
  const outgoing = request(url, { method: "POST", headers: { "content-type": "application/octet-stream" } });
  const answered = new Promise<string>((resolve, reject) => {
    outgoing.on("error", reject).on("response", (incoming) => {
      let text = "";
      incoming.setEncoding("utf8").on("data", (part: string) => {
        text += part;
      });
      incoming.on("end", () => resolve(text));
    });
  });
  await pipeline(Readable.from(bytes), outgoing);
  return (JSON.parse(await answered) as { key: string }).key;
}

async function* counted(sizeBytes: number, hash: ReturnType<typeof createHash>): AsyncGenerator<Buffer> {
  const piece = Buffer.alloc(1 << 20);
  for (let at = 0, i = 0; at < sizeBytes; at += piece.length, i++) {
    const chunk = Buffer.from(piece.subarray(0, Math.min(piece.length, sizeBytes - at)));
    chunk.writeUInt32LE(i, 0);
    hash.update(chunk);
    yield chunk;
  }
}
