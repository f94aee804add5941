import assert from "node:assert/strict";
import { notificationXml } from "../fakes/webhook-receiver.ts";
import { sendRaw } from "../s3/signed-request.ts";
import { freePorts } from "./free-ports.ts";
import { ProcessCluster } from "./processes.ts";

/** All its events go to the webhook. */
export const WATCHED = "watched";

/** Starts real nodes with a rule for `WATCHED`. The caller must stop them. */
export async function clusterWithRule(count: number, hookUrl: string): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.prepare(count, {
    CASK_WEBHOOKS: `hook=${hookUrl}`,
    CASK_WRITE_QUORUM: String(Math.min(count, 2)),
  });
  const [port] = await freePorts(1);
  try {
    for (const [i, node] of cluster.nodes.entries()) node.start(i === 0 ? { CASK_S3_API_PORT: String(port) } : {});
    await cluster.untilFormed();
    for (const [query, body] of [
      ["", ""],
      ["?notification", notificationXml("hook")],
    ] as const) {
      const answer = await sendRaw(`http://127.0.0.1:${port}`, { method: "PUT", path: `/${WATCHED}${query}`, body });
      assert.equal(answer.status, 200, answer.body);
    }
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}
