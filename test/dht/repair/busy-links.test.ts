import { keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { ForegroundLoad } from "../../../src/dht/repair/foreground-load.ts";
import { LinkSharing } from "../../../src/dht/repair/link-sharing.ts";
import { Repair } from "../../../src/dht/repair/repair.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { viewOf } from "../../support/fakes/views.ts";

const BLOBS = new Map(
  Array.from({ length: 8 }, (_, i) => Buffer.alloc(70_000, i)).map((bytes) => [keyOfBytes(bytes), bytes]),
);

function fill(peer: FakePeer): void {
  for (const [key, bytes] of BLOBS) peer.blobs.set(key, bytes);
}

/** The target lacks eight blobs, and each takes a second to reach it. */
function setUp({ isLinkBusy = false, hasClients = false, holderCount = 2 } = {}) {
  const clock = new ManualClock();
  const holder = new FakePeer("holder");
  const target = Object.assign(new FakePeer("target"), { isLinkBusy });
  const peers = [new FakePeer("self"), holder, target];
  peers.slice(0, holderCount).forEach(fill);
  const put = target.put.bind(target);
  target.put = (...args) => clock.sleep(1_000).then(() => put(...args));
  const view = () => viewOf({ peers, replication: 3 });
  const repair = new Repair({
    mayBeHere: () => true,
    ...IDLE.repair,
    view,
    rate: { take: async () => undefined },
    foreground: new ForegroundLoad(clock),
    links: new LinkSharing({ view, hasClients: () => hasClients, clock }),
    onSurplus: () => undefined,
    clock,
    log: silentLogger(),
  });
  return { clock, holder, target, run: () => repair.repair([...BLOBS.keys()], new AbortController().signal) };
}

test.each(["holder", "target"] as const)("repair sends nothing that the %s has in transit", async (who) => {
  const parts = setUp();
  const has = parts[who].has.bind(parts[who]);
  parts[who].has = async (keys) => (await has(keys)).map((status) => ({ ...status, inTransit: true }));
  expect((await parts.run()).map(({ result }) => result)).toEqual(Array(8).fill("in transit"));
});

test("repair sends nothing that has arrived while it sent other blobs", async () => {
  const { clock, target, run } = setUp();
  void run();
  await clock.advance(500);
  fill(target);
  await clock.advance(5_000);
  expect(target.puts).toBe(4);
});

test.each([
  [{ isLinkBusy: true, hasClients: true }, 2],
  [{ isLinkBusy: true, hasClients: true, holderCount: 1 }, 8],
  [{ isLinkBusy: true }, 8],
  [{ hasClients: true }, 8],
])("with %j, repair sends %i blobs in four seconds, and the rest later", async (conditions, count) => {
  const { clock, target, run } = setUp(conditions);
  void run();
  await clock.advance(4_000);
  expect(target.blobs.size).toBe(count);
  await clock.advance(12_000);
  expect(target.blobs.size).toBe(8);
});
