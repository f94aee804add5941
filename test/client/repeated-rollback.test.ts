import { setTimeout as sleep } from "node:timers/promises";
import { Cask } from "../../src/client/cask-on-node.ts";
import { startNode } from "../../src/server/node/start-node.ts";

async function moment(): Promise<Date> {
  await sleep(50);
  const now = new Date();
  await sleep(50);
  return now;
}

test("a repeated rollback does the rest, and spares what has changed since its first attempt", async () => {
  const node = await startNode({});
  try {
    const docs = new Cask(node.url).bucket("docs");
    const names = ["deleted again", "edited", "left"];
    for (const name of names) await docs.put(name, "good");
    const at = await moment();
    await docs.delete("deleted again");
    for (const name of ["edited", "left"]) await docs.put(name, "bad");
    const until = await moment();
    await docs.rollback(at, { prefix: "deleted", until });
    await docs.delete("deleted again");
    await docs.put("edited", "newer");
    expect(await docs.rollback(at, { until })).toEqual({ undone: 1, tooOld: [], changedAgain: names.slice(0, 2) });
    const texts = await Promise.all(names.map(async (name) => (await docs.get(name))?.text()));
    expect(texts).toEqual([undefined, "newer", "good"]);
  } finally {
    await node.stop();
  }
});
