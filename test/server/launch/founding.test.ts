import { readdirSync, readFileSync } from "node:fs";
import { startNode } from "../../../src/server/node/start-node.ts";
import { launchServices, opened } from "../../support/machines/opened.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SECRET = { CASK_CLUSTER_SECRET: "the-same-on-all" };
const folders = new TemporaryFolders();
let cleanUps: Array<() => Promise<unknown>> = [];
afterEach(async () => {
  await Promise.all(cleanUps.map((cleanUp) => cleanUp()));
  cleanUps = [];
});
afterAll(() => folders.removeAll());

async function emptyMachine() {
  const folder = await folders.make();
  const [s3, port, gossip] = await freePorts(3);
  const lines: string[] = [];
  const url = `http://127.0.0.1:${port}`;
  const own = { ...SECRET, CASK_BASE_URL: url, CASK_PORT: `${port}`, CASK_GOSSIP_PORT: `${gossip}` };
  return {
    folder,
    url,
    own,
    s3Url: `http://127.0.0.1:${s3}`,
    gossipAddress: `127.0.0.1:${gossip}`,
    logs: (text: string) => until(text, async () => lines.some((line) => line.includes(text))),
    members: () =>
      JSON.parse(readFileSync(`${folder}/.cask/members.json`, "utf8"))
        .members.map(({ baseUrl }: { baseUrl: string }) => baseUrl)
        .sort(),
    start(neighbors: string[], flags: string[] = [], env = {}) {
      const stopper = new AbortController();
      const variables = { ...own, CASK_NEIGHBORS: neighbors.join(), ...env };
      const result = opened(
        [folder, `--address=127.0.0.1:${s3}`, ...flags],
        variables,
        launchServices(lines, stopper.signal),
      );
      const ended = result.catch(() => undefined);
      cleanUps.push(() => Promise.all([stopper.abort(), ended]));
      return result;
    },
  };
}

const three = async () => [await emptyMachine(), await emptyMachine(), await emptyMachine()] as const;

test("empty machines wait for one that only their neighbor knows, write nothing, and answer 503", async () => {
  const [a, b, silent] = await three();
  void a.start([b.url]);
  void b.start([a.url, silent.url]);
  await a.logs(`waiting for ${silent.url}`);
  await a.logs("--new-cluster");
  const urls = [`${a.s3Url}/docs/a`, `${a.s3Url}/minio/health/ready`, `${a.s3Url}/minio/health/live`];
  expect(await Promise.all(urls.map(async (url) => (await fetch(url)).status))).toEqual([503, 503, 200]);
  expect(await (await fetch(`${a.url}/status/`)).text()).toContain(silent.url);
  expect([a, b].flatMap(({ folder }) => readdirSync(folder))).toEqual([]);
});

test.each(["url", "gossipAddress"] as const)("a founder knows all others, which it names by %s", async (kind) => {
  const all = await three();
  const addresses = all.map((machine) => machine[kind]);
  const first = await Promise.any(all.map((machine) => machine.start(addresses).then(() => machine)));
  expect(first.members()).toEqual(all.map(({ url }) => url).sort());
});

test("a machine with another secret does not count as empty", async () => {
  const [a, b] = await three();
  void a.start([b.url]);
  void b.start([a.url], [], { CASK_CLUSTER_SECRET: "another-secret" });
  await a.logs("another CASK_CLUSTER_SECRET");
});

test("--new-cluster founds a cluster without a silent machine", async () => {
  const [a, silent] = await three();
  await a.start([silent.url], ["--new-cluster"]);
  expect(a.members()).toEqual([a.url]);
});

test("a running node ends the wait for others only once it has data, and passes on its quorums", async () => {
  const [a, running, silent] = await three();
  const node = await startNode(running.own);
  cleanUps.push(() => node.stop());
  const started = a.start([running.url, silent.url]);
  await a.logs(`waiting for ${silent.url}`);
  await until("a blob is stored", async () => (await fetch(node.url, { method: "POST", body: "data" })).ok);
  expect((await started).nodes).toMatchObject([{ CASK_WRITE_QUORUM: undefined }]);
  expect(a.members()).toEqual([running.url]);
});

describe("a machine whose CASK_BASE_URL is that of another", () => {
  test("is refused, and writes nothing, while that one runs", async () => {
    const [copy, running, silent] = await three();
    const node = await startNode(running.own);
    cleanUps.push(() => node.stop());
    await until("a blob is stored", async () => (await fetch(node.url, { method: "POST", body: "data" })).ok);
    const started = copy.start([running.url, silent.url], [], { CASK_BASE_URL: running.url });
    await expect(started).rejects.toThrow(/another one answers there.*CASK_BASE_URL/);
    expect(readdirSync(copy.folder)).toEqual([]);
  });

  test("is refused although it has run before", async () => {
    const [copy, running, silent] = await three();
    await copy.start([silent.url], ["--new-cluster"]);
    const node = await startNode(running.own);
    cleanUps.push(() => node.stop());
    await expect(copy.start([silent.url], [], { CASK_BASE_URL: running.url })).rejects.toThrow("another one answers");
  });

  test("is refused while its own address is late, if its drives have run as another host", async () => {
    const folder = await folders.make();
    const [ownS3 = 0, port = 0, gossip] = await freePorts(3);
    const resolve = async (name: string) => [name === "localhost" ? "127.0.0.2" : name];
    const line = [`http://localhost:${ownS3}${folder}`, `http://127.0.0.1:${ownS3}${folder}`];
    const args = [...line, `--address=127.0.0.1:${ownS3}`, `--console-address=127.0.0.1:${port}`, "--new-cluster"];
    const env = { ...SECRET, CASK_GOSSIP_PORT: `${gossip}` };
    const network = { ...launchServices(), resolve, ownAddresses: [] };
    await opened(args, env, network);
    const started = opened(args, { ...env, CASK_BASE_URL: `http://localhost:${port}` }, network);
    await expect(started).rejects.toThrow(`these drives have run as http://127.0.0.1:${port}`);
  });

  test("is refused while that one is down, if it meets itself at another host of the line", async () => {
    const folder = await folders.make();
    const [ownS3 = 0, port = 0, gossip] = await freePorts(3);
    const resolve = async (name: string) => [name === "localhost" ? "127.0.0.2" : name];
    const line = [`http://localhost:${ownS3}${folder}`, `http://127.0.0.1:${ownS3}${folder}`];
    const flags = [`--address=127.0.0.1:${ownS3}`, `--console-address=127.0.0.1:${port}`];
    const [silentPort] = await freePorts(1);
    const env = { ...SECRET, CASK_BASE_URL: `http://localhost:${silentPort}`, CASK_GOSSIP_PORT: `${gossip}` };
    const started = opened([...line, ...flags], env, { ...launchServices(), resolve });
    await expect(started).rejects.toThrow(`but it answers at http://127.0.0.1:${port}`);
    expect(readdirSync(folder)).toEqual([]);
  });
});
