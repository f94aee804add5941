import { continuedBody } from "../../src/blobs/continued-body.ts";
import { Get } from "../../src/blobs/get.ts";
import { judge, type LookupAnswer } from "../../src/blobs/search.ts";
import { UnknownMembers } from "../../src/blobs/unknown-members.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import type { BlobBody } from "../../src/peer/peer.ts";
import { listOf, Steps, systemError } from "../conformance/steps.ts";
import { ManualClock, settle } from "../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../support/fakes/stub.ts";
import { viewOf } from "../support/fakes/views.ts";

const BYTES = Buffer.from("abcd");
const KEY = keyOfBytes(BYTES);

describe.each([0, 800])("a client that leaves after %i ms", (ms) => {
  test.each<[string, (get: Get, signal: AbortSignal) => Promise<unknown>]>([
    ["a blob", (get, signal) => get.open(KEY, signal)],
    ["a range of a small blob", (get, signal) => get.openRange(KEY, 4, { start: 0, end: 1 }, signal)],
    ["a range of a large blob", (get, signal) => get.openRange(KEY, 1e9, { start: 0, end: 1 }, signal)],
    ["a size", (get, signal) => get.size(KEY, signal)],
  ])("ends all requests for %s", async (_name, read) => {
    const [clock, client] = [new ManualClock(), new AbortController()];
    const hang = (...args: unknown[]) => clock.sleep(1e6, args.at(-1) as AbortSignal);
    const absent = (_keys: unknown, signal: AbortSignal) => clock.sleep(1, signal).then(() => [{ state: "absent" }]);
    const view = viewOf({
      peers: [stub({ uuid: "a", get: hang, has: absent }), stub({ uuid: "b", get: hang, has: hang })],
    });
    const get = new Get(stub({ view: () => view, cache: new Map(), mayBeHere: () => false, clock, log: spyLog() }));
    const reading = read(get, client.signal).catch(String);
    await clock.advance(ms);
    client.abort("left");
    await settle();
    expect(clock.pendingTimers).toBe(0);
    expect(await reading).toBe("left");
  });
});

test("a download that is continued closes each sender, and blames none for the hash", async () => {
  const steps = new Steps();
  async function* broken(...chunks: Buffer[]) {
    yield* chunks;
    throw systemError("EIO");
  }
  const sender = (...chunks: Buffer[]) =>
    stub<BlobBody>({ chunks: broken(...chunks), ...steps.instant("close", "hashed") });
  const open = () => continuedBody(sender(BYTES), 3, (from) => stub(steps.take("rest", [from], sender())));
  const [body, closed] = [open(), open()];
  expect([await steps.of(() => listOf(body.chunks)), steps.args["rest"]]).toEqual(["close rest close !EIO", [7]]);
  expect(await steps.of(() => body.hashed("corrupt"))).toBe("");
  expect(await steps.of(async () => closed.close())).toBe("close");
  expect(await steps.of(() => listOf(closed.chunks))).toBe("close !EIO");
});

test("holders are tried in the order: this node, healthy, suspect, dead", () => {
  const view = viewOf({ peers: [..."dcba"].map((uuid) => stub({ uuid })), self: "a", suspect: ["c"], dead: ["d"] });
  const findings = view.nodes.map((node) => stub<LookupAnswer>({ node, holding: { state: "present" } }));
  expect(judge(findings, view)).toEqual({ found: true, holders: findings.toReversed() });
});

test("a node with other members is asked once for all searches, and again if it failed", async () => {
  const steps = new Steps().answer("meet", systemError("EIO"), null);
  const view = viewOf({ peers: [stub({ uuid: "a" })] });
  const unknown = new UnknownMembers(stub({ view: () => view, ...steps.slow({ meet: null }) }));
  const learn = () => unknown.learn([{ node: view.ownNode, holding: { state: "absent", members: "other" } }], view);
  for (const expected of ["meet", "meet", ""])
    expect(await steps.of(() => Promise.all([learn(), learn()]))).toBe(expected);
});
