import { createHash, randomBytes } from "node:crypto";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";

/** A node writes access times in batches, and no API shows them. */
function lastUseMs({ root }: NodeProcess): number {
  const db = new DatabaseSync(join(root, "files.sqlite"), { readOnly: true });
  try {
    return Number(
      db.prepare("SELECT max(details ->> '$.usedMs') AS ms FROM versions WHERE bucket = 'cache'").get()?.["ms"],
    );
  } finally {
    db.close();
  }
}

it("a full cache keeps what is used, and removes other results with their blobs", async () => {
  const alone = await ProcessCluster.start(1, { CASK_REPLICATION: "1" });
  try {
    const [node] = alone.nodes;
    const send = async (method: string, path: string, body?: Buffer | string, headers = {}) =>
      (await fetch(`${node?.url}/${path}`, { method, body: body ?? null, headers })).status;
    const limitTo = async (max_bytes: number) => {
      const headers = { "content-type": "application/json" };
      expect(await send("PUT", "files/cache/", JSON.stringify({ max_bytes }), headers)).toBe(200);
    };
    await limitTo(1_000_000);
    const actions = Array.from({ length: 4 }, (_, i) => {
      const blob = randomBytes(100_000);
      const hash = createHash("sha256").update(blob).digest("hex");
      const digest = Buffer.concat([Buffer.of(10, 64), Buffer.from(hash), Buffer.of(16, 1)]);
      const result = Buffer.concat([Buffer.of(50, digest.length), digest]); // its standard output
      return { blob, cas: `cache/cas/${hash}`, ac: `cache/ac/${String(i).repeat(64)}`, result };
    });
    for (const { blob, cas, ac, result } of actions) {
      expect(await send("PUT", cas, blob)).toBe(200);
      expect(await send("PUT", ac, result)).toBe(200);
    }
    const usedAfterMs = Date.now();
    expect(await send("GET", actions[0]?.ac as string)).toBe(200);
    await until("the use is recorded", async () => lastUseMs(alone.node(0)) >= usedAfterMs);
    await limitTo(250_000);
    const isGone = async () => (await send("HEAD", actions[1]?.ac as string)) === 404;
    await until("the first entries are gone", isGone, 90_000);
    const left = [];
    for (const { cas, ac } of actions) left.push([await send("HEAD", ac), await send("HEAD", cas)]);
    expect(left).toEqual([
      [200, 200],
      [404, 404],
      [404, 404],
      [200, 200],
    ]);
  } finally {
    await alone.stop();
  }
}, 120_000);
