import { readFileSync, writeFileSync } from "node:fs";
import { Server } from "node:net";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { loadConfig } from "../../../src/config/config.ts";
import { planLocalNodes } from "../../../src/server/launch/start-plan.ts";

import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const FOLDERS = ["data/node0", "data/node1", "data/node2"];

test("several nodes get their own ports and names, and know each other", async () => {
  const all = await planLocalNodes(
    FOLDERS.map((folder) => `unused/${folder}`),
    { CASK_FILES_KEEP: "1h" },
  );
  for (const name of ["CASK_PORT", "CASK_S3_API_PORT", "CASK_GOSSIP_PORT", "CASK_BASE_URL"]) {
    expect(new Set(all.map((settings) => settings[name])).size).toBe(3);
  }
  for (const [i, settings] of all.entries()) {
    const { config, warnings } = loadConfig(settings);
    expect(warnings).toEqual([]);
    expect(config).toMatchObject({ CASK_UUID: `node${i}`, CASK_HOST: "127.0.0.1", CASK_FILES_KEEP: 3_600_000 });
    expect(config.CASK_NEIGHBORS).toHaveLength(2);
  }
});

test("nodes for the disks of one machine join other machines, at ports that count up", async () => {
  const env = {
    CASK_BASE_URL: "http://10.0.0.1:8080",
    CASK_PORT: "8080",
    CASK_NEIGHBORS: "http://10.0.0.2:8080",
    CASK_CLUSTER_SECRET: "a secret of the cluster",
  };
  const [first, second] = await planLocalNodes(["/mnt/a", "/mnt/b"], env);
  expect(first).toMatchObject({
    CASK_BASE_URL: "http://10.0.0.1:8080",
    CASK_NEIGHBORS: "http://10.0.0.2:8080,http://10.0.0.1:8081",
    CASK_CLUSTER_SECRET: "a secret of the cluster",
  });
  expect(second).toMatchObject({ CASK_PORT: "8081", CASK_DISK_BACKEND_ROOT: "/mnt/b" });
  expect(first).not.toHaveProperty("CASK_UUID");
  expect(first).not.toHaveProperty("CASK_HOST");
});

describe("the files in env/", () => {
  const files = ["env/node0", "env/node1", "env/node2"];

  test("give nodes the same names, folders and ports as `--nodes 3`, and the secret of this folder", async () => {
    const port = { CASK_PORT: "28080", CASK_S3_API_PORT: "29000", CASK_GOSSIP_PORT: "27946" };
    expect(await planLocalNodes(files, port)).toEqual(await planLocalNodes(FOLDERS, port));
  });

  test("have the settings with which a node starts alone, without a warning", () => {
    const nodes = files.map((file) => loadConfig(parseEnv(readFileSync(file, "utf8"))));
    expect(nodes.flatMap(({ warnings }) => warnings)).toEqual([]);
    expect(nodes.map(({ config }) => config.CASK_PORT)).toEqual([8080, 8081, 8082]);
  });

  test("may have other settings, which the environment overrides", async () => {
    const folder = await folders.make();
    const file = join(folder, "node7");
    writeFileSync(file, "CASK_FILES_KEEP=1h\nCASK_ZONE=file\nCASK_DISK_BACKEND_ROOT=/srv/7");
    const [node] = await planLocalNodes([file, "data/other"], { CASK_ZONE: "shell" });
    expect(node).toMatchObject({ CASK_UUID: "node7", CASK_DISK_BACKEND_ROOT: "/srv/7" });
    expect(node).toMatchObject({ CASK_FILES_KEEP: "1h", CASK_ZONE: "shell" });
  });
});

test("a file keeps its access keys, whatever its encoding and the base URL", async () => {
  const file = join(await folders.make(), "node");
  writeFileSync(file, "\uFEFFCASK_ACCESS_KEYS=a:secret-of-a:admin\r\nCASK_HOST=127.0.0.1\r\n", "utf16le");
  const [node] = await planLocalNodes([file], { CASK_BASE_URL: "http://10.0.0.1:8080" });
  expect(node?.["CASK_ACCESS_KEYS"]).toBe("a:secret-of-a:admin");
  expect(node?.["CASK_HOST"]).toBeUndefined();
  writeFileSync(file, "- CASK_ACCESS_KEYS=a:secret-of-a:admin\n");
  await expect(planLocalNodes([file], {})).rejects.toThrow("line 1: write CASK_ACCESS_KEYS=VALUE");
});

test("invalid settings are explained before anything starts", async () => {
  const env = { CASK_BASE_URL: "foo", CASK_PORT: "many" };
  await expect(planLocalNodes(FOLDERS, env)).rejects.toThrow(
    /CASK_BASE_URL(.|\n)*CASK_PORT|CASK_PORT(.|\n)*CASK_BASE_URL/,
  );
});

test("one node needs no secret, and folders can't share a state folder", async () => {
  const [alone] = await planLocalNodes(["data/node0"], {});
  expect(loadConfig(alone ?? {}).config).toMatchObject({ CASK_NEIGHBORS: [], CASK_CLUSTER_SECRET: undefined });
  await expect(planLocalNodes(FOLDERS, { CASK_STATE_DIR: "state" })).rejects.toThrow("CASK_STATE_DIR");
});

test("a node that ran before keeps its name, so that it leaves no dead member behind", async () => {
  const used = await folders.make();
  writeFileSync(join(used, "node.json"), '{"uuid":"generated"}');
  const all = await planLocalNodes([used, join(used, "new")], {});
  expect(all.map((settings) => settings["CASK_UUID"])).toEqual([undefined, "new"]);
});

test("a given UUID names one node, or begins the names of several", async () => {
  const names = async (...places: string[]) =>
    (await planLocalNodes(places, { CASK_UUID: "x" })).map((each) => each["CASK_UUID"]);
  expect([await names("a"), await names("a", "b")]).toEqual([["x"], ["x-a", "x-b"]]);
});

test("two replicas are enough in a local cluster", async () => {
  expect(await planLocalNodes(["a", "b"], {})).toMatchObject([{ CASK_WRITE_QUORUM: "2" }, { CASK_WRITE_QUORUM: "2" }]);
});

test("nodes take the usual ports, or the next free ones", async () => {
  const listen = jest.spyOn(Server.prototype, "listen").mockImplementation(function (this: Server, port) {
    process.nextTick(() => (port === 8081 ? this.emit("error", new Error("in use")) : this.emit("listening")));
    return this;
  });
  expect(await planLocalNodes(["a", "b"], {}).finally(() => listen.mockRestore())).toMatchObject([
    { CASK_PORT: "8080", CASK_S3_API_PORT: "9000", CASK_GOSSIP_PORT: "7946" },
    { CASK_PORT: "8082", CASK_S3_API_PORT: "9001", CASK_GOSSIP_PORT: "7947" },
  ]);
});

test("one node may have a state folder", async () => {
  expect(await planLocalNodes(["a"], { CASK_STATE_DIR: "state" })).toMatchObject([{ CASK_STATE_DIR: "state" }]);
});
