import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { loadConfig } from "../../src/config/config.ts";
import { readEnvironment } from "../../src/config/environment.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const KEYS = "boss:secret-of-boss:admin";

async function fileWith(content: string | Buffer): Promise<string> {
  const path = join(await folders.make(), "file");
  writeFileSync(path, content);
  return path;
}

describe("a process", () => {
  test.each([`\uFEFFCASK_ACCESS_KEYS=${KEYS}\nCASK_PORT=1`, `CASK_PORT=1\nCASK_S3_REGION= \nCASK_ACCESS_KEYS=${KEYS}`])(
    "has the keys that `node --env-file` loses in %j, and its shell overrides the file",
    async (content) => {
      const path = await fileWith(content);
      for (const options of [[`--env-file=${path}`], ["--no-warnings", "--env-file-if-exists", path]]) {
        const { config } = loadConfig(readEnvironment({ ...parseEnv(content), CASK_PORT: "2" }, options));
        expect(config).toMatchObject({ CASK_ACCESS_KEYS: [{ name: "boss" }], CASK_PORT: 2, CASK_S3_REGION: undefined });
      }
    },
  );

  test("reads its files in their order, skips a missing one, and refuses an unclear line", async () => {
    const paths = [await fileWith("CASK_PORT=1"), await fileWith("CASK_PORT=2"), "/no/such/file"];
    const options = paths.map((path) => `--env-file-if-exists=${path}`);
    expect(readEnvironment({ CASK_PORT: "2" }, options)).toEqual({ CASK_PORT: "2" });
    const unclear = await fileWith(`\n- CASK_ACCESS_KEYS=${KEYS}`);
    expect(() => readEnvironment({}, [`--env-file=${unclear}`])).toThrow(`${unclear} has ambiguous lines:\n  line 2`);
  });

  test.each([
    "cask_access_keys",
    "cask-access-keys",
    "\uFEFFCASK_ACCESS_KEYS",
    "- CASK_ACCESS_KEYS",
    "CASK_ACCESS_KEYS\u00A0",
  ])("refuses the variable %j", (name) => {
    expect(() => readEnvironment({ [name]: KEYS }, [])).toThrow("write exactly CASK_ACCESS_KEYS");
  });

  test.each([
    ["CASK_ACCESS_KEY", "CASK_ACCESS_KEYS"],
    ["CASK_ACESS_KEYS", "CASK_ACCESS_KEYS"],
    ["CASK_ACCESS_KEY_FILE", "CASK_ACCESS_KEYS_FILE"],
  ])("does not start if it has %s", (name, meant) => {
    expect(() => loadConfig({ [name]: KEYS })).toThrow(`${name}: is not a setting of cask; write ${meant},`);
    expect(() => loadConfig({ [name]: KEYS, CASK_ACCESS_KEYS: KEYS })).toThrow(`${name}: is not a setting of cask`);
  });

  test.each(["ACCESS_KEYS", "ASK_ACCESS_KEYS"])("does not start without keys if %s has keys of cask", (name) => {
    expect(() => loadConfig({ [name]: KEYS })).toThrow(`${name}: is not a setting of cask; write CASK_ACCESS_KEYS,`);
    expect(loadConfig({ [name]: "of-another-program" }).config.CASK_ACCESS_KEYS).toEqual([]);
  });
});

describe("a file of keys", () => {
  const load = async (content: string | Buffer) => loadConfig({ CASK_ACCESS_KEYS_FILE: await fileWith(content) });

  test.each(["utf8", "utf16le"] as const)("may have comments, in %s", async (encoding) => {
    const text = `\uFEFF# operators\r\n${KEYS} # Ann, Bob\r\n\r\n  #old:secret-of-old:read\r\nshop:with#inside:Write\r\n`;
    expect((await load(Buffer.from(text, encoding))).config.CASK_ACCESS_KEYS).toEqual([
      { name: "boss", secret: "secret-of-boss", right: "admin", buckets: null },
      { name: "shop", secret: "with#inside", right: "write", buckets: null },
    ]);
  });

  test("is refused in Windows-1252, in which it would name another prefix", async () => {
    const bytes = Buffer.from("shop:secret-of-shop:read:docs/Entwürfe/\n", "latin1");
    await expect(load(bytes)).rejects.toThrow("CASK_ACCESS_KEYS is in an unknown encoding");
  });

  test("is refused if it has only comments", async () => {
    await expect(load(`# ${KEYS}\n`)).rejects.toThrow("expected at least one key");
  });

  test.each([
    ["shop:hush:read", "line 3, key shop: expected NAME"],
    ["shop:hush-hush:read:Photos", "line 3, key shop: "],
    ["boss:hush-hush:read", "line 3, key boss: expected unique names"],
    ["shop:secret-of-boss:read", "line 3, key shop: expected a secret that differs from that of boss"],
    ["hush-hush", "line 3: expected NAME"],
    ["hush-hush:read", "line 3: expected NAME"],
    ["hush-hush:read:photos", "line 3: expected NAME"],
  ])("with %s is refused by its line, without a secret", async (line, expected) => {
    const message = await load(`\n${KEYS}\n${line}\n`).then(() => "valid", String);
    expect(message).toContain(`CASK_ACCESS_KEYS: ${expected}`);
    expect(message).not.toMatch(/hush|secret-of/);
  });
});

test.each(["utf8", "utf16le"] as const)("a secret is read from a file of Windows in %s", async (encoding) => {
  const file = await fileWith(Buffer.from("\uFEFFa-long-secret\r\n", encoding));
  expect(loadConfig({ CASK_CLUSTER_SECRET_FILE: file }).config.CASK_CLUSTER_SECRET).toBe("a-long-secret");
});
