import { randomBytes } from "node:crypto";
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import type { StartedNode } from "../../../src/server/node/start-node.ts";
import { SECRET, startNodes, untilFormed } from "../../support/processes/local-nodes.ts";
import { eventually } from "../../support/processes/processes.ts";

/** Real nodes that talk over HTTP and gossip, in this process. */
let nodes: StartedNode[];
let urls: string[];
beforeAll(async () => {
  nodes = await startNodes(3, { CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "2", CASK_ZONE: "here" });
  await untilFormed(nodes);
  urls = nodes.map(({ url }) => url);
});
afterAll(() => Promise.all(nodes.map((node) => node.stop())));

const operate = (url: string, path: string, fields: Record<string, string>, accept = "text/plain") =>
  fetch(url + path, { method: "POST", body: new URLSearchParams({ secret: SECRET, ...fields }), headers: { accept } });

interface Copies {
  readonly copies: ReadonlyArray<{ readonly uuid: string; readonly state: string; readonly owner: boolean }>;
}
const copiesOf = async (key: string) =>
  ((await (await fetch(`${urls[0]}/file/${key}/copies/`)).json()) as Copies).copies;

test.each([10, 300_000, 3_000_000])(
  "a blob of %i bytes has two replicas, and is the same from every node",
  async (size) => {
    const bytes = randomBytes(size);
    const key = keyOfBytes(bytes);
    const stored = await fetch(urls[0] as string, { method: "POST", body: bytes });
    expect(await stored.json()).toEqual({ key, success: true, copies: 2, wanted: 2 });
    for (const url of urls) {
      const read = await fetch(`${url}/file/${key}/`);
      expect(Buffer.from(await read.arrayBuffer()).equals(bytes)).toBe(true);
      const end = await fetch(`${url}/file/${key}/`, { headers: { range: "bytes=-5" } });
      expect(Buffer.from(await end.arrayBuffer()).equals(bytes.subarray(-5))).toBe(true);
    }
    const copies = await copiesOf(key);
    expect(copies.map(({ state }) => state).sort()).toEqual(["absent", "present", "present"]);
    expect(copies.filter(({ state }) => state === "present").every(({ owner }) => owner)).toBe(true);
  },
);

test("a client fetches a blob from a node that has a replica", async () => {
  const cask = new Cask({ nodes: urls });
  const sent = jest.spyOn(globalThis, "fetch");
  for (let i = 0; i < 10; i++) {
    const { key } = await cask.store(`blob ${i}`);
    sent.mockClear();
    expect(await (await cask.fetch(key))?.text()).toBe(`blob ${i}`);
    const asked = sent.mock.calls.map(([url]) => String(url)).filter((url) => url.includes("/file/"));
    const holders = (await copiesOf(key)).filter(({ state }) => state === "present").map(({ uuid }) => uuid);
    expect(asked).toHaveLength(1);
    expect(holders).toContain(`node${urls.findIndex((url) => asked[0]?.startsWith(url))}`);
  }
  sent.mockRestore();
});

test("a file that changes at one node changes at all", async () => {
  const [first, second, third] = urls.map((url) => new Cask(url).bucket("docs"));
  await first?.put("a", "1");
  expect(await (await second?.get("a"))?.text()).toBe("1");
  await third?.put("a", "22");
  expect(await (await first?.get("a"))?.text()).toBe("22");
  expect(await second?.delete("a")).toBe(true);
  expect(await third?.get("a")).toBeNull();
  expect(await first?.undelete("a")).toMatchObject({ size: 2 });
  for (const bucket of [first, second, third]) {
    const names: string[] = [];
    for await (const { name } of bucket?.list() ?? []) names.push(name);
    expect(names).toEqual(["a"]);
  }
});

test("the status and the metrics show the same notice", async () => {
  const status = (await (await fetch(`${urls[0]}/status/?notices`)).json()) as StatusOfAll;
  expect(status.notices).toContainEqual(expect.objectContaining({ code: "few_zones", level: "warn" }));
  expect(await (await fetch(`${urls[0]}/metrics`)).text()).toContain('cask_notice_severity{code="few_zones"} 1');
});

test("the status refuses a waiting time that is no number", async () => {
  expect((await fetch(`${urls[0]}/status/?notices&waited_ms=soon`)).status).toBe(400);
});

test("the page about the cluster shows the state, zone and figures of all nodes", async () => {
  let page = "";
  await eventually(async () => {
    page = await (await fetch(urls[0] as string, { headers: { accept: "text/html" } })).text();
    expect(page).toContain("3 of 3 nodes are alive. Each blob has 2 replicas.");
  });
  const rows = page.slice(page.indexOf('id="nodes"')).match(/<tr>\n<th scope="row">.*?<\/tr>/gs) ?? [];
  expect(rows).toHaveLength(3);
  expect(page).toContain("Zone here <small>nodes that respond: 3 of 3</small>");
  for (const [i, row] of rows.entries()) {
    expect(row).toContain(`>node${i}</a>`);
    expect(row).toContain('<span class="state good">alive</span></td>');
    expect(row).toMatch(/data-label="Replicas">\d+</);
  }
});

test("a second process with the UUID of a node learns who has it", async () => {
  const other = { uuid: "node0", base_url: "http://127.0.0.1:1", joined: false, start_nonce: "other", secret: SECRET };
  const [holder, third] = urls as [string, string];
  const meet = (url: string) => fetch(`${url}/heartbeat/`, { method: "POST", body: JSON.stringify(other) });
  const answer = await meet(holder);
  const error = { code: "UUID_IN_USE", message: expect.stringContaining(holder) };
  expect(answer.status).toBe(409);
  expect(await answer.json()).toEqual({ error, holder: expect.objectContaining({ uuid: "node0" }) });
  expect(await (await meet(third)).json()).toEqual({ error });
});

describe("an operator", () => {
  test("joins a node that is a member already", async () => {
    const [first, second] = urls as [string, string];
    expect(await (await operate(first, "/join/", { url: second })).text()).toBe(`joined ${second}\n`);
    expect(await (await operate(first, "/join/", { url: second }, "text/html")).text()).toContain("<title>Joined");
    expect((await operate(first, "/join/", { url: "none" })).status).toBe(400);
  });

  test("removes a node that has ended, on all others", async () => {
    const last = nodes.pop() as StartedNode;
    await last.stop();
    const [first, second] = urls as [string, string];
    const answer = await operate(first, "/forget/", { uuid: "node2" });
    expect(await answer.text()).toBe("removed node2 on 2 nodes\n");
    const { members } = (await (await fetch(`${second}/status/`)).json()) as { members: { uuid: string }[] };
    expect(members.map(({ uuid }) => uuid)).toEqual(["node0"]);
  });

  test("sees why an upload has too few replicas", async () => {
    await nodes.pop()?.stop();
    const answer = await fetch(urls[0] as string, { method: "POST", body: "alone" });
    expect(answer.status).toBe(503);
    expect(answer.headers.get("retry-after")).toEqual(expect.stringMatching(/^\d+$/));
    const error = { code: "TOO_FEW_COPIES", message: expect.any(String), failures: expect.any(Array) };
    expect(await answer.json()).toEqual({ key: expect.any(String), success: false, copies: 1, wanted: 2, error });
  });
});
