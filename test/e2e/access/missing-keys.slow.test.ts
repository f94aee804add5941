import { rmSync } from "node:fs";
import { join } from "node:path";
import { KnownMembers } from "../../../src/dht/cluster/known-members.ts";
import { ProcessCluster, until } from "../../support/processes/processes.ts";

const KEYS = "boss:secret-of-boss:admin";
const BOSS = { authorization: "Bearer secret-of-boss" };

test("a node that was started without the access keys of the others serves nobody, and the pages say so", async () => {
  const cluster = await ProcessCluster.prepare(3, { CASK_ACCESS_KEYS: KEYS });
  const [first, , last] = cluster.nodes as [(typeof cluster.nodes)[0], unknown, (typeof cluster.nodes)[0]];
  try {
    for (const node of cluster.nodes) {
      node.token = "secret-of-boss";
      node.start();
    }
    const isReady = async (url: string) => (await fetch(`${url}/readyz`)).ok;
    await until("all are ready", async () =>
      (await Promise.all(cluster.nodes.map(({ url }) => isReady(url)))).every(Boolean),
    );
    // A node is ready when it has met one other, but the upload needs all three.
    await cluster.untilFormed();
    const file = "/files/docs/secret";
    expect((await fetch(first.url + file, { method: "PUT", headers: BOSS, body: "secret" })).status).toBe(201);

    await last.stop();
    // Without this file, as on a new disk, only the cluster shows that the node should have keys.
    rmSync(join(last.root, "had-access-keys"));
    last.start({ CASK_ACCESS_KEYS: "" });
    await until("the node listens", async () => (await fetch(`${last.url}/healthz`)).ok);
    const answers = await Promise.all([file, "/files/docs/", "/status/"].map((path) => fetch(last.url + path)));
    expect(answers.map(({ status }) => status)).toEqual([503, 503, 503]);
    expect(await answers[0]?.text()).toContain("set CASK_ACCESS_KEYS");
    await until("another node shows it", async () => {
      const text = await (await fetch(`${first.url}/`, { headers: BOSS })).text();
      return text.includes(`${last.url} has no access keys`);
    });
    await until("it is unready only for that", async () =>
      (await (await fetch(`${last.url}/readyz`)).text()).includes("set CASK_ACCESS_KEYS"),
    );
    expect(await isReady(last.url)).toBe(false);
    expect((await fetch(last.url + file)).status).toBe(503);
  } finally {
    await cluster.stop();
  }
}, 60_000);

test("a rolling restart can add access keys, although the status fails until it is over", async () => {
  const cluster = await ProcessCluster.start(3, { CASK_WRITE_QUORUM: "2" });
  const health = () =>
    cluster.node(0).json<{ recovering: string[]; notices: { code: string; level: string }[] }>("/status/?notices");
  try {
    for (const node of cluster.nodes) {
      const mayStop = async () => (await fetch(`${node.url}/minio/health/cluster?maintenance=true`)).ok;
      await until(`${node.name} may stop`, mayStop);
      await node.stop();
      node.token = "secret-of-boss";
      node.start({ CASK_ACCESS_KEYS: KEYS });
      await until(`${node.name} is ready`, async () => (await fetch(`${node.url}/readyz`)).ok);
      await until("there is nothing to wait for", async () => (await health()).recovering.length === 0);
      const problems = (await health()).notices.filter(({ level }) => level === "bad").map(({ code }) => code);
      expect(problems).toEqual(node === cluster.node(2) ? [] : ["closed"]);
    }
  } finally {
    await cluster.stop();
  }
}, 120_000);

test("a node stays closed after the member with keys is removed and after a restart, until it is opened", async () => {
  const cluster = await ProcessCluster.prepare(2, { CASK_WRITE_QUORUM: "1" });
  const first = cluster.node(0);
  const second = cluster.node(1);
  const answer = () => fetch(`${second.url}/`, { method: "POST", body: "a" });
  const isClosed = async () => (await (await answer()).text()).includes("this node has no access keys");
  try {
    first.start({ CASK_ACCESS_KEYS: KEYS });
    second.start();
    await until("it has closed", isClosed);
    await first.stop();
    await second.stop();
    const knownMembers = new KnownMembers(second.root);
    await knownMembers.save({ ...(await knownMembers.load()), members: [] });

    second.start();
    await until("it listens", async () => (await fetch(`${second.url}/healthz`)).ok);
    expect(await isClosed()).toBe(true);

    await second.stop();
    second.start({ CASK_ACCESS_KEYS: "anonymous::write" });
    await until("it is open", async () => (await answer()).ok);
  } finally {
    await cluster.stop();
  }
}, 60_000);
