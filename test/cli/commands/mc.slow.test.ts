import { mkdir, readdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { mc } from "../../../src/cli/commands/mc/mc.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SECRET = "-se:cr@t/%41";
const SETTINGS = {
  CASK_CLUSTER_SECRET: "secret-of-the-cluster",
  CASK_ADMIN_KEY: `root:${SECRET}`,
  CASK_WEBHOOKS: "hook=http://127.0.0.1:1/",
  buckets: [],
};
const folders = new TemporaryFolders();
let node: StartedNode;
let home = "";
let bucket = "";
let count = 0;

beforeAll(async () => {
  node = await startNode(SETTINGS);
});
beforeEach(async () => {
  home = await folders.make();
  bucket = `bucket-${++count}`;
  await writeFile(join(home, "a.txt"), "a");
  await ok("mb B");
});
afterAll(async () => {
  await node.stop();
  await folders.removeAll();
});

/** In `line`, B is the bucket of the test, and ~ its folder. Pauses take no time. */
async function run(
  line: string,
  { env = {}, input = "" as string | Buffer, onPause = async (): Promise<unknown> => undefined } = {},
) {
  const stdout = new PassThrough();
  const output = text(stdout);
  let nowMs = 0;
  const sleep = async (ms: number) => {
    nowMs += ms;
    await onPause();
  };
  const code = await mc(line.replaceAll(/\bB\b/g, `it/${bucket}`).replaceAll("~", home).split(" "), {
    env: { HOME: home, TMPDIR: home, MC_HOST_it: node.s3Url.replace("//", `//root:${SECRET}@`), ...env },
    clock: Object.assign(new SystemClock(), { nowMs: () => nowMs, sleep }),
    stdin: () => Readable.from([input]),
    stdout,
    stderr: stdout,
  });
  stdout.end();
  return { code, output: await output };
}

async function ok(...given: Parameters<typeof run>): Promise<string> {
  const result = await run(...given);
  expect(result.code && result.output).toBe(0);
  return result.output;
}

const failure = (reason: string) => ({ code: 1, output: expect.stringContaining(reason) });
const anonymous = async (key: string) => (await fetch(`${node.s3Url}/${bucket}/${key}`, { method: "HEAD" })).status;
const keys = async () => (await ok("ls -r B")).match(/\S+$/gm) ?? [];

test.each([
  ["admin group add it team", "`mc admin group`"],
  ["constructor", "`mc constructor`"],
  ["mirror --watch ~ B", "flag --watch"],
  ["--limit-upload 1M cp ~/a.txt B", "flag --limit-upload"],
  ["mb -r B", "flag -r"],
  ["mb B --region", "needs a value"],
  ["version enable B B", "wrong number"],
  ["mb typo/bucket", "no alias `typo`"],
  ["cp ~/a.txt typo/bucket/", "begins with an alias"],
  ["cp -r B/ B/inner", "into itself"],
  ["cp ~ B", "--recursive"],
  ["rm -r --force=false B", "--force"],
  ["rm -r --force it", "--dangerous"],
  ["rb --force it", "--dangerous"],
  ["rb --force B/prefix", "expected ALIAS/BUCKET"],
  ["anonymous set readonly B", "readonly: expected"],
  ["ilm add --expire-days soon B", "--expire-days soon"],
  ["admin policy set it readonly group=team", "group=team"],
  ["admin user info it nobody --json", '"Code":"XMinioAdminNoSuchUser"'],
])("refuses mc %s", async (line, reason) => {
  expect(await run(line)).toEqual(failure(reason));
});

test("an alias is private, and works also without a usable home folder", async () => {
  for (const env of [{}, { HOME: join(home, "a.txt") }]) {
    await ok(`config host add own ${node.s3Url} root ${SECRET} S3v4`, { env });
    expect(await ok("ls own", { env })).toContain(bucket);
    await ok("alias remove own", { env });
    expect(await run("ls own", { env })).toEqual(failure("no alias"));
  }
  expect((await stat(join(home, ".mc/config.json"))).mode & 0o777).toBe(0o600);
});

test("no secret goes into a spare folder that is a link", async () => {
  await symlink(home, join(home, `.cask-aliases-${process.getuid?.()}`));
  expect(await run(`alias set own ${node.s3Url} root ${SECRET}`, { env: { HOME: join(home, "a.txt") } })).toEqual(
    failure("cannot write"),
  );
});

test.each(["ready late", "mb late/bucket", "admin info late"])(
  "mc %s waits for a server that is starting",
  async (line) => {
    const [port] = await freePorts(1);
    const set = `alias set late http://127.0.0.1:${port} root ${SECRET}`;
    expect(await run(set)).toEqual(failure("ECONNREFUSED"));
    await ok(`${set} --api S3v4`);
    let late: Promise<StartedNode> | undefined;
    const onPause = () => (late ??= startNode({ ...SETTINGS, CASK_S3_API_PORT: String(port) }));
    await ok(line, { onPause }).finally(async () => (await late)?.stop());
  },
);

test("the old forms of mc policy open and close a bucket, and keep its Deny", async () => {
  const deny = { Effect: "Deny", Principal: "*", Action: "s3:GetObject", Resource: `arn:aws:s3:::${bucket}/b` };
  for (const key of ["a", "b"]) await ok(`cp ~/a.txt B/${key}`);
  await ok("policy set-json /dev/stdin B", { input: JSON.stringify({ Version: "2012-10-17", Statement: [deny] }) });
  await ok("policy download B");
  expect(await anonymous("a")).toBe(200);
  expect(await anonymous("b")).toBe(403);
  expect(await ok("policy list B")).toBe(`${bucket}/* => readonly\n`);
  expect(await ok(`cat open/${bucket}/a`, { env: { MC_HOST_open: node.s3Url } })).toBe("a");
  await ok("policy set none B");
  expect(await anonymous("a")).toBe(403);
  expect(JSON.parse(await ok("policy get-json B")).Statement).toEqual([deny]);
});

test.each(["NotAction", "NotResource"])(
  "mc anonymous set fails where an Allow with %s would keep the bucket public",
  async (field) => {
    const objects = `arn:aws:s3:::${bucket}/`;
    const scope =
      field === "NotAction"
        ? { NotAction: "s3:DeleteObject", Resource: `${objects}*` }
        : { Action: "s3:GetObject", NotResource: `${objects}private/*` };
    const Statement = [{ Effect: "Allow", Principal: "*", ...scope }];
    await ok("cp ~/a.txt B/a");
    await ok("anonymous set-json /dev/stdin B", { input: JSON.stringify({ Version: "2012-10-17", Statement }) });
    expect(await anonymous("a")).toBe(200);
    expect(await run("anonymous set none B")).toEqual(failure("set-json"));
    await ok("anonymous set-json /dev/stdin B", { input: JSON.stringify({ Version: "2012-10-17", Statement: [] }) });
    expect(await anonymous("a")).toBe(403);
  },
);

test("mc anonymous sees and closes a bucket that the console has made public", async () => {
  await ok("cp ~/a.txt B/a");
  await fetch(`${node.url}/files/${bucket}/?settings=access`, {
    method: "POST",
    headers: { authorization: `Bearer ${SECRET}` },
    body: new URLSearchParams({ public: "all", confirmed: "yes" }),
  });
  expect(await ok("anonymous list B")).toBe(`${bucket}/* => readonly\n`);
  await ok("anonymous set none B");
  expect(await anonymous("a")).toBe(403);
});

test("the old forms of mc admin policy attach a policy, which a service account inherits", async () => {
  const Statement = [{ Effect: "Allow", Action: ["s3:PutObject"], Resource: ["arn:aws:s3:::*"] }];
  await ok("admin user add it", { input: "a+b@example.com\nsecret-of-app\n" });
  await ok("admin policy add it drop -", { input: JSON.stringify({ Version: "2012-10-17", Statement }) });
  await ok("admin policy set it drop user=a+b@example.com");
  expect(await ok("admin policy entities it --policy drop")).toContain("a+b@example.com");
  const add = "admin user svcacct add it a+b@example.com --json";
  expect(await run(`${add} --policy -`, { input: "{}" })).toEqual(failure("no statements"));
  const { accessKey, secretKey } = JSON.parse(await ok(add));
  await ok(`alias set app ${node.s3Url} ${accessKey} ${secretKey}`);
  await ok(`cp ~/a.txt app/${bucket}/x`);
  await ok(`admin user svcacct disable it ${accessKey}`);
  expect((await run(`cp ~/a.txt app/${bucket}/x`)).code).toBe(1);
});

test("lifecycle rules survive an export and import, and an unknown filter is refused", async () => {
  await ok("ilm add --id one --expiry-date 2099-01-01 --tags a=1&b=2 B");
  const input = await ok("ilm export B");
  await ok("ilm rule remove --id one B");
  expect(await run("ilm import B", { input: input.replace("And", "Or") })).toEqual(failure("Filter.Or"));
  expect(await run("ilm ls B")).toEqual(failure("NoSuchLifecycleConfiguration"));
  await ok("ilm rule import B", { input: Buffer.from(`\ufeff${input}`, "utf16le") }); // as PowerShell saves it
  expect(await ok("ilm export B")).toBe(input);
});

test("a notification rule is added once, and removed", async () => {
  const rule = "B arn:minio:sqs::hook:webhook";
  for (const _run of [1, 2]) await ok(`event add -p ${rule}`);
  expect((await ok("event ls B")).match(/arn:/g)).toHaveLength(1);
  await ok(`event remove ${rule}`);
  expect(await ok("event ls B")).toBe("");
});

test.each([0, 17 * 2 ** 20])("a file of %d bytes comes back unchanged", async (size) => {
  const bytes = Buffer.alloc(size, "abcdefg");
  await writeFile(join(home, "up"), bytes);
  await ok("cp ~/up B");
  await ok("cp B/up ~/down");
  expect(bytes.equals(await readFile(join(home, "down")))).toBe(true);
});

test("mirror and rm spare what is excluded, young, or has no source folder", async () => {
  await mkdir(join(home, "empty"));
  for (const key of ["a.keep", "b"]) await ok(`cp ~/a.txt B/${key}`);
  expect((await run("mirror --remove ~/absent/ B")).code).toBe(1);
  await ok("rm -r --force --older-than 1d B");
  expect(await keys()).toEqual(["a.keep", "b"]);
  await ok("mirror --remove --exclude *.keep ~/empty B");
  expect(await keys()).toEqual(["a.keep"]);
});

test.each([
  ["rm -r --force B//", "empty folder name"],
  ["rm -r --force B/logs//", "empty folder name"],
  ["mirror --remove ~ B//", "empty folder name"],
  ["rb --force B//", "empty folder name"],
  ["anonymous set download B//", "empty folder name"],
  ["ilm rule add --expire-days 1 B//", "empty folder name"],
  ["mirror B// ~", "empty folder name"],
  ["cp -r B// ~", "empty folder name"],
  ["mirror --remove B/typo/ B/logs", "does not exist"],
  ["mirror --remove B/typo/ ~", "does not exist"],
])("mc %s is refused, and changes no object or file", async (line, reason) => {
  await ok("cp ~/a.txt B/logs/1");
  expect(await run(line)).toEqual(failure(reason));
  expect([await keys(), await readdir(home)]).toEqual([["logs/1"], ["a.txt"]]);
});

test.each(["attach it consoleAdmin --user boss", "set it consoleAdmin user=boss"])(
  "mc admin policy %s allows only S3, and keeps a stored policy of that name",
  async (line) => {
    const asBoss = { env: { MC_HOST_it: node.s3Url.replace("//", "//boss:secret-of-boss@") } };
    await ok("admin user add it boss secret-of-boss");
    await ok(`admin policy ${line}`);
    await ok("cp ~/a.txt B", asBoss);
    expect(await run("admin user add it other secret-of-other", asBoss)).toEqual(failure("AccessDenied"));
    const Statement = [{ Effect: "Allow", Action: ["s3:GetObject"], Resource: ["arn:aws:s3:::*"] }];
    await ok("admin policy create it consoleAdmin -", { input: JSON.stringify({ Version: "2012-10-17", Statement }) });
    await ok(`admin policy ${line}`);
    expect(await run("cp ~/a.txt B", asBoss)).toEqual(failure("AccessDenied"));
    await ok("admin user rm it boss");
    await ok("admin policy rm it consoleAdmin");
  },
);

test("a download stays in its folder", async () => {
  await ok("cp ~/a.txt B/in/../out");
  expect(await run("mirror B/in ~/down")).toEqual(failure("would leave the folder"));
  expect(await readdir(home)).not.toContain("out");
});

test("an upload may have an empty folder name in its target", async () => {
  await ok("cp ~/a.txt B//");
  expect(await keys()).toEqual(["a.txt"]);
});

test("a user may have the names that MinIO allows, but not that of a web identity", async () => {
  const name = "+k7/Q:m*";
  await ok(`admin user add it ${name} secret-of-user`);
  await ok(`admin policy attach it readwrite --user ${name}`);
  await ok(`alias set own ${node.s3Url} ${name} secret-of-user`);
  await ok(`ls own/${bucket}`);
  expect(await run("admin user add it web:ann secret-of-user")).toEqual(failure("web:"));
});

describe("after a takeover", () => {
  let fresh: StartedNode;
  beforeAll(async () => {
    fresh = node;
    node = await startNode(SETTINGS);
    const headers = { authorization: `Bearer ${SECRET}`, "content-type": "application/json" };
    await fetch(`${node.url}/backup/`, { method: "POST", headers, body: '{"isFromMinio":true}\n' });
  });
  afterAll(async () => {
    await node.stop();
    node = fresh;
  });

  test.each([
    ["policy set public B", 0],
    ["policy download B", 0],
    ["anonymous public B", 1],
  ])("mc %s publishes nothing, and exits with %d", async (line, code) => {
    await ok("cp ~/a.txt B/a");
    expect(await run(line)).toEqual({ code, output: expect.stringContaining("use `mc anonymous set`") });
    expect(await anonymous("a")).toBe(403);
    await ok("anonymous set download B");
    expect(await anonymous("a")).toBe(200);
  });

  test("mc config host add sets no alias, even one without a key", async () => {
    expect(await run(`config host add old ${node.s3Url} root ${SECRET} --api S3v4`)).toEqual(failure("mc alias set"));
    expect(await run(`config host add old ${node.s3Url}`)).toEqual(failure("mc alias set"));
    expect(await run(`rm -r --force old/${bucket}`)).toEqual(failure("no alias"));
  });

  test("an alias that mc config host add has set while its server was down works only elsewhere", async () => {
    const down = `http://127.0.0.1:${await freePorts(1)}`;
    await ok(`config host add old ${down} root ${SECRET} --api S3v4`);
    const file = join(home, ".mc/config.json");
    const config = await readFile(file, "utf8");
    await writeFile(file, config.replace(down, node.s3Url));
    expect(await run(`rm -r --force old/${bucket}`)).toEqual(failure("mc alias set"));
    await writeFile(file, config.replace(down, fresh.s3Url));
    await ok("ls old");
  });
});
