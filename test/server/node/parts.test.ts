import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import type { StatusContext } from "../../../src/api/serving/context.ts";
import { Metrics } from "../../../src/api/serving/metrics.ts";
import { ClusterFigures } from "../../../src/api/status/cluster-figures.ts";
import { loadConfig } from "../../../src/config/config.ts";
import { trustedAuthorities } from "../../../src/config/trust.ts";
import { STOP_TIMEOUT_MS } from "../../../src/core/limits.ts";
import { LateUploads } from "../../../src/dht/blobs/late-uploads.ts";
import type { Building } from "../../../src/dht/node/dependencies.ts";
import { thisMachine } from "../../../src/dht/node/machine.ts";
import { buildMembers } from "../../../src/dht/node/members.ts";
import { buildReplicas } from "../../../src/dht/node/replicas.ts";
import { NO_UPPER_LAYER } from "../../../src/dht/node/upper-layer.ts";
import { GoPeer } from "../../../src/dht/peer/go-peer.ts";
import { parseNodeInfo } from "../../../src/dht/peer/protocol.ts";
import { systemFiles } from "../../../src/dht/storage/fs/file-system.ts";
import { Certificates } from "../../../src/server/node/certificates.ts";
import { countersOf } from "../../../src/server/node/counters.ts";
import { addGauges } from "../../../src/server/node/gauges.ts";
import { type NodeParts, startParts, stopParts } from "../../../src/server/node/parts.ts";
import { systemError } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { slow, whileBlocked } from "../../support/fakes/slow.ts";
import { spyLog, stub } from "../../support/fakes/stub.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { nodeInfoOf } from "../../support/gossip/node-infos.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Each step takes 1 ms, and notes when it began. */
function setUp(hanging = "") {
  const clock = new ManualClock();
  const log = spyLog();
  const begun = {} as Record<string, number>;
  const step = (name: string) => () => {
    begun[name] = clock.nowMs();
    return clock.sleep(name === hanging ? 1e9 : 1);
  };
  const part = (name: string) => ({ start: step(name), stop: step(name), close: step(name), save: step(name) });
  const members = {
    ...part("members"),
    cluster: part("cluster"),
    epochFile: { close: async () => undefined },
    gossip: { gossip: { ...part("gossip"), leave: step("leave") } },
  };
  const parts = stub<NodeParts>({
    clock,
    log,
    members,
    workers: [part("workers")],
    knownMembers: part("known"),
    index: part("index"),
    antiEntropy: part("scrub"),
    objectLayer: { generationToken: part("token"), exchange: { leave: step("leases") } },
    blobs: { lateUploads: new LateUploads(1) },
    metastore: part("names"),
    replicas: { backend: part("storage") },
  });
  return { clock, log, begun, parts, servers: step("servers") };
}

test("a node listens when it can answer, and gossips when it listens", async () => {
  const { clock, begun, parts, servers } = setUp();
  await Promise.all([startParts(parts, servers), clock.advance(10)]);
  expect(begun).toEqual({ cluster: 0, token: 1, servers: 2, gossip: 3, workers: 3 });
});

test.each([
  [500, 501],
  [60_000, 2_006],
])("if a late replica takes %i ms, a stopping node closes its connections after %i", async (ms, closedMs) => {
  const { clock, begun, parts, servers } = setUp();
  parts.blobs.lateUploads.tryAdd(1, clock.sleep(ms));
  await Promise.all([stopParts(parts, servers), clock.advance(3_000)]);
  expect(begun["members"]).toBe(closedMs);
});

test("a node stops each part before those that it uses", async () => {
  const { clock, log, begun, parts, servers } = setUp();
  const stopped = stopParts(parts, servers).then(() => clock.nowMs());
  await clock.advance(20);
  expect(begun).toEqual({
    workers: 0,
    scrub: 1,
    leave: 2,
    servers: 3,
    leases: 4,
    gossip: 5,
    members: 6,
    known: 7,
    index: 8,
    token: 9,
    names: 10,
    storage: 11,
  });
  expect(await stopped).toBe(12);
  expect(log.info).toHaveBeenCalledWith({}, "stopped");
});

test.each(["workers", "index", "scrub", "known", "token", "names", "storage"])(
  "a node stops although the part %j hangs",
  async (name) => {
    const { clock, log, parts, servers } = setUp(name);
    await Promise.all([stopParts(parts, servers), clock.advance(STOP_TIMEOUT_MS + 12)]);
    expect(log.warn).toHaveBeenCalledTimes(1);
  },
);

test("authorities are replaced in place, unless their file is invalid", async () => {
  const file = join(await folders.make(), "ca.pem");
  const authorities = ["former"];
  const log = spyLog();
  const onReload = jest.fn();
  const renew = (text: string) => {
    writeFileSync(file, text);
    return new Certificates({
      config: stub({ CASK_SSL_CA: file }),
      authorities,
      onReload,
      clock: stub({}),
      log,
    }).reload([]);
  };
  await renew("no certificate");
  expect(authorities).toEqual(["former"]);
  expect(log.error.mock.calls.length).toBe(1);
  expect(onReload).toHaveBeenLastCalledWith([expect.stringContaining(file)]);
  await renew(rootCertificates[0]!);
  expect(onReload).toHaveBeenLastCalledWith([]);
  expect(authorities).toEqual([...trustedAuthorities(undefined), rootCertificates[0]]);
  expect(log.info.mock.calls).toEqual([[{}, "reloaded the certificates"]]);
});

describe("the parts of a node", () => {
  async function dependenciesOf(close = { client: slow(), peer: slow() }, metrics = new Metrics()) {
    const { config } = loadConfig({
      CASK_BACKEND: "memory",
      CASK_STATE_DIR: await folders.make(),
      CASK_CLUSTER_SECRET: "a long secret for this test",
    });
    const machine = {
      fileSystem: systemFiles,
      bindGossipPort: async () => null,
      makeClient: () => ({ close: close.client }),
      makePeer: () => ({ close: close.peer }),
    };
    return stub<Building>({
      config,
      machine,
      wiring: unwired(),
      upper: NO_UPPER_LAYER,
      counters: countersOf(metrics),
      clock: new ManualClock(),
      random: new SeededRandom(1),
      log: spyLog(),
    });
  }

  test("know of lost segments and of the free space before the start, also if the disk fails", async () => {
    const dependencies = await dependenciesOf();
    const opened = {
      backend: { store: "s", space: slow({ freeBytes: 7 }) },
      segments: { hasLost: true, noteLoss: jest.fn().mockRejectedValue(systemError("EIO")) },
    };
    const replicas = await whileBlocked(opened.segments.noteLoss, () =>
      buildReplicas(dependencies, stub(opened), { isAlone: true }),
    );
    expect(replicas).toMatchObject({ identity: { incomplete: true }, writes: { freeBytes: 7 } });
    expect(dependencies.log.error).toHaveBeenCalledTimes(1);
  });

  test.each(["client", "peer"] as const)(
    "count members that come and go, but no suspicion, and close the connections of a %s",
    async (owner) => {
      const metrics = new Metrics();
      const close = { client: slow(), peer: slow() };
      const members = await buildMembers(
        await dependenciesOf(close, metrics),
        stub({
          replicas: { backend: {}, identity: { uuid: "a" }, writes: {}, localPeer: {} },
          known: { members: [] },
          knownMembers: { save: slow() },
        }),
      );
      const counts = [];
      for (const state of ["alive", "suspect", "alive", "dead", "alive", "left"] as const) {
        await members.cluster.observed(parseNodeInfo({ uuid: "b", base_url: "http://b" }), state);
        counts.push(`${(await metrics.joins.get()).values[0]?.value} ${(await metrics.leaves.get()).values[0]?.value}`);
      }
      expect(counts).toEqual(["1 0", "1 0", "1 0", "1 1", "2 1", "2 2"]);
      await whileBlocked(close[owner], () => members.close());
    },
  );
});

test("a node has 1.5 s to announce that it leaves", async () => {
  const { clock, parts, servers } = setUp();
  const leave = jest.spyOn(parts.members.gossip!.gossip, "leave");
  await Promise.all([stopParts(parts, servers), clock.advance(20)]);
  expect(leave.mock.calls).toEqual([[1_500]]);
});

test("a Go member gets a peer of its own kind", async () => {
  const peer = thisMachine.makePeer(
    nodeInfoOf("go", { version: "unknown", start_nonce: "" }),
    stub({ config: {}, clock: new ManualClock() }),
  );
  expect(peer).toBeInstanceOf(GoPeer);
  await peer.close();
});

test("the metrics show the figures of all parts", async () => {
  const amount = (count: number) => ({ count, bytes: 10 * count });
  const metrics = new Metrics();
  const context = stub<StatusContext>({
    epochs: { trusted: null },
    cluster: { view: () => ({ nodes: [{ live: true, peer: {} }, { live: false }] }) },
    replicator: { provides: () => false },
    writes: { isWriteable: true, freeBytes: 2 },
    cache: { figures: () => ({ blobs: 3, bytes: 4, hits: 5, misses: 6 }) },
    clock: new ManualClock(),
    backupStatus: () => null,
    indexStatus: () => ({ waiting: 7 }),
    objects: {
      status: () => ({ stale_reads: 103 }),
      backups: { schedules: { list: () => [] }, last: () => ({ age_seconds: 104, overdue: true, problems: 105 }) },
    },
    lostFiles: { counts: { lost: 101, unavailable: 102 } },
    lostBlobs: { counts: { lost: 106, unavailable: 107 } },
    blobCounter: { sums: async () => ({ count: 108, bytes: 109, estimated: true }) },
    s3Figures: () => ({ requests: { get: 8 }, bytes_out: 9, bytes_in: 10, retries: 11, failures: 12 }),
    antiEntropy: {
      status: () => ({
        inventory: { keys: 13 },
        reconcile: { postponedBlobs: null, missingCopies: 14, passes: 15, lastPassSeconds: 16 },
        repair: { waiting: 10, retries: 7, sent_bytes: 18 },
        trim: { waiting: 19, refused: 20 },
        scrub: {
          storedBytes: 21,
          passes: 22,
          visited: 23,
          bytes: 24,
          secondsLeft: 25,
          unreadable: 26,
          lastPassAgeSeconds: 110,
          dueSeconds: -111,
        },
        vanished: { count: 112 },
        quarantined: 27,
        drain: { lacking: 28 },
      }),
    },
    certificate: () => undefined,
    gossip: () => ({
      healthScore: 29,
      packetsOut: amount(30),
      packetsIn: amount(31),
      streamBytesOut: 32,
      streamBytesIn: 33,
      messagesIn: { ping: amount(34) },
      messagesOut: { ack: amount(35) },
      drops: { busy: 36 },
      members: [
        { name: "a", probeMs: 37 },
        { name: "b", probeMs: null },
      ],
    }),
  });
  addGauges(metrics, context, new ClusterFigures(context));
  // Dashboards of operators depend on the names. After a change, check the result of `jest -u`.
  expect((await metrics.page()).text.match(/^cask_\S+ (?!0$).*/gm)?.join("\n")).toMatchSnapshot();
});
