import { Cask } from "../../src/client/cask-on-node.ts";
import { NodeRequests } from "../../src/client/node-requests.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { Ring } from "../../src/dht/placement/ring.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";

afterEach(() => jest.restoreAllMocks());

test.each([
  ["a response", false, "30000: no response within 30 s"],
  ["an upload, without the time of its source", true, "520000: no response within 120 s"],
])("a node has a limited time for %s", async (_what, hasBody, expected) => {
  const clock = new ManualClock();
  jest.spyOn(globalThis, "fetch").mockImplementation(async (_url, request) => {
    for await (const _chunk of (request?.body ?? []) as AsyncIterable<Uint8Array>);
    await clock.sleep(1e9, request?.signal as AbortSignal);
    return new Response();
  });
  async function* body() {
    for (let i = 0; i < 2; i++) yield await clock.sleep(200_000).then(() => Buffer.of(1));
  }
  const sent = new NodeRequests({ nodes: "http://127.0.0.1:1", clock }).send("/", {
    isRepeatable: false,
    ...(hasBody && { body }),
  });
  const failure = sent.catch(({ cause }) => `${clock.nowMs()}: ${cause.message}`);
  await clock.advance(1e6);
  expect(await failure).toBe(expected);
});

test("blobs are asked of their live owners, which are learnt again after 30 seconds", async () => {
  const clock = new ManualClock();
  const all = ["alive", "alive", "suspect", "dead"].map((state, i) => ({
    state,
    uuid: `n${i}`,
    base_url: `http://n${i}`,
    points: 16,
  }));
  const sent = jest
    .spyOn(globalThis, "fetch")
    .mockImplementation(async (url) =>
      String(url).endsWith("/status/") ? Response.json({ node: all[0], members: all.slice(1) }) : new Response(),
    );
  const cask = new Cask({ nodes: all.map(({ base_url }) => base_url), clock });
  const ring = new Ring(all.slice(0, 3));
  for (let i = 0; i < 12; i++) {
    const key = keyOfBytes(Buffer.of(i));
    await cask.fetch(key);
    expect(sent.mock.lastCall?.[0]).toBe(`http://${ring.order(key)[0]}/file/${key}`);
    expect(sent).toHaveBeenCalledTimes(i + (clock.nowMs() > 30_000 ? 3 : 2));
    await clock.advance(5_000);
  }
});

test.each([
  [["no-cors"], true],
  [["no-cors", "cors"], false],
  [[], false],
])("a page whose node responds to %j gets advice on CORS: %s", async (modes: string[], isAdvised) => {
  jest
    .spyOn(globalThis, "fetch")
    .mockImplementation(async (_url, request) =>
      modes.includes(request?.mode ?? "") ? new Response() : Promise.reject(new Error("failed")),
    );
  Reflect.set(globalThis, "location", new URL("http://app.example"));
  const error = await new NodeRequests({ nodes: "http://n0" }).send("/", { isRepeatable: false }).catch(String);
  Reflect.deleteProperty(globalThis, "location");
  expect(String(error).includes("add app.example to CASK_ALLOWED_HOSTS")).toBe(isAdvised);
});

test("the two first owners of a blob are asked before the others, and a single node is not asked for members", async () => {
  const all = Array.from({ length: 4 }, (_, i) => ({
    state: "alive",
    uuid: `n${i}`,
    base_url: `http://n${i}`,
    points: 16,
  }));
  const json = jest.spyOn(NodeRequests.prototype, "json").mockResolvedValue({ node: all[0], members: all.slice(1) });
  const send = jest.spyOn(NodeRequests.prototype, "send").mockResolvedValue(null);
  const key = keyOfBytes(Buffer.of(1));
  await new Cask("http://n0").fetch(key);
  expect(json).not.toHaveBeenCalled();
  await new Cask({ nodes: ["http://n0", "http://n1"] }).fetch(key);
  expect(send.mock.lastCall?.[1]?.first).toEqual(
    new Ring(all)
      .order(key)
      .slice(0, 2)
      .map((uuid) => `http://${uuid}`),
  );
});
