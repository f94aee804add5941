import type { KeyRange } from "../../src/core/key-range.ts";
import { VOUCH_LEAST_BYTES_PER_MS, VOUCH_TIMEOUT_MS } from "../../src/core/limits.ts";
import type { HttpPeer } from "../../src/peer/http-peer.ts";
import type { VouchRequest } from "../../src/peer/peer.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { answer, KEY, OtherNode, until } from "../support/processes/other-node.ts";
import { collect } from "../support/storage/store-blob.ts";

const other = new OtherNode();
const ALL: KeyRange = { from: KEY, to: undefined };
const VOUCH: VouchRequest = { nonce: "n", ring: "r", replication: 2, maxReplication: 3, keys: [KEY] };
const PLACE = { bucket: "docs", name: "a" };
const COMPARED = { after: PLACE, until: null, digest: "d" };
const QUERY = {
  member: "a",
  seen: {},
  lacksNames: true,
  kind: "file",
  ...{ bucket: "docs", prefix: "a", delimiter: "", from: "", limit: 1 },
} as const;
const CHANGE = { bucket: "docs", name: "a", expected: "absent", id: null, from: "a" };
const NAMES = { files: [], folders: [], next: null, last: "" };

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
  ["announceChanges", (peer) => peer.announceChanges("a"), "announce", { from: "a" }, {}, undefined],
  ["changeFile", (peer) => peer.changeFile(CHANGE), "change-file", CHANGE, { copies: 2 }, 2],
  ["askNames", (peer) => peer.askNames(QUERY), "names", QUERY, NAMES, NAMES],
  ["compareNames", (peer) => peer.compareNames(COMPARED), "compare-names", COMPARED, { versions: null }, null],
  ["fetchTable", (peer) => peer.fetchTable(), "placement", {}, { table: { id: 1 } }, { id: 1 }],
])("%s asks the node, and returns its answer", async (_name, call, path, body, json, result) => {
  const bodies: string[] = [];
  other.handler = async (req, res) => {
    bodies.push((await collect(req)).toString());
    answer(res, 200, {}, JSON.stringify(json));
  };
  expect(await call(other.peer())).toEqual(result);
  expect([other.requests[0]?.method, other.requests[0]?.url]).toEqual(["POST", `/local/${path}/`]);
  expect(bodies.map((text) => JSON.parse(text))).toEqual([body]);
});

test("a node that vouches has time to read its replicas", async () => {
  const clock = new ManualClock();
  other.handler = () => undefined;
  const ended = jest.fn();
  const sizeBytes = 5_000 * VOUCH_LEAST_BYTES_PER_MS;
  const vouched = other.peer(clock).vouch(VOUCH, sizeBytes).catch(ended);
  await until(() => other.requests.length > 0);
  await clock.advance(VOUCH_TIMEOUT_MS + 4_999);
  expect(ended).not.toHaveBeenCalled();
  await clock.advance(1);
  await vouched;
  expect(ended).toHaveBeenCalledWith(expect.objectContaining({ code: "PEER_SLOW" }));
});
