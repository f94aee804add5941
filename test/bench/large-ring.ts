import { hash } from "node:crypto";
import { MIB } from "../../src/core/limits.ts";
import { Ring } from "../../src/dht/placement/ring.ts";
import { Division } from "../../src/dht/repair/division.ts";
import { DIVIDED_PER_STEP_COUNT } from "../../src/dht/repair/reconcile.ts";
import { FakePeer } from "../support/fakes/fake-peer.ts";
import { viewOf } from "../support/fakes/views.ts";

/**
 * `npm run campaign bench-large-ring -- [NODES [ZONES]]`: measures what a change of members costs one node, which is a new ring
 * and its division into the parts that anti-entropy compares. Each run measures one change, with a cold compiler.
 */

const nodeCount = Number(process.argv[2] ?? 1_000);
const zoneCount = Number(process.argv[3] ?? 0);

const nodes = Array.from({ length: nodeCount }, (_, i) => ({
  uuid: hash("md5", `node ${i}`),
  points: 128,
  zone: zoneCount > 0 ? `zone${i % zoneCount}` : "",
}));
const peers = nodes.map(({ uuid }) => new FakePeer(uuid));
const zones = Object.fromEntries(nodes.map(({ uuid, zone }) => [uuid, zone]));

const residentBytes = process.memoryUsage.rss();
const begun = process.cpuUsage();
const cpuMs = () => {
  const { user, system } = process.cpuUsage(begun);
  return Math.round((user + system) / 1_000);
};

const segments = new Ring(nodes).segments();
const ringMs = cpuMs();
const division = new Division(viewOf({ peers, zones, replication: 3, segments }));
while (!division.advance(DIVIDED_PER_STEP_COUNT));
const grownMib = Math.round((process.resourceUsage().maxRSS * 1_024 - residentBytes) / MIB);
console.log(
  `${nodeCount} nodes in ${zoneCount} zones: ${cpuMs()} ms of CPU time (${ringMs} for the ring), ` +
    `${grownMib} MiB more resident memory at the peak, ${division.parts.length} parts`,
);
