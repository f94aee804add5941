import { Cask } from "../../src/client/cask.ts";
import { NodeRequests } from "../../src/client/node-requests.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { streamOf } from "../support/fakes/stub.ts";

/** Time passes only while somebody sleeps. */
class SleepingClock extends ManualClock {
  readonly sleptMs: number[] = [];

  override async sleep(ms: number): Promise<void> {
    this.sleptMs.push(ms);
    await this.advance(ms);
  }
}

let clock: SleepingClock;
let asked: string[];
/** What nodes respond, by the host in their URL. */
let answers: Record<string, () => Response>;
const sent = jest.spyOn(globalThis, "fetch");
beforeEach(() => {
  clock = new SleepingClock();
  asked = [];
  answers = { a: () => new Response("from a"), b: () => new Response("from b") };
  sent.mockImplementation(async (url) => {
    const { host } = new URL(String(url));
    asked.push(host);
    return (answers[host] as () => Response)();
  });
});
afterAll(() => sent.mockRestore());

const lastHeaders = () => sent.mock.lastCall?.[1]?.headers as Headers;
const nodes = () => new NodeRequests({ nodes: ["http://a", "http://b/"], clock });
const failed = (status: number, code?: string) => () =>
  new Response(code === undefined ? "<html>" : JSON.stringify({ error: { code, message: "why" } }), { status });
const unreachable = () => {
  throw new TypeError("fetch failed", { cause: new Error("ECONNREFUSED") });
};

test.each<[string, () => Response, string]>([
  ["a request that the node refuses", failed(400, "BAD_KEY"), "BAD_KEY"],
  ["a status of 400 without a known code", failed(400, "WHATEVER"), "BAD_REQUEST"],
  ["a 404 of another program", failed(404), "BAD_REQUEST"],
])("%s is not repeated", async (_what, answer, code) => {
  answers = { a: answer, b: answer };
  await expect(nodes().send("/x")).rejects.toMatchObject({ code });
  expect(asked).toEqual(["a"]);
  expect(clock.sleptMs).toEqual([]);
});

test.each([
  ["an error that passes", failed(503, "DONT_KNOW")],
  ["a status of 500 without a known code", failed(500)],
  ["a proxy with too many requests", failed(429)],
  ["no answer", unreachable],
])("after %s all nodes are asked four times, with longer and longer pauses", async (_what, answer) => {
  answers = { a: answer, b: answer };
  await expect(nodes().send("/x")).rejects.toMatchObject({ retry: true });
  expect(asked.length).toBe(8);
  expect(clock.sleptMs).toEqual([500, 1_000, 2_000]);
});

test("the error for a certificate of an unknown authority names the setting that trusts it", async () => {
  const cause = Object.assign(new Error("unable to verify"), { code: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" });
  answers["a"] = () => {
    throw new TypeError("fetch failed", { cause });
  };
  await expect(nodes().send("/x", { isRepeatable: false })).rejects.toThrow(/unknown authority.*NODE_EXTRA_CA_CERTS/);
});

test("a request that must not be repeated is sent once", async () => {
  answers = { a: failed(503, "DONT_KNOW") };
  await expect(nodes().send("/x", { isRepeatable: false })).rejects.toMatchObject({ code: "DONT_KNOW" });
  expect(asked).toEqual(["a"]);
});

test("a node that did not respond is asked last for 30 seconds", async () => {
  answers["a"] = unreachable as () => Response;
  const requests = nodes();
  const text = async () => (await requests.send("/x", { first: ["http://a", "http://c"] }))?.text();
  expect(await text()).toBe("from b");
  expect(await text()).toBe("from b");
  expect(asked).toEqual(["a", "b", "b"]);
  expect(requests.node).toBe("http://b");
  answers["a"] = () => new Response("from a");
  await clock.advance(29_999);
  expect(await text()).toBe("from b");
  await clock.advance(1);
  expect(await text()).toBe("from a");
});

test("what does not exist is null, unless every node has it", async () => {
  for (const code of ["NOT_FOUND", "DELETED"]) {
    answers["a"] = () => new Response(null, { status: 404, headers: { "x-cask-error": code } });
    expect(await nodes().send("/x", { method: "HEAD" })).toBeNull();
    await expect(nodes().json("/status/")).rejects.toThrow("http://a has no /status/: is it a node of cask?");
  }
});

test("an abort ends a request between two attempts", async () => {
  const controller = new AbortController();
  answers["a"] = () => {
    controller.abort(new Error("enough"));
    return failed(503, "DONT_KNOW")();
  };
  await expect(nodes().send("/x", { signal: controller.signal })).rejects.toThrow("enough");
  expect(asked).toEqual(["a"]);
});

test("sends the token and the headers of the application", async () => {
  const requests = new NodeRequests({ nodes: "http://a", token: "secret", headers: { "x-own": "1" }, clock });
  await requests.send("/x", { headers: { "x-more": "2" } });
  const headers = Object.fromEntries(lastHeaders());
  expect(headers).toEqual({ authorization: "Bearer secret", "x-own": "1", "x-more": "2" });
  await expect(requests.send("/x", { headers: { "x-bad": "a\nb" } })).rejects.toMatchObject({ code: "BAD_REQUEST" });
});

describe("a download that breaks", () => {
  const BYTES = "0123456789";
  const SHA1 = "87acec17cd9dcd20a716cc2cf67417b71c8a7016";
  let broken = 0;
  let etag = () => '"1"';

  /** Responds with one more byte, and breaks, as often as `broken` says. */
  function answer(): Response {
    const { range } = Object.fromEntries(lastHeaders());
    const [, start = "0", end = ""] = /^bytes=(\d+)-(\d*)$/.exec(range ?? "") ?? [];
    const rest = BYTES.slice(Number(start), end === "" ? undefined : Number(end) + 1);
    const isBroken = broken-- > 0;
    async function* body() {
      if (broken < 10) yield Buffer.from(isBroken ? rest.slice(0, 1) : rest);
      if (isBroken) throw new Error("ECONNRESET");
    }
    const headers = { etag: etag(), "content-length": String(rest.length), "x-content-sha1": SHA1 };
    return new Response(ReadableStream.from(body()) as never, { status: range === undefined ? 200 : 206, headers });
  }
  const read = async (range?: { start: number; end?: number }) => {
    answers = { a: answer };
    const bucket = new Cask({ nodes: "http://a", clock }).bucket("docs");
    return (await bucket.get("a", range ? { range } : {}))?.text();
  };
  beforeEach(() => {
    broken = 0;
    etag = () => '"1"';
  });

  test("is continued where it broke, up to five times without progress", async () => {
    broken = 5;
    expect(await read()).toBe(BYTES);
    broken = 5;
    expect(await read({ start: 2, end: 8 })).toBe("2345678");
    expect(asked).toHaveLength(12);
    broken = 9;
    expect(await read()).toBe(BYTES);
    broken = 16;
    await expect(read()).rejects.toThrow("ECONNRESET");
  });

  test("ends when the application reads no further, also while the node sends nothing", async () => {
    const cancel = jest.fn();
    answers = { a: () => new Response(new ReadableStream({ cancel }), { headers: { "content-length": "9" } }) };
    const response = await new Cask({ nodes: "http://a", clock }).bucket("docs").get("a");
    await response?.body?.cancel();
    expect(cancel).toHaveBeenCalledTimes(1);
  });

  test("is not continued with another version of the file", async () => {
    broken = 1;
    let version = 0;
    etag = () => `"${++version}"`;
    await expect(read()).rejects.toThrow("the object has changed since");
  });

  test("needs no length of the file if it does not break", async () => {
    answers = { a: () => new Response(BYTES, { headers: { "x-content-sha1": SHA1 } }) };
    const get = async () => (await new Cask({ nodes: "http://a", clock }).bucket("docs").get("a"))?.text();
    expect(await get()).toBe(BYTES);
    answers = { a: () => new Response("decoded", { headers: { "x-content-sha1": SHA1, "content-encoding": "gzip" } }) };
    expect(await get()).toBe("decoded"); // `fetch` has changed the bytes
  });
});

test.each([
  ["refuses the page", ["no-cors"], true],
  ["is down", [], false],
  ["has only lost this connection", ["no-cors", "cors"], false],
])("names CORS in a browser only if that is the cause: the node %s", async (_name, modes: string[], isNamed) => {
  Object.assign(globalThis, { location: new URL("https://shop.example.org/") });
  sent.mockImplementation(async (_url, init) => (modes.includes(init?.mode ?? "") ? new Response() : unreachable()));
  const message = await nodes()
    .send("/files/docs/a")
    .catch((error: Error) => error.message);
  Reflect.deleteProperty(globalThis, "location");
  expect(/CORS.*add shop.example.org to CASK_ALLOWED_HOSTS/.test(String(message))).toBe(isNamed);
});

const client = () => new Cask({ nodes: "http://a", clock });

test.each([
  ["text", {}, 4],
  ["text", { ifAbsent: true }, 1],
  ["text", { ifMatch: "a" }, 1],
  ["a stream", {}, 1],
])("an upload of %s with %j is tried %i times", async (what, options, count) => {
  answers["a"] = failed(503, "OVERLOADED");
  await expect(
    client()
      .bucket("docs")
      .put("a", what === "text" ? what : streamOf(), options),
  ).rejects.toMatchObject({ code: "OVERLOADED" });
  expect([asked.length, lastHeaders().get("content-length"), clock.pendingTimers]).toEqual([
    count,
    what === "text" ? "4" : null,
    0,
  ]);
});

test("a list and a question about a blob can be aborted, also in a pause", async () => {
  const controller = new AbortController();
  const sleep = jest.spyOn(clock, "sleep");
  const { signal } = controller;
  answers["a"] = failed(503);
  sleep.mockImplementation(async () => controller.abort(new Error("enough")));
  await expect(client().bucket("docs").list({ signal }).next()).rejects.toThrow("enough");
  await expect(client().has("key", { signal })).rejects.toThrow("enough");
  expect(sleep.mock.calls).toEqual([[500, signal]]);
  expect(sent.mock.lastCall?.[1]?.method).toBe("HEAD");
});

test("a response leaves no time limit for its body, and a range starts at 0 or later", async () => {
  await client().fetch("key", { range: { start: 0 } });
  expect(lastHeaders().get("range")).toBe("bytes=0-");
  expect(clock.pendingTimers).toBe(0);
  await expect(client().fetch("key", { range: { start: -1 } })).rejects.toMatchObject({ code: "BAD_RANGE" });
});
