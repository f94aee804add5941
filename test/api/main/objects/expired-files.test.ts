import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { SetClock } from "../../../support/fakes/set-clock.ts";

const clock = new SetClock();
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" }, { clock });
});
afterAll(() => node.stop());

const send = (path: string, init?: RequestInit) => fetch(`${node.url}/files/${path}`, init);
const setTtl = (bucket: string, ttl: number | null) =>
  send(`${bucket}/`, {
    method: "PUT",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ ttl }),
  });
const statusOf = async (path: string) => (await send(path)).status;
const expire = () => clock.set(clock.wallMs() + 1_100);

test("an expired file stays deleted when its bucket no longer limits the lifetime of files", async () => {
  for (const bucket of ["deleted", "changed"]) {
    expect((await setTtl(bucket, 1)).ok).toBe(true);
    expect((await send(`${bucket}/a`, { method: "PUT", body: "a" })).ok).toBe(true);
  }
  expire();
  expect((await fetch(`${node.s3Url}/deleted`, { method: "DELETE" })).status).toBe(204);
  expect((await setTtl("changed", null)).ok).toBe(true);
  expect(await Promise.all(["deleted/a", "changed/a"].map(statusOf))).toEqual([404, 404]);
});

test("an expired file is the one that returns, not the one before it", async () => {
  await send("docs/a", { method: "PUT", body: "old" });
  await send("docs/a", { method: "PUT", body: "new", headers: { "x-cask-expires": "1" } });
  expire();
  expect(await statusOf("docs/a")).toBe(404);
  expect((await send("docs/a?undelete", { method: "POST" })).ok).toBe(true);
  expect(await (await send("docs/a")).text()).toBe("new");
});

test("a bucket that was deleted has no settings when it returns", async () => {
  expect((await setTtl("again", 9)).ok).toBe(true);
  const ttl = async () => ((await (await send("again/")).json()) as { ttl: number | null }).ttl;
  expect(await ttl()).toBe(9);
  expect((await fetch(`${node.s3Url}/again`, { method: "DELETE" })).status).toBe(204);
  expect(await ttl()).toBeNull();
  await send("again/a", { method: "PUT", body: "a" });
  expect((await send("again/a")).headers.get("x-cask-expires")).toBeNull();
});
