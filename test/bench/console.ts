/**
 * `npm run campaign bench-console [-- --files 20000 --nodes 3]`: uploads a folder with Chromium and with
 * `aws s3 sync`, and measures long lists, archives and large files in the console.
 */
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { launchBrowser } from "../support/processes/browser.ts";
import { freePorts } from "../support/processes/free-ports.ts";
import { ProcessCluster } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const { values } = parseArgs({
  options: { files: { type: "string", default: "20000" }, nodes: { type: "string", default: "3" } },
});
const run = promisify(execFile);
const print = (line: string) => process.stdout.write(`${line}\n`);

const folders = new TemporaryFolders();
const root = await folders.make();
const many = join(root, "many");
const large = join(root, "large");
mkdirSync(many);
for (let i = 0; i < Number(values.files); i++) writeFileSync(join(many, `${i}.bin`), randomBytes(10_000));
for (let i = 0; i < 70; i++) appendFileSync(large, randomBytes(10_000_000));

const cluster = await ProcessCluster.prepare(Number(values.nodes));
const node = cluster.node(0);
const [s3Port] = await freePorts(1);
const browser = await launchBrowser();
const devtools = await browser.newBrowserCDPSession();

/** Of the largest process that renders pages, without the libraries that it shares. */
async function pageBytes(): Promise<number> {
  const { processInfo } = await devtools.send("SystemInfo.getProcessInfo");
  const statuses = processInfo
    .filter(({ type }) => type === "renderer")
    .map(({ id }) => readFileSync(`/proc/${id}/status`, "utf8"));
  return Math.max(0, ...statuses.map((text) => 1_024 * Number(/RssAnon:\s+(\d+)/.exec(text)?.[1] ?? 0)));
}

async function measure(what: string, work: () => Promise<unknown>): Promise<void> {
  const most = { node: 0, page: 0 };
  const sample = async () => {
    most.node = Math.max(most.node, node.memoryBytes());
    most.page = Math.max(await pageBytes().catch(() => 0), most.page); // a process may just have ended
  };
  const timer = setInterval(sample, 1_000);
  const beginMs = performance.now();
  await work().finally(() => clearInterval(timer));
  const seconds = ((performance.now() - beginMs) / 1_000).toFixed(2);
  await sample();
  print(
    `${what}: ${seconds} s, node ${Math.round(most.node / 1e6)} MB, page ${Math.round(most.page / 1e6)} MB, load ${loadavg()[0]}`,
  );
}

const SCROLL = `(async () => {
  const times = [];
  for (let i = 0, last = performance.now(); i < 300; i++, last = performance.now()) {
    scrollBy(0, 200);
    await new Promise(requestAnimationFrame);
    times.push(Math.round(performance.now() - last));
  }
  times.sort((a, b) => a - b);
  const [paint] = performance.getEntriesByName("first-contentful-paint");
  return "first paint " + Math.round(paint.startTime) + " ms; frames while scrolling: median " + times[150] + " ms, 95 % " + times[285] + " ms";
})()`;

try {
  for (const each of cluster.nodes) each.start(each === node ? { CASK_S3_API_PORT: `${s3Port}` } : {});
  await cluster.untilMet();
  const page = await browser.newPage();
  page.setDefaultTimeout(1_200_000);
  const upload = async (label: string, path: string) => {
    await page.getByLabel(label).setInputFiles(path);
    const message = await page.locator("#message", { hasText: /uploaded/i }).textContent();
    if (message?.includes("Not uploaded")) throw new Error(message);
  };
  await measure("an empty bucket", () => page.goto(`${node.url}/files/console/`));
  await measure(`${values.files} files of 10 KB, console`, () => upload("Upload a folder", many));

  const keys = { AWS_ACCESS_KEY_ID: "any", AWS_SECRET_ACCESS_KEY: "any", AWS_DEFAULT_REGION: "us-east-1" };
  const env = { ...process.env, ...keys, AWS_EC2_METADATA_DISABLED: "true" };
  const aws = (...args: string[]) =>
    run("aws", ["--endpoint-url", `http://127.0.0.1:${s3Port}`, "s3", ...args], { env });
  await aws("mb", "s3://synced");
  await measure("the same, aws s3 sync", () => aws("sync", "--quiet", many, "s3://synced/many"));

  await measure("a file of 700 MB", () => upload("Upload files", large));
  await measure("a page of 5,000 files", () => page.goto(`${node.url}/files/console/?prefix=many/`));
  print(await page.evaluate<string>(SCROLL));
  await measure("sorted by time", () => page.goto(`${node.url}/files/console/?prefix=many/&sort=-time`));
  const zip = join(root, "all.zip");
  await measure("all as an archive", () => run("curl", ["-sSf", "-o", zip, `${node.url}/files/console/?archive`]));
  await run("unzip", ["-tq", zip]);
} finally {
  await browser.close();
  await cluster.stop();
  await folders.removeAll();
}
