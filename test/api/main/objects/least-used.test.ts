import { setTimeout as sleep } from "node:timers/promises";
import { freePorts } from "../../../support/processes/free-ports.ts";
import { nodeWithKeys } from "../../../support/s3/node-with-keys.ts";

const settings = { CASK_COCKATIEL_PORT: "" };
beforeAll(async () => {
  settings.CASK_COCKATIEL_PORT = String((await freePorts(1))[0]);
});
const { boss, clientOf, set } = nodeWithKeys(settings);
const { s3, http } = boss;

async function shared(bucket: string) {
  const { path } = JSON.parse((await http(`GET /files/${bucket}/?share=old/a`)).body);
  return clientOf(null).http(`GET ${path}`);
}

/** By the name of its bucket. */
const DOWNLOADS: Record<string, (bucket: string) => Promise<{ status: number }>> = {
  http: (bucket) => http(`GET /files/${bucket}/old/a`),
  "s3-api": (bucket) => s3(`GET /${bucket}/old/a`),
  range: (bucket) => s3(`GET /${bucket}/old/a`, "", { range: "bytes=0-0" }),
  archive: (bucket) => http(`GET /files/${bucket}/?archive&prefix=old/`),
  shared,
  cache: () => http("GET /cache/old/a"),
  cockatiel: () =>
    fetch(`http://127.0.0.1:${settings.CASK_COCKATIEL_PORT}/old/a`, {
      headers: { authorization: "Bearer secret-of-boss" },
    }),
};

test("a download through each API keeps a file from being evicted, and HEAD does not", async () => {
  const buckets = [...Object.keys(DOWNLOADS), "head"];
  for (const bucket of buckets) {
    await set(bucket, { max_bytes: 100 });
    await http(`PUT /files/${bucket}/old/a`, "1234");
  }
  await sleep(5);
  for (const bucket of buckets) await http(`PUT /files/${bucket}/new`, "1234");
  await sleep(5);
  for (const [bucket, download] of Object.entries(DOWNLOADS)) expect((await download(bucket)).status).toBeLessThan(300);
  await Promise.all([s3("HEAD /head/old/a"), http("HEAD /files/head/old/a")]);
  await sleep(1_200); // uses are written together
  for (const bucket of buckets) await set(bucket, { max_bytes: 4 });
  await http("DELETE /files/?deleted"); // wakes the worker
  const left: Record<string, string> = {};
  for (const bucket of buckets) {
    const list = async (): Promise<{ name: string }[]> => JSON.parse((await http(`GET /files/${bucket}/`)).body).files;
    while ((await list()).length > 1) await sleep(20);
    left[bucket] = (await list())[0]?.name ?? "";
  }
  expect(left).toEqual({ ...Object.fromEntries(buckets.map((bucket) => [bucket, "old/a"])), head: "new" });
});
