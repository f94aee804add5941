/**
 * `npm run campaign bench-reconcile [-- KEYS]`: measures a reconcile pass between two nodes with the same
 * keys, and with ten different ones. Both sides run the production code. What would be sent over
 * HTTP is encoded as JSON and counted.
 */

import { randomBytes } from "node:crypto";
import { SystemClock } from "../../src/core/async/clock.ts";
import { type Key, keyOfHex } from "../../src/core/key.ts";
import type { KeyRange } from "../../src/core/key-range.ts";
import { KEYS_PAGE_MAX_COUNT } from "../../src/core/limits.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { type ClusterView, clusterView, type ViewNode } from "../../src/dht/cluster/cluster-view.ts";
import type { Peer } from "../../src/dht/peer/peer.ts";
import { digestsJson, rangeJson, rangesJson } from "../../src/dht/peer/repair-protocol.ts";
import { Ring } from "../../src/dht/placement/ring.ts";
import { Reconcile } from "../../src/dht/repair/reconcile.ts";
import { RepairQueue } from "../../src/dht/repair/repair-queue.ts";
import { KeyTable } from "../../src/dht/storage/key-table.ts";
import { IDLE, unwired } from "../support/fakes/unwired.ts";

/** The approximate size of the headers of a request and its response. */
const HEADER_BYTES = 600;
const KEYS = Number(process.argv[2] ?? 1_000_000);
const one = new KeyTable();
const other = new KeyTable();
for (let i = 0; i < KEYS; i++) {
  const key = keyOfHex(randomBytes(20).toString("hex"));
  one.insert(key);
  other.insert(key);
}
const wire = { bytes: 0, requests: 0 };
const queue = new RepairQueue(unwired().repairQueue);
const reconcile = new Reconcile({
  ...IDLE.reconcile,
  view: () => view,
  own: listed(one, false),
  isReady: () => true,
  queue,
  onSurplus: () => true,
  onRebuilt: async () => undefined,
  onFullyReplicated: async () => undefined,
  clock: new SystemClock(),
  random: new SystemRandom(),
  log: silentLogger(),
});
const view = viewOfTwo();

console.log(`${KEYS} keys on each of two nodes, 128 virtual nodes each`);
await pass("first pass with equal keys");
await pass("later pass with equal keys");
for (let i = 0; i < 10; i++) one.insert(keyOfHex(randomBytes(20).toString("hex")));
await pass("ten additional keys on one node");
console.log(`found missing on the other node: ${queue.take(100, 0).length}`);

async function pass(what: string): Promise<void> {
  wire.bytes = 0;
  wire.requests = 0;
  const begun = performance.now();
  const signal = new AbortController().signal;
  while ((await reconcile.step(signal)) === "busy");
  const ms = performance.now() - begun;
  console.log(`${what}: ${wire.bytes} bytes in ${wire.requests} requests, ${ms.toFixed(1)} ms`);
}

/** Returns the responses of one side. `counted` means that they would be sent over HTTP. */
function listed(table: KeyTable, counted: boolean): Pick<Peer, "digests" | "keysIn"> {
  const count = (request: unknown, answer: unknown) => {
    if (!counted) return;
    wire.requests++;
    wire.bytes += JSON.stringify(request).length + JSON.stringify(answer).length + HEADER_BYTES;
  };
  return {
    async digests(ranges: readonly KeyRange[]) {
      const digests = ranges.map((range) => table.digest(range));
      count(rangesJson(ranges), digestsJson(digests));
      return digests;
    },
    async keysIn(range: KeyRange) {
      const keys: Key[] = table.keysIn(range, KEYS_PAGE_MAX_COUNT);
      const page = { keys, more: keys.length === KEYS_PAGE_MAX_COUNT };
      count(rangeJson(range), page);
      return page;
    },
  };
}

function viewOfTwo(): ClusterView {
  const ring = new Ring(["a", "b"].map((uuid) => ({ uuid, points: 128 })));
  const flags = {
    writeable: true,
    live: true,
    version: "",
    suspect: false,
    awaited: false,
    draining: false,
    unaware: false,
    knownStore: "",
    zone: "",
  };
  const node = (uuid: string, table: KeyTable): ViewNode => ({
    uuid,
    baseUrl: `http://${uuid}`,
    peer: { uuid, isGo: false, ...listed(table, true) } as unknown as Peer,
    ...flags,
  });
  return clusterView({
    self: "a",
    nodes: [node("a", one), node("b", other)],
    placement: ring,
    repairPlacement: ring,
    replication: 2,
    maxReplication: 2,
    writeQuorum: 2,
    leastReplicas: 2,
    ringDigest: "ring",
    stableSinceMs: 0,
    disagreements: [],
    joined: true,
  });
}
