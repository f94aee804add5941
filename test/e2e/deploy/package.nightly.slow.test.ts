import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { cp, mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { PROJECT_ROOT } from "../../support/rules/source-files.ts";

// These tests install the last commit, outside the checkout. npm needs its cache or the registry.
jest.setTimeout(600_000);

const run = promisify(execFile);
const folders = new TemporaryFolders(tmpdir());
afterAll(() => folders.removeAll());
const read = (file: string) => readFile(join(PROJECT_ROOT, file), "utf8");
const tool = (name: string) => join(PROJECT_ROOT, "node_modules/.bin", name);

/** The environment of a user: the Node.js of these tests, but no tools and no settings of this project. */
const ENV = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(npm_config_local_prefix|NODE_ENV|JEST_)/.test(name)),
  ),
  PATH: [
    join(process.execPath, ".."),
    ...String(process.env["PATH"])
      .split(":")
      .filter((at) => !at.endsWith("/.bin")),
  ].join(":"),
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
};

async function shell(cwd: string, command: string): Promise<string> {
  const { stdout } = await run("sh", ["-ec", command], { cwd, env: ENV }).catch((error) => {
    throw new Error(`${error.message}\n${error.stdout}`);
  });
  return stdout;
}

/** Starts a node with a command, stores a file and fetches it. `check`: another command that must succeed. */
async function expectServes(cwd: string, command: string, check = "true"): Promise<void> {
  const [CASK_PORT, CASK_GOSSIP_PORT, CASK_S3_API_PORT] = (await freePorts(3)).map(String);
  const env = { ...ENV, CASK_PORT, CASK_GOSSIP_PORT, CASK_S3_API_PORT, CASK_HOST: "127.0.0.1", CASK_KEEP_FREE: "0" };
  const child = spawn("sh", ["-c", command], { cwd, env, detached: true, stdio: ["ignore", "pipe", "ignore"] });
  const closed = once(child.stdout.resume(), "close");
  try {
    const url = `http://127.0.0.1:${CASK_PORT}/files/docs/a`;
    await until(`${command} stores a file`, async () => (await fetch(url, { method: "PUT", body: "stored" })).ok);
    expect(await (await fetch(url)).text()).toBe("stored");
    await shell(cwd, `CASK_PORT=${CASK_PORT} ${check}`);
  } finally {
    if (child.exitCode === null) process.kill(-(child.pid as number), "SIGINT");
    await closed;
  }
}

const APPLICATION = `
  import { startNode } from "cask";
  import { Cask, CaskError } from "cask/client";
  const node = await startNode({ buckets: ["docs"], CASK_FILES_KEEP: "1h" });
  const docs = new Cask(node.url).bucket("docs");
  await docs.put("a", "stored");
  const refusal: unknown = await docs.put("a", "again", { ifAbsent: true }).catch((error: unknown) => error);
  console.log(await (await docs.get("a"))?.text(), refusal instanceof CaskError && refusal.code);
  await node.stop();`;

let clone = "";
beforeAll(async () => {
  clone = join(await folders.make(), "cask");
  const [, steps = ""] = /^# (git clone .*)$/m.exec(await read("deploy/cask.service")) ?? [];
  await shell("/", steps.replace("REPOSITORY", PROJECT_ROOT).replaceAll("/opt/cask", clone));
});

test("the steps of the systemd unit install a Node.js, on which its command starts a node", async () => {
  const [, command = ""] = /^ExecStart=(.*)$/m.exec(await read("deploy/cask.service")) ?? [];
  await expectServes(await folders.make(), `PATH= exec ${command.replaceAll("/opt/cask", clone)}`);
});

const SOURCES = [
  ["a package", async () => join(clone, (await shell(clone, "npm pack --silent")).trim())],
  ["a git URL", async () => `git+file://${clone}`],
] as const;

describe.each(SOURCES)("installed from %s", (_name, source) => {
  let cwd = "";
  beforeAll(async () => {
    cwd = await folders.make();
    await writeFile(join(cwd, "package.json"), '{"type":"module"}');
    await shell(cwd, `npm install ${await source()}`);
  });

  test("npx cask start stores and fetches a file, without TypeScript", async () => {
    expect(await readdir(join(cwd, "node_modules"))).not.toContain("typescript");
    await expectServes(cwd, "npx --no cask start");
  });

  test("the command knows its commit, and importing the package starts nothing", async () => {
    const commit = (await shell(clone, "git rev-parse HEAD")).slice(0, 7);
    expect(await shell(cwd, "npx --no -- cask --version")).toMatch(new RegExp(`^\\d+\\.\\d+\\.\\d+\\+${commit}`));
    const imported = "console.log(Object.keys(await import('cask')).join())";
    expect(await shell(cwd, `node --input-type=module -e "${imported}"`)).toBe("startNode\n");
  });

  test("an application with strict types compiles and runs", async () => {
    await writeFile(join(cwd, "app.ts"), APPLICATION);
    const types = `--types node --typeRoots ${join(PROJECT_ROOT, "node_modules/@types")}`;
    await shell(cwd, `${tool("tsc")} --strict --module nodenext --target es2023 ${types} app.ts`);
    expect(await shell(cwd, "node app.js")).toBe("stored PRECONDITION_FAILED\n");
  });

  test("jest passes the test in docs/client.md", async () => {
    const page = await read("docs/client.md");
    const [, name = "", code = ""] = /```js\n\/\/ (\S+\.test\.mjs)\n(.*?)```/s.exec(page) ?? [];
    const [, option] = /`(NODE_OPTIONS=\S+) npx jest`/.exec(page) ?? [];
    await writeFile(join(cwd, name), code);
    expect(await shell(cwd, `${option} ${tool("jest")} 2>&1`)).toMatch(/Tests: +1 passed/);
  });
});

test("the steps of the Dockerfile make a node that passes its health check", async () => {
  const dockerfile = await read("Dockerfile");
  const roots: Record<string, string> = {};
  let root = "";
  for (const stage of dockerfile.split(/^FROM /m).slice(1)) {
    root = await folders.make();
    roots[`--from=${/ AS (\w+)/.exec(stage)?.[1]}`] = root;
    await mkdir(join(root, "app"));
    for (const [, kind, rest = ""] of stage.matchAll(/^(COPY|RUN(?= npm)) (.*)$/gm)) {
      if (kind === "RUN") await shell(join(root, "app"), rest.replace(" && npm cache clean --force", ""));
      else await copy(rest.split(" "), root, roots);
    }
  }
  const [check, command] = [...dockerfile.matchAll(/CMD (\[.*\])$/gm)].map(([, words = ""]) =>
    (JSON.parse(words) as string[]).join(" ").replace("/app", `${root}/app`),
  );
  await expectServes(root, `exec ${command}`, check);

  const { packages } = JSON.parse(await read("package-lock.json"));
  const installed = Object.keys(packages).filter(
    (path) => path !== "" && existsSync(join(root, "app", path, "package.json")),
  );
  expect(installed).toContain("node_modules/pg");
  expect(installed.filter((path) => packages[path].dev || /\/node-(linux|darwin|bin)-/.test(path))).toEqual([]);
});

/** Does what COPY does, in a folder that stands for the image. */
async function copy(words: string[], root: string, roots: Record<string, string>): Promise<void> {
  const from = words[0]?.startsWith("--from") ? (roots[words.shift() as string] as string) : clone;
  const target = words.pop() as string;
  for (const source of words) {
    const to = join(root, target.startsWith("/") ? "" : "app", target, target.endsWith("/") ? basename(source) : "");
    await cp(join(from, source), to, { recursive: true, verbatimSymlinks: true });
  }
}

test("npm ci installs no Node.js on Alpine, where it could not run", async () => {
  const cwd = await folders.make();
  await shell(cwd, `git clone -q ${clone} .`);
  const planned = (libc: string) => shell(cwd, `npm ci --dry-run --ignore-scripts --os=linux --libc=${libc}`);
  expect(await planned("glibc")).toContain("node-linux-");
  // If this fails after an update of these packages, give them `"libc": "glibc"` in package-lock.json again.
  expect(await planned("musl")).not.toContain("node-linux-");
});

test.each(["dist/main.js", "dist/cli/cask.js"])("%s explains that Node.js is too old", async (file) => {
  const pretend = `data:text/javascript,Object.defineProperty(process, "versions", { value: { node: "20.20.0" } })`;
  const started = run(process.execPath, ["--import", pretend, file], { cwd: PROJECT_ROOT });
  const stderr = expect.stringMatching(/^cask needs Node\.js 26\.10 or newer, this is 20\.20\.0.*\n$/);
  await expect(started).rejects.toMatchObject({ code: 1, stderr });
});
