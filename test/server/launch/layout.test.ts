import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import * as fc from "fast-check";
import type { Environment } from "../../../src/config/config.ts";
import { opened } from "../../support/machines/opened.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let dir: string;
beforeEach(async () => {
  dir = await folders.make();
});
afterAll(() => folders.removeAll());

const at = (name: string) => join(dir, name);
const open = (pattern: string, env: Environment = {}) => opened([at(pattern)], env);
const remove = (name: string) => rmSync(at(name), { recursive: true });
const move = (from: string, to: string) => renameSync(at(from), at(to));
const M1 = { CASK_BASE_URL: "http://m1:9001" };
const MAJORITY = { CASK_NAMES_QUORUM: "majority", CASK_WRITE_QUORUM: 2 };

function write(name: string, content: string | Buffer | object): void {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), typeof content === "string" || Buffer.isBuffer(content) ? content : JSON.stringify(content));
}

/** A drive on which a node has run, without a layout record. `members`: base URLs by name. */
function writeNode(drive: string, uuid: string, members: Record<string, string> = {}): void {
  write(`${drive}/.cask/cask.json`, {});
  write(`${drive}/.cask/node.json`, { uuid, store: `store-${uuid}` });
  const known = Object.entries(members).map(([name, baseUrl]) => ({ uuid: name, baseUrl, store: `store-${name}` }));
  write(`${drive}/.cask/members.json`, { members: known });
}

test("the drives of a machine get its zone, and ports that count up", async () => {
  const { nodes } = await open("d{09...10}", M1);
  const shared = { CASK_ZONE: "m1", CASK_S3_API_PORT: 9000, ...MAJORITY };
  expect(nodes).toMatchObject([
    { ...shared, CASK_BASE_URL: "http://m1:9001", CASK_GOSSIP_PORT: 7946, CASK_STATE_DIR: at("d09/.cask") },
    { ...shared, CASK_BASE_URL: "http://m1:9002", CASK_GOSSIP_PORT: 7947, CASK_STATE_DIR: at("d10/.cask") },
  ]);
});

test("one drive gets the same defaults as several, and the operator's variables win", async () => {
  expect((await open("a", M1)).nodes).toMatchObject([{ CASK_ZONE: "m1", ...MAJORITY }]);
  const own = { CASK_ZONE: "rack", CASK_NAMES_QUORUM: "write-quorum", CASK_UUID: "mine" };
  expect((await open("a", { ...M1, ...own })).nodes).toMatchObject([own]);
  expect((await open("a", M1)).names).toEqual(["mine"]);
});

test.each([
  [{ ...M1, CASK_NEIGHBORS: "http://m2:9001" }, "CASK_CLUSTER_SECRET"],
  [{ CASK_NEIGHBORS: "http://m2:9001" }, "CASK_BASE_URL"],
  [{ MINIO_ROOT_PASSWORD: "short" }, "MINIO_ROOT_PASSWORD"],
  [{ CASK_REPLICATION: "many" }, "CASK_REPLICATION"],
])("refuses %j by name, and writes nothing", async (env, text) => {
  await expect(open("d{1...2}", env)).rejects.toThrow(text);
  expect(readdirSync(dir)).toEqual([]);
});

test("machines with the same zone and paths get different names", async () => {
  const { names } = await open("d{1...2}", { ...M1, CASK_ZONE: "rack" });
  for (const drive of ["d1", "d2"]) remove(drive);
  expect(new Set([...names, ...(await open("d{1...2}", { ...M1, CASK_ZONE: "rack" })).names]).size).toBe(4);
});

test("names follow the drives through any order of slots, and replacements inherit the vacant ones", async () => {
  const drives = ["d1", "d2", "d3"];
  const all = { minLength: 3 };
  let { names } = await open("d{1...3}");
  const property = fc.property(
    fc.shuffledSubarray([0, 1, 2], all),
    fc.subarray([0, 1, 2], { maxLength: 2 }),
    async (order, lost) => {
      for (const [i, drive] of drives.entries()) move(drive, `aside${i}`);
      for (const [i, drive] of drives.entries()) move(`aside${order[i]}`, drive);
      for (const i of lost) remove(`${drives[i]}/.cask`);
      const before = names;
      ({ names } = await open("d{1...3}"));
      expect(names.toSorted()).toEqual(before.toSorted());
      for (const [i, from] of order.entries()) if (!lost.includes(i)) expect(names[i]).toBe(before[from]);
    },
  );
  await fc.assert(property, { seed: 69, numRuns: 12 });
});

test("a missing folder is reported and not created, also before a restart of its node", async () => {
  const running = await open("d{1...3}/data");
  move("d1", "unmounted");
  mkdirSync(at("d1"));
  expect((await running.prepare(0)).problem).toContain("is missing");
  const { nodes, prepare } = await open("d{1...3}/data");
  expect(nodes.map(({ problem }) => problem)).toEqual([expect.stringContaining("d1/data is missing"), "", ""]);
  expect(readdirSync(at("d1"))).toEqual([]);
  move("unmounted", "d1");
  expect((await prepare(0)).CASK_UUID).toBe(running.names[0]);
});

test("a running machine that loses all drives founds no new cluster in their folders", async () => {
  const { prepare } = await open("d{1...2}");
  for (const drive of ["d1", "d2"]) remove(`${drive}/.cask`);
  expect((await prepare(0)).problem).toContain("is missing");
  expect(readdirSync(at("d1"))).toEqual([]);
});

test("a replaced drive that returns beside its replacement gets a new name", async () => {
  const { names } = await open("d{2...3}");
  move("d2", "d1");
  mkdirSync(at("d2"));
  await open("d{2...3}");
  const [returned, ...others] = (await open("d{1...3}")).names;
  expect(others).toEqual(names);
  expect(returned).toMatch(/^d1-/);
});

test("a drive that moves to a new machine takes only its own name along", async () => {
  const first = await open("d{1...2}", M1);
  remove("d2/.cask");
  const second = await open("d{1...2}", { CASK_BASE_URL: "http://m2:9001" });
  expect(second.names).toEqual([first.names[0], expect.stringMatching(/^m2-/)]);
  expect(second.nodes[0]?.machine).not.toBe(first.nodes[0]?.machine);
});

test("an added drive knows the nodes that have the data before it starts", async () => {
  writeNode("d1", "old");
  await open("d{1...3}");
  expect(JSON.parse(readFileSync(at("d3/.cask/members.json"), "utf8")).members).toMatchObject([
    { uuid: "old", store: "store-old", leastReplicas: 1 },
  ]);
});

test("a damaged record is rewritten, and a later format stops only its own drive", async () => {
  const { names } = await open("d{1...3}");
  const text = readFileSync(at("d1/.cask/layout.json"), "utf8");
  for (const file of ["layout.json", "layout.json.copy"]) write(`d1/.cask/${file}`, text.replace("d1-", "d9-"));
  write("d2/.cask/layout.json", { format: 2 });
  const { nodes } = await open("d{1...3}");
  expect(nodes).toMatchObject([
    { CASK_UUID: names[0] },
    { problem: expect.stringContaining("newer version") },
    { CASK_UUID: names[2] },
  ]);
  expect(readFileSync(at("d1/.cask/layout.json"), "utf8")).toBe(text);
});

test("empty drives found nothing beside one that can't be read", async () => {
  write("d1/.cask/layout.json", { format: 2 });
  await expect(open("d{1...3}")).rejects.toThrow("--new-cluster");
  expect(existsSync(at("d2"))).toBe(false);
});

test("a drive of another server, or a copy, is left out. With equally many, the start is refused", async () => {
  writeNode("d1", "one");
  await open("d{1...2}");
  await open("d3");
  cpSync(at("d1"), at("d4"), { recursive: true });
  expect(
    (await open("d{1...4}")).nodes.map(({ problem }) => /different server|a copy/.exec(problem ?? "")?.[0]),
  ).toEqual([undefined, undefined, "different server", "a copy"]);
  await expect(open("d{2...3}")).rejects.toThrow("belong to different servers");
});

test("all drives record the cluster id on which the nodes agree", async () => {
  await (await open("d{1...2}")).machine.noteClusterId("00");
  remove("d1/.cask");
  expect((await open("d{1...2}")).nodes.map(({ layout }) => layout?.cluster)).toEqual(["00", "00"]);
});

describe("drives without a layout record", () => {
  test("keep their names, and one that is missing is known from the members of another", async () => {
    writeNode("d2", "second", { first: "http://m1:9001" });
    const { nodes, prepare } = await open("d{1...2}", M1);
    expect(nodes).toMatchObject([{ problem: expect.stringContaining("is missing") }, { CASK_UUID: "second" }]);
    mkdirSync(at("d1"));
    expect((await prepare(0)).CASK_UUID).toBe("first");
  });

  test.each([
    ["keep their write quorum if each machine has one drive", "http://m3:9001", { CASK_WRITE_QUORUM: undefined }],
    ["get a majority beside a machine with several drives", "http://m2:9002", MAJORITY],
  ])("%s", async (_what, third, quorums) => {
    writeNode("d", "a", { b: "http://m2:9001", c: third });
    for (let start = 0; start < 2; start++)
      expect((await open("d", M1)).nodes).toMatchObject([{ CASK_UUID: "a", CASK_ZONE: "m1", ...quorums }]);
  });
});

describe("the generated cluster secret", () => {
  const secrets = async (pattern: string) => (await open(pattern)).nodes.map((node) => node.CASK_CLUSTER_SECRET);

  test("is kept in a file that only its user can read", async () => {
    const [secret] = await secrets("d");
    expect([secret, await secrets("d")]).toEqual([expect.stringMatching(/^\w{48}$/), [secret]]);
    expect(statSync(at("d/.cask/cluster-secret")).mode & 0o777).toBe(0o600);
  });

  test("survives new, broken and damaged drives", async () => {
    const [secret] = await secrets("d{1...4}");
    write("d1/.cask/cluster-secret", Buffer.alloc(49));
    remove("d2/.cask");
    remove("d3");
    write("d3", "no folder");
    expect(await secrets("d{1...4}")).toEqual([secret, secret, undefined, secret]);
    write("d1/.cask/cluster-secret", `x${secret?.slice(1)}`);
    expect(await secrets("d{1...4}")).toEqual([secret, secret, undefined, secret]);
  });

  test("is not replaced silently if its only copy is damaged", async () => {
    await open("d");
    write("d/.cask/cluster-secret", "");
    await expect(open("d")).rejects.toThrow("Restore it");
  });

  test("still decrypts access keys when the operator sets another, but is no longer accepted", async () => {
    const formerSecrets = await secrets("d");
    const { nodes } = await open("d", { CASK_CLUSTER_SECRET: "chosen-later" });
    expect(nodes).toMatchObject([
      { CASK_CLUSTER_SECRET: "chosen-later", CASK_CLUSTER_SECRET_OLD: undefined, formerSecrets },
    ]);
  });
});

test("a distributed command line does not replace the operator's cluster secret silently", async () => {
  const distributed = (env: Environment) => opened([`http://127.0.0.1${at("d")}`], env);
  await open("d", { CASK_CLUSTER_SECRET: "of-the-operator" });
  await expect(distributed({})).rejects.toThrow("last ran with CASK_CLUSTER_SECRET");
  await distributed({ CASK_CLUSTER_SECRET_OLD: "of-the-operator" });
  expect((await distributed({})).nodes).toMatchObject([{ CASK_CLUSTER_SECRET: expect.stringMatching(/^\w{48}$/) }]);
});

test("servers that start at once on empty drives run only with the names and the secret that are stored", async () => {
  const results = await Promise.allSettled([open("d{1...2}", M1), open("d{1...2}", M1)]);
  const stored = (await open("d{1...2}", M1)).nodes.map(({ CASK_UUID, CASK_CLUSTER_SECRET }) => ({
    CASK_UUID,
    CASK_CLUSTER_SECRET,
  }));
  expect(results.map(({ status }) => status)).toContain("fulfilled");
  for (const result of results) {
    if (result.status === "fulfilled") expect(result.value.nodes).toMatchObject(stored);
    else expect(result.reason.message).toContain("another server is starting");
  }
});

test.each(["d1", "d{1...2}"])("%s is refused without the setting that put its data elsewhere", async (pattern) => {
  mkdirSync(at("d1"));
  const { names } = await open("d1", { CASK_DISK_BACKEND_ROOT: at("elsewhere") });
  await expect(open(pattern)).rejects.toThrow(`belongs in ${at("elsewhere")}`);
  cpSync(at("elsewhere"), at("d1/.cask"), { recursive: true });
  expect((await open(pattern)).names[0]).toBe(names[0]);
});

test("a machine with a drive that was refused as a duplicate starts only when the marker is deleted", async () => {
  const { names } = await open("d{1...2}");
  const marker = `d2/.cask/duplicate-of-${names[1]}`;
  write(marker, "");
  await expect(open("d{1...2}")).rejects.toThrow(`delete ${at(marker)}`);
  remove(marker);
  expect((await open("d{1...2}")).names).toEqual(names);
});

test("a drive of version 0.5, and a new drive beside it, learn that their members are from another address", async () => {
  const savedIn = (drive: string) => JSON.parse(readFileSync(at(`${drive}/.cask/members.json`), "utf8"));
  writeNode("d1", "a", { b: "http://m2:9001" });
  await open("d1", M1);
  await open("d1", M1);
  expect(savedIn("d1").ownUrl).toBeUndefined();
  await open("d{1...2}", { CASK_BASE_URL: "http://staging:9001" });
  expect(savedIn("d1").ownUrl).toBe("http://m1:9001");
  expect(savedIn("d2").ownUrl).toBe("");
});

test("a server is refused if its data folder is newly set, mistyped or not mounted", async () => {
  await open("d1");
  await expect(open("d1", { CASK_DISK_BACKEND_ROOT: at("disk") })).rejects.toThrow(`is in ${at("d1/.cask")}`);
  move("d1/.cask", "disk");
  await open("d1", { CASK_DISK_BACKEND_ROOT: at("disk") });
  await expect(open("d1", { CASK_DISK_BACKEND_ROOT: at("typo") })).rejects.toThrow(`belongs in ${at("disk")}`);
  remove("disk");
  await expect(open("d1", { CASK_DISK_BACKEND_ROOT: at("disk") })).rejects.toThrow("Mount its disk");
});
