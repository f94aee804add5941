import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import {
  CreateBucketCommand,
  GetObjectCommand,
  PutBucketPolicyCommand,
  PutObjectCommand,
  S3Client,
} from "@aws-sdk/client-s3";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { allow, forEverybody } from "../../support/access/policies.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const KEY = { accessKeyId: "writer", secretAccessKey: "secret-of-writer" };

interface Proxy {
  readonly name: string;
  /** Returns the arguments that start it with the documented configuration. */
  readonly configure: (folder: string, at: string, node: string) => string[];
}

/** The block of docs/tls.md that matches. */
function documented(pattern: RegExp, node: string): string {
  const found = pattern.exec(readFileSync("docs/tls.md", "utf8"))?.[1] ?? "";
  return found.replaceAll(/10\.0\.0\.\d:9000/g, node);
}

const NGINX: Proxy = {
  name: "nginx",
  configure(folder, at, node) {
    const servers = documented(/```nginx\n(upstream cask_s3 .*?)```/s, node).replace("listen 80;", `listen ${at};`);
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
    const user = process.getuid?.() === 0 ? "user root;" : "";
    const http = `http { access_log off; ${temporary.join(" ")} ${servers} }`;
    writeFileSync(join(folder, "conf"), `daemon off; ${user} pid pid; error_log error.log; events {} ${http}`);
    return ["-p", folder, "-c", join(folder, "conf")];
  },
};

const CADDY: Proxy = {
  name: "caddy",
  configure(folder, at, node) {
    const sites = documented(/```caddyfile\n(.*?)```/s, node).replace("s3.example.com", `http://${at}`);
    writeFileSync(join(folder, "conf"), `{\n admin off\n}\n${sites}`);
    return ["run", "--adapter", "caddyfile", "--config", join(folder, "conf")];
  },
};

describe.each([NGINX, CADDY])("S3 clients behind $name, as docs/tls.md configures it", ({ name, configure }) => {
  if (spawnSync(name, ["-v"]).error) {
    test.skip(`${name} is not installed`, () => undefined);
    return;
  }
  const folders = new TemporaryFolders();
  let node: StartedNode;
  let proxy: ChildProcess;
  let url = "";

  beforeAll(async () => {
    const settings = { CASK_S3_API_PATH: "/storage", CASK_ACCESS_KEYS: "writer:secret-of-writer:write" };
    node = await startNode({ CASK_S3_API_PORT: "0", CASK_TRUSTED_PROXIES: "127.0.0.1", ...settings });
    const at = `127.0.0.1:${(await freePorts(1))[0]}`;
    url = `http://${at}`;
    const folder = await folders.make();
    const env = { ...process.env, HOME: folder };
    proxy = spawn(name, configure(folder, at, new URL(node.s3Url).host), { stdio: "ignore", env });
    await until(`${name} listens`, async () => (await fetch(url)).status > 0);
  });
  afterAll(async () => {
    proxy?.kill("SIGTERM");
    await node?.stop();
    await folders.removeAll();
  });

  test.each(["", "/storage"])("store and fetch objects at the path %j", async (path) => {
    const client = new S3Client({ endpoint: url + path, region: "x", credentials: KEY, forcePathStyle: true });
    const place = { Bucket: `docs${path.replace("/", "-")}`, Key: "a b+(1)//é.txt" };
    await client.send(new CreateBucketCommand({ Bucket: place.Bucket }));
    await client.send(new PutObjectCommand({ ...place, Body: "content", Metadata: { with_underscore: "1" } }));
    const { Body, Metadata } = await client.send(new GetObjectCommand(place));
    expect(await Body?.transformToString()).toBe("content");
    expect(Metadata).toEqual({ with_underscore: "1" });
    client.destroy();
  });

  test("are admitted by their own address, and can't choose another", async () => {
    const insider = "127.0.0.7";
    const outsider = "127.0.9.9";
    const client = new S3Client({ endpoint: url, region: "x", credentials: KEY, forcePathStyle: true });
    const Bucket = "intranet";
    const Policy = forEverybody(allow("GetObject", "intranet/*", { IpAddress: { "aws:SourceIp": "127.0.0.0/24" } }));
    await client.send(new CreateBucketCommand({ Bucket }));
    await client.send(new PutObjectCommand({ Bucket, Key: "plan", Body: "internal" }));
    await client.send(new PutBucketPolicyCommand({ Bucket, Policy }));
    client.destroy();
    const statusFrom = (localAddress: string, headers = {}) =>
      new Promise((resolve, reject) => {
        const request = get(`${url}/intranet/plan`, { localAddress, headers, agent: false });
        request.on("response", (response) => resolve(response.resume().statusCode)).on("error", reject);
      });
    expect(await statusFrom(insider)).toBe(200);
    expect(await statusFrom(outsider)).toBe(403);
    expect(await statusFrom(outsider, { "x-forwarded-for": insider, "x-real-ip": insider })).toBe(403);
  });
});
