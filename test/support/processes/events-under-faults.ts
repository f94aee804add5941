import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { WebhooksStatus } from "../../../src/api/schemas/events.ts";
import { type Bucket, Cask, type ChangeEvent } from "../../../src/client/cask.ts";
import { WebhookReceiver } from "../fakes/webhook-receiver.ts";
import { clusterWithRule, WATCHED } from "./event-site.ts";
import { type ProcessCluster, until } from "./processes.ts";

const WRITERS_COUNT = 8;

/** The target is down for a time, in which the sending node is killed for good. Rejects if an event is lost. */
export async function eventsUnderFaults(downMs: number) {
  const hook = new WebhookReceiver();
  await hook.start();
  const cluster = await clusterWithRule(3, hook.url);
  const writing = new AbortController();
  const reading = new AbortController();
  try {
    const bucket = new Cask({ nodes: cluster.nodes.map(({ url }) => url) }).bucket(WATCHED);
    const copy = keepCopy(bucket, await bucket.cursor(), reading.signal);
    const writers = Array.from({ length: WRITERS_COUNT }, (_, i) => write(cluster, i, writing.signal));
    await until("the first events", async () => hook.accepted.length >= 100);
    const { queues } = await cluster.node(0).json<WebhooksStatus>("/webhooks/");
    assert.equal(queues[0]?.sender, cluster.node(0).url); // the reader uses it, too
    hook.stop();
    await sleep(downMs / 4);
    await cluster.node(0).kill();
    await sleep((3 * downMs) / 4);
    await hook.start();
    writing.abort();
    const acknowledged = (await Promise.all(writers)).flat();
    const arrived = () =>
      new Set(
        hook.accepted.map(({ Records: [each] }) => `${each?.s3.object.key} ${each?.s3.object.eTag ?? "deleted"}`),
      );
    await until("all events", async () => {
      const all = arrived();
      return acknowledged.every((change) => all.has(change));
    });
    await until("an exact copy", async () => {
      const listed = (await Readable.from(bucket.list()).toArray()).map(({ name, sha1 }) => `${name} ${sha1}`);
      return copy().sort().join() === listed.sort().join();
    });
    const repeated = hook.accepted.length - new Set(hook.accepted.map(({ headers }) => headers["webhook-id"])).size;
    return { acknowledged: acknowledged.length, repeated, filesInCopy: copy().length };
  } finally {
    writing.abort();
    reading.abort();
    hook.stop();
    await cluster.stop();
  }
}

/** Each name gets three changes through three nodes. Resolves with the acknowledged ones. */
async function write(cluster: ProcessCluster, writer: number, signal: AbortSignal): Promise<string[]> {
  const acknowledged: string[] = [];
  for (let i = 0; !signal.aborted; i++) {
    const name = `${writer}-${Math.floor(i / 3)}`;
    const body = i % 6 === 2 ? null : `${i}`;
    const request = { method: body ? "PUT" : "DELETE", body, headers: i % 9 === 0 ? { "if-none-match": "*" } : {} };
    const answer = await fetch(`${cluster.node((writer + i) % 3).url}/files/${WATCHED}/${name}`, request).catch(
      () => null,
    );
    if (answer?.ok) acknowledged.push(`${name} ${body ? hash("sha1", body) : "deleted"}`);
    await Promise.allSettled([answer?.text(), sleep(30)]);
  }
  return acknowledged;
}

/** It reads nothing but the feed. The result returns names and ETags, or throws what has ended the feed. */
function keepCopy(bucket: Bucket, cursor: string, signal: AbortSignal): () => string[] {
  const last = new Map<string, ChangeEvent>();
  let failure: unknown;
  const follow = async () => {
    for await (const event of bucket.watch({ cursor, signal })) {
      if (event.sequencer > (last.get(event.name)?.sequencer ?? "")) last.set(event.name, event);
    }
  };
  follow().catch((error: unknown) => {
    failure = error;
  });
  return () => {
    assert.ifError(failure);
    return [...last.values()].flatMap(({ type, name, etag }) => (type === "created" ? `${name} ${etag}` : []));
  };
}
