import { randomBytes } from "node:crypto";
import { rm, writeFile } from "node:fs/promises";
import { request } from "node:http";
import { dirname, join } from "node:path";
import { PutObjectCommand } from "@aws-sdk/client-s3";
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { Cask } from "../../../src/client/cask.ts";
import { runCask } from "../../support/backup/cask-command.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";
import { FakeS3 } from "../../support/s3/fake-s3.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";
import { BUCKET, s3Settings } from "../../support/s3/s3-server.ts";
import { filesWith } from "../../support/storage/find-secrets.ts";

const MARKER = "the-secret-marker";
const body = MARKER.repeat(100_000);
const newKey = () => ({ CASK_ENCRYPTION_KEYS: randomBytes(32).toString("base64") });

test("no folder, bucket or backup has plaintext after all APIs, a kill, a new disk and a rollback", async () => {
  const backend = await FakeS3.start(BUCKET);
  const [s3Port, cockatielPort] = await freePorts(2);
  const cluster = await ProcessCluster.prepare(3, {
    ...newKey(),
    CASK_RECONCILE_INTERVAL: "1",
    CASK_WRITE_QUORUM: "2",
  });
  const [first, second, inS3] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
  const folder = dirname(first.root);
  const s3Url = `http://127.0.0.1:${s3Port}`;
  const put = async (url: string, text = body) =>
    expect((await fetch(url, { method: "PUT", body: text })).ok).toBe(true);
  const get = async ({ url }: NodeProcess, name: string) => (await fetch(`${url}/files/docs/${name}`)).text();
  try {
    first.start({ CASK_S3_API_PORT: `${s3Port}`, CASK_COCKATIEL_PORT: `${cockatielPort}` });
    second.start();
    inS3.start({ ...s3Settings(backend.url), CASK_STATE_DIR: inS3.root, CASK_ENCRYPT_ALL: "true" }); // it binds the others
    await cluster.untilFormed();
    await until(
      "the key is confirmed",
      async () => (await fetch(`${inS3.url}/files/docs/a`, { method: "PUT", body })).ok,
    );
    await s3ClientFor(s3Url).send(new PutObjectCommand({ Bucket: "docs", Key: "s3", Body: body }));
    const form = new FormData();
    form.append("key", "form");
    form.append("file", new Blob([body]));
    expect(await (await fetch(`${s3Url}/docs`, { method: "POST", body: form })).text()).toBe("");
    await put(`${first.url}/cache/entry`);
    await put(`http://127.0.0.1:${cockatielPort}/a.txt`);
    await new Cask(second.url).bucket("docs").put("stream", new Blob([body]).stream());
    for (let i = 0; i < 220; i++) await put(`${first.url}/files/many/${i}`, MARKER); // a new disk gets them in several parts

    const broken = request(`${second.url}/files/docs/broken`, { method: "PUT" }).on("error", () => undefined);
    broken.write(body.repeat(4));
    await until("it is on the disk", async () => (await second.staged()).length > 0);
    await second.kill();
    expect(await filesWith(folder, MARKER)).toEqual([]);
    await rm(second.root, { recursive: true });
    second.start(newKey());
    await until("it reports the missing key", async () =>
      /"missing","versions":226/.test(JSON.stringify(await second.status())),
    );
    let answer = "";
    await until("it has stored the changes of both peers", async () => {
      answer = await get(second, "a");
      return !answer.includes("knows of a newer version");
    });
    expect(answer).toContain("which this node lacks");
    await second.stop();
    second.start();
    await cluster.untilMet();
    await runCask(first.url, "wait");

    const time = new Date().toISOString();
    await until("that time is in the past", async () => new Date().toISOString() > time);
    await put(`${first.url}/files/docs/a`, MARKER);
    await runCask(first.url, "rollback", "docs/", "--to", time, "--yes");
    await runCask(first.url, "backup", join(folder, "backup"));
    for (const node of cluster.nodes)
      for (const name of ["a", "s3", "form", "stream"]) expect((await get(node, name)) === body).toBe(true);
    expect(await filesWith(folder, MARKER)).toEqual([]);
    expect(backend.objects.size).toBeGreaterThan(220);
    expect(backend.requests.some((sent) => sent.body.includes(MARKER))).toBe(false);
  } finally {
    await cluster.stop();
    await backend.stop();
  }
}, 240_000);

test("after SIGHUP, the status shows the new key in use without an upload", async () => {
  const cluster = await ProcessCluster.prepare(1, { CASK_REPLICATION: "1" });
  const node = cluster.node(0);
  const file = join(dirname(node.root), "keys");
  const former = newKey().CASK_ENCRYPTION_KEYS;
  const next = newKey().CASK_ENCRYPTION_KEYS;
  const shows = (pattern: RegExp) => async () => pattern.test(JSON.stringify(await node.status()));
  try {
    await writeFile(file, former);
    node.start({ CASK_ENCRYPTION_KEYS_FILE: file });
    await until("the first key is used", shows(/"for_new_files":true/));
    await writeFile(file, `${next}\n${former}\n`);
    node.signal("SIGHUP");
    await until("the new key is used", shows(/"for_new_files":true.*"for_new_files":false/), 15_000);
  } finally {
    await cluster.stop();
  }
}, 120_000);

test("a refused reload is a problem in the status, until one succeeds", async () => {
  const cluster = await ProcessCluster.prepare(1, { CASK_REPLICATION: "1" });
  const node = cluster.node(0);
  const file = join(dirname(node.root), "keys");
  const key = newKey().CASK_ENCRYPTION_KEYS;
  const refusal = async () => {
    const response = await fetch(`${node.url}/status/?notices`, { headers: { accept: "application/json" } });
    const { notices } = (await response.json()) as StatusOfAll;
    return notices.find(({ code }) => code === "reload_refused");
  };
  try {
    await writeFile(file, key);
    node.start({ CASK_ENCRYPTION_KEYS_FILE: file });
    await until("the key is used", async () => JSON.stringify(await node.status()).includes('"for_new_files":true'));
    await writeFile(file, `${key}\nsecret-with-a-typo\n`);
    node.signal("SIGHUP");
    await until("the status reports it", async () => (await refusal()) !== undefined);
    expect(await refusal()).toMatchObject({ level: "bad", summary: expect.stringContaining("CASK_ENCRYPTION_KEYS") });
    expect(JSON.stringify(await refusal())).not.toMatch(/secret-with-a-typo/);
    await writeFile(file, key);
    node.signal("SIGHUP");
    await until("the problem is gone", async () => (await refusal()) === undefined);
  } finally {
    await cluster.stop();
  }
}, 120_000);
