import { ListFilter } from "../../../src/api/access/list-filter.ts";
import { answerArchive } from "../../../src/api/console/objects/archive.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { FakeResponse } from "../../support/fakes/fake-response.ts";
import { ManualClock, settle } from "../../support/fakes/manual-clock.ts";
import { streamOf, stub } from "../../support/fakes/stub.ts";

let node: StartedNode;
beforeAll(async () => {
  const clock = new ManualClock(); // on a busy machine, gossip would find itself slow
  node = await startNode({ CASK_CLUSTER_SECRET: "a secret for tests" }, { clock });
});
afterAll(() => node.stop());

async function page(path: string, url = node.url): Promise<string> {
  return (await fetch(url + path, { headers: { accept: "text/html" } })).text();
}

const textOf = (html: string) => html.replaceAll(/<[^>]*>/g, " ").replaceAll(/\s+/g, " ");

test("the page of a node has its settings, and the state of gossip if it has a secret", async () => {
  const shown = textOf(await page("/config/"));
  expect(shown).toContain("CASK_CLUSTER_SECRET set ");
  expect(shown).toMatch(
    /Gossip 127\.0\.0\.1:\d+, encrypted, healthy ; 0 packets in \(0 bytes\), 0 out .* refused: none/,
  );
  const alone = await startNode();
  expect(textOf(await page("/config/", alone.url))).toContain("none: this node has no CASK_CLUSTER_SECRET");
  await alone.stop();
});

test("only errors that are pages have the headers of pages", async () => {
  const policyOf = async (accept: string) => {
    const { status, headers } = await fetch(`${node.url}/drain/`, { method: "POST", headers: { accept } });
    return [status, headers.get("content-security-policy")];
  };
  expect(await policyOf("text/html")).toEqual([403, expect.stringContaining("default-src 'none'")]);
  expect(await policyOf("*/*")).toEqual([403, null]);
});

describe("the pages about files", () => {
  const put = (path: string) => fetch(`${node.url}/files/docs/${path}`, { method: "PUT", body: Buffer.from("x") });
  beforeAll(async () => {
    for (const path of ["top", "a/b/c.png", "a/b/d/e", "a/gone"]) await put(path);
    await fetch(`${node.url}/files/docs/a/gone`, { method: "DELETE" });
  });

  test("lead to the folders above and below", async () => {
    const folder = await page("/files/docs/?prefix=a/b/");
    const links = [...folder.matchAll(/<a href="\?prefix=([^"&]*)">([^<]*)</g)].map(([, to, name]) => [name, to]);
    expect(links).toEqual([
      ["a", "a%2F"],
      ["b", "a%2Fb%2F"],
      ["d/", "a%2Fb%2Fd%2F"],
    ]);
    expect(folder).toMatch(/<time datetime="[^"]+Z">\d{4}-\d\d-\d\d \d\d:\d\d UTC<\/time>/);
    expect(folder).toContain('<a href="/files/docs/a%2Fb%2Fc.png" data-preview="image/png">c.png</a>');
  });

  test("show deleted files with the way to restore them, and lead to the next page", async () => {
    const deleted = await page("/files/docs/?deleted");
    expect(deleted).toMatch(
      /data-bucket="docs".*<tr data-name="a%2Fgone" data-version="[0-9a-f]{32}">.*<button name="restore"/s,
    );
    expect(deleted).not.toContain('name="delete"');
    expect(await page("/files/docs/?limit=1")).toContain('<a href="?limit=1&amp;after=a%2F&amp;rank=0">Next page</a>');
  });

  test("open a bucket by its name", async () => {
    const open = (bucket: string) =>
      fetch(`${node.url}/files/?bucket=${bucket}`, { headers: { accept: "text/html" }, redirect: "manual" });
    const answer = await open("new-one");
    expect(answer.status).toBe(303);
    expect(answer.headers.get("location")).toBe("/files/new-one/");
    expect((await open("..")).status).toBe(400);
  });
});

test("an archive waits for a slow client, and closes its file when the client has stalled", async () => {
  const res = Object.assign(new FakeResponse(), { isFull: true });
  const close = jest.fn();
  const file = { name: "a", details: { modifiedMs: 0 } };
  const objects = {
    list: async () => ({ files: [file], folders: [], next: null }),
    find: async () => file,
    content: () => ({ open: async () => ({ kind: "stream", chunks: streamOf(Buffer.of(1)), close }) }),
  };
  const access = {
    keyFor: () => null,
    callerOf: () => ({ key: null }),
    may: () => true,
    listFilter: () => new ListFilter([""]),
  };
  const sent = answerArchive(
    stub({
      context: { accessTimes: { note: jest.fn() }, access, objects, writeTimeoutMs: 700 },
      req: { method: "GET" },
      res,
    }),
    "docs",
    new URLSearchParams(),
  );
  await settle();
  expect(res.chunks.length).toBe(1);
  expect(res.timeoutMs).toBe(700);
  res.emit("timeout");
  await sent;
  expect(res.chunks.length).toBe(1);
  expect(res.writableFinished).toBe(false);
  expect(close.mock.calls.length).toBe(1);
});

test("the page of keys says that a node has none", async () => {
  expect(await page("/keys/")).toContain("This node has no access keys.");
});

test.each([
  ["/join/", "/join/"],
  ["/drain/", "/"],
])("a form for %s that fails leads back to %s", async (path, back) => {
  const answer = await fetch(node.url + path, { method: "POST", body: "{", headers: { accept: "text/html" } });
  expect(await answer.text()).toContain(`BAD_REQUEST</p>\n<p><a href="${back}">Back`);
});

test("serves each module that the scripts import, and no other part of the program", async () => {
  const names = new Set(["uploads.js", "files.js", "rollback.js", "details.js"]);
  for (const name of names) {
    const answer = await fetch(`${node.url}/assets/${name}`);
    expect([name, answer.status]).toEqual([name, 200]);
    for (const [, path = ""] of (await answer.text()).matchAll(/^import [^;]* from "(.+)"/gm)) names.add(path);
  }
  expect(names).toContain("./lib-_md.js");
  expect((await fetch(`${node.url}/assets/lib-cask-on-node.js`)).status).toBe(404);
});
