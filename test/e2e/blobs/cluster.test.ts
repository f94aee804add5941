import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { keyOfBytes } from "../../../src/core/key.ts";
import {
  eventually,
  fetchFile,
  type NodeProcess,
  ProcessCluster,
  post,
  SECRET,
  until,
} from "../../support/processes/processes.ts";

let cluster: ProcessCluster;
beforeAll(async () => {
  cluster = await ProcessCluster.start(3, { CASK_LOG_LEVEL: "debug" });
});
afterAll(() => cluster.stop());

const EMPTY = Buffer.alloc(0);
const SMALL = Buffer.from("a small file");
const LARGE = randomBytes(5 * 1024 * 1024 + 3);

async function putFile(node: NodeProcess, key: string, bytes: Buffer, headers: Record<string, string> = {}) {
  const answer = await fetch(`${node.url}/file/${key}/`, {
    method: "PUT",
    body: bytes as Uint8Array<ArrayBuffer>,
    headers: { accept: "application/json", ...headers },
  });
  return { status: answer.status, json: (await answer.json()) as { error?: { code: string } } };
}

describe("a file posted to any node", () => {
  test.each([
    ["empty", EMPTY],
    ["one byte", Buffer.from("x")],
    ["small", SMALL],
    ["exactly 1 MiB", randomBytes(1024 * 1024)],
    ["a byte above 1 MiB", randomBytes(1024 * 1024 + 1)],
    ["large", LARGE],
  ])("has all its replicas when the response arrives, and is the same from every node (%s)", async (_name, bytes) => {
    const stored = await post(cluster.node(0), bytes);
    expect(stored).toMatchObject({ status: 200, success: true, copies: 3, wanted: 3, key: keyOfBytes(bytes) });
    const { copies } = await cluster.node(1).json<{ copies: { state: string }[] }>(`/file/${stored.key}/copies/`);
    expect(copies.map((copy) => copy.state)).toEqual(["present", "present", "present"]);
    for (const node of cluster.nodes) {
      const fetched = await fetchFile(node, stored.key);
      expect(fetched.status).toBe(200);
      expect(fetched.bytes.equals(bytes)).toBe(true);
    }
  });

  test("may be a raw body, with or without a length", async () => {
    const raw = await fetch(`${cluster.node(2).url}/`, { method: "POST", body: "raw" });
    expect(await raw.json()).toMatchObject({ success: true, key: keyOfBytes(Buffer.from("raw")) });
    const chunked = new ReadableStream({
      start(controller) {
        controller.enqueue(SMALL.subarray(0, 3));
        controller.enqueue(SMALL.subarray(3));
        controller.close();
      },
    });
    const streamed = await fetch(`${cluster.node(2).url}/`, {
      method: "POST",
      body: chunked,
      duplex: "half",
    } as RequestInit);
    expect(await streamed.json()).toMatchObject({ success: true, key: keyOfBytes(SMALL) });
  });

  test("is checked against a key in the URL, and rejected without being stored if it differs", async () => {
    const bytes = randomBytes(1000);
    const key = keyOfBytes(bytes);
    const other = keyOfBytes(Buffer.from("other bytes"));
    const refused = await putFile(cluster.node(0), other, bytes);
    expect(refused).toMatchObject({ status: 400, json: { error: { code: "KEY_MISMATCH" } } });
    expect((await fetchFile(cluster.node(1), other)).status).toBe(404);
    expect((await fetchFile(cluster.node(1), key)).status).toBe(404);
    expect((await putFile(cluster.node(0), key, bytes)).status).toBe(201);
    expect((await putFile(cluster.node(1), key, bytes)).status).toBe(200);
    const named = (sha1: string) =>
      fetch(`${cluster.node(0).url}/`, { method: "POST", body: "named", headers: { "x-content-sha1": sha1 } });
    expect((await named(keyOfBytes(Buffer.from("named")).slice(5))).status).toBe(200);
    expect((await named(key.slice(5))).status).toBe(400);
  });
});

describe("GET and HEAD of a file", () => {
  let key: string;
  let largeKey: string;
  beforeAll(async () => {
    key = (await post(cluster.node(0), SMALL)).key;
    largeKey = (await post(cluster.node(0), LARGE)).key;
  });
  const get = (path: string, headers: Record<string, string> = {}, method = "GET") =>
    fetch(`${cluster.node(1).url}/file/${path}/`, { method, headers });
  const absent = keyOfBytes(Buffer.from("never stored"));

  test("return headers that prevent browsers from guessing a type or requesting it again", async () => {
    const answer = await get(key);
    expect(Object.fromEntries(answer.headers)).toMatchObject({
      etag: `"${key}"`,
      "content-type": "application/octet-stream",
      "x-content-type-options": "nosniff",
      "cache-control": expect.stringContaining("immutable"),
      "content-length": String(SMALL.length),
      "accept-ranges": "bytes",
    });
  });

  test("return 304 for an existing file, but 404 for an absent one, whatever the validator", async () => {
    expect((await get(key, { "if-none-match": `"${key}"` })).status).toBe(304);
    expect((await get(key, { "if-none-match": '"other"' })).status).toBe(200);
    expect((await get(absent, { "if-none-match": `"${absent}"` })).status).toBe(404);
    expect((await get(absent, { "if-none-match": "*" })).status).toBe(404);
  });

  test.each([
    ["photo.png", "attachment; filename=photo.png"],
    ["naïve €.png", "attachment; filename=\"na?ve ?.png\"; filename*=UTF-8''na%C3%AFve%20%E2%82%AC.png"],
    ['a"\r\nset-cookie: a=b', expect.not.stringMatching(/[\r\n]/)],
    ["../../etc/passwd", "attachment; filename=passwd"],
  ])("return the file name %j for a download", async (name, disposition) => {
    const answer = await fetch(`${cluster.node(1).url}/file/${key}/?filename=${encodeURIComponent(name)}`);
    expect(answer.status).toBe(200);
    expect(answer.headers.get("content-type")).toBe("application/octet-stream");
    expect(answer.headers.get("content-disposition")).toEqual(disposition);
    expect(answer.headers.get("set-cookie")).toBeNull();
    expect(Buffer.from(await answer.arrayBuffer()).equals(SMALL)).toBe(true);
  });

  test("return text that ends with a line break to programs", async () => {
    for (const path of ["/status/", "/config/", `/file/${key}/copies/`, `/file/${absent}/`, "/nothing/"]) {
      const answer = await fetch(cluster.node(1).url + path, { headers: { accept: "application/json" } });
      expect(await answer.text()).toMatch(/}\n$/);
    }
  });

  test("allow caches to keep blobs only, and no 404", async () => {
    const paths = [`/file/${absent}/`, `/file/${absent}/copies/`, `/file/${key}/copies/`, "/status/", "/metrics"];
    for (const path of paths) {
      const answer = await fetch(cluster.node(1).url + path);
      expect([path, answer.headers.get("cache-control")]).toEqual([path, "no-store"]);
    }
  });

  test("return the size for HEAD, and 404 for an absent file", async () => {
    const answer = await get(largeKey, {}, "HEAD");
    expect(answer.status).toBe(200);
    expect(answer.headers.get("content-length")).toEqual(String(LARGE.length));
    expect((await get(absent, {}, "HEAD")).status).toBe(404);
  });

  test.each([
    ["bytes=0-3", 0, 3],
    ["bytes=1000-", 1000, LARGE.length - 1],
    ["bytes=-7", LARGE.length - 7, LARGE.length - 1],
    ["bytes=4000000-9999999999", 4_000_000, LARGE.length - 1],
  ])("return a range: %s", async (range, start, end) => {
    const answer = await get(largeKey, { range });
    expect(answer.status).toBe(206);
    expect(answer.headers.get("content-range")).toBe(`bytes ${start}-${end}/${LARGE.length}`);
    expect(Buffer.from(await answer.arrayBuffer()).equals(LARGE.subarray(start, end + 1))).toBe(true);
  });

  test("return 416 and the size for a range outside the file, and the whole file for an invalid range", async () => {
    const outside = await get(largeKey, { range: `bytes=${LARGE.length}-` });
    expect(outside.status).toBe(416);
    expect(outside.headers.get("content-range")).toBe(`bytes */${LARGE.length}`);
    expect((await get(key, { range: "lines=1-2" })).status).toBe(200);
    expect((await get(key, { range: "bytes=0-1", "if-range": '"other"' })).status).toBe(200);
    expect((await get(absent, { range: "bytes=0-1" })).status).toBe(404);
  });
});

describe("the endpoints for operators", () => {
  test("return the node, members, replication and workers at /status/, and never the secret", async () => {
    const status = await cluster.node(0).status();
    expect(status.node).toMatchObject({ uuid: "node0", writeable: true, joined: true, incomplete: false });
    await eventually(async () => {
      const { members } = await cluster.node(0).status();
      expect(members.map(({ uuid, state }) => `${uuid} ${state}`).sort()).toEqual(["node1 alive", "node2 alive"]);
    });
    expect(status.replication).toEqual({ wanted: 3, needed: 3, max: 4 });
    expect(status.workers.map(({ name }) => name)).toEqual(expect.arrayContaining(["announce", "join", "space"]));
  });

  test("report health, readiness and metrics", async () => {
    for (const route of ["/healthz", "/readyz"]) expect((await fetch(cluster.node(0).url + route)).status).toBe(200);
    const metrics = await (await fetch(`${cluster.node(0).url}/metrics`)).text();
    expect(metrics).toMatch(/^cask_cluster_total 3$/m);
    for (const what of ["messages", "message_bytes"])
      for (const direction of ["in", "out"])
        expect(metrics).toMatch(new RegExp(`^cask_gossip_${what}_${direction}\\{type="pushPull"\\} [1-9]\\d*$`, "m"));
    expect(metrics).toMatch(/^cask_http_request_duration_seconds_bucket\{.*route="root".*\} \d+$/m);
  });

  test.each(["/", "/join/", "/config/", "/log/", "/upload/"])(
    "return %s as HTML without external resources and without the secret",
    async (path) => {
      const answer = await fetch(cluster.node(0).url + path, { headers: { accept: "text/html" } });
      const page = await answer.text();
      expect(answer.status).toBe(200);
      expect(answer.headers.get("content-type")).toBe("text/html; charset=utf-8");
      expect(answer.headers.get("content-security-policy")).toContain("default-src 'none'");
      expect(page).not.toContain(SECRET);
      expect(page).not.toMatch(/(src|href)="(https?:)?\/\/(?!127\.0\.0\.1)/);
    },
  );

  test("escape paths from clients, and do not show secrets that they tried", async () => {
    const { port } = new URL(cluster.node(0).url);
    const socket = connect(Number(port), "127.0.0.1");
    socket.end("GET /<script>alert(1)</script> HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
    await once(socket.resume(), "end");
    const body = new URLSearchParams({ url: "http://127.0.0.1:1", secret: "tried secret" });
    expect((await fetch(`${cluster.node(0).url}/join/`, { method: "POST", body })).status).toBe(403);
    const page = await (await fetch(`${cluster.node(0).url}/log/`)).text();
    expect(page).toContain("&lt;script&gt;alert(1)");
    expect(page).not.toContain("<script>");
    expect(page).toContain("cluster secret is missing or wrong");
    for (const shown of [page, cluster.node(0).output]) expect(shown).not.toMatch(/tried secret|a secret for tests/);
  });

  test("return /config/ as JSON to programs, and show only whether a secret is set", async () => {
    const config = await cluster.node(0).json<{ settings: Record<string, string> }>("/config/");
    expect(config).toMatchObject({ uuid: "node0", writeable: true });
    expect(config.settings["CASK_CLUSTER_SECRET"]).toBe("set");
    expect(config.settings["CASK_HEARTBEAT_INTERVAL"]).toBe("0.3");
  });

  test("store a file from the upload page", async () => {
    const form = new FormData();
    form.append("file", new Blob(["from a browser"]), "name.txt");
    const answer = await fetch(`${cluster.node(0).url}/upload/`, { method: "POST", body: form });
    expect(answer.status).toBe(200);
    expect(await answer.text()).toContain(keyOfBytes(Buffer.from("from a browser")));
  });

  test("return errors of a form as a page to browsers, and as JSON to programs", async () => {
    const send = (path: string, accept: string) =>
      fetch(cluster.node(0).url + path, {
        method: "POST",
        headers: { accept },
        body: new URLSearchParams({ url: "<b>" }),
      });
    for (const [path, status] of [
      ["/join/", 403],
      ["/upload/", 415],
    ] as const) {
      const page = await send(path, "text/html,*/*");
      expect([page.status, page.headers.get("content-type")]).toEqual([status, "text/html; charset=utf-8"]);
    }
    const form = new FormData();
    form.append("other", "no file");
    const page = await fetch(`${cluster.node(0).url}/upload/`, {
      method: "POST",
      headers: { accept: "text/html" },
      body: form,
    });
    expect(page.status).toBe(400);
    expect(await page.text()).toMatch(/no file in the field[\s\S]*href="\/upload\/"/);
    expect(await (await send("/join/", "application/json")).json()).toMatchObject({ error: { code: "FORBIDDEN" } });
  });

  test("return 405 with the allowed methods, 404 for unknown paths, and refuse a drain that would lose replicas", async () => {
    const wrong = await fetch(`${cluster.node(0).url}/file/${keyOfBytes(SMALL)}/`, { method: "PATCH" });
    expect(wrong.status).toBe(405);
    expect(wrong.headers.get("allow")).toBe("GET, HEAD, PUT, DELETE");
    expect((await fetch(`${cluster.node(0).url}/nothing/`)).status).toBe(404);
    const headers = { "x-cask-cluster-secret": SECRET };
    const refused = await fetch(`${cluster.node(0).url}/drain/`, { method: "POST", headers });
    expect(refused.status).toBe(400);
    expect(await refused.text()).toEqual(expect.stringContaining("Add a node first"));
  });
});

describe("SIGTERM", () => {
  test("lets the node finish its uploads, notify the others, and exit with code 0", async () => {
    const extra = await ProcessCluster.start(3, { CASK_REPLICATION: "2" });
    try {
      const node = extra.node(0);
      const { port } = new URL(node.url);
      const socket = connect(Number(port), "127.0.0.1");
      await once(socket, "connect");
      socket.write("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 10\r\nconnection: close\r\n\r\n01234");
      await until("the upload has started", async () => (await node.status()).node.uuid === "node0");
      const ended = node.stop();
      await until("the other node sees it as left", async () => {
        const { members } = await extra.node(1).status();
        return members.some(({ uuid, state }) => uuid === "node0" && state === "left");
      });
      let answer = "";
      socket.setEncoding("utf8").on("data", (text: string) => {
        answer += text;
      });
      socket.write("56789");
      await once(socket, "end");
      expect(answer).toContain("HTTP/1.1 200");
      expect(answer).toContain('"success":true');
      expect(await ended).toBe(0);
      expect((await fetchFile(extra.node(1), keyOfBytes(Buffer.from("0123456789")))).status).toBe(200);
    } finally {
      await extra.stop();
    }
  });
});
