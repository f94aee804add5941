import { silentLogger } from "../../../src/core/log.ts";
import { REPLICA_PURPOSES, type ReplicaPurpose } from "../../../src/core/space-policy.ts";
import { WriteState } from "../../../src/dht/replica/write-state.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { IDLE } from "../../support/fakes/unwired.ts";

const GIB = 2 ** 30;

/** A drive of 101 GiB with the default CASK_KEEP_FREE. */
async function driveWith(freeGib: number, { writeable = true, sparesHistory = false } = {}) {
  const clock = new ManualClock();
  const backend = { space: async () => ({ freeBytes: freeGib * GIB, totalBytes: 101 * GIB }) };
  const writes = new WriteState({
    ...IDLE.writes,
    backend,
    keepFreeBytes: GIB,
    writeable,
    sparesHistory: () => sparesHistory,
    clock,
    log: silentLogger(),
  });
  await writes.look();
  const store = async (purpose: ReplicaPurpose, sizeBytes = 1) => {
    writes.assertAccepts(purpose, "a");
    await writes.charge(sizeBytes, purpose);
  };
  return { writes, store, clock };
}

test.each([
  [50, undefined, ["rebalance", "repair", "upload", "rescue"]],
  [20, "extra-replica", ["rebalance", "repair", "upload", "rescue"]],
  [5, "rebalance", ["repair", "upload", "rescue"]],
  [1.3, "repair", ["upload", "rescue"]],
  [0.8, "upload", ["rescue"]],
  [0.3, "rescue", []],
])("with %d GiB free, a node reports the shortage %s and accepts %j", async (freeGib, shortage, accepted) => {
  const { writes, store } = await driveWith(freeGib);
  expect(writes.shortage).toBe(shortage);
  for (const purpose of REPLICA_PURPOSES) {
    if ((accepted as string[]).includes(purpose)) await store(purpose);
    else await expect(store(purpose)).rejects.toMatchObject({ code: "NO_SPACE" });
  }
});

test("a full node with CASK_WRITEABLE=false neither offers nor accepts a rescue", async () => {
  const { writes, store } = await driveWith(0.8, { writeable: false });
  expect(writes.shortage).toBe("rescue");
  await expect(store("rescue")).rejects.toThrow("CASK_WRITEABLE");
});

test("a replica that is too large makes peers look elsewhere for ten minutes", async () => {
  const { writes, store, clock } = await driveWith(20);
  await expect(store("rebalance", 19 * GIB)).rejects.toMatchObject({ code: "NO_SPACE" });
  expect(writes.shortage).toBe("rebalance");
  await clock.advance(600_000);
  await writes.look();
  expect(writes.shortage).toBe("extra-replica");
});

describe("during a drain", () => {
  const DRAIN = { sparesHistory: true };

  test("repair stops before history gives way at 2.1 GiB, and uploads go on", async () => {
    const { writes, store } = await driveWith(2.5, DRAIN);
    expect(writes.shortage).toBe("repair");
    await expect(store("repair")).rejects.toMatchObject({ code: "NO_SPACE" });
    await store("upload");
  });

  test("the last replica of repair does not reach into the space of history", async () => {
    const { store } = await driveWith(3, DRAIN);
    await expect(store("repair", GIB)).rejects.toMatchObject({ code: "NO_SPACE" });
    await store("repair", 0.8 * GIB);
  });
});
