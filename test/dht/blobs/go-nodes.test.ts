import { SystemClock } from "../../../src/core/async/clock.ts";
import { RateLimit } from "../../../src/core/async/rate-limit.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { GoPeer } from "../../../src/dht/peer/go-peer.ts";
import { ForegroundLoad } from "../../../src/dht/repair/foreground-load.ts";
import { Repair } from "../../../src/dht/repair/repair.ts";
import { Trim } from "../../../src/dht/repair/trim.ts";
import { FakeGoNode } from "../../support/fakes/fake-go-node.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { type ViewOptions, viewOf } from "../../support/fakes/views.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const SECRET = "known to all of them";
const BLOB = bytesOf(100_000, 5);
const KEY = keyOfBytes(BLOB);
const never = new AbortController().signal;

describe("repair in a cluster with Go nodes", () => {
  let go: FakeGoNode;
  let goPeer: GoPeer;
  beforeEach(async () => {
    go = await FakeGoNode.start(SECRET);
    const clock = new SystemClock();
    const random = new SeededRandom(1);
    goPeer = new GoPeer({ uuid: "go", baseUrl: go.url, secret: SECRET, authorities: undefined, clock, random });
  });
  afterEach(async () => {
    await goPeer.close();
    await go.stop();
  });

  async function repair(view: ViewOptions) {
    const clock = new SystemClock();
    const surplus: Key[] = [];
    const made = new Repair({
      mayBeHere: () => true,
      ...IDLE.repair,
      view: () => viewOf(view),
      rate: new RateLimit(1e9, clock),
      foreground: new ForegroundLoad(clock),
      onSurplus: (key) => void surplus.push(key),
      clock,
      log: silentLogger(),
    });
    const [outcome] = await made.repair([KEY], never);
    return { outcome, surplus };
  }

  test("sends a replica to a Go owner that lacks one", async () => {
    const own = new FakePeer("self");
    own.blobs.set(KEY, BLOB);
    const { outcome } = await repair({ peers: [own, goPeer], replication: 2 });
    expect(outcome).toMatchObject({ result: "repaired", copies: 2, sentBytes: BLOB.length });
    expect(go.blobs.get(KEY)?.equals(BLOB)).toBe(true);
  });

  test("fetches a blob that only a Go node has", async () => {
    go.blobs.set(KEY, BLOB);
    const own = new FakePeer("self");
    expect((await repair({ peers: [own, goPeer], replication: 2 })).outcome).toMatchObject({ result: "repaired" });
    expect(own.blobs.get(KEY)?.equals(BLOB)).toBe(true);
  });

  test("does not fetch a corrupt replica from a Go node", async () => {
    go.blobs.set(KEY, bytesOf(100_000, 6));
    const own = new FakePeer("self");
    expect((await repair({ peers: [own, goPeer], replication: 2 })).outcome).toMatchObject({ result: "failed" });
    expect(own.blobs.size).toBe(0);
  });

  test("tries a Go node again if it is read-only or does not respond", async () => {
    go.writeable = false;
    const own = new FakePeer("self");
    own.blobs.set(KEY, BLOB);
    const view = { peers: [own, goPeer], replication: 2 };
    expect((await repair(view)).outcome).toMatchObject({ result: "failed", copies: 1 });
    go.override = (_req, res) => void res.destroy();
    expect((await repair(view)).outcome).toMatchObject({ result: "failed", copies: 1 });
  });
});

test("trimming neither asks a Go node to vouch nor counts its replica", async () => {
  const clock = new ManualClock();
  const own = new FakePeer("self");
  const go = new FakePeer("go");
  const b = new FakePeer("b");
  for (const peer of [own, go, b]) peer.blobs.set(KEY, BLOB);
  go.isGo = true;
  const view = viewOf({ peers: [own, go, b], replication: 2, maxReplication: 2 });
  // This node is the last one in the preference list of the key.
  jest.spyOn(view, "order").mockReturnValue([view.node("go"), view.node("b"), view.ownNode] as never);
  const marked: Key[] = [];
  const trim = new Trim({
    epochs: NO_EPOCHS,
    view: () => view,
    localPeer: {
      store: own.store,
      has: (keys) => own.has(keys),
      beginTrim: async (key) => {
        marked.push(key);
        return { sizeBytes: BLOB.length, generation: "1" as never };
      },
      cancelTrim: async () => undefined,
      finishTrim: async () => true,
      resolveTrims: async () => undefined,
    },
    graceMs: 1_000,
    dryRun: false,
    onDeleted: () => undefined,
    clock,
    random: new SeededRandom(1),
    log: silentLogger(),
  });
  await clock.advance(2_000);
  trim.add(KEY);
  await trim.step(never);
  expect(trim.status()).toMatchObject({ deleted: 0, blockedBecause: null });
  expect(go.vouchRequests).toEqual([]);
  expect(go.asks).toBe(0);
  expect(marked).toEqual([]);
});
