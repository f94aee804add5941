import { ALL_NODES } from "../../src/dht/peer/protocol.ts";
import { runSeed } from "../support/sim/run-seed.ts";

// Thousands of errors are expected, and their stack traces would take much of the time.
Error.stackTraceLimit = 0;

test.each([2, 3, 5, 6])(
  "with all faults of seed %i, a cluster loses nothing, returns no wrong byte, and completes its repair",
  async (seed) => {
    expect((await runSeed({ seed })).breaches).toEqual([]);
  },
  180_000,
);

const ON_EVERY_NODE = { replication: ALL_NODES, maxReplication: ALL_NODES };

test.each([1, 2, 3])(
  "the same holds with a replica on every node and a write quorum of %i",
  async (writeQuorum) => {
    const settings = { ...ON_EVERY_NODE, writeQuorum };
    for (const seed of [11, 12, 13]) expect((await runSeed({ seed, settings })).breaches).toEqual([]);
  },
  180_000,
);

// 7 is for blobs, 8 for named files.
test.each([7, 8])(
  "seed %i always replays the same history, and the next one has another",
  async (seed) => {
    const first = await runSeed({ seed, blobs: 40 });
    const again = await runSeed({ seed, blobs: 40 });
    const other = await runSeed({ seed: seed + 1, blobs: 40 });
    expect(again.digest).toBe(first.digest);
    expect(again.history).toEqual(first.history);
    expect(other.digest).not.toBe(first.digest);
  },
  180_000,
);
