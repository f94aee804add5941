import { cp, readdir } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { restore } from "../../../src/cli/backup/restore.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { FOUND_WITHIN_MS } from "../../../src/dht/cluster/join.ts";
import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { withPublicPrefixes } from "../../../src/model/buckets/public-prefixes.ts";
import { DeclaredBuckets } from "../../../src/server/node/declared-buckets.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { allow, forEverybody } from "../../support/access/policies.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { startNodes } from "../../support/processes/local-nodes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { textsIn } from "../../support/s3/node-with-keys.ts";
import { sendSigned } from "../../support/s3/signed-request.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

async function start(folder: string, settings: Record<string, string>) {
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: folder, CASK_STATE_DIR: folder, CASK_KEEP_FREE: "0" };
  const node = await startNode({ ...disk, CASK_S3_API_PORT: "0", CASK_ADMIN_KEY: "boss:a-secret", ...settings });
  const send = (method: string, path: string, body = "") =>
    sendSigned(node.s3Url, { method, path, body, headers: {} }, { name: "boss", secret: "a-secret" });
  const statusesOf = (...paths: string[]) =>
    Promise.all(paths.map(async (path) => (await fetch(node.s3Url + path)).status));
  return { ...node, send, statusesOf };
}

test("a start creates what is missing, keeps only the declared folders open, and deletes nothing", async () => {
  const folder = await folders.make();
  let node = await start(folder, { CASK_BUCKETS: "plain", CASK_PUBLIC_FOLDERS: "site/img" });
  try {
    const paths = ["/plain/a", "/site/img/a", "/site/img-private", "/site/docs/a"];
    for (const path of paths) expect((await node.send("PUT", path)).status).toBe(200);
    expect(await node.statusesOf(...paths, "/site?prefix=img/")).toEqual([403, 200, 403, 403, 403]);
    for (const _ of ["adds", "has nothing to add"]) {
      await node.stop();
      node = await start(folder, { CASK_BUCKETS: "later", CASK_PUBLIC_FOLDERS: "site/docs:download" });
      expect(textsIn(await node.send("GET", "/"), "Name")).toEqual(["later", "plain", "site"]);
      expect(await node.statusesOf(...paths, "/site?prefix=docs/")).toEqual([403, 403, 403, 200, 200]);
      expect(JSON.parse((await node.send("GET", "/site?policy")).body).Statement).toHaveLength(3);
    }
    await node.stop();
    node = await start(folder, {});
    expect(await node.statusesOf(...paths)).toEqual([403, 403, 403, 403]);
    expect((await node.send("GET", "/site/docs/a")).status).toBe(200);
  } finally {
    await node.stop();
  }
});

test("a folder that leaves the setting is taken out of statements that a client has merged", async () => {
  const folder = await folders.make();
  const settings = { CASK_PUBLIC_FOLDERS: "site/declared:download" };
  let node = await start(folder, settings);
  try {
    for (const path of ["/site/declared/a", "/site/own/a"]) await node.send("PUT", path);
    const prefixes = { StringEquals: { "s3:prefix": ["declared/", "own/"] } };
    const merged = forEverybody(
      allow("GetBucketLocation", "site"),
      allow("ListBucket", "site", prefixes),
      allow("GetObject", "site/declared/* site/own/*"),
    );
    expect((await node.send("PUT", "/site?policy", merged)).status).toBe(204);
    const paths = ["/site/declared/a", "/site?prefix=declared/", "/site/own/a", "/site?prefix=own/"];
    await node.stop();
    node = await start(folder, settings);
    expect(await node.statusesOf(...paths)).toEqual([200, 200, 200, 200]);
    await node.stop();
    node = await start(folder, {});
    expect(await node.statusesOf(...paths)).toEqual([403, 403, 200, 200]);
  } finally {
    await node.stop();
  }
});

test("a closed folder is reopened by a node that has run without it, but not by an outdated one", async () => {
  const first = await folders.make();
  const second = await folders.make();
  const open = { CASK_PUBLIC_FOLDERS: "site/img" };
  let node = await start(first, open);
  try {
    await node.send("PUT", "/site/img/a");
    await node.stop();
    node = await start(first, {});
    await node.stop();
    // With the same metadata and another UUID, it stands for another member.
    for (const name of await readdir(first)) {
      if (name.startsWith("files.sqlite")) await cp(join(first, name), join(second, name));
    }
    node = await start(second, open);
    expect((await node.send("GET", "/site")).body).toContain("img/a");
    expect((await node.send("GET", "/site?policy")).status).toBe(404);
    await node.stop();
    node = await start(first, open);
    expect(await node.statusesOf("/site/img/a")).toEqual([200]);
  } finally {
    await node.stop();
  }
});

test("a restore leaves a declared folder open only while the cluster declares it", async () => {
  const target = new MemoryTarget();
  const open = { CASK_PUBLIC_FOLDERS: "site/img:download" };
  const paths = ["/site/img/a", "/site?prefix=img/"];
  const optionsFor = ({ url }: { url: string }) => {
    return { cask: new Cask({ nodes: url, token: "a-secret" }), target, bytesPerSecond: 1e12, onProblem: jest.fn() };
  };
  let node = await start(await folders.make(), open);
  try {
    await node.send("PUT", "/site/img/a", "a");
    await backUp(optionsFor(node));
    await node.stop();

    node = await start(await folders.make(), {});
    for (const rollbackAccess of [false, true]) {
      expect(await restore({ ...optionsFor(node), rollbackAccess })).toMatchObject({ problems: 0 });
      expect(await node.statusesOf(...paths)).toEqual([403, 403]);
    }
    expect((await node.send("GET", "/site/img/a")).status).toBe(200);
    await node.stop();

    const folder = await folders.make();
    node = await start(folder, open);
    await restore({ ...optionsFor(node), replace: true });
    expect(await node.statusesOf(...paths)).toEqual([200, 200]);
    await node.stop();
    node = await start(folder, {});
    expect(await node.statusesOf(...paths)).toEqual([403, 403]);
  } finally {
    await node.stop();
  }
});

test("a snapshot that names no declared folders brings back only the grants of clients, unless access is rolled back", async () => {
  const target = new MemoryTarget();
  const paths = ["/site/declared/a", "/site/own/a"];
  const optionsFor = ({ url }: { url: string }) => {
    return { cask: new Cask({ nodes: url, token: "a-secret" }), target, bytesPerSecond: 1e12, onProblem: jest.fn() };
  };
  const folder = await folders.make();
  let node = await start(folder, { CASK_BUCKETS: "site" });
  try {
    for (const path of paths) await node.send("PUT", path, "a");
    await node.send("PUT", "/site?policy", forEverybody(allow("GetObject", "site/own/*")));
    await node.stop();
    node = await start(folder, { CASK_PUBLIC_FOLDERS: "site/declared" });
    const asInOldRelease = jest.spyOn(Buckets.prototype, "declaredFolders").mockReturnValue(undefined);
    await backUp(optionsFor(node));
    asInOldRelease.mockRestore();
    await node.stop();

    node = await start(await folders.make(), {});
    await restore(optionsFor(node));
    expect(await node.statusesOf(...paths)).toEqual([403, 200]);
    await restore({ ...optionsFor(node), rollbackAccess: true });
    expect(await node.statusesOf(...paths)).toEqual([200, 200]);
  } finally {
    await node.stop();
  }
});

test("an initial bucket that was deleted stays deleted after a restart", async () => {
  const folder = await folders.make();
  const settings = { CASK_INITIAL_BUCKETS: "once,always", CASK_BUCKETS: "always" };
  let node = await start(folder, settings);
  try {
    for (const path of ["/once", "/always"]) expect((await node.send("DELETE", path)).status).toBe(204);
    await node.stop();
    node = await start(folder, settings);
    expect(textsIn(await node.send("GET", "/"), "Name")).toEqual(["always"]);
  } finally {
    await node.stop();
  }
});

test("an initially public bucket that was made private stays so after a restart", async () => {
  const folder = await folders.make();
  const settings = { CASK_INITIAL_PUBLIC_FOLDERS: "assets:download" };
  let node = await start(folder, settings);
  try {
    await node.send("PUT", "/assets/a");
    expect(await node.statusesOf("/assets/a")).toEqual([200]);
    await node.send("DELETE", "/assets?policy");
    await node.stop();
    node = await start(folder, settings);
    expect(await node.statusesOf("/assets/a")).toEqual([403]);
  } finally {
    await node.stop();
  }
});

test("each node of a cluster has the buckets when it is ready", async () => {
  const nodes = await startNodes(3, { CASK_BUCKETS: "declared", CASK_S3_API_PORT: "0" });
  try {
    await fetch(nodes[0]?.url ?? "", { method: "POST", body: "data, which ends the search for a cluster" });
    for (const { url, s3Url } of nodes) {
      while (!(await fetch(`${url}/readyz`)).ok) await sleep(20);
      expect((await fetch(`${s3Url}/declared`)).status).toBe(200);
    }
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
});

function member({
  joined = true,
  isComplete = true,
  has_data = false,
  settings = {},
  names = ["site"],
  exists = false,
}) {
  const time = { ms: 0 };
  const put = jest.fn();
  const records = {
    allKeys: () => [],
    get: jest.fn().mockReturnValue({ state: "absent" }),
    put,
    revision: () => "",
    rowsOf: (fill: (batch: unknown) => void) => [fill({ put })].map(() => ({ id: "row" })),
  };
  const set = jest.fn();
  const log = spyLog();
  const declared = new DeclaredBuckets(
    stub({
      config: {
        CASK_BUCKETS: [],
        CASK_INITIAL_BUCKETS: [],
        CASK_INITIAL_PUBLIC_FOLDERS: [],
        CASK_PUBLIC_FOLDERS: names.map((bucket) => ({ bucket, prefix: "", mode: "read" })),
      },
      cluster: { uuid: "own", joined, nodeInfo: () => ({ has_data }) },
      hasGossip: true,
      replicator: {
        isAlone: true,
        provides: () => isComplete,
        read: async (query: () => unknown) => query(),
        write: ({ store }: { store: () => unknown }) => store(),
      },
      metastore: { records, write: async () => true },
      objects: {
        buckets: {
          assertIntact: jest.fn(),
          exists: () => exists,
          deleted: { named: () => [] },
          settings: () => settings,
        },
        bucketRequests: { set },
      },
      clock: { nowMs: () => time.ms, wallMs: () => 1 },
      log,
    }),
  );
  return { declared, time, set, log, records };
}

test.each([
  [{}, FOUND_WITHIN_MS - 1, 0],
  [{}, FOUND_WITHIN_MS, 1],
  [{ has_data: true }, 0, 1],
  [{ joined: false }, FOUND_WITHIN_MS, 0],
  [{ has_data: true, isComplete: false }, FOUND_WITHIN_MS, 0],
])("a node creates nothing before it knows its cluster: %j after %i ms", async (state, ms, count) => {
  const { declared, time, set } = member(state);
  time.ms = ms;
  await declared.step();
  expect(set.mock.calls.length).toEqual(count);
  expect(declared.areAwaited).toEqual(count === 0);
});

test("a node that may not reopen a folder does not close or forget it while another node reopens it", async () => {
  const folder = { bucket: "site", prefix: "", mode: "read" } as const;
  const settings = withPublicPrefixes("site", null, [folder]) ?? {};
  const { declared, set, records } = member({ has_data: true, settings, exists: true });
  const closed = [{ folder, nodes: ["another"] }];
  records.get
    .mockReturnValueOnce({ state: "present", value: { folders: [], closed } })
    .mockReturnValue({ state: "present", value: { folders: [folder], closed: [] } });
  expect(await declared.step()).toBe("idle");
  expect(set).not.toHaveBeenCalled();
  expect(records.put).not.toHaveBeenCalled();
});

test("a node that starts without a closed folder keeps the nodes that have done so at the same time", async () => {
  const folder = { bucket: "site", prefix: "img/", mode: "read" } as const;
  const { declared, records } = member({ has_data: true, exists: true });
  const closedFor = (...nodes: string[]) => ({ folders: [], closed: [{ folder, nodes }] });
  records.get
    .mockReturnValueOnce({ state: "present", value: closedFor() })
    .mockReturnValue({ state: "present", value: closedFor("another") });
  expect(await declared.step()).toBe("idle");
  expect(records.put.mock.lastCall[2].closed).toEqual(closedFor("another", "own").closed);
});

test("a change that fails is repeated, and delays readiness only for a time", async () => {
  const { declared, time, set } = member({ has_data: true });
  set.mockRejectedValueOnce(new CaskError("TOO_FEW_COPIES", "a node is down"));
  await declared.step();
  time.ms = 30_000;
  expect(declared.isDone).toBe(false);
  expect(declared.areAwaited).toBe(false);
  await declared.step();
  expect(declared.isDone).toBe(true);
});

test("a bucket whose policy is refused is created, and stays private", async () => {
  const { declared, set, log } = member({
    has_data: true,
    settings: { publicAccessBlock: { BlockPublicPolicy: true } },
  });
  expect(await declared.step()).toBe("idle");
  const basedOn = { publicAccessBlock: { BlockPublicPolicy: true } };
  expect(set.mock.calls).toEqual([["site", { createdMs: 1 }, { yields: true, basedOn }]]);
  expect(log.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining("BlockPublicPolicy"));
});

test("a node closes a folder again that another one has reopened before the record said that it is closed", async () => {
  const folder = { bucket: "site", prefix: "img/", mode: "read" } as const;
  const own = { ...folder, prefix: "" };
  // The policy never changes, as if the other node undid each change at once.
  const settings = withPublicPrefixes("site", withPublicPrefixes("site", null, [folder])?.policy ?? null, [own]) ?? {};
  const { declared, set, records } = member({ has_data: true, settings, exists: true });
  records.get.mockReturnValue({ state: "present", value: { folders: [own, folder] } });
  records.put.mockImplementation((_kind, _key, value) => {
    set.mockClear();
    records.get.mockReturnValue({ state: "present", value });
  });
  expect(await declared.step()).toBe("idle");
  expect(records.put.mock.lastCall[2].folders).toEqual([own]);
  expect(set).toHaveBeenCalledTimes(1);
  expect(set.mock.lastCall[1].policy).not.toContain("img/");
});
