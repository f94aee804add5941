import type { StatusContext } from "../../../src/api/serving/context.ts";
import { Metrics } from "../../../src/api/serving/metrics.ts";
import { ClusterFigures } from "../../../src/api/status/cluster-figures.ts";
import { addGauges } from "../../../src/server/node/gauges.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";

const REPAIR = {
  inventory: { keys: 5 },
  quarantined: 6,
  repair: { waiting: 3, retries: 2, sent_bytes: 1 },
  reconcile: { passes: 0, postponedBlobs: null, missingCopies: null, lastPassSeconds: null },
  scrub: {
    passes: 0,
    visited: 0,
    bytes: 0,
    unreadable: 0,
    lastPassSeconds: null,
    secondsLeft: null,
    lastPassAgeSeconds: null,
    dueSeconds: null,
    storedBytes: null,
  },
  trim: { waiting: 0, refused: 0 },
  drain: { vouched: 0, lacking: 0 },
};

const DEAD = { live: false };

function metricsOf(sources: object = {}): Metrics {
  const metrics = new Metrics();
  const given = {
    clock: new ManualClock(),
    cluster: { view: () => ({ nodes: [{ live: true, peer: {} }, DEAD] }) },
    replicator: { provides: () => false },
    writes: { isWriteable: true, freeBytes: 1234 },
    gossip: () => null,
    antiEntropy: { status: () => REPAIR },
    backupStatus: () => null,
    indexStatus: () => null,
    certificate: () => undefined,
    cache: { figures: () => ({ blobs: 1, bytes: 2, max_bytes: 3, hits: 4, misses: 5 }) },
    s3Figures: () => null,
    lostFiles: { counts: null },
    lostBlobs: { counts: null },
    blobCounter: { sums: async () => null },
    epochs: { trusted: null },
    objects: { status: () => ({ stale_reads: 0 }), backups: { schedules: { list: () => [] }, last: () => null } },
    ...sources,
  };
  const context = given as unknown as StatusContext;
  addGauges(metrics, context, new ClusterFigures(context));
  return metrics;
}

test("exports the eight metrics of Go Cask", async () => {
  const { text, contentType } = await metricsOf().page();
  expect(contentType).toMatch(/^text\/plain/);
  for (const name of [
    "cask_rebalance_total",
    "cask_rebalance_failure_total",
    "cask_rebalance_noop_total",
    "cask_rebalance_delete_total",
    "cask_cluster_joins_total",
    "cask_cluster_leaves_total",
    "cask_cluster_total",
    "cask_disk_free_bytes",
  ]) {
    expect(text).toMatch(new RegExp(`^${name} \\d+$`, "m"));
    expect(text).toContain(`# HELP ${name} `);
  }
});

test("reads the values when the page is requested", async () => {
  const nodes = [{ live: true, peer: {} }, DEAD];
  const metrics = metricsOf({ cluster: { view: () => ({ nodes }) } });
  expect((await metrics.page()).text).toMatch(/^cask_cluster_total 1$/m);
  nodes.push({ live: true, peer: {} }, { live: true, peer: {} }, { live: true, peer: {} });
  metrics.joins.inc();
  metrics.joins.inc();
  const { text } = await metrics.page();
  expect(text).toMatch(/^cask_cluster_total 4$/m);
  expect(text).toMatch(/^cask_cluster_joins_total 2$/m);
});

test("omits the free space if it is unknown, instead of reporting zero", async () => {
  const writes: { freeBytes: number | null } = { freeBytes: 10 };
  const metrics = metricsOf({ writes });
  expect((await metrics.page()).text).toMatch(/^cask_disk_free_bytes 10$/m);
  writes.freeBytes = null;
  expect((await metrics.page()).text).not.toMatch(/^cask_disk_free_bytes/m);
  writes.freeBytes = 20;
  expect((await metrics.page()).text).toMatch(/^cask_disk_free_bytes 20$/m);
});

test("counts requests by endpoint, method and status, and uploads by result", async () => {
  const metrics = metricsOf();
  metrics.requests.observe({ route: "file", method: "GET", status: "200" }, 0.02);
  metrics.uploads.inc({ result: "success" });
  const { text } = await metrics.page();
  expect(text).toContain('cask_http_request_duration_seconds_count{route="file",method="GET",status="200"} 1');
  expect(text).toContain('cask_put_total{result="success"} 1');
});

test("counts two nodes in one process separately", async () => {
  const one = metricsOf();
  const other = metricsOf();
  one.leaves.inc();
  expect((await other.page()).text).toMatch(/^cask_cluster_leaves_total 0$/m);
});

test("exports gossip traffic by direction, type and reason, and omits it without gossip", async () => {
  const figures = {
    healthScore: 1,
    packetsIn: { count: 5, bytes: 500 },
    packetsOut: { count: 7, bytes: 700 },
    streamBytesIn: 50,
    streamBytesOut: 60,
    messagesIn: { ping: { count: 4, bytes: 120 } },
    messagesOut: { ack: { count: 3, bytes: 30 } },
    drops: { key: 2 },
    members: [
      { name: "b", probeMs: 2.5 },
      { name: "self", probeMs: null },
    ],
  };
  const { text } = await metricsOf({ gossip: () => figures }).page();
  for (const line of [
    "cask_gossip_health_score 1",
    'cask_gossip_packets{direction="in"} 5',
    'cask_gossip_packet_bytes{direction="out"} 700',
    'cask_gossip_stream_bytes{direction="in"} 50',
    'cask_gossip_messages_in{type="ping"} 4',
    'cask_gossip_messages_out{type="ack"} 3',
    'cask_gossip_message_bytes_in{type="ping"} 120',
    'cask_gossip_message_bytes_out{type="ack"} 30',
    'cask_gossip_drops{reason="key"} 2',
    'cask_gossip_probe_seconds{member="b"} 0.0025',
  ]) {
    expect(text.split("\n")).toContain(line);
  }
  expect((await metricsOf().page()).text).not.toMatch(/^cask_gossip/m);
});

test("exports the state of repair, and omits unknown values", async () => {
  const { text } = await metricsOf().page();
  for (const line of ["cask_keys 5", "cask_quarantined 6", "cask_repair_waiting 5", "cask_surplus_waiting 0"]) {
    expect(text.split("\n")).toContain(line);
  }
  for (const name of ["cask_under_replicated", "cask_scrub_seconds_left", "cask_reconcile_seconds"]) {
    expect(text).not.toMatch(new RegExp(`^${name}`, "m"));
  }
});

test("exports the figures of the cache, the index, S3, the scrub and finished repairs", async () => {
  const metrics = metricsOf({
    indexStatus: () => ({ waiting: 7 }),
    s3Figures: () => ({ requests: { read: 1 }, bytes_in: 2, bytes_out: 3, retries: 4, failures: 5 }),
    antiEntropy: {
      status: () => ({
        ...REPAIR,
        reconcile: { passes: 1, postponedBlobs: null, missingCopies: 2, lastPassSeconds: 3 },
        scrub: {
          passes: 4,
          visited: 5,
          bytes: 6,
          unreadable: 7,
          secondsLeft: 8,
          storedBytes: 9,
          lastPassAgeSeconds: 10,
          dueSeconds: -11,
        },
        vanished: { count: 12 },
      }),
    },
  });
  for (const result of ["whole", "whole", "failed", "repaired", "gone"]) metrics.countRepair(result);
  const lines = (await metrics.page()).text.split("\n");
  for (const line of [
    ...["writeable 1", "cache_blobs 1", "cache_bytes 2", "cache_hits 4", "cache_misses 5", "index_waiting 7"],
    ...['s3_requests{kind="read"} 1', 's3_bytes{direction="in"} 2', "s3_retries 4", "s3_failures 5"],
    ...["reconcile_passes 1", "under_replicated 2", "reconcile_seconds 3", "trim_refused 0", "drain_lacking 0"],
    ...["scrub_passes 4", "scrub_visited 5", "scrub_bytes 6", "unverified 7", "scrub_seconds_left 8", "stored_bytes 9"],
    ...["scrub_age_seconds 10", "scrub_due_seconds -11", "vanished 12"],
    ...["repair_sent_bytes 1", "rebalance_total 5", "rebalance_failure_total 1", "rebalance_noop_total 2"],
  ]) {
    expect(lines).toContain(`cask_${line}`);
  }
});

test("sorts durations into buckets from 1 ms to 30 s", async () => {
  const metrics = new Metrics();
  metrics.requests.observe(1);
  expect((await metrics.page()).text.match(/(?<=le=")[^"]+/g)?.join(" ")).toBe(
    "0.001 0.0025 0.005 0.01 0.025 0.05 0.1 0.25 0.5 1 2.5 5 10 30 +Inf",
  );
});

test("drops a label that is no longer reported", async () => {
  const metrics = new Metrics();
  metrics.family("probe", "help", "member", jest.fn().mockReturnValueOnce({ a: 1 }).mockReturnValue({ b: 2 }));
  await metrics.page();
  expect((await metrics.page()).text.match(/^probe.*/gm)).toEqual(['probe{member="b"} 2']);
});
