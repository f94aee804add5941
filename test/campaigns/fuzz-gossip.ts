import { GossipFuzz } from "../support/gossip/gossip-fuzz.ts";

/**
 * `npm run campaign fuzz-gossip [-- SEED [PACKETS [STREAMS]]]`: decodes mutated gossip packets and
 * streams, by default 1,000,000 and 20,000, and prints the results. Exits with code 1 after an
 * unexpected exception, a message that was decoded without the key or changes when forwarded, or
 * more than 1 MiB of memory for a packet.
 */
const [seed, packets, streams] = [Math.floor(Date.now() / 1000), 1_000_000, 20_000].map((value, i) =>
  Number(process.argv[2 + i] ?? value),
) as [number, number, number];
console.log(`fuzz-gossip: seed ${seed}`);
const startedMs = performance.now();
const { faults, ...report } = new GossipFuzz(seed).run(packets, streams);
console.log({ ...report, seconds: Math.round((performance.now() - startedMs) / 1000), rss: process.memoryUsage().rss });
for (const fault of faults) console.error(fault);
process.exit(faults.length > 0 || report.packetMaxBytes > 1024 * 1024 ? 1 : 0);
