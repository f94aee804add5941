import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import type { WorkerOptions } from "../../../src/core/async/worker.ts";
import { Worker } from "../../../src/core/async/worker.ts";
import { Coordinator } from "../../../src/dht/cluster/coordinator.ts";
import { GossipMembers } from "../../../src/dht/cluster/gossip-members.ts";
import { Placements } from "../../../src/dht/cluster/placements.ts";
import { NetTransport } from "../../../src/dht/gossip/net-transport.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());
const ABSENT = `sha1:${"0".repeat(40)}`;

it("releases the data folder if the port is in use", async () => {
  const root = await folders.make();
  const other = createServer().listen(0, "127.0.0.1");
  await once(other, "listening");
  const { port } = other.address() as { port: number };
  const settings = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: root, CASK_PORT: String(port) };
  await expect(startNode(settings)).rejects.toThrow("another process uses this port; set CASK_PORT");
  other.close();
  await once(other, "close");
  const node = await startNode(settings);
  await node.stop();
});

it("does not call a blob absent before it has met its neighbors", async () => {
  const [port, own] = await freePorts(2);
  const node = await startNode({
    CASK_NEIGHBORS: `http://127.0.0.1:${port}`,
    CASK_PORT: String(own),
    CASK_BASE_URL: `http://127.0.0.1:${own}`,
    CASK_CLUSTER_SECRET: "a-cluster-secret",
  });
  for (const path of [`/file/${ABSENT}/`, `/file/${ABSENT}/copies/`]) {
    const response = await fetch(node.url + path);
    expect([response.status, await response.json()]).toMatchObject([503, { error: { code: "DONT_KNOW" } }]);
  }
  await node.stop();
});

it("finds a free gossip port, so that nodes with a cluster secret can run side by side", async () => {
  const first = await startNode({ CASK_CLUSTER_SECRET: "a-cluster-secret" });
  try {
    const second = await startNode({ CASK_CLUSTER_SECRET: "another-cluster-secret" });
    const { status } = await fetch(`${second.url}/status/`);
    await second.stop();
    expect(status).toBe(200);
  } finally {
    await first.stop();
  }
});

it("has the given buckets in its S3 API, and refuses a name that no bucket can have", async () => {
  const node = await startNode({ buckets: ["photos", "docs"] });
  const put = async (bucket: string) => (await fetch(`${node.s3Url}/${bucket}/a`, { method: "PUT", body: "a" })).status;
  const statuses = [await put("photos"), await put("docs"), await put("other")];
  await node.stop();
  expect(statuses).toEqual([200, 200, 404]);
  await expect(startNode({ buckets: ["No Name"] })).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

describe("the life of a node", () => {
  const MEMBER = { CASK_CLUSTER_SECRET: "a-cluster-secret" };
  afterEach(() => jest.restoreAllMocks());

  it("is logged, and its temporary folder ends with it", async () => {
    const log = spyLog();
    const load = jest.spyOn(Placements, "load");
    const node = await startNode({ CASK_UUID: "a", CASK_DISK_BACKEND_ROOT: "a" }, { log });
    await node.stop();
    expect(existsSync(load.mock.lastCall![0])).toBe(false);
    expect(log.warn).toHaveBeenCalledWith(
      {},
      expect.stringContaining("CASK_DISK_BACKEND_ROOT is set, but has no effect"),
    );
    expect(log.info).toHaveBeenCalledWith(
      expect.objectContaining({ uuid: "a" }),
      expect.stringMatching(/^node a serves http/),
    );
  });

  it.each(["port", "metadata", "storage"])(
    "ends with everything closed if a part can't be built, also a slow %s",
    async (slowest) => {
      const closed = new Set<string>();
      const close = slow();
      const load = jest.spyOn(Placements, "load").mockRejectedValue(new Error("damaged"));
      const watch = (name: string, part: object, method: string) => {
        const prototype = stub<Record<string, () => Promise<void>>>(part);
        const real = prototype[method]!;
        jest.spyOn(prototype, method).mockImplementation(async function (this: unknown) {
          await real.call(this);
          if (name === slowest) await close();
          closed.add(name);
        });
      };
      watch("port", NetTransport.prototype, "stop");
      watch("metadata", MetadataStore.prototype, "close");
      watch("storage", MemoryBackend.prototype, "close");
      const starting = whileBlocked(
        close,
        () => startNode(MEMBER),
        () => expect(existsSync(load.mock.lastCall![0])).toBe(true),
      );
      await expect(starting).rejects.toThrow("damaged");
      expect(closed).toEqual(new Set(["port", "metadata", "storage"]));
      expect(existsSync(load.mock.lastCall![0])).toBe(false);
    },
  );

  it("has background work at fixed intervals", async () => {
    const start = jest.spyOn(Worker.prototype, "start");
    await (await startNode({ ...MEMBER, CASK_INDEX: `${await folders.make()}/index.sqlite` })).stop();
    const workers = start.mock.contexts.map((worker) => stub<{ options: WorkerOptions }>(worker).options);
    expect(Object.fromEntries(workers.map(({ name, intervalMs }) => [name, intervalMs / 1_000]))).toMatchObject({
      space: 5,
      "lost names": 86_400,
      purge: 60,
      "lost files": 1,
      names: 0.6,
      "compare names": 86_400,
      removal: 60,
      sidecars: 21_600,
      index: 1,
      keys: 2.5,
    });
  });
});

it("a node measures its space, announces itself and looks for placement tables in the background", async () => {
  const steps = [
    jest.spyOn(WriteState.prototype, "check").mockRejectedValue(new Error("EIO")),
    jest.spyOn(GossipMembers.prototype, "announce"),
    jest.spyOn(Coordinator.prototype, "step"),
  ];
  const log = spyLog();
  const node = await startNode({ CASK_CLUSTER_SECRET: "a-cluster-secret" }, { log });
  await new Promise(setImmediate);
  await node.stop();
  expect(steps.map(({ mock }) => mock.calls[0])).toEqual([[], [], [expect.any(AbortSignal)]]);
  expect(log.warn).toHaveBeenCalledWith(expect.anything(), "worker space failed and will retry");
  jest.restoreAllMocks();
});
