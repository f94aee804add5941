import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { setTimeout as sleep } from "node:timers/promises";
import { pathTo } from "../../../src/api/schemas/routes.ts";
import { allow, BOSS, deny, forEverybody, type PolicyNode, startPolicyNode } from "../../support/access/policies.ts";
import { freePorts } from "../../support/processes/free-ports.ts";

const BUCKET_POLICY = forEverybody(deny("GetObject", "docs/hr/*"));
const LIMITS = [allow("GetObject", "docs/*"), deny("GetObject", "docs/pay/*")];
const APP = { name: "app", secret: "secret-of-app" };
const PATHS = ["/docs/a", "/docs/hr/a", "/docs/pay/a"];

let folder: string;
let node: PolicyNode;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "cask-records-"));
});
afterEach(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

const start = (more = {}) =>
  startPolicyNode({ CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: folder, CASK_STATE_DIR: folder, ...more });
const downloads = () => Promise.all(PATHS.map(async (path) => (await node.s3(APP, `GET ${path}`)).status));
const putBucketPolicy = () => node.s3(BOSS, "PUT /docs?policy", BUCKET_POLICY);
const putKey = () => node.keyWith("app", ...LIMITS);
const replaceKey = () => node.operate(pathTo("remove-key"), { name: "app" }).then(putKey);

async function fill(): Promise<void> {
  for (const path of PATHS) await node.s3(BOSS, `PUT ${path}`, "text");
  await putBucketPolicy();
  await putKey();
  expect(await downloads()).toEqual([200, 403, 403]);
}

/** Restarts the node with other bytes in its metadata database. */
async function damage(from: string | RegExp, to: string, settings = {}): Promise<void> {
  await node.stop();
  const path = join(folder, "files.sqlite");
  const db = new DatabaseSync(path);
  db.exec("PRAGMA wal_checkpoint(TRUNCATE)");
  db.close();
  const bytes = readFileSync(path, "latin1");
  expect(bytes).toMatch(from);
  writeFileSync(path, bytes.replaceAll(from, to), "latin1");
  node = await start({ ...settings, buckets: [] });
}

test.each([
  ["bucket policy", "docs/hr/*", "docs/hs/*", putBucketPolicy],
  ["bucket policy that is no JSON", '"settings":"{\\"policy', '"settings";"{\\"policy', putBucketPolicy],
  ["name of a bucket policy", "bucket-policy/docs", "bucket-policy/dncs", putBucketPolicy],
  ["user policy", "docs/pay/*", "docs/pax/*", putKey],
  ["policy attachment", "key-policies/", "key-policier/", replaceKey],
])(
  "a single node with a damaged %s answers 503 and gives no backup until it is set again",
  async (_what, from, to, set) => {
    node = await start();
    await fill();
    await damage(from, to, { CASK_BUCKETS: "docs", CASK_PUBLIC_FOLDERS: "docs/open/" });
    const backup = async () => (await node.http(BOSS, "GET /backup/")).body;
    expect(await downloads()).toEqual([503, 503, set === putBucketPolicy ? 403 : 503]);
    expect(await backup()).toContain("damaged on disk");
    const buckets = await node.http(BOSS, "GET /files/", "", { accept: "text/html" });
    expect(buckets.body.includes("access unknown")).toBe(set === putBucketPolicy);
    await set();
    expect(await downloads()).toEqual([200, 403, 403]);
    expect(await backup()).toContain('"done":true');
  },
);

test("a single node reports several malformed records in its status, and each can be set again", async () => {
  node = await start();
  await fill();
  await damage('"headers":{},"metadata":{"', '"headers":{},"metadata";{"');
  const damagedCount = async () => JSON.parse((await node.http(BOSS, "GET /status/")).body).names.damaged_records;
  expect(await damagedCount()).toBe(7);
  expect((await putBucketPolicy()).status).toBe(204);
  expect(await damagedCount()).toBe(5);
  expect(await downloads()).toEqual([503, 503, 503]);
});

test("a cluster repairs a damaged policy and a damaged row id, and denies meanwhile", async () => {
  const [own, other, gossip] = (await freePorts(3)) as [number, number, number];
  const member = (port: number, neighbor: number) => ({
    CASK_UUID: `node-${port}`,
    CASK_PORT: `${port}`,
    CASK_BASE_URL: `http://127.0.0.1:${port}`,
    CASK_NEIGHBORS: `http://127.0.0.1:${neighbor}`,
    CASK_GOSSIP_PROFILE: "local",
    CASK_REPLICATION: "2",
    buckets: [],
  });
  const settings = { ...member(own, other), CASK_GOSSIP_PORT: `${gossip}` };
  const peer = await startPolicyNode(member(other, own));
  try {
    node = await start(settings);
    while ((await node.s3(BOSS, "PUT /docs")).status === 503) await sleep(50);
    await fill();
    for (const [from, to] of [
      ["docs/pay/*", "docs/pax/*"],
      [/[0-9a-f](?=bucket-policy\/docs[^0])/g, "~"],
    ] as const) {
      await damage(from, to, settings);
      for (let statuses = await downloads(); `${statuses}` !== "200,403,403"; statuses = await downloads()) {
        expect(statuses.slice(1)).not.toContain(200);
        await sleep(50);
      }
    }
  } finally {
    await peer.stop();
  }
}, 60_000);
