import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { cpSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { VERSION } from "../../../src/core/version.ts";
import { eventually, fetchFile, type NodeProcess, ProcessCluster, post } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
/** A copy of the build, without node_modules. */
let built = "";
let cluster: ProcessCluster | undefined;

beforeAll(async () => {
  const folder = await folders.make();
  built = join(folder, "dist");
  cpSync("dist", built, { recursive: true, filter: (path) => !/\.(map|ts)$/.test(path) });
  cpSync("package.json", join(folder, "package.json"));
});
afterEach(() => cluster?.stop());
afterAll(() => folders.removeAll());

async function startNode(fields: Partial<Pick<NodeProcess, "main" | "preload">>): Promise<NodeProcess> {
  cluster = await ProcessCluster.prepare(1, { CASK_REPLICATION: "1" });
  const node = Object.assign(cluster.node(0), fields);
  node.start();
  await cluster.untilFormed();
  return node;
}

test("a plain node stores an object without loading a package from node_modules", async () => {
  const node = await startNode({ main: join(built, "main.js") });
  const url = `${node.url}/files/docs/a.txt`;
  await fetch(url, { method: "PUT", body: "stored" });
  expect(await (await fetch(url)).text()).toBe("stored");
});

test.each(["express", "undici", "@fastify/busboy", "sonic-boom"])("the bundles come with the license of %s", (name) => {
  const license = readFileSync(`node_modules/${name}/LICENSE`, "utf8").trim();
  expect(readFileSync("dist/bundles/LICENSES.txt", "utf8")).toContain(license);
});

describe("the buffer checks of a real process", () => {
  /** Downloads a blob from a node that runs `mistake` with the pooled `bytes` that it sends. */
  async function downloadWith(mistake: string): Promise<NodeProcess> {
    const preload = `const { Socket } = process.getBuiltinModule("node:net");
      const { write } = Socket.prototype;
      Socket.prototype.write = function (bytes, ...rest) {
        if (bytes.buffer instanceof SharedArrayBuffer) { ${mistake} }
        return write.call(this, bytes, ...rest);
      };`;
    const node = await startNode({ preload });
    const { key } = await post(node, randomBytes(500_000));
    await fetchFile(node, key).catch(() => undefined); // a failed check may end the node
    return node;
  }

  test("report a write into a sealed buffer", async () => {
    const node = await downloadWith("bytes[0] ^= 1;");
    await eventually(async () => expect(node.output).toContain("a pooled buffer was changed after it was sealed"));
  });

  test("overwrite a released buffer", async () => {
    const node = await downloadWith('setInterval(() => console.log("kept", bytes.toString("hex", 0, 8)), 50);');
    await eventually(async () => expect(node.output).toContain("kept dbdbdbdbdbdbdbdb"));
  });
});

describe("the compile cache", () => {
  const BUNDLE = "bundles/cli-commands-run.cjs";
  const CACHE = `${BUNDLE}.cache`;
  const REPORT_USE = `const { Script } = process.getBuiltinModule("node:vm");
    const { runInThisContext } = Script.prototype;
    Script.prototype.runInThisContext = function () {
      console.log(this.cachedDataRejected === false ? "cached" : "compiled");
      return runInThisContext.call(this);
    };`;

  beforeEach(() => {
    for (const file of [BUNDLE, CACHE]) cpSync(join("dist", file), join(built, file));
  });

  function printVersion({ flags = [] as string[], preload = "" } = {}): string {
    const imported = `--import=data:text/javascript,${encodeURIComponent(REPORT_USE + preload)}`;
    const args = [...flags, imported, join(built, "cli/cask.js"), "--version"];
    return execFileSync(process.execPath, args, { encoding: "utf8", env: {} });
  }

  test("is used, also after the build was moved", () => {
    expect(printVersion()).toContain(`cached\n${VERSION}`);
  });

  test.each<[string, (path: string) => void]>([
    ["missing", (path) => rmSync(path)],
    ["empty", (path) => truncateSync(path)],
    ["damaged", (path) => writeFileSync(path, readFileSync(path).fill(0xff, 1_000, 2_000))],
  ])("is ignored if it is %s", (_name, spoil) => {
    spoil(join(built, CACHE));
    expect(printVersion()).toContain(`compiled\n${VERSION}`);
  });

  test("is ignored after an edit of the bundle that keeps its length", () => {
    const path = join(built, BUNDLE);
    const edited = "x".repeat(VERSION.length);
    writeFileSync(path, readFileSync(path, "utf8").replaceAll(`"${VERSION}"`, `"${edited}"`));
    expect(printVersion()).toContain(`compiled\n${edited}`);
  });

  test("is ignored on another architecture", () => {
    const preload = 'Object.defineProperty(process, "arch", { value: "other" });';
    expect(printVersion({ preload })).toContain(`compiled\n${VERSION}`);
  });

  test("is ignored with other flags of V8", () => {
    expect(printVersion({ flags: ["--no-opt"] })).toContain(`compiled\n${VERSION}`);
  });
});
