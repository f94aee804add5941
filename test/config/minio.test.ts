import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { rootCertificates } from "node:tls";
import { type Environment, loadConfig } from "../../src/config/config.ts";
import { readLine, serverSettings } from "../../src/config/minio/translation.ts";
import { MinioVariables, withSettingsInFile } from "../../src/config/minio/variables.ts";
import { backupPasswordIn } from "../../src/config/setting-files.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const ROOT = { MINIO_ROOT_USER: "ops@example.com", MINIO_ROOT_PASSWORD: "p:a, s#s word" };
const folders = new TemporaryFolders();
let dir: string;
beforeEach(async () => {
  dir = await folders.make();
});
afterAll(() => folders.removeAll());

function load(env: Environment = ROOT, flags = "") {
  const given = serverSettings([dir, ...(flags.match(/\S+/g) ?? [])], env);
  const { config, warnings } = loadConfig(given.env, given.origins);
  return { ...config, warnings: [...given.warnings, ...warnings] };
}

function write(name: string, text = "text"): string {
  mkdirSync(dirname(join(dir, name)), { recursive: true });
  writeFileSync(join(dir, name), text);
  return join(dir, name);
}

const keysOf = (env: Environment) => load(env).CASK_ACCESS_KEYS.map(({ name, secret }) => [name, secret]);

test("has the defaults of MinIO", () => {
  expect(load()).toMatchObject({
    CASK_ACCESS_KEYS: [{ name: ROOT.MINIO_ROOT_USER, secret: ROOT.MINIO_ROOT_PASSWORD, right: "admin" }],
    CASK_DISK_BACKEND_ROOT: join(dir, ".cask"),
    CASK_S3_API_PORT: 9000,
    CASK_PORT: 9001,
    CASK_ALLOWED_HOSTS: ["*"],
    CASK_S3_API_ORIGINS: ["*"],
    CASK_PUBLIC_METRICS: "none",
    CASK_GOSSIP_PORT: "off",
    CASK_HISTORY_GIVES_WAY: true,
    warnings: [],
  });
});

test.each<[string, Environment, object]>([
  ["--address 127.0.0.2:1", {}, { CASK_S3_API_HOST: "127.0.0.2", CASK_HOST: "127.0.0.2", CASK_PORT: 0 }],
  ["-console-address=[::1]:2 -q", {}, { CASK_HOST: "::1", CASK_PORT: 2, CASK_LOG_LEVEL: "warn" }],
  ["--address :1", { CASK_S3_API_PORT: "2", CASK_HOST: "::1" }, { CASK_S3_API_PORT: 2, CASK_S3_API_HOST: "::1" }],
  ["", { MINIO_BROWSER: "off" }, { CASK_HOST: "127.0.0.1", CASK_CONSOLE_URL: "off" }],
  ["", { MINIO_DOMAIN: "a,b.c:9000" }, { CASK_ALLOWED_HOSTS: ["*", "a", "b.c"] }],
  ["", { MINIO_REGION_NAME: "home" }, { CASK_S3_API_REGION: "home" }],
  ["", { MINIO_PROMETHEUS_AUTH_TYPE: "public" }, { CASK_PUBLIC_METRICS: "all" }],
  ["", { CASK_BASE_URL: "http://a:9001" }, { CASK_GOSSIP_PORT: 7946 }],
  [
    "",
    { MINIO_KMS_AUTO_ENCRYPTION: "on", MINIO_KMS_SECRET_KEY: `my-key:${"k".repeat(43)}=` },
    { CASK_ENCRYPT_ALL: true, CASK_ENCRYPTION_KEYS: [`my-key:${"k".repeat(43)}`] },
  ],
  ["", { MINIO_KMS_AUTO_ENCRYPTION: "off", MINIO_ROOT_USER_FILE: "access_key" }, { warnings: [] }],
  [
    "",
    {
      MINIO_IDENTITY_OPENID_CONFIG_URL: "https://a/b",
      MINIO_IDENTITY_OPENID_CLIENT_ID: "c",
      MINIO_IDENTITY_OPENID_CLAIM_NAME: "d",
      MINIO_IDENTITY_OPENID_SCOPES: "e",
    },
    { CASK_OPENID_URL: "https://a/b", CASK_OPENID_AUDIENCE: "c", CASK_OPENID_CLAIM: "d" },
  ],
  ["", { MINIO_AUDIT_WEBHOOK_ENABLE_A: "off", MINIO_AUDIT_WEBHOOK_ENDPOINT_A: "http://a" }, { CASK_PORT: 9001 }],
  ["", { MINIO_OTHER: "a" }, { warnings: [expect.stringMatching(/ignored.*: MINIO_OTHER$/)] }],
])("translates %s %j", (flags, env, expected) => {
  expect(load({ ...ROOT, ...env }, flags)).toMatchObject(expected);
});

test("has no default key, and takes those that are set", () => {
  const advice = /^[^\n]*Set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD$/;
  expect(() => load({})).toThrow(advice);
  expect(() => load({ MINIO_ROOT_USER: "", MINIO_ROOT_PASSWORD: "", CASK_ACCESS_KEYS: "" })).toThrow(advice);
  expect(keysOf({ CASK_ACCESS_KEYS: "own:a-secret:admin" })).toEqual([["own", "a-secret"]]);
  expect(keysOf({ ...ROOT, CASK_ACCESS_KEYS: "own:a-secret:read" })).toHaveLength(2);
  expect(keysOf({ MINIO_ACCESS_KEY: "old", MINIO_SECRET_KEY_FILE: write("s", "a-secret\n") })).toEqual([
    ["old", "a-secret"],
  ]);
  const file = write("env", 'MINIO_ROOT_USER=file\nexport MINIO_ROOT_PASSWORD="a-secret"');
  expect(keysOf({ MINIO_CONFIG_ENV_FILE: file })).toEqual([["file", "a-secret"]]);
});

test.each(['"/data"', "'/disk1 /disk2'"])("refuses MINIO_VOLUMES=%s, which has kept its quotes", (MINIO_VOLUMES) => {
  expect(() => readLine([], { ...ROOT, MINIO_VOLUMES })).toThrow("MINIO_VOLUMES has quotes");
});

describe("MINIO_CONFIG_ENV_FILE", () => {
  const withFile = (text: string) => ({ ...ROOT, MINIO_CONFIG_ENV_FILE: write("env", text) });

  test.each([
    ['MINIO_VOLUMES="/data" # disk', "/data"],
    ["MINIO_VOLUMES=/a /b  # two's enough", "/a /b"],
    ['MINIO_VOLUMES="/a #b"', "/a #b"],
    ['MINIO_VOLUMES="/data"# disk', "/data"],
    ["MINIO_VOLUMES=/a#b", "/a#b"],
    ["MINIO_ROOT_PASSWORD=one # two", "one # two"],
    ['MINIO_ROOT_PASSWORD="one # two" # production', "one # two"],
    ['MINIO_ROOT_PASSWORD="one"# production', "one"],
    ['MINIO_ROOT_PASSWORD="one"#two"', 'one"#two'],
  ])("allows a comment after any value but an unquoted credential: %s", (line, value) => {
    expect(new MinioVariables(withFile(line)).get(line.split("=")[0] as string)).toBe(value);
  });

  test.each([
    ["MINIO_A=one#two", "one#two"],
    ["MINIO_B= \r\n  # comment\r\n export MINIO_A=a=b \r\n", "a=b"],
    ['MINIO_A="one\\n"two"', 'one\\n"two'],
    ["MINIO_A='one\nMINIO_B=two'", "'one"],
    ["MINIO_A=`one`", "`one`"],
  ])("reads %j as MinIO does", (text, value) => {
    expect(new MinioVariables(withFile(text)).get("MINIO_A")).toBe(value);
  });

  test("may have a setting of cask, unless the environment has it too", () => {
    const env = withFile("CASK_BACKUP_PASSWORD=a-password");
    const passwordWith = (more = {}) => load(withSettingsInFile({ ...env, ...more })).CASK_BACKUP_PASSWORD;
    expect(passwordWith()).toBe("a-password");
    expect(backupPasswordIn(env)).toBe("a-password");
    expect(passwordWith({ CASK_BACKUP_PASSWORD: "another" })).toBe("another");
  });

  test("may not have a mistyped line for a setting of cask", () => {
    expect(() => withSettingsInFile(withFile("CASK_ENCRYPT_ALL: true"))).toThrow("cannot start");
  });

  test("names the lines that have no effect or may be meant otherwise", () => {
    expect(load(withFile("TZ=UTC\nMINIO_ROOT_PASSWORD=password # for now")).warnings).toEqual([
      expect.stringMatching(/ignored.*: TZ$/),
      expect.stringMatching(/rest of its line.*: MINIO_ROOT_PASSWORD$/),
    ]);
  });

  test.each([
    ["[minio]\nset -a\n; about MINIO_VOLUMES\nMINIO_VOLUMES=/a", "/a"],
    ['MINIO_VOLUMES="/a\n  /b" # two drives\nMINIO_REGION="here"', "/a\n  /b"],
    ["MINIO_VOLUMES=/a\nexport PATH MINIO_VOLUMES; # drives\nunset MINIO_OPTS", "/a"],
  ])("reads %j as version 0.5 did", (text, value) => {
    const variables = new MinioVariables(withFile(text));
    expect(variables.get("MINIO_VOLUMES")).toBe(value);
    expect(variables.asDotenv().get("MINIO_VOLUMES")).toBe(value);
  });

  test("refuses a line that names a variable but sets nothing", () => {
    expect(() => load(withFile("\nMINIO_KMS_AUTO_ENCRYPTION: on"))).toThrow("line 2: expected NAME=VALUE");
  });
});

test("finds Docker's secrets under the names that MinIO's image expects", () => {
  write("secret_key", "a-secret\n");
  expect(new MinioVariables({}, dir).secret("MINIO_ROOT_PASSWORD")).toBe("a-secret");
});

test.each<[Environment, string, string]>([
  [{ MINIO_ROOT_USER: "root" }, "", "MINIO_ROOT_PASSWORD"],
  [{ ...ROOT, MINIO_ROOT_PASSWORD: "short" }, "", "MINIO_ROOT_PASSWORD"],
  [{ MINIO_ROOT_USER_FILE: "access_key" }, "", "MINIO_ROOT_USER_FILE"],
  [{ MINIO_KMS_KES_ENDPOINT: "a:b" }, "", "MINIO_KMS_KES_ENDPOINT"],
  [{ MINIO_IDENTITY_OPENID_ROLE_POLICY: "readwrite" }, "", "CASK_OPENID_RULES"],
  [{ MINIO_IDENTITY_OPENID_CONFIG_URL_SECOND: "https://a" }, "", "one issuer"],
  [{ MINIO_API_ROOT_ACCESS: "off" }, "", "MINIO_API_ROOT_ACCESS"],
  [{ MINIO_AUDIT_WEBHOOK_ENABLE: "off", MINIO_AUDIT_WEBHOOK_ENDPOINT_A: "http://a" }, "", "CASK_AUDIT_LOG"],
  [{ ...ROOT, MINIO_SCHEME: "https" }, "-S /no/such/folder", "MINIO_SCHEME"],
  [{}, "--address 9000", "--address"],
  [{}, "--sftp=a", "--sftp"],
  [{}, "d{1..4}", "{1...4}"],
  [{}, "d{1...9}/{1...9}", "at most 64"],
  [{}, "d1 d{1...2}", "named twice"],
])("refuses %j %s by name, and writes nothing", (env, flags, text) => {
  expect(() => load(env, flags)).toThrow(text);
  expect(readdirSync(dir)).toEqual([]);
});

test.each([
  ["node/cask.json", "CASK_DISK_BACKEND_ROOT="],
  ["cask.json", "CASK_DISK_BACKEND_ROOT="],
])("refuses a folder with %s, and writes nothing", (name, advice) => {
  write(name);
  expect(() => load()).toThrow(advice);
  expect(readdirSync(dir)).toHaveLength(1);
});

test("takes a certificate with its key, and refuses one without", () => {
  const CASK_SSL_CERT = write(".minio/certs/public.crt");
  expect(() => load(ROOT, `--certs-dir ${dirname(CASK_SSL_CERT)}`)).toThrow("lacks private.key");
  const CASK_SSL_KEY = write(".minio/certs/private.key");
  expect(serverSettings([dir], { ...ROOT, HOME: dir }).env).toMatchObject({ CASK_SSL_CERT, CASK_SSL_KEY });
});

test.each(["tls.crt", "fullchain.pem", "server.key", "example.com/public.crt"])(
  "refuses to speak plain HTTP while the folder of certificates has %s",
  (name) => {
    write(`.minio/certs/${name}`);
    const problem = `lacks public.crt and private.key, but has ${name}`;
    expect(() => load(ROOT, `--certs-dir ${dir}/.minio/certs`)).toThrow(problem);
    expect(() => load({ ...ROOT, HOME: dir })).toThrow(problem);
  },
);

test("refuses a named folder of certificates that is missing or empty, unless plain HTTP is meant", () => {
  for (const folder of [`${dir}/missing`, dir]) {
    expect(() => load(ROOT, `--certs-dir ${folder}`)).toThrow("To serve without TLS, remove --certs-dir");
    expect(() => load({ ...ROOT, MINIO_CERTS_DIR: folder })).toThrow("lacks public.crt and private.key");
    expect(load({ ...ROOT, MINIO_CERTS_DIR: folder, MINIO_SCHEME: "http" }).CASK_SSL_CERT).toBeUndefined();
  }
  const inPod = { ...ROOT, KUBERNETES_SERVICE_HOST: "10.0.0.1" };
  expect(load(inPod, "-S /etc/minio/certs/").CASK_SSL_CERT).toBeUndefined();
});

test("starts without TLS if the folder of certificates has only authorities", () => {
  write(".minio/certs/CAs/ca.crt", rootCertificates[0]);
  expect(load(ROOT, `--certs-dir ${dir}/.minio/certs`).CASK_SSL_CERT).toBeUndefined();
});

test("declares the buckets of folders and of MINIO_DEFAULT_BUCKETS", () => {
  for (const name of ["filled/a", "lost+found/a", "plain-file"]) write(name);
  expect(load({ ...ROOT, MINIO_DEFAULT_BUCKETS: "one:none,two:download;three" })).toMatchObject({
    CASK_INITIAL_BUCKETS: ["filled"],
    CASK_BUCKETS: ["one", "two", "three"],
    CASK_PUBLIC_FOLDERS: [],
    CASK_INITIAL_PUBLIC_FOLDERS: [{ bucket: "two", mode: "download" }],
    warnings: [expect.stringContaining("not in the bucket filled")],
  });
});

test.each([
  [{ CASK_ADMIN_KEYS: "own:a-secret" }, "write CASK_ADMIN_KEY"],
  [{ CASK_ADMIN_KEY: "own:a-secret", CASK_ACCESS_KEYS: "app:a-secret:read" }, "secret of the admin key"],
  [{ CASK_GOSSIP_PORT: "off", CASK_NEIGHBORS: "a:1" }, "needs gossip"],
])("the settings %j are invalid", (env, text) => {
  expect(() => loadConfig(env)).toThrow(text);
});

test("refuses to run a member of a cluster on its own", () => {
  write(".cask/members.json", JSON.stringify({ members: [] }));
  expect(load().CASK_GOSSIP_PORT).toBe("off");
  write(".cask/members.json", JSON.stringify({ members: [{ uuid: "other" }] }));
  expect(load).toThrow(/belongs to a cluster. Set CASK_BASE_URL/);
  expect(load({ ...ROOT, CASK_BASE_URL: "http://127.0.0.1:9001" }).CASK_GOSSIP_PORT).not.toBe("off");
});

test.each(["the admin", "a:b", "a,b=c", '"quoted"', "jürgen"])("accepts the root user %s", (name) => {
  expect(keysOf({ MINIO_ROOT_USER: name, MINIO_ROOT_PASSWORD: "pässwör" })).toEqual([[name, "pässwör"]]);
});

test.each([
  ["MINIO_ROOT_USER", "anonymous"],
  ["MINIO_KMS_SECRET_KEY", "short"],
  ["MINIO_KMS_AUTO_ENCRYPTION", "on"],
  ["MINIO_DEFAULT_BUCKETS", "NO!"],
  ["MINIO_BROWSER_REDIRECT_URL", "nowhere"],
  ["MINIO_ADDRESS", ":99999"],
])("the error for %s=%s names that variable", (name, value) => {
  expect(() => load({ ...ROOT, [name]: value })).toThrow(name);
});

test("trusts CAs/ in --certs-dir if it has a certificate", () => {
  const folder = dirname(write(".certs/CAs/README"));
  expect(load(ROOT, `-S ${dir}/.certs`).CASK_SSL_CA).toBeUndefined();
  write(".certs/CAs/own.crt", rootCertificates[0]);
  expect(load(ROOT, `-S ${dir}/.certs`).CASK_SSL_CA).toBe(folder);
});
