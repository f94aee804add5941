import { once } from "node:events";
import { CHECK_CLIENT_EVERY_MS } from "../../../../src/api/http/transfer/listing-signal.ts";
import { Terminal } from "../../../../src/cli/commands/terminal.ts";
import { Cask } from "../../../../src/client/cask-on-node.ts";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { Pacer } from "../../../../src/core/async/steps.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { ScanBudget } from "../../../../src/model/metadata/store/scan-budget.ts";
import { SKIP_COUNT } from "../../../../src/model/metadata/store/versions/key-rows.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { listOf } from "../../../conformance/steps.ts";
import { until } from "../../../support/processes/processes.ts";

const LAST_SKIPPED = `a/${1_000 + SKIP_COUNT - 1}`;

let node: StartedNode;
let docs: ReturnType<Cask["bucket"]>;
let at: Date;

beforeAll(async () => {
  node = await startNode({ buckets: ["docs"] });
  docs = new Cask(node.url).bucket("docs");
  const names = Array.from({ length: SKIP_COUNT + 1 }, (_, i) => `a/${1_000 + i}`);
  for (const text of ["first", "second"]) await Promise.all(names.map((name) => docs.put(name, text)));
  await docs.put("a/deleted", "text");
  at = new Date((await docs.versions({ prefix: "a/deleted" }).next()).value.since);
  await until("that moment is over", async () => Date.now() > at.getTime());
  await docs.delete("a/deleted");
  await docs.put("a/0 added", "text");
});
beforeEach(() => jest.spyOn(ScanBudget.prototype, "isSpent", "get").mockReturnValue(true));
afterEach(() => jest.restoreAllMocks());
afterAll(() => node.stop());

async function page(query: string, after: string | null = "") {
  const response = await fetch(`${node.url}/files/docs/?${query}&after=${encodeURIComponent(String(after))}`);
  return (await response.json()) as { replaced: unknown[]; next: string | null };
}

test("a rollback follows short pages, and reports its progress", async () => {
  const onSearched = jest.fn();
  const { steps } = await docs.planRollback(at, { onSearched });
  expect(steps.map(({ name }) => name)).toEqual(["a/0 added", "a/deleted"]);
  expect(onSearched).toHaveBeenCalledWith(LAST_SKIPPED);
});

test("the CLI reports the progress of a search every two seconds", () => {
  const terminal = new Terminal({});
  const note = jest.spyOn(terminal, "note").mockImplementation();
  let nowMs = 0;
  const onSearched = terminal.searchProgress("changes", { nowMs: () => nowMs });
  for (const name of "abc") {
    nowMs += 1_000;
    onSearched(name);
  }
  expect(note.mock.calls).toEqual([["looking for changes: checked up to b"]]);
});

test("a point-in-time listing continues after an empty page", async () => {
  expect(await page(`as_of=${at.toISOString()}`)).toMatchObject({ files: [], next: "a/0 added" });
  expect(await listOf(docs.list({ at }))).toHaveLength(SKIP_COUNT + 2);
});

test("a listing with a delimiter reveals no key inside a common prefix", async () => {
  expect(await page(`as_of=${at.toISOString()}&delimiter=/`)).toMatchObject({ folders: ["a/"], next: null });
});

test("deleted and replaced objects share the end of a short page", async () => {
  const first = await page("deleted");
  expect(first).toMatchObject({ files: [], next: LAST_SKIPPED });
  expect(first.replaced).toHaveLength(SKIP_COUNT);
  expect(await page("deleted", first.next)).toMatchObject({
    files: [{ name: "a/deleted" }],
    replaced: [{}],
    next: null,
  });
});

test("the console does not take an empty page for the end", async () => {
  const text = await (await fetch(`${node.url}/files/docs/?deleted`, { headers: { accept: "text/html" } })).text();
  expect(text).toContain("Nothing was found so far");
  expect(text).toContain("Next page");
});

test.each(["versions", "deleted", "as_of=2020-01-01T00:00Z&changes", ""])(
  "?%s stops when its client leaves",
  async (query) => {
    const client = new AbortController();
    const stopped = Promise.withResolvers<unknown>();
    const { timer } = SystemClock.prototype;
    jest
      .spyOn(SystemClock.prototype, "timer")
      .mockImplementation((ms, then) => timer(ms === CHECK_CLIENT_EVERY_MS ? 5 : ms, then));
    const { pause } = Pacer.prototype;
    // Each step ends at once, and its pause lasts until the listing is cancelled.
    jest.spyOn(MetadataStore.prototype, "pacer").mockImplementation((signal) => {
      const pacer = new Pacer({ nowMs: () => 0 }, signal);
      if (!signal) return pacer;
      return Object.assign(pacer, {
        mustPause: () => true,
        pause: async () => {
          client.abort();
          await once(signal, "abort");
          stopped.resolve(signal.reason);
          return pause.call(pacer);
        },
      });
    });
    await expect(fetch(`${node.url}/files/docs/?${query}`, { signal: client.signal })).rejects.toThrow();
    expect(await stopped.promise).toMatchObject({ message: "the client closed the connection" });
  },
);
