import { healthSection } from "../../../../src/api/console/dashboard/health-section.ts";
import { storageSection } from "../../../../src/api/console/dashboard/storage-section.ts";
import type { Html } from "../../../../src/api/http/html.ts";
import { Traffic } from "../../../../src/api/serving/traffic.ts";
import { clusterNotices } from "../../../../src/api/status/health/cluster-notices.ts";
import { type ShownNode, takeSnapshot } from "../../../../src/api/status/snapshot.ts";
import { nameOf, type Status } from "../../../../src/api/status/status.ts";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { messengerOf } from "../../../support/fakes/messenger.ts";
import { isPending, spyLog, stub } from "../../../support/fakes/stub.ts";
import { reportOf, surveyOf } from "../../../support/fakes/surveys.ts";
import { nodeInfoOf } from "../../../support/gossip/node-infos.ts";

let status: Status;
beforeAll(async () => {
  const node = await startNode();
  status = (await (await fetch(`${node.url}/status/`)).json()) as Status;
  await node.stop();
});

const words = ({ text }: Html) => text.replaceAll(/(<[^>]*>|\s)+/g, " ");

test("shows the largest buckets and nodes first, and sums up the other buckets", () => {
  const buckets = [..."abcdefgh"].map((bucket, i) => ({ bucket, files: 1, bytes: 10 + i }));
  const nodes = [
    { name: "silent", overview: null },
    { name: "small", overview: { storedBytes: 1_024, replicas: 9 } },
    { name: "large", overview: { storedBytes: 2_048, replicas: 1 } },
  ] as ShownNode[];
  const text = words(storageSection({ status, nodes, survey: surveyOf(), buckets }));
  expect(text).toMatch(
    /replicas h 17 bytes in 1 object g .* c 12 bytes in 1 object 2 other buckets 21 bytes in 2 objects/,
  );
  expect(text).toContain("large about 2 KiB in 1 replica small about 1 KiB in 9 replicas silent unknown");
});

test("says how much the history takes, and when that is an estimate", () => {
  const buckets = [{ bucket: "a", files: 0, bytes: 0, old: { files: 2, bytes: 2_048 } }];
  const text = words(
    storageSection({
      status,
      nodes: [],
      survey: surveyOf(),
      buckets,
      ended: { files: 9_000, bytes: 1_024, isExact: false },
    }),
  );
  expect(text).toMatch(/Noncurrent versions take 2 KiB in 2 versions.* take about 1 KiB in 9,000 objects.* cask purge/);
});

test("shows buckets and backups as unknown while the node fetches names", () => {
  const fetching = { ...status, names: { complete: false }, members: [{ state: "left" }] } as Status;
  const snapshot = { status: fetching, nodes: [], survey: surveyOf(), buckets: [] };
  expect(words(storageSection(snapshot))).toContain("Unknown until");
  expect(words(healthSection(snapshot))).toMatch(/Objects unknown .* Last backup unknown/);
  expect(words(healthSection({ ...snapshot, status }))).toContain("Last backup none known");
});

test("shows the age of the last backup, and a notice if it is overdue or lacks files", () => {
  const last = {
    ended: "2026-01-02T03:04:05Z",
    age_seconds: 259_200,
    every_seconds: 86_400,
    overdue: false,
    problems: 0,
  };
  const notices = (more: object) =>
    clusterNotices({ ...status, last_backup: { ...last, ...more } }, { mayLoseData: false }).map(({ text }) => text);
  const snapshot = { status: { ...status, last_backup: last }, nodes: [], survey: surveyOf(), buckets: [] };
  expect(words(healthSection(snapshot))).toContain("Last backup 3 d ago 2026-01-02 03:04 UTC");
  expect(notices({})).toEqual([]);
  expect(notices({ overdue: true })).toEqual([expect.stringContaining("3 d old, but one is expected every 24 h")]);
  expect(notices({ problems: 2 })).toEqual([expect.stringContaining("lacks 2 objects")]);
});

test("names a node after its UUID unless a person has named it", () => {
  expect(["1b4e28ba-2fa1-11d2-883f-0016d3cca427", "attic"].map(nameOf)).toEqual(["node-1b4e28ba", "attic"]);
});

test("shows each share of the total, by replicas while a size is unknown", () => {
  const widths = (nodes: object[], buckets: object[] = []) =>
    storageSection(stub({ status, nodes, survey: surveyOf(), buckets }))
      .text.match(/(?<="part" width=")\w+/g)
      ?.join();
  const one = { overview: { replicas: 1, storedBytes: 9 } };
  const three = { overview: { replicas: 3 } };
  expect(widths([one, { overview: null }, three])).toBe("75,25");
  expect(widths([one])).toBe("100");
  expect(widths([], [{ files: 1, bytes: 0 }])).toBe("0");
  expect(widths([], Array(7).fill({ files: 1, bytes: 1 }))).toBe("14,14,14,14,14,14,14");
});

test("the dashboard asks the live members, and waits a second for them", async () => {
  const clock = new ManualClock();
  const log = spyLog();
  const none = () => null;
  const members = ["suspect", "alive", "dead", "left"].map((state) => ({
    state,
    stateSinceMs: -1_500,
    nodeInfo: nodeInfoOf(state, { zone: "rack" }),
  }));
  const overviewAt = async (uuid: string) =>
    uuid === "suspect" ? clock.sleep(5_000) : { version: "0.11.0+abc", notices: [], report: reportOf() };
  const nodes = ["own", "suspect", "alive", "dead", "left"].map((uuid) => ({
    uuid,
    live: uuid !== "dead" && uuid !== "left",
    peer: {
      unreachableBecause: uuid === "suspect" ? "refused" : null,
      member: uuid !== "own" && messengerOf(stub({ overview: () => overviewAt(uuid) })),
    },
  }));
  const view = { nodes, ringDigest: "", node: (uuid: string) => nodes.find((node) => node.uuid === uuid) };
  const taken = takeSnapshot(
    stub({
      clock,
      log,
      traffic: new Traffic(clock),
      replicator: {
        provides: () => true,
        lagging: async () => [],
        voting: () => ({ voters: [] }),
        status: () => status.names,
      },
      departures: { removable: [] },
      writes: { testDrive: none },
      backend: {},
      workers: [],
      gossip: none,
      backupStatus: () => null,
      volumeTouchedByMinio: () => null,
      refusedReloads: () => [],
      certificate: () => undefined,
      secretsDigest: () => "digest",
      indexStatus: none,
      webhooks: { status: () => status.events },
      s3Figures: none,
      cache: { figures: none },
      cluster: {
        uuid: "own",
        nodeInfo: () => nodeInfoOf("own"),
        view: () => view,
        members: () => members,
        keyComparison: {},
        otherClusters: { shown: none },
      },
      objects: {
        status: () => status.names,
        backups: { schedules: { list: () => [] }, last: none },
        buckets: { endedTotals: jest.fn(), totals: () => [] },
      },
      orphans: { lastCheck: { found: 0 } },
      erasure: { status: () => undefined, remains: () => [] },
      lostBlobs: {},
      blobCounter: { totals: async () => null },
      lostFiles: { counts: null },
      put: { outcomes: { status: none } },
      antiEntropy: { status: () => status.repair, progress: () => ({ untilMs: null }), audit: {}, auditObstacle: none },
      gaps: {},
      declaredBuckets: {},
      access: { closedBecause: null },
    }),
  );
  await clock.advance(999);
  expect(await isPending(taken)).toBe(true);
  await clock.advance(1);
  const snapshot = await taken;
  expect(snapshot.nodes.map(({ name, isSelf, overview }) => [name, isSelf, overview !== null])).toEqual([
    ["alive", false, true],
    ["dead", false, false],
    ["own", true, true],
    ["suspect", false, false],
  ]);
  expect(snapshot.status.members.slice(0, 2)).toMatchObject([
    { version: "0.11.0", unreachable_because: "refused", state_since_seconds: 2.5, zone: "rack" },
    { version: "0.11.0+abc", unreachable_because: null },
  ]);
  expect(log.debug).toHaveBeenCalledTimes(1);
});
