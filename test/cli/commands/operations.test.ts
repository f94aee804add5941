import { drain, removeNode, showStatus, waitForRecovery } from "../../../src/cli/commands/operations.ts";
import type { Lines } from "../../../src/cli/commands/output.ts";
import { type Terminal, table } from "../../../src/cli/commands/terminal.ts";
import type { Cask } from "../../../src/client/cask-on-node.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { stub } from "../../support/fakes/stub.ts";

/** What a command prints, and the requests that it sends. `answers`: those of the node, in this order. */
function setUp(answers: unknown[]) {
  const printed: string[] = [];
  const notes: string[] = [];
  const sent: string[] = [];
  const json = async (path: string, request?: { body: () => Blob; isRepeatable: boolean }) => {
    sent.push(request ? `${path} ${await request.body().text()} ${request.isRepeatable}` : path);
    const answer = answers.shift();
    if (answer instanceof Error) throw answer;
    return answer;
  };
  const terminal = {
    result: async (_json: object, text: Lines) => void printed.push([text].flat().join("\n")),
    note: (text: string) => void notes.push(text),
  };
  return {
    cask: { requests: { json } } as unknown as Cask,
    terminal: terminal as unknown as Terminal,
    printed,
    notes,
    sent,
  };
}

test("aligns columns", () => {
  expect(
    table([
      ["A", "LONG", ""],
      ["bb", "c", ""],
      ["d", "e", "f"],
    ]),
  ).toEqual(["A   LONG", "bb  c", "d   e     f"]);
  expect(table([])).toEqual([]);
});

test.each([
  ["good", true, "ok: all is well"],
  ["warn", true, "note: all is well"],
  ["bad", false, "PROBLEM: node1, node2: all is well"],
])("shows the nodes in order, and whether something must be done (%s)", async (level, isFine, line) => {
  const nodeOf = (uuid: string, more: object) => ({
    uuid,
    zone: null,
    free_bytes: null,
    version: "0.2.0+f8d1bea",
    base_url: `http://${uuid}`,
    ...more,
  });
  const nodes = level === "bad" ? ["node1", "node2"] : [];
  const { cask, terminal, printed, sent } = setUp([
    {
      node: nodeOf("node1", { free_bytes: 2_048 }),
      members: [nodeOf("node2", { state: "dead", zone: "x" }), nodeOf("node0", { state: "suspect" })],
      notices: [{ level, text: "all is well", nodes }],
    },
  ]);
  expect(await showStatus(cask, terminal)).toBe(isFine);
  expect(sent).toEqual(["/status/?notices"]);
  expect(printed[0]?.split("\n")).toEqual([
    "NODE   STATE    ZONE  FREE   VERSION        ADDRESS",
    "node0  suspect  -     -      0.2.0+f8d1bea  http://node0",
    "node1  alive    -     2 KiB  0.2.0+f8d1bea  http://node1",
    "node2  dead     x     -      0.2.0+f8d1bea  http://node2",
    "",
    line,
  ]);
});

describe("drain", () => {
  const sleep = jest.spyOn(SystemClock.prototype, "sleep").mockResolvedValue();
  afterAll(() => sleep.mockRestore());
  const draining = { state: "draining", keys: 3, vouched: 0, text: "draining" };
  const statusOf = (progress: object) => ({ repair: { drain: { ...draining, ...progress } } });

  test("returns at once, or waits until all replicas are elsewhere", async () => {
    const started = setUp([draining]);
    await drain(started.cask, started.terminal, {});
    expect(started.printed).toEqual(["draining"]);
    expect(started.sent).toEqual(["/drain/ {} false"]);
    const done = { state: "done", vouched: 3, text: "can be shut down" };
    const waited = setUp([draining, statusOf({ vouched: 1 }), statusOf(done), done]);
    await drain(waited.cask, waited.terminal, { wait: true });
    expect(waited.printed).toEqual(["can be shut down"]);
    expect(waited.notes).toEqual(["draining"]);
  });

  test("says every ten seconds what it waits for, if that has changed", async () => {
    const polls = ["a", "a", "b", "c"].flatMap((text) => Array.from({ length: 10 }, () => statusOf({ text })));
    const done = { state: "done", text: "can be shut down" };
    const { cask, terminal, notes } = setUp([{ ...draining, text: "0 of 3" }, ...polls, statusOf(done), done]);
    await drain(cask, terminal, { wait: true });
    expect(notes).toEqual(["0 of 3", "a", "b", "c"]);
  });

  test("does not trust an earlier drain until the other nodes have looked at their storage", async () => {
    const done = { state: "done", text: "can be shut down" };
    const doubt = { state: "draining", text: "b checks its storage" };
    const { cask, terminal, printed, notes, sent } = setUp([done, doubt, statusOf(done), done]);
    await drain(cask, terminal, { wait: true });
    expect(notes).toEqual([doubt.text]);
    expect(printed).toEqual([done.text]);
    expect(sent.at(-1)).toMatch(/^\/drain\/ \{"waited_ms":"\d+"\}/);
  });

  test("fails if somebody else cancels it, and can be canceled", async () => {
    const { cask, terminal } = setUp([draining, statusOf({ state: "no" })]);
    await expect(drain(cask, terminal, { wait: true })).rejects.toThrow("the drain was canceled");
    const canceled = setUp([{ state: "no", text: "not draining" }]);
    await drain(canceled.cask, canceled.terminal, { wait: true, cancel: true });
    expect(canceled.printed).toEqual(["not draining"]);
    expect(canceled.sent).toEqual(['/drain/ {"cancel":"true"} false']);
  });
});

test("says which nodes did not learn that a node was removed", async () => {
  const { cask, terminal, printed } = setUp([
    { uuid: "node2", told: ["a", "b"], not_told: [{ base_url: "http://c" }] },
  ]);
  await removeNode(cask, terminal, "nod");
  expect(printed).toEqual(["removed node2 on 2 nodes; http://c did not respond: it learns of the removal later"]);
});

test("a drain is watched once a second, and reported every tenth time", async () => {
  const sleep = jest.spyOn(SystemClock.prototype, "sleep").mockResolvedValue();
  const [first, ...later] = Array.from({ length: 22 }, (_, i) => ({
    state: i < 21 ? "draining" : "done",
    text: `${i}`,
  }));
  const { cask, terminal, notes } = setUp([first, ...later.map((drain) => ({ repair: { drain } })), later.at(-1)]);
  await drain(cask, terminal, { wait: true });
  expect(notes).toEqual(["0", "10", "20"]);
  expect(sleep.mock.calls).toEqual(Array(21).fill([1_000]));
  sleep.mockRestore();
});

test("beside a node that returns after 10 s, the wait ends after 10 s", async () => {
  let nowMs = 0;
  const now = jest.spyOn(SystemClock.prototype, "nowMs").mockImplementation(() => nowMs);
  const sleep = jest.spyOn(SystemClock.prototype, "sleep").mockImplementation(async (ms) => {
    nowMs += ms;
  });
  const { cask, terminal, sent } = setUp([
    ...Array(10).fill({ recovering: ["a waits for b"], members: [{ state: "dead" }] }),
    ...Array(99).fill({ recovering: [], members: [{ state: "alive" }] }),
  ]);
  const isDone = await waitForRecovery(cask, terminal, "10m");
  for (const spy of [now, sleep]) spy.mockRestore();
  expect(isDone).toBe(true);
  expect(nowMs).toEqual(10_000);
  expect(sent.at(-1)).toBe(`/status/?notices&waited_ms=${nowMs}`);
});

test.each([
  ["healthy", "all nodes run, and have their replicas"],
  ["objects_lost", "all nodes run, but some blobs may lack replicas\nThe cause."],
  ["few_writers", "all nodes run, but some blobs may lack replicas\nThe cause."],
])("with the notice %s, the wait succeeds and prints %j", async (code, expected) => {
  const { cask, terminal, printed } = setUp([
    { recovering: [], scrubs: [], members: [], notices: [{ code, text: "The cause." }] },
  ]);
  expect(await waitForRecovery(cask, terminal, "10m")).toBe(true);
  expect(printed).toEqual([expected]);
});

test.each([
  [["a"], []],
  [["a", "b"], ["This cluster can't spare the machine at a or b. Without it, uploads fail."]],
])("the wait warns of indispensable machines only in a cluster of several (%j)", async (urls, warnings) => {
  const machines = urls.map((url) => ({ urls: [url], may_stop: false, effect: "uploads fail" }));
  const { cask, terminal, printed } = setUp([{ recovering: [], machines, scrubs: [] }]);
  expect(await waitForRecovery(cask, terminal, "10m")).toBe(true);
  expect(printed[0]?.split("\n")).toEqual(["all nodes run, and have their replicas", ...warnings]);
});

test("a wait that times out says that repair goes on", async () => {
  const { cask, terminal, printed, notes } = setUp([{ recovering: ["a rebuilds its drive"] }]);
  expect(await waitForRecovery(cask, terminal, "0s")).toBe(false);
  expect(printed).toEqual(["stop no node: a rebuilds its drive"]);
  expect(notes).toEqual(['gave up waiting after 0s. Wait again if repair is under way: "cask status" shows it']);
});

test("a command fails if its result can't be written", async () => {
  const node = { uuid: "a", free_bytes: null, version: "", base_url: "" };
  const json = async () => ({
    node,
    members: [],
    notices: [{ level: "warn", text: "slow", nodes: ["a"] }],
    nodes: 1,
    told: [],
    not_told: [],
    text: "draining",
  });
  const cask = stub<Cask>({ requests: { json } });
  const terminal = stub<Terminal>({
    result: (_json: object, text: Lines) => Promise.reject(new Error([text].flat().join("\n"))),
  });
  await expect(showStatus(cask, terminal)).rejects.toThrow("note: a: slow");
  await expect(drain(cask, terminal, {})).rejects.toThrow("draining");
  await expect(removeNode(cask, terminal, "b")).rejects.toThrow("on 0 nodes");
});

test("a wait that succeeds names the nodes with unreadable replicas", async () => {
  const notices = [{ code: "replicas_unreadable", text: "Unreadable.", nodes: ["b"] }];
  const { cask, terminal, printed } = setUp([{ recovering: [], notices }]);
  expect(await waitForRecovery(cask, terminal, "10m")).toBe(true);
  expect(printed[0]?.split("\n")[1]).toContain("b: Unreadable.");
});

test("a wait refuses a node that is too old to look at its storage", async () => {
  const { cask, terminal } = setUp([{ recovering: [], node: { base_url: "http://a", version: "0.9.0+a26cc5a" } }]);
  await expect(waitForRecovery(cask, terminal, "10m")).rejects.toThrow("http://a runs cask 0.9.0");
});

test("the status says for each node when its last complete scrub began, and when the next is due", async () => {
  const scrubs = [
    { uuid: "a", last_pass_age_seconds: 7_200, due_seconds: 79_200 },
    { uuid: "b", last_pass_age_seconds: null, due_seconds: -600 },
  ];
  const node = { uuid: "a", free_bytes: null, version: "", base_url: "" };
  const { cask, terminal, printed } = setUp([{ node, members: [], notices: [], scrubs }]);
  await showStatus(cask, terminal);
  expect(printed[0]?.split("\n").slice(-2)).toEqual([
    "scrub of a: last complete pass began: 2 h ago; next: in 22 h",
    "scrub of b: last complete pass began: unknown; next: due for 10 min",
  ]);
});
