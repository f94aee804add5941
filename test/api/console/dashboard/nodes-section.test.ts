import { bar, nodesSection, workSection } from "../../../../src/api/console/dashboard/nodes-section.ts";
import type { NodeOverview } from "../../../../src/api/schemas/overview.ts";
import type { ClusterSnapshot, ShownNode } from "../../../../src/api/status/snapshot.ts";
import type { MemberStatus } from "../../../../src/api/status/status.ts";
import { reportOf, surveyOf } from "../../../support/fakes/surveys.ts";

const GIB = 2 ** 30;
/** Only the last minute is shown: four requests that took up to a millisecond. */
const TRAFFIC = { end: 4, steps: [[9], [0, 0, 1], [0, 0, 1], [0, 0, 2]] };

const OVERVIEW: NodeOverview = {
  freeBytes: 3 * GIB,
  totalBytes: 4 * GIB,
  replicas: 1_200,
  repair: { done: 5, of: 5, secondsLeft: null },
  scrub: { done: 0, of: 9, secondsLeft: null, lastPassAgeSeconds: null, dueSeconds: null },
  traffic: TRAFFIC,
  notices: [],
  report: reportOf(),
};

/** This node and another one, without tags; a bar is shown as its width. */
function shown(
  section: (snapshot: ClusterSnapshot) => { text: string },
  overview: Partial<NodeOverview> | null,
  other = {},
) {
  const node = { name: "a", uuid: "a", baseUrl: "http://a:80", zone: null, isSelf: true, overview: OVERVIEW };
  const nodes: ShownNode[] = [
    node,
    { ...node, uuid: "b", name: "b", isSelf: false, overview: overview && { ...OVERVIEW, ...overview } },
  ];
  const alive = { uuid: "b", state: "alive", version: "1", writeable: true, free_bytes: GIB, state_since_seconds: 300 };
  const own = { version: "1", writeable: true, incomplete: false };
  const status = {
    node: own,
    names: { learners: ["a", "b"] },
    members: [{ ...alive, ...other } as MemberStatus],
  } as ClusterSnapshot["status"];
  const rows = section({ status, nodes, survey: surveyOf(), buckets: [] }).text.split("<tr>");
  const bars = (rows.at(-1) as string).replaceAll(
    /<svg class="([^"]*)".*?width="(\d+)" height="8"\/><\/svg>/g,
    " [$1 $2]",
  );
  return bars
    .replaceAll(/<[^>]*>/g, " ")
    .replaceAll(/\s+/g, " ")
    .trim();
}

test.each<[string, Partial<NodeOverview> | null, Partial<MemberStatus>, string]>([
  ["alive", {}, {}, "b a alive 1 GiB used, 3 GiB free [bar 25] 1,200 4 0.71 ms"],
  [
    "on a full disk",
    { freeBytes: 0 },
    { writeable: false },
    "b a alive , read-only 4 GiB used, 0 bytes free [bar full 100] 1,200 4 0.71 ms",
  ],
  [
    "on a disk with other files",
    { storedBytes: GIB / 4 },
    {},
    "b a alive 1 GiB used (about 256 MiB by this node), 3 GiB free [bar 25] 1,200 4 0.71 ms",
  ],
  ["on a disk of unknown size", { totalBytes: null }, {}, "b a alive 3 GiB free 1,200 4 0.71 ms"],
  ["that does not answer", null, { state: "suspect" }, "b a suspect for 5 min 1 GiB free"],
  ["that is dead", null, { state: "dead", draining: true }, "b a dead for 5 min"],
  [
    "with another version",
    null,
    { version: "2", draining: true, incomplete: true },
    "b a alive , draining , rebuilding version 2 1 GiB free",
  ],
])("shows a node %s", (_what, overview, member, text) => {
  expect(shown(nodesSection, overview, member)).toBe(text);
});

const RESTING = { done: 0, of: 9, secondsLeft: null, lastPassAgeSeconds: 10_800 };

test.each<[Partial<NodeOverview>, string]>([
  [{}, "b nothing to do last complete pass began: unknown; next: unknown"],
  [
    { repair: { done: 1, of: 4, secondsLeft: 90 }, scrub: { ...RESTING, dueSeconds: 600 } },
    "b 1 of 4, 90 s left [bar 25] last complete pass began: 3 h ago; next: in 10 min",
  ],
  [
    { scrub: { ...RESTING, dueSeconds: -600 } },
    "b nothing to do last complete pass began: 3 h ago; next: due for 10 min",
  ],
  [
    { scrub: { ...RESTING, done: 9, dueSeconds: null } },
    "b nothing to do last complete pass began: 3 h ago; now at 9 of 9 [bar full 100]",
  ],
])("shows the work of a node: %j", (overview, text) => {
  expect(shown(workSection, overview)).toBe(text);
});

test.each([
  [-1, "bar", 0],
  [0.9, "bar", 90],
  [0.91, "bar full", 91],
  [2, "bar full", 100],
])("shows a share of %d as a %s of width %i", (share, name, width) => {
  expect(bar(share).text).toMatch(new RegExp(`class="${name}".*class="part" width="${width}"`));
});

test("groups nodes by their zones, and marks voters and this node", () => {
  const nodes = ["rack", null, "rack"].map((zone, i) => ({ uuid: `${i}`, baseUrl: "http://a", zone, isSelf: i === 0 }));
  const status = { members: [], node: { writeable: true }, names: { learners: ["0", "1"] } };
  const { text } = nodesSection({ nodes, status } as unknown as ClusterSnapshot);
  expect(text.match(/Zone \w+|Without a zone|\d of \d|this node|voter|draining/g)).toEqual([
    "Without a zone",
    "0 of 1",
    "Zone rack",
    "0 of 2",
    "this node",
    "voter",
  ]);
});

test.each([
  [{ done: 1, of: 0 }, 0],
  [{ done: 1, of: 1 }, 100],
])("shows a scrub at %j with %i %%", (scrub, width) => {
  expect(shown(workSection, { scrub: { ...OVERVIEW.scrub, ...scrub } })).toContain(` ${width}]`);
});
