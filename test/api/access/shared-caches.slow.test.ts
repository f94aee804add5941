import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { createHmac, hash, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROUTES } from "../../../src/api/schemas/routes.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { type Answered, sendRaw, sendSigned } from "../../support/s3/signed-request.ts";

const hasNginx = spawnSync("nginx", ["-v"]).status === 0;
if (!hasNginx) console.warn("skipped the tests of shared caches: nginx is not installed");

type Headers = Record<string, string>;

const BOSS = { name: "boss", secret: "secret-of-boss" };
const BEARER = { authorization: `Bearer ${BOSS.secret}` };
const CLUSTER_SECRET = "a-cluster-secret";
const FOR_A_YEAR = { "cache-control": "public, max-age=31536000, s-maxage=31536000" };
const BLOB = keyOfBytes(Buffer.from("a payslip"));

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** A node, and a cache in front of each of its ports that keeps whatever a response does not forbid. */
function behindNginx(anonymousKey: readonly string[]) {
  const direct = { main: "", s3: "", cockatiel: "" };
  const cached = { ...direct };
  let node: StartedNode;
  let nginx: ChildProcess;
  beforeAll(async () => {
    const [cockatielPort, ...ports] = await freePorts(4);
    node = await startNode({
      CASK_ACCESS_KEYS: [`${BOSS.name}:${BOSS.secret}:admin`, ...anonymousKey].join(),
      CASK_CLUSTER_SECRET: CLUSTER_SECRET,
      CASK_COCKATIEL_PORT: String(cockatielPort),
      buckets: ["docs"],
    });
    Object.assign(direct, { main: node.url, s3: node.s3Url, cockatiel: `http://127.0.0.1:${cockatielPort}` });
    const servers = (["main", "s3", "cockatiel"] as const).map((port, index) => {
      cached[port] = `http://127.0.0.1:${ports[index]}`;
      return `server { listen 127.0.0.1:${ports[index]}; location / { proxy_pass ${direct[port]}; } }`;
    });
    nginx = await startNginx(servers.join("\n"));
    await until("nginx listens", async () => (await fetch(`${cached.main}/healthz`)).ok);
    await sendRaw(direct.main, { method: "PUT", path: `/file/${BLOB}/`, headers: BEARER, body: "a payslip" });
  });
  afterAll(async () => {
    nginx?.kill("SIGTERM");
    await node?.stop();
  });

  const putObject = async (path: string, headers: Headers = {}, body = "a contract") =>
    expect((await sendSigned(direct.s3, { method: "PUT", path, headers, body }, BOSS)).status).toBeLessThan(300);

  async function putInCockatiel(): Promise<string> {
    const { headers } = await sendRaw(direct.cockatiel, { method: "PUT", path: "/a.txt", headers: BEARER, body: "a" });
    return String(headers["location"]);
  }

  /** The cache must refuse an anonymous client whatever the node refuses it. */
  async function expectRefusal(port: keyof typeof direct, path: string): Promise<void> {
    const { status } = await get(direct[port], path);
    expect({ path, isRefused: status >= 400 }).toEqual({ path, isRefused: true });
    expect({ path, status: (await get(cached[port], path)).status }).toEqual({ path, status });
  }

  return { direct, cached, putObject, putInCockatiel, expectRefusal };
}

async function startNginx(servers: string): Promise<ChildProcess> {
  const folder = await folders.make();
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  const configuration = `daemon off;
    ${process.getuid?.() === 0 ? "user root;" : ""}
    pid nginx.pid;
    error_log error.log;
    events {}
    http {
      access_log off;
      ${temporary.join(" ")}
      proxy_cache_path cache keys_zone=all:1m;
      proxy_cache all;
      proxy_cache_valid any 10m;
      proxy_cache_revalidate on;
      proxy_http_version 1.1;
      proxy_set_header Host $http_host;
      add_header X-Cache $upstream_cache_status always;
      ${servers}
    }`;
  writeFileSync(join(folder, "nginx.conf"), configuration);
  return spawn("nginx", ["-p", folder, "-c", join(folder, "nginx.conf")], { stdio: "inherit" });
}

function get(url: string, path: string, headers: Headers = {}): Promise<Answered> {
  return sendRaw(url, { method: "GET", path, headers });
}

async function expectHit(url: string, path: string): Promise<void> {
  await get(url, path);
  expect(await get(url, path)).toMatchObject({ status: 200, headers: { "x-cache": "HIT" } });
}

(hasNginx ? describe : describe.skip)("behind nginx, a node that needs an access key", () => {
  const { direct, cached, putObject, putInCockatiel, expectRefusal } = behindNginx([]);

  async function logIn(): Promise<Headers> {
    const body = `${new URLSearchParams(BOSS)}`;
    const { headers } = await sendRaw(cached.main, { method: "POST", path: "/login/", body });
    return { cookie: String(headers["set-cookie"]).split(";")[0] as string, "sec-fetch-dest": "document" };
  }

  test("shares no response of any route of its main port, whatever the credentials", async () => {
    await putObject("/docs/a", FOR_A_YEAR);
    await putObject("/docs/expiring", { expires: "Thu, 01 Jan 2099 00:00:00 GMT" });
    await sendRaw(direct.main, { method: "PUT", path: "/cache/a", headers: BEARER, body: "an artifact" });
    const guarded = ROUTES.filter(({ methods }) => methods["GET"] !== undefined && methods["GET"] !== "nothing");
    const paths = [
      ...guarded
        .flatMap(({ at }) => at)
        .map((path) => path.replace("<key>", BLOB).replace("<bucket>", "docs").replace("<name>", "a")),
      ...[`/file/${BLOB}/?filename=a`, `//file/${BLOB}/a.jpg`, "/files/docs/expiring", "/files/docs/?versions"],
      ...["/files/docs/?settings", "/cache/v8/artifacts/status"],
    ]
      .map((path) => (path === "/keys/can/" ? `${path}?name=boss&action=GetObject&place=docs/a` : path))
      .filter((path) => path !== "/events/"); // It never ends.
    const credentials = [BEARER, await logIn(), { "x-cask-cluster-secret": CLUSTER_SECRET }];
    const served = new Set<string>();
    for (const path of paths) {
      for (const headers of credentials) {
        for (const accept of ["*/*", "text/html"]) {
          if ((await get(cached.main, path, { ...headers, accept })).status === 200) served.add(path);
        }
      }
      await expectRefusal("main", path);
    }
    expect(paths.filter((path) => !served.has(path))).toEqual([]);
  });

  test("shares nothing from Cockatiel's port", async () => {
    for (const path of [await putInCockatiel(), "/_status"]) {
      expect((await get(cached.cockatiel, path, BEARER)).status).toBe(200);
      await expectRefusal("cockatiel", path);
    }
  });

  test("shares no signed response of its S3 port, and returns an object's Cache-Control unchanged", async () => {
    await putObject("/docs/signed", FOR_A_YEAR);
    const CORS = "<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule>";
    await putObject("/docs?cors", {}, `<CORSConfiguration>${CORS}</CORSConfiguration>`);
    const origin = { origin: "https://app.example" };
    const download = await sendSigned(cached.s3, { method: "GET", path: "/docs/signed", headers: origin }, BOSS);
    expect(download).toMatchObject({ status: 200, headers: FOR_A_YEAR });
    expect((await get(cached.s3, "/docs/signed", origin)).status).toBe(403);
    const admin = "/minio/admin/v3/list-canned-policies";
    for (const path of ["/", "/docs", "/docs?versions", "/docs/signed", "/docs/signed?acl", "/docs/missing", admin]) {
      expect([200, 404]).toContain((await sendSigned(cached.s3, { method: "GET", path }, BOSS)).status);
      await expectRefusal("s3", path);
    }
  });

  test("lets no presigned URL outlast its access key", async () => {
    await putObject("/docs/presigned", FOR_A_YEAR);
    const operate = (path: string, fields: object) =>
      sendRaw(direct.main, { method: "POST", path, headers: BEARER, body: JSON.stringify(fields) });
    await operate("/keys/", { name: "guest", buckets: "docs", right: "read", key_secret: "secret-of-guest" });
    const Expires = String(Math.floor(Date.now() / 1_000) + 600);
    const Signature = createHmac("sha1", "secret-of-guest")
      .update(`GET\n\n\n${Expires}\n/docs/presigned`)
      .digest("base64");
    const path = `/docs/presigned?${new URLSearchParams({ AWSAccessKeyId: "guest", Expires, Signature })}`;
    expect((await get(cached.s3, path)).status).toBe(200);
    await operate("/keys/remove/", { name: "guest" });
    await expectRefusal("s3", path);
  });

  test("shares no object that only some anonymous clients may read", async () => {
    await putObject("/linked", {}, "");
    const Condition = { StringLike: { "aws:Referer": "https://shop.example/*" } };
    const Statement = [
      { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::linked/*", Condition },
    ];
    await putObject("/linked?policy", {}, JSON.stringify({ Version: "2012-10-17", Statement }));
    await putObject("/linked/a", FOR_A_YEAR);
    for (const [port, path] of [
      ["s3", "/linked/a"],
      ["main", "/files/linked/a"],
    ] as const) {
      expect((await get(cached[port], path, { referer: "https://shop.example/" })).status).toBe(200);
      await expectRefusal(port, path);
    }
  });

  test("lets no client renew the entry of an object that is no longer public", async () => {
    const referer = { referer: "https://shop.example/" };
    const allow = (more: object) => {
      const Statement = [
        { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::closing/*", ...more },
      ];
      return putObject("/closing?policy", {}, JSON.stringify({ Version: "2012-10-17", Statement }));
    };
    await putObject("/closing", {}, "");
    await allow({});
    const cases = [
      { port: "main", path: "/files/closing/a?1", headers: BEARER },
      { port: "main", path: "/files/closing/a?2", headers: await logIn() },
      { port: "main", path: "/files/closing/a?3", headers: referer },
      { port: "s3", path: "/closing/a", headers: referer },
    ] as const;
    await putObject("/closing/a", { "cache-control": "max-age=2" });
    for (const { port, path } of cases) expect((await get(cached[port], path)).status).toBe(200);
    await allow({ Condition: { StringLike: { "aws:Referer": "https://shop.example/*" } } });
    for (const { port, path, headers } of cases) {
      await until("the entry is revalidated", async () => {
        return (await get(cached[port], path, headers)).headers["x-cache"] === "REVALIDATED";
      });
      await expectRefusal(port, path);
    }
  });

  test("lets a public object be cached", async () => {
    await putObject("/docs/logo", { ...FOR_A_YEAR, "x-amz-acl": "public-read" });
    await expectHit(cached.s3, "/docs/logo");
    await expectHit(cached.main, "/files/docs/logo");
  });
});

(hasNginx ? describe : describe.skip)("behind nginx, a node that anonymous clients may read", () => {
  const { cached, putObject, putInCockatiel, expectRefusal } = behindNginx(["anonymous::read"]);

  test("lets blobs and objects be cached", async () => {
    await putObject("/docs/a", FOR_A_YEAR);
    await expectHit(cached.main, `/file/${BLOB}/?filename=a`);
    await expectHit(cached.main, `/file/${BLOB}/`);
    await expectHit(cached.main, "/files/docs/a");
    await expectHit(cached.s3, "/docs/a");
    await expectHit(cached.cockatiel, await putInCockatiel());
  });

  test("shares no replica that it sent to another node", async () => {
    expect((await get(cached.main, `/local/${BLOB}/`, { "x-cask-cluster-secret": CLUSTER_SECRET })).status).toBe(200);
    await expectRefusal("main", `/local/${BLOB}/`);
  });

  test("shares no object that needs a customer-provided key", async () => {
    const key = randomBytes(32);
    const headers = {
      "x-amz-server-side-encryption-customer-algorithm": "AES256",
      "x-amz-server-side-encryption-customer-key": key.toString("base64"),
      "x-amz-server-side-encryption-customer-key-md5": hash("md5", key, "base64"),
      "x-forwarded-proto": "https",
    };
    await putObject("/docs/encrypted", { ...headers, ...FOR_A_YEAR });
    expect((await get(cached.s3, "/docs/encrypted", headers)).status).toBe(200);
    await expectRefusal("s3", "/docs/encrypted");
  });
});
