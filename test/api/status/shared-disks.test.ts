import type { NodeReport } from "../../../src/api/schemas/overview.ts";
import { sharedDiskRisk } from "../../../src/api/status/health/shared-disks.ts";
import type { Status } from "../../../src/api/status/status.ts";
import { stub } from "../../support/fakes/stub.ts";
import { surveyOf } from "../../support/fakes/surveys.ts";

/** Each text has a letter for each node. A node with the disk "-" names none. */
test.each([
  ["abc", "xyz", null],
  ["abc", "---", null],
  ["aabbcc", "xxyyzz", null],
  ["abc", "xxx", "all nodes are on one disk, whose failure loses every replica"],
  ["abc", "xx-", "0, 1 are on one disk, whose failure can take 2 of the 3 replicas of a blob"],
  ["aab", "xxy", "0, 1 are on one disk, whose failure can take 2 of the 3 replicas of a blob"],
  ["abcde", "xxyyy", "2, 3, 4 are on one disk, whose failure can take all replicas of a blob"],
])("nodes in the zones %s on the disks %s have the risk: %s", (zones, disks, risk) => {
  const reports = [...disks].map(
    (disk, i) => [String(i), stub<NodeReport>({ disk: disk === "-" ? undefined : disk })] as const,
  );
  const survey = { ...surveyOf(zones), reports: new Map(reports) };
  const status = stub<Status>({ replication: { wanted: 3, needed: 2, max: 4 } });
  expect(sharedDiskRisk({ status, survey, nodes: [] })).toBe(risk);
});
