import type { KeyRange } from "../../../src/core/key-range.ts";
import { VOUCH_MIN_BYTES_PER_MS, VOUCH_TIMEOUT_MS } from "../../../src/core/limits.ts";
import type { HttpPeer } from "../../../src/dht/peer/http-peer.ts";
import type { VouchRequest } from "../../../src/dht/peer/peer.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { isPending } from "../../support/fakes/stub.ts";
import { answer, error, KEY, OtherNode, source, until } from "../../support/processes/other-node.ts";
import { collect } from "../../support/storage/store-blob.ts";

const other = new OtherNode();
const ALL: KeyRange = { from: KEY, to: undefined };
const VOUCH: VouchRequest = { nonce: "n", ring: "r", replication: 2, maxReplication: 3, keys: [KEY] };
const MESSAGE = { path: "/local/greeting/", parseRequest: (json: object) => json, parseAnswer: Object.keys };

/** The method, where its request goes, what it sends, what the node answers, and the result. */
test.each<[string, (peer: HttpPeer) => Promise<unknown>, string, object, object, unknown]>([
  [
    "digests",
    (peer) => peer.digests([ALL]),
    "digests",
    { ranges: [[KEY, null]] },
    { digests: [[2, "s"]] },
    [{ count: 2, sum: "s" }],
  ],
  [
    "keysIn",
    (peer) => peer.keysIn(ALL),
    "keys",
    { range: [KEY, null] },
    { keys: [KEY], more: false },
    { keys: [KEY], more: false },
  ],
  ["a message", (peer) => peer.member.ask(MESSAGE, { from: "a" }), "greeting", { from: "a" }, { hello: 1 }, ["hello"]],
  ["fetchTable", (peer) => peer.fetchTable(), "placement", {}, { table: { id: 1 } }, { id: 1 }],
])("%s asks the node, and returns its answer", async (_name, call, path, body, json, result) => {
  const bodies: string[] = [];
  other.handler = async (req, res) => {
    bodies.push((await collect(req)).toString());
    answer(res, 200, {}, JSON.stringify(json));
  };
  expect(await call(other.peer())).toEqual(result);
  expect(other.requests[0]?.method).toBe("POST");
  expect(other.requests[0]?.url).toBe(`/local/${path}/`);
  expect(bodies.map((text) => JSON.parse(text))).toEqual([body]);
});

test("a node that vouches has time to read its replicas", async () => {
  const clock = new ManualClock();
  other.handler = () => undefined;
  const ended = jest.fn();
  const sizeBytes = 5_000 * VOUCH_MIN_BYTES_PER_MS;
  const vouched = other.peer(clock).vouch(VOUCH, sizeBytes).catch(ended);
  await until(() => other.requests.length > 0);
  await clock.advance(VOUCH_TIMEOUT_MS + 4_999);
  expect(ended).not.toHaveBeenCalled();
  await clock.advance(1);
  await vouched;
  expect(ended).toHaveBeenCalledWith(expect.objectContaining({ code: "PEER_SLOW" }));
});

test.each<[string, (peer: HttpPeer, signal: AbortSignal) => Promise<unknown>]>([
  ["put", (peer, signal) => peer.put(KEY, source, signal)],
  ["put from memory", (peer, signal) => peer.put(KEY, sourceOfBytes(Buffer.of(1)), signal)],
  ["get", (peer, signal) => peer.get(KEY, undefined, signal)],
  ["a message", (peer, signal) => peer.member.ask(MESSAGE, {}, signal)],
])("%s rejects with the reason of its signal", async (_name, call) => {
  other.handler = (_req, res) => answer(res, 200, {}, "{}");
  await expect(call(other.peer(), AbortSignal.abort(new Error("enough")))).rejects.toThrow("enough");
});

test("an answer counts only from the intended node, and until the peer is closed", async () => {
  const peer = other.peer();
  other.handler = (_req, res) => answer(res, 200, { "x-cask-node": "somebody" }, "{}");
  await expect(peer.fetchTable()).rejects.toMatchObject({ code: "WRONG_NODE" });
  other.handler = (_req, res) => error(res, 412, "PRECONDITION_FAILED");
  await expect(peer.member.ask(MESSAGE, {})).rejects.toMatchObject({ code: "PRECONDITION_FAILED" });
  await peer.close();
  for (let i = 0; i < 3; i++) {
    expect(peer.unreachableBecause).toBeNull();
    await expect(peer.fetchTable()).rejects.toMatchObject({
      code: "PEER_FAILED",
      cause: { code: "UND_ERR_DESTROYED" },
    });
  }
  expect(peer.unreachableBecause).toContain("destroyed");
});

test("a replica that the node had already is reported as known", async () => {
  other.handler = (_req, res) => answer(res, 200, { "x-cask-store": "s", "x-cask-outcome": "known" }, "{}");
  expect(await other.peer().put(KEY, source)).toEqual({ store: "s", outcome: "known" });
});

test("blobs of 16 KiB share a request, which gets more time for their bytes", async () => {
  const clock = new ManualClock();
  const peer = other.peer(clock);
  other.handler = () => undefined;
  const puts = Array.from({ length: 4 }, () => peer.put(KEY, sourceOfBytes(Buffer.alloc(16_384))));
  const batch = Promise.all(puts);
  await until(() => other.requests.length > 0);
  await clock.advance(3_003);
  expect(await isPending(batch)).toBe(true);
  await clock.advance(1);
  await expect(batch).rejects.toMatchObject({ code: "PEER_SLOW" });
});
