import { ALL_NODES } from "../../src/dht/peer/protocol.ts";
import { runSeed } from "../support/sim/run-seed.ts";

// Thousands of errors are expected, and their stack traces would take much of the time.
Error.stackTraceLimit = 0;

// `npm run sim -- --seed N` replays a seed. 1 is for objects, 4 for blobs. The nightly workflow runs many more.
test.each([1, 4])(
  "with all faults of seed %i, a cluster loses nothing, returns no wrong byte, and completes its repair",
  async (seed) => {
    expect((await runSeed({ seed })).breaches).toEqual([]);
  },
  180_000,
);

const ON_EVERY_NODE = { replication: ALL_NODES, maxReplication: ALL_NODES };

test("the same holds with a replica on every node and a write quorum of 1", async () => {
  expect((await runSeed({ seed: 11, settings: { ...ON_EVERY_NODE, writeQuorum: 1 } })).breaches).toEqual([]);
}, 180_000);
