import { closeSync, lstatSync, openSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { showSecret } from "../../../src/cli/commands/secret.ts";
import type { Terminal } from "../../../src/cli/commands/terminal.ts";
import { type Config, type Environment, loadConfig } from "../../../src/config/config.ts";
import { LogRing, silentLogger } from "../../../src/core/log.ts";
import { thisMachine } from "../../../src/dht/node/machine.ts";
import { type DriveAttributes, OwnDrive } from "../../../src/dht/node/own-drive.ts";
import { lockFolder } from "../../../src/dht/storage/fs/folder-lock.ts";
import { Keyring } from "../../../src/model/encryption/keyring.ts";
import { openMachine } from "../../../src/server/launch/open-machine.ts";
import { createNode } from "../../../src/server/node/node.ts";
import { stub } from "../../support/fakes/stub.ts";
import { launchServices, opened, ROOT_VARIABLES } from "../../support/machines/opened.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
let dir: string;
beforeEach(async () => {
  dir = await folders.make();
});
afterAll(() => folders.removeAll());

const [OLD, NEW] = [1, 2].map((byte) => Buffer.alloc(32, byte).toString("base64")) as [string, string];
const [OLD_ID] = new Keyring([OLD]).ids;
const at = (name: string) => join(dir, name);
const withKeys = (...keys: string[]) => ({ CASK_ENCRYPTION_KEYS: keys.join() });
const secretOf = async (line: string, env: Environment = {}) =>
  (await opened([line], env)).nodes[0]?.CASK_CLUSTER_SECRET as string;

function allBytes(): string {
  const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), "latin1")).join();
}

async function printed(drive: string, env: Environment): Promise<string> {
  const result = jest.fn();
  await showSecret(stub<Terminal>({ result }), at(drive), env);
  return result.mock.calls[0][1];
}

describe("with a master key", () => {
  test("no drive has the generated secret, and `cask secret` prints it only with the key", async () => {
    const secret = await secretOf(at("d{1...2}"), withKeys(OLD));
    expect(allBytes()).not.toContain(secret);
    expect(await printed("d2", { MINIO_KMS_SECRET_KEY: `name:${OLD}` })).toBe(secret);
    await expect(printed("d2", {})).rejects.toThrow(OLD_ID);
  });

  test("CASK_CLUSTER_SECRET_FILE reads the file of a drive, but only with the key", async () => {
    const secret = await secretOf(at("d"), withKeys(OLD));
    const read = (env: Environment) =>
      loadConfig({ ...env, CASK_CLUSTER_SECRET_FILE: at("d/.cask/cluster-secret") }).config.CASK_CLUSTER_SECRET;
    expect(read(withKeys(NEW, OLD))).toBe(secret);
    expect(read({ MINIO_KMS_SECRET_KEY: `name:${OLD}` })).toBe(secret);
    expect(() => read(withKeys(NEW))).toThrow(OLD_ID);
  });

  test.each([{}, { CASK_CLUSTER_SECRET: "chosen-later" }])(
    "a start with %j overwrites a plaintext secret",
    async (env) => {
      const secret = await secretOf(at("d{1...2}"));
      const former = openSync(at("d1/.cask/cluster-secret"), "r");
      await opened([at("d{1...2}")], { ...withKeys(OLD), ...env });
      expect(allBytes() + readFileSync(former, "latin1")).not.toContain(secret);
      closeSync(former);
      expect(await secretOf(at("d{1...2}"), withKeys(OLD))).toBe(secret);
    },
  );

  test("derived secrets are encrypted, and outlast a changed root password", async () => {
    const line = `http://127.0.0.1${at("d")}`;
    const env = { ...withKeys(OLD), MINIO_ROOT_PASSWORD: "another-password" };
    const former = await secretOf(line);
    await opened([line], withKeys(OLD));
    const { nodes } = await opened([line], env);
    const current = await printed("d", env);
    expect(nodes).toMatchObject([{ CASK_CLUSTER_SECRET: current, formerSecrets: [former] }]);
    await expect(opened([line])).rejects.toThrow(OLD_ID);
    for (const secret of [former, current]) expect(allBytes()).not.toContain(secret);
  });

  async function afterReloads(...keyFiles: string[]) {
    writeFileSync(at("keys"), OLD);
    const { machine } = await opened([at("d{1...2}")], { CASK_ENCRYPTION_KEYS_FILE: at("keys") });
    for (const text of keyFiles) {
      writeFileSync(at("keys"), text);
      await machine.reloadKeys();
    }
    return machine.config.CASK_CLUSTER_SECRET;
  }

  test("after a rotation without a restart, only the new key opens the drives", async () => {
    const secret = await afterReloads(`${NEW}\n${OLD}`, NEW);
    await expect(secretOf(at("d{1...2}"), withKeys(OLD))).rejects.toThrow("Add that key");
    expect(await secretOf(at("d{1...2}"), withKeys(NEW))).toBe(secret);
  });

  test("reloading a wrong key file locks nobody out", async () => {
    const secret = await afterReloads(NEW, NEW);
    expect(await secretOf(at("d{1...2}"), withKeys(OLD))).toBe(secret);
  });

  test("a drive that missed a rotation, or is damaged, gets the secret from another one", async () => {
    const secret = await secretOf(at("d{1...3}"), withKeys(OLD));
    const outdated = readFileSync(at("d1/.cask/cluster-secret"));
    await opened([at("d{1...3}")], withKeys(NEW, OLD));
    writeFileSync(at("d1/.cask/cluster-secret"), outdated);
    writeFileSync(at("d2/.cask/cluster-secret"), outdated.subarray(0, 12));
    await opened([at("d{1...3}")], withKeys(NEW));
    for (const drive of ["d1", "d2"]) expect(await printed(drive, withKeys(NEW))).toBe(secret);
  });

  test("the secret is replaced only if its key is declared lost", async () => {
    const secret = await secretOf(at("d"), withKeys(OLD));
    const encrypted = readFileSync(at("d/.cask/cluster-secret"), "utf8");
    for (const env of [{}, withKeys(NEW)]) await expect(secretOf(at("d"), env)).rejects.toThrow(`lost:${OLD_ID}`);
    expect(await secretOf(at("d"), withKeys(NEW, `lost:${OLD_ID}`))).not.toBe(secret);
    expect(allBytes()).toContain(encrypted);
  });
});

describe("after the loss of the only drive", () => {
  type Send = (path: string, body?: object, token?: string) => Promise<Response>;

  async function onEmptyDrive<T>(env: Environment, work: (send: Send) => Promise<T>): Promise<T> {
    const { nodes } = await opened([at("d"), "--address", "127.0.0.1:0"], env);
    const config = nodes[0] as Config & DriveAttributes;
    const machine = { ...thisMachine, drive: new OwnDrive(config, () => undefined) };
    const node = await createNode({ config, machine, log: silentLogger(), logRing: new LogRing(), onFatal: jest.fn() });
    try {
      const { port } = await node.start();
      return await work((path, body, token = config.CASK_ADMIN_KEY?.secret) =>
        fetch(`http://127.0.0.1:${port}${path}`, {
          headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
          ...(body && { method: "POST", body: `${JSON.stringify(body)}\n` }),
        }),
      );
    } finally {
      await node.stop();
      rmSync(at("d"), { recursive: true });
    }
  }

  const OTHER = { MINIO_ROOT_PASSWORD: "another-password" };
  const UNCUT = "test/fixtures/uncut-password.txt";
  const COMMENTED = { MINIO_CONFIG_ENV_FILE: "test/fixtures/commented-password.txt" };
  const WHOLE_LINE = { MINIO_ROOT_PASSWORD: '"another-password" # production' };
  const DEFAULT = { MINIO_ROOT_USER: "minioadmin", MINIO_ROOT_PASSWORD: "minioadmin" };

  test.each([
    ["the same root credentials restore", {}, {}, true],
    ["the whole of a password that 0.5.0 cut at # restores", OTHER, { MINIO_CONFIG_ENV_FILE: UNCUT }, true],
    ["a password that was once read with its comment restores", WHOLE_LINE, COMMENTED, true],
    ["another password does not restore", {}, OTHER, false],
    ["the master key with another password restores", withKeys(OLD), { ...withKeys(NEW, OLD), ...OTHER }, true],
    ["the password without the master key does not restore", withKeys(OLD), withKeys(NEW), false],
    ["MinIO's default password does not restore", DEFAULT, DEFAULT, false],
  ])("%s access keys and policies", async (_what, before, after, isRestored) => {
    const Statement = [{ Effect: "Allow", Action: "s3:*", Resource: "arn:aws:s3:::*" }];
    const backup = await onEmptyDrive(before, async (send) => {
      await send("/policies/", { name: "all", policy: JSON.stringify({ Version: "2012-10-17", Statement }) });
      await send("/keys/", {
        name: "app",
        key_secret: "secret-of-app",
        right: "read",
        buckets: "docs",
        policies: "all",
      });
      return (await send("/backup/")).text();
    });
    expect(backup).not.toContain("secret-of-app");
    await onEmptyDrive(after, async (send) => {
      const results = [];
      for (const line of backup.match(/^\{"access.*/gm) ?? [])
        results.push((await send("/backup/", JSON.parse(line))).ok);
      results.push((await send("/files/", undefined, "secret-of-app")).ok);
      expect(results).toEqual([isRestored, isRestored, isRestored]);
    });
  });
});

test("a second server on the same drive is refused before it writes anything", async () => {
  await opened([at("d1")]);
  const lock = lockFolder(at("d1/.cask/lock"), dir);
  try {
    const before = allBytes();
    await expect(opened([at("d{1...2}")], withKeys(NEW))).rejects.toMatchObject({ code: "ROOT_IN_USE" });
    expect(allBytes()).toBe(before);
  } finally {
    lock.release();
  }
});

test("a start with a new master key that never serves leaves the secret readable without that key", async () => {
  const secret = await secretOf(at("d1"));
  await openMachine([at("d1")], { ...ROOT_VARIABLES, ...withKeys(NEW) }, launchServices());
  expect(await secretOf(at("d1"))).toBe(secret);
});

describe("a file that can't be read", () => {
  /** A link to itself fails for root too. */
  function makeUnreadable(name: string): void {
    rmSync(at(name));
    symlinkSync(at(name), at(name));
  }

  test("is reported with the system's error if it has the only secret", async () => {
    await secretOf(at("d"));
    makeUnreadable("d/.cask/cluster-secret");
    const message = /cluster-secret can't be read \(ELOOP(?!.*delete)/;
    await expect(secretOf(at("d"))).rejects.toThrow(message);
    await expect(printed("d", {})).rejects.toThrow(message);
  });

  test("stays as it is, with a warning, if another drive has the secret", async () => {
    const secret = await secretOf(at("d{1...2}"));
    makeUnreadable("d1/.cask/cluster-secret");
    const lines: string[] = [];
    const { nodes } = await opened([at("d{1...2}")], {}, launchServices(lines));
    expect(nodes.map((node) => node.CASK_CLUSTER_SECRET)).toEqual([secret, secret]);
    expect(lines).toContainEqual(expect.stringContaining("can't be read (ELOOP"));
    expect(lstatSync(at("d1/.cask/cluster-secret")).isSymbolicLink()).toBe(true);
  });

  test("is not taken for a damaged layout record, and not rewritten", async () => {
    await secretOf(at("d"));
    makeUnreadable("d/.cask/layout.json");
    await expect(secretOf(at("d"))).rejects.toThrow("ELOOP");
    expect(lstatSync(at("d/.cask/layout.json")).isSymbolicLink()).toBe(true);
  });
});

test("the placeholder of local clusters is no secret for a server, but can be changed for one", async () => {
  const placeholder = "only-for-this-machine";
  await expect(secretOf(at("d"), { CASK_CLUSTER_SECRET: placeholder })).rejects.toThrow("everybody knows");
  const changing = { CASK_CLUSTER_SECRET: "a-secret-of-my-own", CASK_CLUSTER_SECRET_OLD: placeholder };
  expect(await secretOf(at("d"), changing)).toBe("a-secret-of-my-own");
});
