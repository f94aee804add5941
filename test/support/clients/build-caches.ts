import { randomBytes } from "node:crypto";
import { mkdir, realpath, rm, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePorts } from "../processes/free-ports.ts";
import {
  type CheckedClient,
  type ClientRun,
  command,
  mustEqual,
  mustMatch,
  pathOf,
  sha256OfFile,
} from "./client-run.ts";

/**
 * Each tool builds twice. The second build must take its outputs from the cache of another node.
 */
export const BUILD_CACHES: readonly CheckedClient[] = [
  { name: "ccache", command: "ccache", check: checkCcache },
  { name: "sccache", command: "sccache", check: checkSccache },
  { name: "sccache with S3", command: "sccache", check: checkSccacheWithS3 },
  { name: "turbo", command: "turbo", check: checkTurbo },
  { name: "nx", command: "nx", check: (run) => nxProject(run).then(buildTwice) },
  { name: "gradle", command: "gradle", check: checkGradle },
  { name: "bazel", command: "bazel", check: (run) => bazelProject(run).then(buildTwice) },
  { name: "Bazel's protocol", command: "curl", check: checkBazelProtocol },
];

async function checkCcache(run: ClientRun): Promise<string> {
  await writeFile(join(run.folder, "a.c"), `int answer(void) { return ${process.pid}; }\n`);
  const compile = async (node: number) => {
    const env = {
      CCACHE_DIR: join(run.folder, `local${node}`),
      CCACHE_REMOTE_STORAGE: `${run.caches[node]?.replace("//", `//${run.key}:${run.secret}@`)}`,
    };
    await command(run, ["ccache", "gcc", "-c", "a.c", "-o", `a${node}.o`], { env });
    return command(run, ["ccache", "--print-stats"], { env });
  };
  mustMatch(await compile(0), /remote_storage_hit\t0/);
  mustMatch(await compile(1), /remote_storage_hit\t[1-9]/);
  mustEqual(await sha256OfFile(join(run.folder, "a1.o")), await sha256OfFile(join(run.folder, "a0.o")));
  return "the second compilation is a remote hit";
}

/** Through WebDAV. */
function checkSccache(run: ClientRun): Promise<string> {
  return compileWithSccache(run, (node) => ({
    SCCACHE_WEBDAV_ENDPOINT: `${run.caches[node]}/`,
    SCCACHE_WEBDAV_TOKEN: run.secret,
  }));
}

async function checkSccacheWithS3(run: ClientRun): Promise<string> {
  await writeFile(join(run.folder, "first"), "makes the bucket");
  const bucket = `${run.caches[0].replace(/cache$/, "files")}/sccache/created`;
  await command(run, ["curl", "-sSf", "-H", `Authorization: Bearer ${run.secret}`, "-T", "first", bucket]);
  return compileWithSccache(run, (node) => ({
    SCCACHE_BUCKET: "sccache",
    SCCACHE_ENDPOINT: run.s3[node] as string,
    SCCACHE_S3_USE_SSL: "false",
    SCCACHE_REGION: "us-east-1",
  }));
}

async function compileWithSccache(run: ClientRun, storage: (node: number) => Record<string, string>): Promise<string> {
  await writeFile(join(run.folder, "a.c"), `int question(void) { return ${process.pid}; }\n`);
  const [port] = await freePorts(1);
  const compile = async (node: number) => {
    const env = { ...storage(node), SCCACHE_SERVER_PORT: String(port) };
    await command(run, ["sccache", "gcc", "-c", "a.c", "-o", `a${node}.o`], { env });
    return command(run, ["sccache", "--stop-server"], { env }); // prints the numbers, after all writes
  };
  mustMatch(await compile(0), /Cache hits +0/);
  mustMatch(await compile(1), /Cache hits +1/);
  return "the second compilation is a remote hit";
}

/** A project whose build takes its output from a random number. */
async function makeProject(folder: string, files: Readonly<Record<string, string>>): Promise<void> {
  await mkdir(join(folder, "packages", "a"), { recursive: true });
  const script =
    "require('node:fs').mkdirSync('dist',{recursive:true});require('node:fs').writeFileSync('dist/out',String(Math.random()))";
  const inner = { name: "a", version: "1.0.0", scripts: { build: `node -e "${script}"` } };
  const outer = { name: "all", private: true, workspaces: ["packages/*"], packageManager: "npm@10.0.0" };
  const all = {
    "package.json": JSON.stringify(outer),
    "packages/a/package.json": JSON.stringify(inner),
    "packages/a/input": randomBytes(8).toString("hex"),
    ".gitignore": "dist\n.turbo\n.nx\nnode_modules\n",
    ...files,
  };
  for (const [name, text] of Object.entries(all)) await writeFile(join(folder, name), text);
}

async function checkTurbo(run: ClientRun): Promise<string> {
  const { folder, caches, secret } = run;
  const turbo = { tasks: { build: { outputs: ["dist/**"] } }, remoteCache: { enabled: true } };
  const lock = {
    name: "all",
    lockfileVersion: 3,
    packages: { "": { workspaces: ["packages/*"] }, "packages/a": { version: "1.0.0" } },
  };
  await makeProject(folder, { "turbo.json": JSON.stringify(turbo), "package-lock.json": JSON.stringify(lock) });
  const build = async (node: number) => {
    const env = {
      TURBO_API: caches[node] as string,
      TURBO_TOKEN: secret,
      TURBO_TEAM: "team",
      TURBO_TELEMETRY_DISABLED: "1",
    };
    const output = await command(run, ["turbo", "run", "build", "--cache=remote:rw"], { env });
    return { output, hash: await sha256OfFile(join(folder, "packages/a/dist/out")) };
  };
  const first = await build(0);
  await rm(join(folder, "packages/a/dist"), { recursive: true });
  const second = await build(1);
  mustMatch(second.output, /1 cached, 1 total/);
  mustEqual(second.hash, first.hash);
  return "the second build is a remote hit";
}

/** Builds without local results, with the cache of one node. Rejects unless the exit code is 0. */
export type Build = (node: number) => Promise<{ readonly isHit: boolean; readonly hash: string }>;

async function buildTwice(build: Build): Promise<string> {
  const { hash } = await build(0);
  mustEqual(await build(1), { isHit: true, hash });
  return "the second build is a remote hit";
}

export async function nxProject(run: ClientRun): Promise<Build> {
  const { folder, caches, secret } = run;
  const nx = { targetDefaults: { build: { cache: true, outputs: ["{projectRoot}/dist"] } }, analytics: false };
  await makeProject(folder, { "nx.json": JSON.stringify(nx) });
  const program = await realpath(pathOf("nx") as string); // nx must be in the project
  await symlink(program.slice(0, program.lastIndexOf("/nx/")), join(folder, "node_modules"));
  return async (node: number) => {
    const env = {
      NX_SELF_HOSTED_REMOTE_CACHE_SERVER: caches[node] as string,
      NX_SELF_HOSTED_REMOTE_CACHE_ACCESS_TOKEN: secret,
      NX_DAEMON: "false",
      NX_NO_CLOUD: "true",
    };
    for (const name of ["packages/a/dist", ".nx"]) await rm(join(folder, name), { recursive: true, force: true });
    const isHit = /remote cache|read the output from the cache/i.test(
      await command(run, ["nx", "run", "a:build"], { env }),
    );
    return { isHit, hash: await sha256OfFile(join(folder, "packages/a/dist/out")) };
  };
}

async function checkGradle(run: ClientRun): Promise<string> {
  const { folder, caches, key, secret } = run;
  const task = `task build {
    outputs.file "out"
    outputs.cacheIf { true }
    inputs.property "run", "${randomBytes(8).toString("hex")}"
    doLast { file("out").text = String.valueOf(Math.random()) }
  }`;
  await writeFile(join(folder, "build.gradle"), task);
  const build = async (node: number) => {
    const credentials = `credentials { username = "${key}"; password = "${secret}" }`;
    const remote = `remote(HttpBuildCache) { url = "${caches[node]}/gradle/"; push = true; ${credentials} }`;
    await writeFile(join(folder, "settings.gradle"), `buildCache { local { enabled = false }; ${remote} }`);
    const output = await command(run, ["gradle", "build", "--build-cache", "--no-daemon", "--console=plain"]);
    return { output, hash: await sha256OfFile(join(folder, "out")) };
  };
  const first = await build(0);
  await rm(join(folder, "out"));
  const second = await build(1);
  mustMatch(second.output, /FROM-CACHE|1 from cache/i);
  mustEqual(second.hash, first.hash);
  return "the second build is a remote hit";
}

const BAZEL_TARGETS_COUNT = 20;

/** Writes a workspace whose targets depend on each other. Returns the options with which it needs no download. */
async function makeWorkspace(folder: string): Promise<string[]> {
  const rule = `def _step(ctx):
  out = ctx.actions.declare_file(ctx.label.name + ".out")
  command = "(echo ${randomBytes(8).toString("hex")}; head -c 100000 /dev/urandom) > " + out.path
  ctx.actions.run_shell(inputs = ctx.files.after, outputs = [out], command = command)
  return DefaultInfo(files = depset([out]))
step = rule(_step, attrs = {"after": attr.label_list()})`;
  const targets = `load(":step.bzl", "step")
platform(name = "here")
[step(name = "s%d" % i, after = ["s%d" % (i + 1)] if i < ${BAZEL_TARGETS_COUNT} else []) for i in range(1, ${BAZEL_TARGETS_COUNT + 1})]`;
  const files = { WORKSPACE: "", "resolved.bzl": "resolved = []", "step.bzl": rule, BUILD: targets };
  for (const [name, text] of Object.entries(files)) await writeFile(join(folder, name), text);
  const offline = ["--noenable_bzlmod", "--repository_disable_download", "--host_platform=//:here"];
  return [...offline, "--experimental_resolved_file_instead_of_workspace=resolved.bzl"];
}

/** Needs Bazel 7. */
export async function bazelProject(run: ClientRun): Promise<Build> {
  const { folder, caches, secret } = run;
  const options = await makeWorkspace(folder);
  let count = 0;
  return async (node) => {
    const base = `--output_base=${join(folder, `output${count++}`)}`;
    await writeFile(
      join(folder, ".bazelrc"),
      `build --remote_cache=${caches[node]} --remote_header="Authorization=Bearer ${secret}"`,
    );
    const bazel = ["bazel", "--batch", `--output_user_root=${join(folder, "root")}`, base] as const;
    const output = await command(run, [...bazel, "build", ...options, "//:s1"]);
    const isHit = output.includes(`${BAZEL_TARGETS_COUNT} remote cache hit`);
    return { isHit, hash: await sha256OfFile(join(folder, "bazel-bin", "s1.out")) };
  };
}

async function checkBazelProtocol(run: ClientRun): Promise<string> {
  const { caches, secret, files, folder } = run;
  const path = join(files, "small");
  const curl = (node: number, name: string, ...args: string[]) =>
    command(run, [
      "curl",
      "-sS",
      "-o",
      "back",
      "-w",
      "%{http_code}",
      "-H",
      `Authorization: Bearer ${secret}`,
      ...args,
      `${caches[node]}/${name}`,
    ]);
  const hash = await sha256OfFile(path);
  mustEqual(await curl(0, `cas/${hash}`), "404");
  mustEqual(await curl(0, `cas/${hash}`, "-T", path), "200");
  mustEqual(await curl(0, `cas/${hash.replace(/^../, "00")}`, "-T", path), "400");
  mustEqual(await curl(0, `ac/${hash}`, "-T", path), "200");
  for (const name of [`cas/${hash}`, `ac/${hash}`]) {
    mustEqual(await curl(2, name), "200");
    mustEqual(await sha256OfFile(join(folder, "back")), hash);
  }
  return "cas/ with checked hashes, and ac/";
}
