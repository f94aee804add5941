import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../support/processes/free-ports.ts";
import { ProcessCluster, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const hasNginx = spawnSync("nginx", ["-v"]).status === 0;
if (!hasNginx) console.warn("skipped the tests of docs/tls-reference.md: nginx is not installed");

(hasNginx ? describe : describe.skip)("nginx with the configuration in docs/tls-reference.md", () => {
  const folders = new TemporaryFolders();
  let cluster: ProcessCluster;
  let cockatielUrl: string;
  let nginx: ChildProcess;
  let url: string;

  beforeAll(async () => {
    cluster = await ProcessCluster.prepare(3);
    const [port, ...cockatielPorts] = (await freePorts(4)) as [number, number, number, number];
    for (const [i, node] of cluster.nodes.entries()) node.start({ CASK_COCKATIEL_PORT: String(cockatielPorts[i]) });
    await cluster.untilFormed();
    cockatielUrl = `http://127.0.0.1:${cockatielPorts[0]}`;
    url = `http://127.0.0.1:${port}`;
    const folder = await folders.make();
    const addresses = [...cluster.nodes.map((node) => new URL(node.url).port), ...cockatielPorts];
    writeFileSync(join(folder, "nginx.conf"), configuration(folder, port, addresses.map(String)));
    nginx = spawn("nginx", ["-p", folder, "-c", join(folder, "nginx.conf")], { stdio: "inherit" });
    await until("nginx listens", async () => (await fetch(url)).status > 0);
  });
  afterAll(async () => {
    nginx?.kill("SIGTERM");
    await cluster?.stop();
    await folders.removeAll();
  });

  const put = (name: string, body: string, headers = {}) =>
    fetch(`${cluster.node(0).url}/files/public/${name}`, { method: "PUT", body, headers });

  async function get(path: string, headers: Record<string, string> = {}) {
    const answer = await fetch(url + path, { headers: { "user-agent": "Mozilla/5.0", ...headers } });
    return { status: answer.status, cache: answer.headers.get("x-cache"), text: await answer.text() };
  }

  /** Asks again if the copy in the cache has just expired, and was renewed. */
  async function getCached(path: string, headers: Record<string, string> = {}) {
    const response = await get(path, headers);
    return response.cache === "REVALIDATED" ? get(path, headers) : response;
  }

  /** Returns the first response for which nginx has asked cask again. */
  async function getRechecked(path: string) {
    let response = await get(path);
    const isRechecked = async () => {
      if (response.cache === "HIT") response = await get(path);
      return response.cache !== "HIT";
    };
    await until("the copy in the cache has expired", isRechecked, 10_000);
    return response;
  }

  test("keeps a file, and notices its replacement and its deletion within seconds", async () => {
    await put("a.txt", "one");
    expect(await get("/files/public/a.txt")).toEqual({ status: 200, cache: "MISS", text: "one" });
    expect(await getCached("/files/public/a.txt")).toEqual({ status: 200, cache: "HIT", text: "one" });
    expect(await getRechecked("/files/public/a.txt")).toEqual({ status: 200, cache: "REVALIDATED", text: "one" });
    await put("a.txt", "two");
    expect(await getRechecked("/files/public/a.txt")).toEqual({ status: 200, cache: "EXPIRED", text: "two" });
    await fetch(`${cluster.node(1).url}/files/public/a.txt`, { method: "DELETE" });
    expect((await getRechecked("/files/public/a.txt")).status).toBe(404);
  });

  test("keeps a replaceable file for one second before it asks again", () => {
    expect(readFileSync("docs/tls-reference.md", "utf8")).toContain("proxy_cache_valid 200 1s;");
  });

  test("answers ranges and conditional requests from its copy", async () => {
    await put("range.txt", "0123456789");
    await get("/files/public/range.txt");
    const part = { status: 206, cache: "HIT", text: "234" };
    expect(await getCached("/files/public/range.txt", { range: "bytes=2-4" })).toEqual(part);
    const etag = (await fetch(`${url}/files/public/range.txt`)).headers.get("etag") as string;
    expect((await get("/files/public/range.txt", { "if-none-match": etag })).status).toBe(304);
  });

  test("does not keep files that are private", async () => {
    await put("private.txt", "secret", { "cache-control": "private" });
    for (let i = 0; i < 2; i++) expect((await get("/files/public/private.txt")).cache).toBe("MISS");
  });

  test("lets the public only read files", async () => {
    for (const path of ["/files/public/a.txt", "/media/a.txt"]) {
      for (const method of ["PUT", "DELETE"]) expect((await fetch(url + path, { method })).status).toBe(403);
    }
    for (const path of ["/files/public/", "/media/_status"]) expect((await get(path)).status).toBe(403);
    expect((await get("/files/other/a.txt")).status).toBe(404);
  });

  test("serves files of Cockatiel's clients, also while a node is down", async () => {
    const stored = await fetch(`${cockatielUrl}/foo/bar.txt`, { method: "PUT", body: "uploaded" });
    const path = `/media${stored.headers.get("location")}`;
    await cluster.node(0).kill();
    for (const cache of ["MISS", "HIT"]) expect(await get(path)).toEqual({ status: 200, cache, text: "uploaded" });
  });
});

/** Replaces the addresses and folders of the documented configuration. */
function configuration(folder: string, port: number, ports: readonly string[]): string {
  const [, documented = ""] =
    /```nginx\n(proxy_cache_path .*?)```/s.exec(readFileSync("docs/tls-reference.md", "utf8")) ?? [];
  mkdirSync(join(folder, "cache"));
  const left = [...ports];
  const adapted = documented
    .replace("/var/cache/nginx/cask", join(folder, "cache"))
    .replace("listen 80;", `listen 127.0.0.1:${port};`)
    .replaceAll(/server 10\.0\.0\.\d:\d+;/g, () => `server 127.0.0.1:${left.shift()};`);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  return `daemon off;
    ${process.getuid?.() === 0 ? "user root;" : ""}
    pid nginx.pid;
    error_log error.log;
    events {}
    http { access_log off; ${temporary.join(" ")} ${adapted} }`;
}
