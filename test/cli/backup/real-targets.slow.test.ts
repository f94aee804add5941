import { hash } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { checkBackup } from "../../../src/cli/backup/check.ts";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { paced } from "../../../src/cli/backup/streams/paced.ts";
import { resumed } from "../../../src/cli/backup/streams/resumed.ts";
import { openStoredTarget, openTarget } from "../../../src/cli/backup/targets/open-target.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { listOf } from "../../conformance/steps.ts";
import { MemoryTarget } from "../../support/backup/memory-target.ts";
import { Calendar, Site } from "../../support/backup/site.ts";
import { streamOf } from "../../support/fakes/stub.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterEach(() => jest.restoreAllMocks());
afterAll(() => folders.removeAll());

describe("a bucket", () => {
  const environment = { ...process.env };
  const requests: IncomingMessage[] = [];
  let answer: (req: IncomingMessage, res: ServerResponse) => unknown;
  const server = createServer((req, res) => {
    requests.push(req);
    answer(req, res);
  });
  const open = (more = {}) =>
    openStoredTarget("s3://backups", {
      endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
      ...more,
    });
  const RESULT = "<Result><UploadId>1</UploadId><ETag>a</ETag></Result>";

  beforeAll(() => once(server.listen(0, "127.0.0.1"), "listening"));
  beforeEach(async () => {
    requests.length = 0;
    const keys = { AWS_ACCESS_KEY_ID: "any", AWS_SECRET_ACCESS_KEY: "any", AWS_EC2_METADATA_DISABLED: "true" };
    Object.assign(process.env, keys, { AWS_CONFIG_FILE: join(await folders.make(), "config") });
    for (const name of ["AWS_REGION", "AWS_PROFILE"]) delete process.env[name];
  });
  afterAll(() => {
    process.env = environment;
    server.close().closeAllConnections();
  });

  test("gets the MD5 of each file and part, as a default retention demands", async () => {
    const sums: boolean[] = [];
    answer = async (req, res) => {
      const md5 = hash("md5", await buffer(req), "base64");
      if (req.method === "PUT") sums.push(req.headers["content-md5"] === md5);
      res.setHeader("etag", '"a"').end(req.method === "POST" ? RESULT : "");
    };
    for (const size of [0, 1, 9 * 2 ** 20]) await open().put("a", streamOf(Buffer.alloc(size)));
    expect(sums).toEqual([true, true, true, true]);
  });

  // The time limit proves that the interruption ends the request, whose own timeout is more than a minute.
  test("keeps no upload that was interrupted, also if the server is silent", async () => {
    const interrupted = new AbortController();
    answer = (req, res) => (req.method === "PUT" ? interrupted.abort(new Error("Ctrl-C")) : res.end(RESULT));
    async function* endless() {
      for (let i = 0; i < 2; i++) yield Buffer.alloc(6 * 2 ** 20);
      await new Promise(() => undefined);
    }
    await expect(open({ signal: interrupted.signal }).put("a", endless())).rejects.toThrow("Ctrl-C");
    expect(requests.map(({ method }) => method)).toEqual(["POST", "PUT", "DELETE"]);
  }, 60_000);

  test("continues a download of the same object as long as it makes progress", async () => {
    const text = "0123456789";
    answer = ({ headers }, res) => {
      const rest = text.slice(Number(/\d+/.exec(headers.range ?? "0")));
      if (headers.range) res.setHeader("content-range", `bytes ${text.length - rest.length}-9/10`);
      res.writeHead(headers.range ? 206 : 200, { "content-length": rest.length, etag: '"a"' }).write(rest[0]);
      close = () => res.destroy();
    };
    let close = () => undefined as unknown;
    let read = "";
    for await (const chunk of (await open().get("a")) ?? []) {
      read += Buffer.from(chunk);
      if (read !== text) close();
    }
    expect([read, requests.at(-1)?.headers["if-match"]]).toEqual([text, '"a"']);
  });

  test.each([
    ["", undefined, "us-east-1"],
    ["region = eu-north-1", undefined, "eu-north-1"],
    ["region = eu-north-1", "garage", "garage"],
  ])("with the profile %j and the variable %s has the region %s", async (line, region, expected) => {
    writeFileSync(process.env["AWS_CONFIG_FILE"] as string, `[default]\n${line}\n`);
    answer = (_req, res) => res.writeHead(404).end();
    await open({ region }).exists("a");
    expect(requests[0]?.headers.authorization).toContain(`/${expected}/s3/`);
  });
});

describe("a folder", () => {
  test("is created only if its parent exists", async () => {
    const root = await folders.make();
    await expect(openTarget(join(root, "disk/backup")).put("a", streamOf())).rejects.toThrow("disk does not exist");
    expect(readdirSync(root)).toEqual([]);
    await openTarget(join(root, "backup")).put("a/b", streamOf());
    expect(existsSync(join(root, "backup/a/b"))).toBe(true);
  });

  test("keeps no interrupted file, and leaves old folders of other programs alone", async () => {
    const root = await folders.make();
    const interrupted = new AbortController();
    mkdirSync(join(root, "unfinished/@eaDir"), { recursive: true });
    utimesSync(join(root, "unfinished/@eaDir"), 0, 0);
    async function* silent() {
      yield Buffer.alloc(1);
      interrupted.abort(new Error("Ctrl-C"));
      await new Promise(() => undefined);
    }
    await expect(openTarget(root, { signal: interrupted.signal }).put("a", silent())).rejects.toThrow("Ctrl-C");
    expect(readdirSync(root, { recursive: true })).toEqual(["unfinished", "unfinished/@eaDir"]);
  });
});

test("a download is given up after five attempts without a byte", async () => {
  async function* broken(): AsyncGenerator<Uint8Array> {
    yield* [];
    throw new Error("reset");
  }
  const reopen = jest.fn(async () => broken());
  await expect(listOf(resumed(broken(), reopen, () => new Error("given up")))).rejects.toThrow("given up");
  expect(reopen).toHaveBeenCalledTimes(4);
});

test("a low rate divides chunks, so that no transfer is silent for long", async () => {
  const pieces = await listOf(
    paced(streamOf(Buffer.alloc(25)), { take: async () => undefined, bytesPerSecond: 1_280 }),
  );
  expect(pieces.map(({ length }) => length)).toEqual([10, 10, 5]);
});

test("a content that can't be read costs its file, and a target that has failed ends the run", async () => {
  const target = new MemoryTarget();
  const site = await new Site(target, new Calendar()).renew();
  try {
    for (const name of ["a", "b"]) await site.put(`docs/${name}`, name);
    await site.backUp();
    await site.renew();
    const get = target.get.bind(target);
    const bad = contentPath(hash("sha256", "a"));
    const failure = new CaskError("STORAGE_FAILED", "EIO");
    const spy = jest
      .spyOn(target, "get")
      .mockImplementation((path) => (path === bad ? Promise.reject(failure) : get(path)));
    const check = () => checkBackup({ target, bytesPerSecond: 1e9, deletesDamaged: true, onProblem: jest.fn() });
    expect(await site.restore()).toMatchObject({ restored: 1, problems: 1 });
    expect(site.notes.at(-1)).toBe(`docs/a: ${bad} can't be read: EIO`);
    expect((await check()).problems).toBe(1);
    expect(target.files.has(bad)).toBe(true);
    spy.mockImplementation((path) => {
      if (path !== bad) return get(path);
      jest.spyOn(target, "list").mockImplementation(() => streamOf());
      return Promise.reject(failure);
    });
    await expect(check()).rejects.toBe(failure);
  } finally {
    await site.stop();
  }
});
