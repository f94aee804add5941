import { hash } from "node:crypto";
import { chmodSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { loadConfig } from "../../src/config/config.ts";
import { LOCAL_SECRET_PLACEHOLDER, withLocalSecret } from "../../src/config/local-secret.ts";
import { resolveSettings } from "../../src/config/resolve.ts";
import { backupPasswordIn } from "../../src/config/setting-files.ts";
import { startNode } from "../../src/server/node/start-node.ts";
import { until } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const KEYS = { CASK_ACCESS_KEYS: "admin:a-long-secret:admin" };
jest.setTimeout(60_000);
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const permissionsOf = (path: string) => statSync(path).mode & 0o777;

describe("a plain node", () => {
  function nodeIn(top: string) {
    const places = { CASK_DISK_BACKEND_ROOT: join(top, "data"), CASK_STATE_DIR: join(top, "state") };
    return async (settings: Record<string, string> = {}) =>
      (await startNode({ CASK_BACKEND: "disk", ...places, ...settings })).stop();
  }

  test.each(["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD_FILE", "MINIO_SECRET_KEY", "MINIO_CONFIG_ENV_FILE"])(
    "with %s starts only with access keys of its own",
    (name) => {
      const env = { CASK_BACKEND: "memory", [name]: "a-value" };
      expect(() => resolveSettings({ env, warnings: [] })).toThrow(`${name} is set, but does not protect`);
      expect(resolveSettings({ env: { ...env, ...KEYS }, warnings: [] }).warnings).toEqual([]);
    },
  );

  test("that had access keys starts without them only after it was opened on purpose", async () => {
    const startAndStop = nodeIn(await folders.make());
    await startAndStop(KEYS);
    await expect(startAndStop({ CASK_ACCESS_KEYS: "" })).rejects.toThrow("had access keys, and now has none");
    await startAndStop({ CASK_ACCESS_KEYS: "anonymous::read" });
    await expect(startAndStop()).rejects.toThrow("CASK_ACCESS_KEYS=anonymous::write");
    await startAndStop({ CASK_ACCESS_KEYS: "anonymous::write" });
    await expect(startAndStop()).resolves.toBeUndefined();
  });

  test("closes its folders to other users, whether it creates or finds them", async () => {
    const top = await folders.make();
    mkdirSync(join(top, "data"));
    chmodSync(join(top, "data"), 0o775);
    await nodeIn(top)();
    expect(permissionsOf(join(top, "data"))).toBe(0o700);
    expect(permissionsOf(join(top, "state"))).toBe(0o700);
  });

  test("leaves a folder that many users share as it is", async () => {
    const top = await folders.make();
    mkdirSync(join(top, "state"));
    chmodSync(join(top, "state"), 0o1777);
    await nodeIn(top)();
    expect(permissionsOf(join(top, "state"))).toBe(0o777);
  });
});

describe("the secret of local nodes", () => {
  const settingsOf = (folder: string) =>
    withLocalSecret({ CASK_CLUSTER_SECRET: LOCAL_SECRET_PLACEHOLDER, CASK_DISK_BACKEND_ROOT: folder });
  const secretOf = (folder: string) => loadConfig(settingsOf(folder)).config.CASK_CLUSTER_SECRET;

  test("is random, private, and the same for the nodes of one clone", async () => {
    const top = await folders.make();
    const secret = secretOf(join(top, "data/node2"));
    expect(secret).toMatch(/^[0-9a-f]{48}$/);
    expect(readFileSync(join(top, "data/node0.secret"), "utf8").trim()).toBe(secret);
    expect(permissionsOf(join(top, "data/node0.secret"))).toBe(0o600);
    expect(secretOf(join(top, "data/node0"))).toBe(secret);
    expect(secretOf(join(top, "other/node0"))).not.toBe(secret);
  });

  test("does not replace that of an operator", () => {
    expect(withLocalSecret({ CASK_CLUSTER_SECRET: "my own secret" })).toEqual({ CASK_CLUSTER_SECRET: "my own secret" });
  });

  test("opens the stored access keys of a known former secret, which admits nobody any more", async () => {
    const folder = join(await folders.make(), "node0");
    const settings = { ...KEYS, CASK_BACKEND: "disk", CASK_GOSSIP_PORT: "off", CASK_STATE_DIR: folder };
    const file = settingsOf(folder)["CASK_CLUSTER_SECRET_FILE"] as string;
    const derived = `local-${hash("sha1", folder).slice(0, 8)}`;
    const before = await startNode({ ...settings, CASK_DISK_BACKEND_ROOT: folder, CASK_CLUSTER_SECRET: derived });
    const asOperator = {
      "x-cask-cluster-secret": derived,
      "content-type": "application/json",
      accept: "application/json",
    };
    const body = JSON.stringify({ name: "app", right: "write", buckets: ["docs"] });
    const added = await fetch(`${before.url}/keys/`, { method: "POST", headers: asOperator, body });
    expect(added.status).toBe(201);
    const { secret } = (await added.json()) as { secret: string };
    await before.stop();

    const after = await startNode({ ...settings, CASK_DISK_BACKEND_ROOT: folder, CASK_CLUSTER_SECRET_FILE: file });
    try {
      const upload = { method: "PUT", headers: { authorization: `Bearer ${secret}` }, body: "text" };
      await until("the key works", async () => (await fetch(`${after.url}/files/docs/a`, upload)).status === 201);
      expect((await fetch(`${after.url}/keys/`, { headers: asOperator })).status).toBe(403);
    } finally {
      await after.stop();
    }
  });
});

test.each(["CASK_BACKUP_PASSWORD", "CASK_BACKUP_PASSWORD_FILE"])("nodes and the CLI refuse an empty %s", (name) => {
  expect(() => loadConfig({ [name]: "" })).toThrow(`${name}: is empty`);
  expect(() => backupPasswordIn({ [name]: " " })).toThrow(`${name}: is empty`);
});

test("refuses CASK_SSL_CERTS_DIR without a main certificate", () => {
  expect(() => loadConfig({ CASK_SSL_CERTS_DIR: "/certs" })).toThrow("CASK_SSL_CERT: is required");
});

describe("the login to the SQL index", () => {
  const DATABASE = "postgres://cask:a-password@db/cask?sslmode=require";

  test.each([
    [{ CASK_INDEX: `${DATABASE}&channel_binding=require` }, "channel_binding=require"],
    [{ CASK_INDEX: `${DATABASE}&require_auth=scram-sha-256` }, "require_auth=scram-sha-256"],
    [{ CASK_INDEX: DATABASE, PGCHANNELBINDING: "require" }, "PGCHANNELBINDING=require"],
  ])("is refused with %j", (env, option) => {
    expect(() => loadConfig(env)).toThrow(`can't enforce ${option}; remove it, and verify the server`);
  });

  test("may prefer channel binding", () => {
    const env = { CASK_INDEX: `${DATABASE}&channel_binding=prefer`, PGCHANNELBINDING: "require" };
    expect(loadConfig(env).config.CASK_INDEX).toBe(env.CASK_INDEX);
  });
});
