import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { type LoadedConfig, loadConfig } from "../../src/config/config.ts";
import { readCertificate } from "../../src/config/rules.ts";
import { SETTINGS } from "../../src/config/settings.ts";
import type { Setting } from "../../src/config/validators.ts";
import { GOSSIP_METADATA_REST_BYTES } from "../../src/core/limits.ts";
import { ALL_NODES } from "../../src/dht/peer/protocol.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { SETTING_ROWS } from "../support/rules/setting-rows.ts";
import { PROJECT_ROOT } from "../support/rules/source-files.ts";
import { selfSigned, selfSignedFiles } from "../support/self-signed.ts";

type Environment = Record<string, string | undefined>;
const SECRET = "a-good-secret";
const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Returns the message of the rejection, or fails. */
function refusal(env: Environment): string {
  let loaded: LoadedConfig;
  try {
    loaded = loadConfig(env);
  } catch (error) {
    expect(error).toMatchObject({ code: "BAD_CONFIG" });
    return (error as Error).message;
  }
  throw new Error(`taken: ${JSON.stringify(loaded.config)}`);
}

const ON_S3 = { CASK_BACKEND: "s3", CASK_S3_BUCKET: "other", CASK_S3_ACCESS_KEY: "AK", CASK_S3_SECRET_KEY: "SK" };

/** Their examples name files. They have separate tests below. */
const TLS_ROWS = ["CASK_SSL_CERT", "CASK_SSL_CERTIFICATE", "CASK_SSL_KEY", "CASK_SSL_CERTS_DIR", "CASK_SSL_CA"];

test.each(Object.keys(SETTINGS).filter((name) => !TLS_ROWS.includes(name)) as Array<keyof typeof SETTINGS>)(
  "the example of %s is valid, and differs from the default",
  (name) => {
    const beside = { CASK_CLUSTER_SECRET: SECRET, CASK_BASE_URL: "http://node-a:8080", CASK_OPENID_AUDIENCE: "other" };
    Object.assign(beside, { CASK_ENCRYPTION_KEYS: "k".repeat(43) });
    if (name.startsWith("CASK_S3_")) Object.assign(beside, ON_S3);
    const { config } = loadConfig({ ...beside, [name]: SETTINGS[name].example });
    expect(config[name]).not.toEqual(loadConfig(beside).config[name]);
  },
);

describe.each(SETTING_ROWS)("$name", ({ name, unset, good, value, bad, beside = {} }) => {
  test("has its default if it is unset or empty", () => {
    expect(loadConfig({}).config[name]).toEqual(unset);
    if (!("secret" in SETTINGS[name])) expect(loadConfig({ [name]: "" }).config[name]).toEqual(unset);
  });

  test("is read without a warning", () => {
    const { config, warnings } = loadConfig({ ...beside, [name]: good });
    expect(config[name]).toEqual(value);
    expect(warnings).toEqual([]);
  });

  for (const text of bad) {
    test(`is rejected by name if it is "${text}"`, () => {
      expect(refusal({ ...beside, [name]: text })).toContain(`${name}: `);
    });
  }
});

describe("the table of settings", () => {
  const rows = Object.entries<Setting>(SETTINGS);

  test("has a meaning of at most one line for each setting", () => {
    for (const [, { desc }] of rows) {
      expect(desc.length).toBeLessThan(100);
      expect(desc).not.toContain("|");
    }
  });

  test("has examples that fit together", () => {
    const examples = rows.filter(([name]) => ![...TLS_ROWS, "CASK_DISK_BACKEND_ROOT"].includes(name));
    const env = Object.fromEntries(examples.map(([name, { example }]) => [name, example]));
    const { warnings } = loadConfig({ ...env, CASK_BACKEND: "s3", CASK_CLUSTER_SECRET: SECRET });
    // No example is the default, and on S3 every other pace of the scrub is expensive.
    expect(warnings).toEqual([expect.stringContaining("the scrub does not rest")]);
  });
});

test("reports all errors in one message, with one line and variable name each", () => {
  const message = refusal({
    CASK_PORT: "eighty",
    CASK_REPLICATION: "none",
    CASK_MAX_REPLICATION: "2",
    CASK_NEIGHBORS: "http://b:1",
    CASK_KEEP_FREE: "lots",
    CASK_SSL_CERT: "/no/such/file",
    CASK_BACKEND: "s3",
    CASK_S3_ACCESS_KEY: "an access key",
  });
  const lines = message.split("\n");
  expect(lines[0]).toMatch(/settings are invalid/);
  const named = lines.slice(1).map((line) => line.trim().replace(/:.*/, ""));
  expect(named.sort()).toEqual([
    "CASK_BASE_URL",
    "CASK_CLUSTER_SECRET",
    "CASK_KEEP_FREE",
    "CASK_MAX_REPLICATION",
    "CASK_PORT",
    "CASK_REPLICATION",
    "CASK_S3_BUCKET",
    "CASK_S3_SECRET_KEY",
    "CASK_SSL_KEY",
  ]);
  expect(message).toContain(
    'CASK_KEEP_FREE: expected bytes: a number, or one with a unit such as 512MiB, 1GiB or 10GB, not "lots"',
  );
});

describe("secrets", () => {
  const two = { CASK_NEIGHBORS: "http://b:1", CASK_BASE_URL: "http://a:1" };

  test.each(["CASK_CLUSTER_SECRET", "CASK_CLUSTER_SECRET_OLD"])("rejects an empty %s", (name) => {
    expect(refusal({ [name]: "" })).toContain(`${name}: is empty`);
    expect(refusal({ [name]: " ".repeat(8) })).toContain(`${name}: is empty`);
  });

  test("names a wrong secret but never prints its value", () => {
    for (const secret of ["seven77", "hunter22\n", "x".repeat(300)]) {
      const message = refusal({ CASK_CLUSTER_SECRET: secret, CASK_CLUSTER_SECRET_OLD: secret });
      expect(message).toContain("CASK_CLUSTER_SECRET: ");
      expect(message).toContain("CASK_CLUSTER_SECRET_OLD: ");
      expect(message).not.toContain(secret.trim());
    }
  });

  describe("in files", () => {
    const fileWith = async (text: string) => {
      const file = path.join(await folders.make(), "secret");
      writeFileSync(file, text);
      return file;
    };

    test("can be all that are secret", async () => {
      const file = await fileWith("hunter22-hunter22\n");
      const keys = await fileWith("a:secret-of-a:admin\nb:secret-of-b:read\n");
      const secrets = Object.entries<Setting>(SETTINGS).filter(([, { secret }]) => secret);
      const own: Record<string, string> = { CASK_ACCESS_KEYS: keys, CASK_ADMIN_KEY: await fileWith("a:secret-of-a\n") };
      own["CASK_ENCRYPTION_KEYS"] = await fileWith(`# new\r\n${"a".repeat(43)}=\r\nold:${"b".repeat(43)}=\r\n`);
      own["CASK_WEBHOOKS"] = await fileWith("a=http://a/ token=hunter22-hunter22\n");
      const variables = secrets.map(([name]) => [`${name}_FILE`, own[name] ?? file]);
      const { config, warnings } = loadConfig({
        ...Object.fromEntries(variables),
        CASK_BACKEND: "s3",
        CASK_S3_BUCKET: "b",
      });
      expect(warnings).toEqual([]);
      expect(config.CASK_ACCESS_KEYS).toHaveLength(2);
      for (const [name] of secrets) {
        if (!own[name]) expect(config).toHaveProperty(name, "hunter22-hunter22");
        expect(config.shown).toContainEqual(expect.objectContaining({ name, value: "set" }));
      }
    });

    test("are rejected by name if they can't be read, are empty or are set twice", async () => {
      const empty = await fileWith("\n");
      const message = refusal({ ...two, CASK_CLUSTER_SECRET_FILE: "/no/such/file", CASK_ACCESS_KEYS_FILE: empty });
      expect(message).toMatch(/CASK_CLUSTER_SECRET_FILE: .*\/no\/such\/file/);
      expect(message).toContain(`CASK_ACCESS_KEYS_FILE: ${empty} is empty`);
      expect(message).not.toContain("is missing");
      const both = { CASK_CLUSTER_SECRET: SECRET, CASK_CLUSTER_SECRET_FILE: await fileWith(SECRET) };
      expect(refusal(both)).toContain("CASK_CLUSTER_SECRET_FILE: CASK_CLUSTER_SECRET is set, too");
      expect(refusal({ CASK_CLUSTER_SECRET_FILE: await fileWith("seven77") })).toContain(
        "CASK_CLUSTER_SECRET: expected",
      );
    });

    test("can be beside the rates of repair and scrub", async () => {
      const { config } = loadConfig({ CASK_REPAIR_RATE_FILE: await fileWith("5MB\n") });
      expect(config.CASK_REPAIR_RATE).toBe(5e6);
    });

    test("may lack the old secret until it is needed", async () => {
      for (const file of ["/no/such/file", await fileWith("")]) {
        const { config } = loadConfig({ CASK_CLUSTER_SECRET: SECRET, CASK_CLUSTER_SECRET_OLD_FILE: file });
        expect(config.CASK_CLUSTER_SECRET_OLD).toBeUndefined();
      }
    });
  });

  test("rejects an access key whose secret allows more than its right", () => {
    const settings = { CASK_CLUSTER_SECRET: "hunter22", CASK_ACCESS_KEYS: "a:hunter22:read" };
    expect(refusal(settings)).toContain("the secret of a is the cluster secret");
    expect(() => loadConfig({ ...settings, CASK_ACCESS_KEYS: "a:hunter22:admin" })).not.toThrow();
  });

  test("leaves secrets out of the settings it shows and out of warnings", () => {
    const loadOnS3 = (env: Environment) => loadConfig({ ...ON_S3, ...env });
    const secrets = Object.entries<Setting>(SETTINGS).filter(([, { secret }]) => secret);
    expect(secrets.map(([name]) => name)).toEqual(
      expect.arrayContaining(["CASK_CLUSTER_SECRET", "CASK_S3_SECRET_KEY"]),
    );
    const { config, warnings } = loadOnS3(
      Object.fromEntries(
        secrets.map(([name]) => [
          name,
          ["CASK_ACCESS_KEYS", "CASK_ADMIN_KEY"].includes(name)
            ? "a:hunter22-hunter22:admin"
            : name === "CASK_ENCRYPTION_KEYS"
              ? "hunter22".padEnd(43, "x")
              : `${name === "CASK_WEBHOOKS" ? "a=http://a/" : ""}hunter22-hunter22`,
        ]),
      ),
    );
    expect(JSON.stringify([config.shown, warnings])).not.toContain("hunter22");
    for (const [name] of secrets) expect(config.shown).toContainEqual(expect.objectContaining({ name, value: "set" }));
  });

  test("requires a secret and a base URL for a node with neighbors", () => {
    const message = refusal({ CASK_NEIGHBORS: "http://b:1" });
    expect(message).toContain("CASK_CLUSTER_SECRET: is missing");
    expect(message).toContain("CASK_BASE_URL: is missing");
  });

  test("does not also report an invalid secret as missing", () => {
    for (const secret of ["", "short"]) {
      expect(refusal({ ...two, CASK_CLUSTER_SECRET: secret })).not.toContain("is missing");
    }
  });
});

test("a gossip address may have brackets around IPv4, too, as in deploy/kubernetes", () => {
  const { config } = loadConfig({ CASK_GOSSIP_ADVERTISE: "[10.0.0.1]:7946" });
  expect(config.CASK_GOSSIP_ADVERTISE).toEqual({ host: "10.0.0.1", port: 7946 });
});

describe("settings without effect", () => {
  test("reject an old secret without a new one", () => {
    expect(refusal({ CASK_CLUSTER_SECRET_OLD: SECRET })).toContain("CASK_CLUSTER_SECRET: is missing");
  });

  test("cause a warning if a data folder is set for a node that keeps blobs in memory", () => {
    const { warnings } = loadConfig({ CASK_BACKEND: "memory", CASK_DISK_BACKEND_ROOT: "/srv/cask" });
    expect(warnings).toEqual([expect.stringMatching(/^CASK_DISK_BACKEND_ROOT .* CASK_BACKEND=memory/)]);
  });
});

describe("replication", () => {
  test("rejects a maximum below the replication, and accepts an equal one", () => {
    expect(refusal({ CASK_REPLICATION: "4", CASK_MAX_REPLICATION: "3" })).toContain(
      "CASK_MAX_REPLICATION: is 3, below",
    );
    expect(refusal({ CASK_MAX_REPLICATION: "2" })).toContain("CASK_REPLICATION, which is 3");
    expect(refusal({ CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "3" })).toContain(
      "CASK_WRITE_QUORUM: is 3, above CASK_REPLICATION, which is 2",
    );
    expect(refusal({ CASK_REPLICATION: "all", CASK_MAX_REPLICATION: "3" })).toContain("CASK_REPLICATION, which is all");
    for (const all of ["all", "ALL"])
      expect(loadConfig({ CASK_REPLICATION: all }).config.CASK_REPLICATION).toBe(ALL_NODES);
    const { config } = loadConfig({ CASK_REPLICATION: "4", CASK_MAX_REPLICATION: "4" });
    expect(config).toMatchObject({ CASK_REPLICATION: 4, CASK_MAX_REPLICATION: 4 });
  });
});

describe("the limit of 512 bytes for gossip metadata", () => {
  const long = { CASK_BASE_URL: `http://${"a".repeat(100)}.example`, CASK_UUID: "u".repeat(64) };
  const inClear = { ...long, CASK_GOSSIP_ENCRYPTION: "false" };

  test("rejects longer settings by name at start", () => {
    const message = refusal({ ...inClear, CASK_CLUSTER_SECRET: "s".repeat(256) });
    expect(message).toMatch(/CASK_BASE_URL, CASK_UUID and CASK_CLUSTER_SECRET .* 512 bytes/);
    expect(message).not.toContain("ssss");
    expect(refusal({ CASK_BASE_URL: `http://${"a".repeat(240)}` })).toMatch(/CASK_BASE_URL, CASK_UUID .* 512 bytes/);
  });

  test("does not count the secret if gossip does not carry it", () => {
    expect(() => loadConfig({ ...long, CASK_CLUSTER_SECRET: "s".repeat(256) })).not.toThrow();
  });

  test("accepts settings that fit, and counts characters that JSON escapes twice", () => {
    const most = 512 - GOSSIP_METADATA_REST_BYTES - JSON.stringify(["", "", "", ""]).length;
    const room = most - long.CASK_BASE_URL.length - long.CASK_UUID.length;
    expect(() => loadConfig({ ...inClear, CASK_CLUSTER_SECRET: "s".repeat(room) })).not.toThrow();
    refusal({ ...inClear, CASK_CLUSTER_SECRET: "s".repeat(room + 1) });
    refusal({ ...inClear, CASK_CLUSTER_SECRET: '"'.repeat(room) });
  });
});

describe("unencrypted gossip for Go nodes", () => {
  const env = { CASK_CLUSTER_SECRET: "a good secret", CASK_GOSSIP_ENCRYPTION: "false" };

  test("causes a warning that explains the risk and the 16 virtual nodes of Go nodes", () => {
    expect(loadConfig(env).warnings).toEqual([
      expect.stringMatching(/^CASK_GOSSIP_ENCRYPTION is false: .*secret/),
      expect.stringMatching(/^CASK_VNODES is not 16/),
    ]);
    expect(loadConfig({ ...env, CASK_VNODES: "16" }).warnings).toHaveLength(1);
    expect(loadConfig({ ...env, CASK_GOSSIP_ENCRYPTION: "true" }).warnings).toEqual([]);
  });
});

describe("TLS", () => {
  const files = async () => {
    const folder = await folders.make();
    const garbage = path.join(folder, "garbage.pem");
    writeFileSync(garbage, "this is no certificate\n");
    return { one: selfSignedFiles("one"), other: selfSignedFiles("other"), garbage };
  };
  let made: Awaited<ReturnType<typeof files>>;
  beforeAll(async () => {
    made = await files();
  });

  test("reads a certificate and its key, and then uses https in the default base URL", () => {
    const { cert, key } = made.one;
    const { config, warnings } = loadConfig({ CASK_SSL_CERT: cert, CASK_SSL_KEY: key, CASK_SSL_CA: cert });
    expect(readCertificate(config)).toEqual({ cert: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") });
    expect(config.CASK_BASE_URL).toBe("https://localhost:8080");
    expect(config.CASK_SSL_CA).toBe(cert);
    expect(warnings).toEqual([]);
    expect(readCertificate(loadConfig({}).config)).toBeUndefined();
  });

  test("accepts CASK_SSL_CERTIFICATE as an alias, even beside the short name if both are equal", () => {
    const { cert, key } = made.one;
    expect(loadConfig({ CASK_SSL_CERTIFICATE: cert, CASK_SSL_KEY: key }).config.CASK_SSL_CERT).toBe(cert);
    const both = { CASK_SSL_CERT: cert, CASK_SSL_CERTIFICATE: cert, CASK_SSL_KEY: key };
    expect(loadConfig(both).config.CASK_SSL_CERT).toBe(cert);
    expect(refusal({ ...both, CASK_SSL_CERTIFICATE: made.other.cert })).toContain("CASK_SSL_CERTIFICATE differ");
  });

  test("rejects a certificate with an http base URL", () => {
    const env = { CASK_SSL_CERT: made.one.cert, CASK_SSL_KEY: made.one.key };
    expect(refusal({ ...env, CASK_BASE_URL: "http://a:1" })).toContain('CASK_BASE_URL: is "http://a:1"');
    expect(loadConfig({ ...env, CASK_BASE_URL: "https://a:1" }).config.CASK_BASE_URL).toBe("https://a:1");
  });

  test("warns about an IPv6 gossip address of a node that listens only on IPv4", () => {
    const env = { CASK_GOSSIP_ADVERTISE: "[fd00::1]:7946", CASK_HOST: "0.0.0.0" };
    expect(loadConfig(env).warnings).toEqual([expect.stringContaining("set CASK_HOST=::")]);
    expect(loadConfig({ ...env, CASK_HOST: "::" })).toMatchObject({
      config: { CASK_GOSSIP_ADVERTISE: { host: "fd00::1", port: 7946 } },
      warnings: [],
    });
    expect(refusal({ CASK_GOSSIP_ADVERTISE: "fd00::1:7946" })).toContain("[IPv6]:port");
  });

  test("warns about an https base URL without a certificate, which needs a proxy", () => {
    expect(loadConfig({ CASK_BASE_URL: "https://a:1" }).warnings).toEqual([
      expect.stringMatching(/^CASK_BASE_URL is https/),
    ]);
  });

  test("rejects a certificate without a key, or a key without a certificate, and names the missing one", () => {
    expect(refusal({ CASK_SSL_CERT: made.one.cert })).toContain("CASK_SSL_KEY: is missing");
    expect(refusal({ CASK_SSL_CERTIFICATE: made.one.cert })).toContain("CASK_SSL_KEY: is missing");
    expect(refusal({ CASK_SSL_KEY: made.one.key })).toContain("CASK_SSL_CERT: is missing");
  });

  test("rejects missing files, invalid certificates and keys that do not match, by name", () => {
    const { one, other, garbage } = made;
    for (const [cert, key] of [
      ["/no/such/cert", one.key],
      [one.cert, "/no/such/key"],
      [garbage, one.key],
      [one.cert, garbage],
      [one.cert, other.key],
    ] as const) {
      expect(refusal({ CASK_SSL_CERT: cert, CASK_SSL_KEY: key })).toContain(`${cert} and ${key} do not match`);
    }
  });

  test("rejects missing or invalid certificate authorities", () => {
    expect(refusal({ CASK_SSL_CA: "/no/such/file" })).toContain("CASK_SSL_CA: /no/such/file");
    expect(refusal({ CASK_SSL_CA: made.garbage })).toContain("CASK_SSL_CA: ");
  });
});

describe("names of settings", () => {
  test("explains that CASK_PORT was set by Kubernetes", () => {
    expect(refusal({ CASK_PORT: "tcp://10.0.0.1:8080" })).toMatch(/CASK_PORT: .*Kubernetes.*enableServiceLinks/);
  });

  test.each([
    ["CASK_SERVICE_HOST", "10.0.0.1"],
    ["CASK_SERVICE_PORT_HTTP", "80"],
    ["CASK_PORT_8080_TCP_ADDR", "10.0.0.1"],
    ["CASK_CLIENTS_PORT", "tcp://10.0.0.1:80"],
    ["CASK_CLIENTS_SERVICE_PORT", "80"],
    ["CASK_CLIENTS_PORT_9000_TCP", "tcp://10.0.0.1:9000"],
    ["CASK_NODES_PORT_7946_UDP_PROTO", "udp"],
    ["CASK_TOKEN", "of-the-cli"],
    ["CASK_PUBLISH", "0.0.0.0"],
    ["CASK_COMMIT", "bd0a00bb"],
    ["CASK_DROPBOX_TOKEN", "of-go-cask"],
  ])("ignores %s, which another program sets or reads", (name, value) => {
    expect(loadConfig({ [name]: value }).warnings).toEqual([]);
  });

  test("refuses an unknown name and suggests the nearest known one, without showing the value", () => {
    const text = refusal({ CASK_BACKUP_PASSWD: "hunter22" });
    expect(text).toContain("CASK_BACKUP_PASSWD: is not a setting of cask; write CASK_BACKUP_PASSWORD,");
    expect(text).not.toContain("hunter22");
  });

  test.each(["CASK_WALLPAPER_OF_THE_NODE", "CASK_S3_PORT", "cask_backup_passwd", "CASKADMIN_KEY"])(
    "refuses %s",
    (name) => {
      expect(refusal({ [name]: "9000" })).toContain(`${name}: is not a setting of cask`);
    },
  );

  test.each(["20", "20/s", "50000"])("refuses the rate %s, which lacks its unit", (rate) => {
    expect(refusal({ CASK_SCRUB_RATE: rate })).toContain("CASK_SCRUB_RATE: expected a rate with a unit");
    expect(loadConfig({ CASK_SCRUB_RATE: "20B" }).config.CASK_SCRUB_RATE).toBe(20);
  });

  test("ignores variables of other programs", () => {
    expect(loadConfig({ PORT: "x", CASKET_PORT: "y", NODE_ENV: "production" }).warnings).toEqual([]);
  });
});

describe("s3", () => {
  const env = { CASK_BACKEND: "s3", CASK_S3_BUCKET: "blobs" };

  test("requires a bucket, and both access keys or neither", () => {
    expect(refusal({ CASK_BACKEND: "s3" })).toContain("CASK_S3_BUCKET: is missing");
    expect(refusal({ ...env, CASK_S3_SECRET_KEY: "SK" })).toContain("CASK_S3_ACCESS_KEY: is missing");
    expect(refusal({ ...env, CASK_S3_ACCESS_KEY: "AK" })).toContain("CASK_S3_SECRET_KEY: is missing");
    expect(() => loadConfig(env)).not.toThrow();
    expect(() => loadConfig({ ...env, CASK_S3_ACCESS_KEY: "AK", CASK_S3_SECRET_KEY: "SK" })).not.toThrow();
  });

  test.each([undefined, "disk", "memory"])("refuses S3 settings if CASK_BACKEND is %s", (CASK_BACKEND) => {
    expect(refusal({ CASK_BACKEND, CASK_S3_BUCKET: "blobs" })).toContain("set it to s3, or remove CASK_S3_BUCKET");
    expect(refusal({ CASK_BACKEND, CASK_S3_REGION: "eu" })).toContain("or remove CASK_S3_REGION");
    expect(loadConfig({ CASK_BACKEND, CASK_S3_BUCKET: "", CASK_S3_API_PORT: "9000" }).warnings).toEqual([]);
  });

  test("warns about a data folder with the S3 backend", () => {
    expect(loadConfig({ ...env, CASK_DISK_BACKEND_ROOT: "/srv" }).warnings).toEqual([
      "CASK_DISK_BACKEND_ROOT is set, but has no effect with CASK_BACKEND=s3",
    ]);
  });
});

describe("neighbors", () => {
  test("reads neighbors as base URLs, gossip addresses, or both", () => {
    const env = { CASK_CLUSTER_SECRET: "a good secret", CASK_BASE_URL: "http://a:8080" };
    const { config, warnings } = loadConfig({ ...env, CASK_NEIGHBORS: "http://b:8080, c:7946,[::1]:7946" });
    expect(warnings).toEqual([]);
    expect(config.CASK_NEIGHBORS).toEqual([
      { kind: "url", url: "http://b:8080" },
      { kind: "gossip", host: "c", port: 7946 },
      { kind: "gossip", host: "::1", port: 7946 },
    ]);
  });
});

test("shows each setting once, with its configured value or its default", () => {
  const { shown } = loadConfig({ CASK_PORT: "9000" }).config;
  expect(shown.map(({ name }) => name)).toEqual(Object.keys(SETTINGS));
  expect(shown.find(({ name }) => name === "CASK_PORT")?.value).toBe("9000");
  expect(shown.find(({ name }) => name === "CASK_KEEP_FREE")?.value).toBe("1GiB (default)");
});

test("keeps the state of a node without a disk in a separate folder for each port", () => {
  const { config } = loadConfig({ CASK_BACKEND: "memory", CASK_PORT: "9001" });
  expect(config.CASK_STATE_DIR).toBe(path.resolve("data/state-9001"));
});

test("exits with code 2, prints all errors on standard error, and opens nothing", async () => {
  const folder = await folders.make();
  const { status, stdout, stderr } = spawnSync(process.execPath, [path.join(PROJECT_ROOT, "src/main.ts")], {
    cwd: folder,
    env: { CASK_PORT: "none", CASK_REPLICATION: "0", CASK_CLUSTER_SECRET: "", CASK_DISK_BACKEND_ROOT: "blobs" },
    encoding: "utf8",
  });
  expect(stdout).toBe("");
  expect(stderr.trimEnd().split("\n")).toEqual([
    expect.stringContaining("settings are invalid"),
    expect.stringContaining("CASK_CLUSTER_SECRET: is empty"),
    expect.stringContaining("CASK_PORT: "),
    expect.stringContaining("CASK_REPLICATION: "),
  ]);
  expect(status).toBe(2);
  expect(readdirSync(folder)).toEqual([]);
});

test("a password file in Windows-1252 keeps its value, and gets a warning", async () => {
  const file = path.join(await folders.make(), "password");
  writeFileSync(file, "grüne Wiese im Mai\n", "latin1");
  const { config, warnings } = loadConfig({ CASK_BACKUP_PASSWORD_FILE: file });
  expect(config.CASK_BACKUP_PASSWORD).toBe("gr\ufffdne Wiese im Mai");
  expect(warnings).toContainEqual(expect.stringMatching(/^CASK_BACKUP_PASSWORD .*save it as UTF-8/));
});

test.each(["CASK_DISK_BACKEND_ROOT", "CASK_STATE_DIR", "CASK_AUDIT_LOG"])(
  "refuses a path in %s that has kept its quotes",
  (name) => {
    for (const value of ["'/data'", '"/data"'])
      expect(() => loadConfig({ [name]: value })).toThrow(`${name} has quotes`);
  },
);

test("a secret that has kept its quotes keeps its value, and gets a warning", () => {
  const { config, warnings } = loadConfig({ CASK_BACKUP_PASSWORD: "'a long password here'" });
  expect(config.CASK_BACKUP_PASSWORD).toBe("'a long password here'");
  expect(warnings).toContainEqual(expect.stringMatching(/^CASK_BACKUP_PASSWORD has quotes/));
});

test("reads a certificate and its key in UTF-16", async () => {
  const folder = await folders.make();
  const { cert, key } = selfSigned();
  const files = { CASK_SSL_CERT: path.join(folder, "cert.pem"), CASK_SSL_KEY: path.join(folder, "key.pem") };
  writeFileSync(files.CASK_SSL_CERT, `\ufeff${cert}`, "utf16le");
  writeFileSync(files.CASK_SSL_KEY, `\ufeff${key}`, "utf16le");
  expect(readCertificate(files)).toEqual({ cert, key });
});

describe("the pace of the scrub", () => {
  const ON_S3 = { CASK_BACKEND: "s3", CASK_S3_BUCKET: "blobs" };

  test.each<Environment>([
    {},
    { CASK_SCRUB_RATE: "20MB", CASK_AAE_INTERVAL: "0s" },
    { CASK_SCRUB_RATE: "20000000" },
    { CASK_AAE_INTERVAL: "0" },
  ])("is the default with %j", (env) => {
    const { config, warnings } = loadConfig({ ...ON_S3, ...env });
    expect(config.isScrubConfigured).toBe(false);
    expect(warnings).toEqual([]);
  });

  test.each<Environment>([{ CASK_SCRUB_RATE: "5MB" }, { CASK_AAE_INTERVAL: "5" }])(
    "is the operator's with %j, which gets a warning on S3",
    (env) => {
      expect(loadConfig(env)).toMatchObject({ config: { isScrubConfigured: true }, warnings: [] });
      expect(loadConfig({ ...ON_S3, ...env }).warnings).toEqual([expect.stringMatching(/up to [\d.]+ [GT]iB a day/)]);
    },
  );
});
