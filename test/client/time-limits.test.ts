import { NodeRequests } from "../../src/client/node-requests.ts";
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
