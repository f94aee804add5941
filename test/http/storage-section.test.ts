import type { Html } from "../../src/http/html.ts";
import { healthSection } from "../../src/http/pages/dashboard/health-section.ts";
import { clusterNotices } from "../../src/http/pages/dashboard/notices.ts";
import { nameOf, type ShownNode } from "../../src/http/pages/dashboard/overview.ts";
import { storageSection } from "../../src/http/pages/dashboard/storage-section.ts";
import type { Status } from "../../src/http/status/status.ts";
import { startNode } from "../../src/node/start-node.ts";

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
  const text = words(storageSection({ status, nodes, buckets }));
  expect(text).toMatch(/replicas h 17 bytes in 1 file g .* c 12 bytes in 1 file 2 other buckets 21 bytes in 2 files/);
  expect(text).toContain("large about 2 KiB in 1 replica small about 1 KiB in 9 replicas silent unknown");
});

test("shows buckets and backups as unknown while the node fetches names", () => {
  const fetching = { ...status, names: { complete: false }, members: [{ state: "left" }] } as Status;
  const snapshot = { status: fetching, nodes: [], buckets: [] };
  expect(words(storageSection(snapshot))).toContain("Unknown until");
  expect(words(healthSection(snapshot))).toMatch(/Files unknown .* Last backup unknown/);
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
    clusterNotices({ ...status, last_backup: { ...last, ...more } }).map(({ text }) => text);
  const snapshot = { status: { ...status, last_backup: last }, nodes: [], buckets: [] };
  expect(words(healthSection(snapshot))).toContain("Last backup 3 d ago 2026-01-02 03:04 UTC");
  expect(notices({})).toEqual([]);
  expect(notices({ overdue: true })).toEqual([expect.stringContaining("3 d old, but one is expected every 24 h")]);
  expect(notices({ problems: 2 })).toEqual([expect.stringContaining("lacks 2 files")]);
});

test("names a node after its UUID unless a person has named it", () => {
  expect(["1b4e28ba-2fa1-11d2-883f-0016d3cca427", "attic"].map(nameOf)).toEqual(["node-1b4e28ba", "attic"]);
});
