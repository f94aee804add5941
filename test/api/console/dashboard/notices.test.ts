import { readFileSync } from "node:fs";
import { healthSection } from "../../../../src/api/console/dashboard/health-section.ts";
import { operations } from "../../../../src/api/console/dashboard/operations.ts";
import { repairSection } from "../../../../src/api/console/dashboard/repair-section.ts";
import type { NodeHealth } from "../../../../src/api/schemas/overview.ts";
import { Traffic } from "../../../../src/api/serving/traffic.ts";
import { clusterNotices } from "../../../../src/api/status/health/cluster-notices.ts";
import { assessHealth } from "../../../../src/api/status/health/health.ts";
import { ownNotices } from "../../../../src/api/status/health/node-notices.ts";
import { overviewOf, type ShownNode } from "../../../../src/api/status/snapshot.ts";
import type { MemberStatus, Status } from "../../../../src/api/status/status.ts";
import { statusOfAll } from "../../../../src/api/status/status-of-all.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { reportOf, surveyOf } from "../../../support/fakes/surveys.ts";

const NAMES: Status["names"] = {
  complete: true,
  majority: false,
  learners: [],
  quorum: 3,
  least_quorum: 3,
  clock_wrong: false,
  begins_in_future: false,
  cut_off: false,
  stale_reads: 0,
  serves_stale: false,
};

type Repair = Status["repair"];

const TRAFFIC = new Traffic(new ManualClock());

function shownNode(name: string, status: Status, isSelf = false): ShownNode {
  const overview = { ...overviewOf(status, TRAFFIC), report: reportOf() };
  return { uuid: name, name, baseUrl: `http://${name}`, zone: null, isSelf, overview };
}

/** Those of a cluster in which only this node reports its state. */
function noticesOf(status: Status, survey = surveyOf()) {
  const { notices } = statusOfAll({
    status,
    nodes: [shownNode("self", status, true)],
    survey,
    buckets: [],
  });
  return notices.map(({ level, text }) => ({ level, text }));
}

const REPAIR: Repair = {
  inventory: { ready: true, keys: 10 },
  repair: { waiting: 0, retries: 0, sent_bytes: 0, done: 0, seconds_left: null },
  quarantined: 0,
  quarantined_since_start: 0,
  vanished: null,
  reconcile: {
    passes: 2,
    parts: 0,
    partsDone: 0,
    missingCopies: 0,
    postponedBlobs: 0,
    extraReplicas: 0,
    caughtUp: true,
    lastPassSeconds: 1,
  },
  scrub: {
    storedBytes: null,
    nextPassSeconds: null,
    passes: 1,
    visited: 5,
    of: 10,
    corrupt: 0,
    unreadable: 0,
    bytes: 100,
    lastPassSeconds: 60,
    secondsLeft: 30,
    lastPassAgeSeconds: 90,
    dueSeconds: -30,
    restlessBytesPerDay: null,
    lastUnreadable: null,
  },
  trim: { waiting: 0, deleted: 0, refused: 0, blockedBecause: null, dryRun: false },
  drain: { state: "no", since: null, keys: 10, vouched: 0, lacking: 0, text: "not draining" },
};

function member(said: Partial<MemberStatus> = {}): MemberStatus {
  return {
    uuid: "b",
    base_url: "http://b",
    state: "alive",
    writeable: true,
    version: "0.11.0",
    replication: 2,
    max_replication: 3,
    zone: null,
    points: 128,
    free_bytes: 1,
    no_room_for: null,
    incomplete: false,
    draining: false,
    state_since_seconds: 60,
    probe_ms: 1,
    unreachable_because: null,
    ...said,
  };
}

interface Said {
  readonly node?: Partial<Status["node"]>;
  readonly replication?: Status["replication"];
  readonly repair?: { readonly [K in keyof Repair]?: Partial<Repair[K]> | number | null };
  readonly members?: readonly MemberStatus[];
  readonly disagreements?: readonly string[];
  readonly access_keys?: readonly string[];
  readonly refused?: readonly string[];
  readonly workers?: Status["workers"];
  readonly failed_uploads?: Status["failed_uploads"];
  readonly files_without_names?: Status["files_without_names"];
  readonly files_without_bytes?: Status["files_without_bytes"];
  readonly blobs_without_bytes?: Status["blobs_without_bytes"];
  readonly purge?: Partial<Status["purge"]>;
  readonly names?: Status["names"];
}

function statusOf({
  node,
  replication,
  repair = {},
  members = [member()],
  disagreements = [],
  access_keys = [],
  refused = [],
  workers = [],
  failed_uploads = null,
  files_without_names = { found: 0, of: 9 },
  files_without_bytes = null,
  blobs_without_bytes = null,
  purge,
  names = NAMES,
}: Said = {}): Status {
  const merged = Object.fromEntries(
    Object.entries(REPAIR).map(([name, value]) => {
      const said = repair[name as keyof Repair];
      if (said === undefined) return [name, value];
      return [name, typeof said === "object" && said !== null ? { ...(value as object), ...said } : said];
    }),
  ) as Repair;
  return {
    node: {
      uuid: "self",
      base_url: "http://self",
      version: "0.11.0",
      backend: "disk",
      store: "s",
      started: "2026-01-01T00:00:00.000Z",
      writeable: true,
      read_only_because: null,
      free_bytes: 1,
      no_room_for: null,
      points: 128,
      total_bytes: 2,
      zone: null,
      joined: true,
      incomplete: false,
      ...node,
    },
    replication: replication ?? { wanted: 2, needed: 2, max: 3 },
    disagreements,
    access_keys,
    refused,
    failed_uploads,
    files_without_names,
    files_without_bytes,
    blobs_without_bytes,
    ...(purge && { purge: purge as NonNullable<Status["purge"]> }),
    names,
    members: [...members],
    index: null,
    events: { queues: [], problems: [] },
    audit_log: null,
    last_backup: null,
    scheduled_backups: [],
    continuous_backup: null,
    cache: { blobs: 0, bytes: 0, max_bytes: 0, hits: 0, misses: 0 },
    s3: null,
    gossip: null,
    repair: merged,
    workers,
  };
}

const worker = (name: string, state: "paused" | "failing" | "waiting", lastError: string | null = null) => ({
  name,
  state,
  steps: 1,
  failures: 0,
  lastError,
  lastStepAtMs: null,
});

describe("notices", () => {
  test("reports a healthy node only after the first comparison", () => {
    expect(noticesOf(statusOf())).toEqual([{ level: "good", text: expect.stringMatching(/^Healthy/) }]);
    const [only] = noticesOf(statusOf({ repair: { reconcile: { missingCopies: null } } }));
    expect(only).toMatchObject({ level: "good", text: expect.stringContaining("is not complete yet") });
  });

  const cases: Array<[string, Said, string, RegExp]> = [
    [
      "missing replicas",
      { repair: { reconcile: { missingCopies: 1 } } },
      "warn",
      /^Under-replicated: 1 replica missing/,
    ],
    ["damaged replicas", { repair: { quarantined: 2 } }, "warn", /^Quarantined: 2 damaged replicas/],
    [
      "unreadable replicas",
      { repair: { scrub: { unreadable: 1, lastUnreadable: "k: EIO" } } },
      "bad",
      /Check the disk.*EIO/,
    ],
    [
      "a dead member",
      { members: [member(), member({ uuid: "c", base_url: "http://c", state: "dead" })] },
      "bad",
      /has not responded for 60 s.*may be answered with 503/,
    ],
    [
      "a node that got a new UUID with its new disk",
      { members: [member(), member({ uuid: "former", state: "dead" })] },
      "warn",
      /started with a new data folder and a new UUID.*cask remove former/,
    ],
    ["too few writers", { members: [] }, "bad", /^Only 1 node accepts uploads, and 2/],
    ["no writer", { node: { writeable: false }, members: [] }, "bad", /^No node accepts uploads/],
    ["mismatched settings", { disagreements: ["http://b keeps 1"] }, "warn", /^http:\/\/b keeps 1.*no surplus/],
    ["a node without a zone", { node: { zone: "a" } }, "warn", /no effect until all nodes have one.*http:\/\/b/],
    [
      "fewer zones than replicas",
      { node: { zone: "a" }, members: [member({ zone: "a" })] },
      "warn",
      /2 replicas of each blob, but only 1 zone/,
    ],
    [
      "a stopped machine whose zone is needed",
      { node: { zone: "a" }, members: [member({ zone: "a" }), member({ zone: "b", state: "left" })] },
      "warn",
      /^No node runs in b, so the 2 replicas of a new blob share 1 zone. Start the nodes there/,
    ],
    ["a failing worker", { workers: [worker("scrub", "failing", "EIO")] }, "bad", /"scrub" is failing.*EIO/],
    ["a paused worker", { workers: [worker("trim", "paused")] }, "warn", /paused the worker "trim"/],
    ["no neighbor joined", { node: { joined: false } }, "warn", /not joined its neighbors/],
    [
      "full",
      { node: { read_only_because: "only 5 bytes are free, less than CASK_KEEP_FREE (9)" } },
      "warn",
      /delete unused blobs with .*cask gc.*, or delete objects/,
    ],
    ["read-only", { node: { read_only_because: "the disk is nearly full" } }, "warn", /the disk is nearly full/],
    [
      "a dead member while uploads succeed",
      { replication: { wanted: 3, needed: 2, max: 3 } },
      "warn",
      /^Only 2 nodes accept uploads, and new blobs have fewer replicas/,
    ],
    [
      "uploads fail",
      { failed_uploads: { failed_in_a_row: 3, last_error: "EROFS", seconds_ago: 5 } },
      "bad",
      /^The last 3 uploads to this node failed, most recently 5 s ago: EROFS/,
    ],
    [
      "one upload failed",
      { failed_uploads: { failed_in_a_row: 1, last_error: "EIO", seconds_ago: 5 } },
      "warn",
      /^The last upload to this node failed.*EIO/,
    ],
    [
      "a member with a wrong base URL",
      { members: [member({ unreachable_because: "http://b is node self, not b" })] },
      "bad",
      /^http:\/\/b is alive, but does not respond.*Check CASK_BASE_URL of that node/,
    ],
    [
      "interrupted uploads",
      { files_without_names: { found: 1, of: 5, interrupted: true } },
      "warn",
      /^1 of 5 replicas .* crash/,
    ],
    ["lost names", { files_without_names: { found: 4, of: 5 } }, "bad", /^Lost metadata: 4 of 5 replicas/],
    ["an unfinished purge", { purge: { segments: 2, other_nodes: [] } }, "warn", /remains in 2 segments/],
    ["a purge elsewhere", { purge: { finished_here: true, other_nodes: ["b"] } }, "warn", /may remain on b/],
    ["lost files", { files_without_bytes: { lost: 2, unavailable: 0 } }, "bad", /^Lost objects: .* of 2 objects/],
    ["lost blobs", { blobs_without_bytes: { lost: 2, unavailable: 0 } }, "bad", /^Lost blobs: .* of 2 blobs/],
    ["too many lost blobs", { blobs_without_bytes: { lost: 10_000, unavailable: 0 } }, "bad", /at least 10,000/],
    ["unavailable blobs", { blobs_without_bytes: { lost: 0, unavailable: 1 } }, "bad", /^Unavailable .* of 1 blob/],
    ["unavailable files", { files_without_bytes: { lost: 0, unavailable: 1 } }, "bad", /^Unavailable .* of 1 object/],
    ["another cluster", { refused: ["http://x belongs to another cluster"] }, "bad", /^http:..x belongs to another/],
    ["a birth in the future", { names: { ...NAMES, begins_in_future: true } }, "warn", /begins in the future/],
    [
      "a clock that is hours off",
      { names: { ...NAMES, clock_wrong: true, clock_skew_seconds: 7_200 } },
      "bad",
      /by 2 h.*refuses signed S3 requests/,
    ],
    [
      "clocks that are hours apart, without a majority",
      { names: { ...NAMES, clock_skew_seconds: 7_200 } },
      "bad",
      /^The clocks of the nodes differ by 2 h.*Check the time on each machine/,
    ],
    ["a wrong clock", { names: { ...NAMES, clock_wrong: true } }, "warn", /^The clock of this node differs/],
    ["too few nodes", { names: { ...NAMES, cut_off: true } }, "warn", /can't confirm that its metadata is current/],
    ["stale answers", { names: { ...NAMES, serves_stale: true } }, "warn", /objects that may be out of date/],
    ["missing names", { names: { ...NAMES, complete: false } }, "warn", /is fetching object metadata/],
    ["rebuilding", { node: { incomplete: true } }, "warn", /until it is rebuilt/],
    ["lost blobs without any replica", { node: { incomplete: true }, members: [] }, "bad", /Restore the data/],
    ["draining", { repair: { drain: { state: "draining", text: "3 of 9" } } }, "warn", /draining: 3 of 9/],
    ["drained", { repair: { drain: { state: "done", text: "shut it down" } } }, "good", /^Drained: shut it down/],
  ];
  test.each(cases)("%s", (_name, said, level, text) => {
    expect(noticesOf(statusOf(said))).toContainEqual({ level, text: expect.stringMatching(text) });
  });

  test("an unconfirmed master key needs attention only if there are peers that may lack it", () => {
    const key = { id: "a", state: "present", versions: 0, for_new_files: false } as const;
    const names = { ...NAMES, encryption_keys: [key] };
    const warns = (members: MemberStatus[]) =>
      noticesOf(statusOf({ names, members })).some(({ text }) => text.includes("not used yet"));
    expect(warns([])).toBe(false);
    expect(warns([member()])).toBe(true);
  });

  test("lists the most severe notice first", () => {
    const drain = { state: "done" as const };
    const said = { repair: { quarantined: 2, drain }, workers: [worker("scrub", "failing", "EIO")] };
    expect(noticesOf(statusOf(said)).map(({ level }) => level)).toEqual(["bad", "warn", "good"]);
  });

  test("suggests removing a dead member only if that loses no data", () => {
    const status = statusOf({ members: [member({ uuid: "c", base_url: "http://c", state: "dead" })] });
    const adviceWith = (zones: string) =>
      noticesOf(status, surveyOf(zones, { writeQuorum: 2, needsMajority: true })).find(({ text }) =>
        text.includes("has not responded"),
      )?.text;
    expect(adviceWith("abC")).toContain("cask remove c");
    expect(adviceWith("aBC")).toContain("follow docs/recovery.md");
    expect(adviceWith("aBC")).not.toContain("cask remove");
  });

  test("promises to rebuild a dead member's replicas only if a node can take them", () => {
    const dead = member({ uuid: "c", base_url: "http://c", state: "dead" });
    const adviceWith = (wanted: number) => {
      const status = statusOf({ members: [member(), dead], replication: { ...statusOf({}).replication, wanted } });
      return clusterNotices(status, { mayLoseData: false }).find(({ text }) => text.includes("has not responded"))
        ?.text;
    };
    expect(adviceWith(2)).toContain("rebuilt on other nodes");
    expect(adviceWith(3)).not.toContain("rebuilt");
  });

  test("names each dead member", () => {
    const dead = ["http://10.0.0.1", "http://10.0.0.2"].map((base_url) => member({ base_url, state: "dead" }));
    const texts = noticesOf(statusOf({ members: [member(), ...dead] })).map(({ text }) => text);
    expect(texts.filter((text) => text.includes("has not responded"))).toHaveLength(2);
  });

  test("combines what several nodes report about themselves, with their names", () => {
    const missing = (missingCopies: number) => statusOf({ repair: { reconcile: { missingCopies } } });
    const nodes = [shownNode("self", missing(3), true), shownNode("b", missing(5)), shownNode("c", statusOf())];
    const { text } = healthSection({ status: missing(3), nodes, survey: surveyOf(), buckets: [] });
    expect(text).toContain("Needs attention");
    expect(text.match(/<li/g)).toHaveLength(1);
    expect(text).toMatch(/>self<\/a>, <a href="http:\/\/b\/">b<\/a>: <strong>Under-replicated: 3 replicas/);
  });

  test("a Go member with other settings causes no notice", () => {
    const go = member({ version: "unknown", replication: 1, max_replication: 4, points: 16 });
    expect(noticesOf(statusOf({ members: [member(), go] }))).toMatchObject([{ level: "good" }]);
  });
});

describe("the reports of other nodes", () => {
  const reporting = (health: Partial<NodeHealth>) => {
    const status = statusOf();
    const other = { ...shownNode("b", status), overview: { ...overviewOf(status, TRAFFIC), report: reportOf(health) } };
    return { status, nodes: [shownNode("self", status, true), other], survey: surveyOf(), buckets: [] };
  };

  test("name a slow node, which is no problem and no reason to wait", () => {
    const snapshot = reporting({ slowPeers: ["http://self"] });
    expect(statusOfAll(snapshot)).toMatchObject({
      notices: [{ code: "node_slow", level: "warn", remedy: expect.stringContaining("link") }, { code: "healthy" }],
      recovering: [],
    });
    expect(healthSection(snapshot).text).toContain("http://self is persistently slow");
  });

  test("show why a node is not ready", () => {
    const { notices } = statusOfAll(reporting({ unready: [{ code: "buckets_pending", reason: "has no buckets" }] }));
    expect(notices).toMatchObject([{ code: "not_ready", text: "Not ready: has no buckets.", nodes: ["b"] }]);
  });

  test("keep the dashboard from claiming replicas that are not confirmed", () => {
    expect(healthSection(reporting({})).text).toContain("Each blob has 2 replicas");
    const { text } = healthSection(reporting({ unfinished: { code: "comparing", reason: "compares" } }));
    expect(text).not.toMatch(/Each blob has|Healthy/);
  });
});

test("a server with one copy does not call itself replicated", () => {
  const [only] = noticesOf(statusOf({ members: [], replication: { wanted: 1, needed: 1, max: 1 } }));
  expect(only?.text).toBe("Healthy. No damage is known, but there is only one copy of each object.");
});

describe("the replication section", () => {
  const text = (repair: NonNullable<Said["repair"]>) => repairSection(statusOf({ repair })).text;

  test("shows the progress of the scrub and the time left", () => {
    expect(text({})).toContain(
      "pass 2: 5 of 10 (50 %), about 30 s left; the last complete pass began 90 s ago and took 60 s",
    );
  });

  test("explains why no over-replicated blob is trimmed", () => {
    const shown = text({ trim: { waiting: 7, blockedBecause: "a reason", dryRun: true, refused: 2 } });
    expect(shown).toContain("7 replicas to be deleted");
    expect(shown).toContain("waiting: a reason");
    expect(shown).toContain("nothing is deleted");
  });

  test("shows the progress of a drain", () => {
    const drain = { state: "draining" as const, vouched: 4, lacking: 1, text: "4 of 10 blobs" };
    expect(text({ drain })).toContain("4 of 10 blobs (40 %); 1 blob could not be moved yet");
  });

  test("shows unknown values as unknown", () => {
    const shown = text({ inventory: { keys: null }, reconcile: { missingCopies: null }, quarantined: null });
    for (const words of ["being counted", "unknown until the first comparison", "can't be read"])
      expect(shown).toContain(words);
  });

  test("escapes text from other sources", () => {
    expect(text({ scrub: { unreadable: 1, lastUnreadable: "<script>" } })).toContain("&lt;script&gt;");
  });
});

describe("the buttons", () => {
  test("pause running workers and resume paused ones", () => {
    const { text } = operations(statusOf({ workers: [worker("scrub", "waiting"), worker("trim", "paused")] }));
    expect(text).toContain('formaction="/workers/scrub/pause/"');
    expect(text).toContain('formaction="/workers/trim/resume/"');
  });

  test("start or cancel a drain, and no text field lets Enter press one of them", () => {
    expect(operations(statusOf()).text).toContain('<button formaction="/drain/">');
    const { text } = operations(statusOf({ repair: { drain: { state: "draining" } } }));
    expect(text).toContain('formaction="/drain/" name="cancel" value="true"');
    expect(text.match(/<input[^>]*>/g)).toEqual([expect.stringContaining('type="hidden" name="node"')]);
  });

  test("remove members that are dead or left, and no others", () => {
    const members = (["alive", "suspect", "dead", "left"] as const).map((state) => member({ uuid: state, state }));
    const { text } = operations(statusOf({ members }));
    expect([...text.matchAll(/name="uuid" value="(\w+)"/g)].map((match) => match[1])).toEqual(["dead", "left"]);
  });
});

test.each<[string, Said, number]>([
  [
    "an upload that failed an hour ago",
    { failed_uploads: { failed_in_a_row: 1, last_error: "", seconds_ago: 3_600 } },
    1,
  ],
  [
    "an upload that failed in an outage that has ended",
    { failed_uploads: { failed_in_a_row: 1, last_error: "", seconds_ago: 9, during_outage: true } },
    0,
  ],
  ["an earlier one", { failed_uploads: { failed_in_a_row: 1, last_error: "", seconds_ago: 3_601 } }, 0],
  [
    "the drives of a single server, whose zone is its host name",
    {
      node: { zone: "s3", base_url: "https://s3:9001" },
      members: [member({ zone: "s3", base_url: "https://s3:9002" })],
    },
    0,
  ],
  [
    "a zone for each replica",
    { node: { zone: "a" }, members: [member({ zone: "b" }), member({ state: "left", draining: true, drained: true })] },
    0,
  ],
  [
    "a member that was stopped before its drain was complete",
    { members: [member({}), member({}), member({ state: "left", draining: true })] },
    1,
  ],
  ["a stopped member", { members: [member({}), member({}), member({ state: "left" })] }, 1],
  [
    "a suspect member without a zone",
    { node: { zone: "a" }, members: [member({ zone: "b" }), member({ state: "suspect" })] },
    1,
  ],
  ["a zone for each of too few nodes", { node: { zone: "a" }, members: [] }, 1],
  [
    "a single node without all names",
    { members: [], replication: { wanted: 1, needed: 1, max: 1 }, names: { ...NAMES, complete: false } },
    0,
  ],
  [
    "a node that is read-only because it drains",
    { node: { read_only_because: "it drains" }, repair: { drain: { state: "draining" } } },
    1,
  ],
])("counts the notices for %s", (_what, said, count) => {
  expect([...clusterNotices(statusOf(said), { mayLoseData: false }), ...ownNotices(statusOf(said))]).toHaveLength(
    count,
  );
});

test("notices name all queued blobs, all nodes without a zone, and a dead member by its name", () => {
  const members = [
    member(),
    member({ base_url: "http://c" }),
    member({ uuid: "attic", base_url: "http://d", state: "dead" }),
  ];
  const status = statusOf({
    node: { zone: "a" },
    members,
    repair: { reconcile: { missingCopies: 1 }, repair: { waiting: 3, retries: 2 } },
  });
  expect(noticesOf(status).map(({ text }) => text)).toEqual(
    ["attic at http://d has not", "on http://b, http://c.", "(5 blobs in the queue)"].map((text) =>
      expect.stringContaining(text),
    ),
  );
});

test.each([
  [0, "moving</td>"],
  [1, "moving (100 %)</td>"],
])("a drain of %i keys never shows more than all of them", (keys, text) => {
  expect(
    repairSection(statusOf({ repair: { drain: { state: "draining", keys, vouched: 2, text: "moving" } } })).text,
  ).toContain(text);
});

test("a scrub that does not rest gets a notice with its bytes per day only on S3, beside the verdict", () => {
  const repair = { scrub: { restlessBytesPerDay: 2 ** 40 } };
  const healthy = { level: "good", text: expect.stringMatching(/^Healthy/) };
  expect(noticesOf(statusOf({ repair }))).toEqual([healthy]);
  expect(noticesOf(statusOf({ repair, node: { backend: "s3" } }))).toEqual([
    { level: "warn", text: expect.stringContaining("downloads about 1 TiB a day from S3") },
    healthy,
  ]);
});

test("replicas that have vanished are reported for a week", () => {
  const noticesAfter = (days: number) =>
    noticesOf(statusOf({ repair: { vanished: { count: 300, seconds_ago: days * 86_400 } } }));
  expect(noticesAfter(7)).toEqual([{ level: "warn", text: expect.stringContaining("Vanished: 300 replicas") }]);
  expect(noticesAfter(8)).toEqual([{ level: "good", text: expect.stringMatching(/^Healthy/) }]);
});

describe("the alerts of Prometheus", () => {
  const changed = (change: object): Status => ({ ...statusOf(), ...stub<Partial<Status>>(change) });
  const backup = { target: "/backup", overdue: false, problems: 0, shrunk: false, error: null, age_seconds: 9 };
  const ofEachBackup = (state: object) => [
    changed({ continuous_backup: { ...backup, saved_until: null, error: "a problem", ...state } }),
    ...ofEachJob(state),
  ];
  const ofEachJob = (state: object) => [
    changed({ scheduled_backups: [{ ...backup, ...state }] }),
    changed({ last_backup: { ...backup, ...state } }),
  ];
  const expired = (seconds_ago: number) =>
    changed({ events: { queues: [], problems: [], expired: [{ target: "hook", count: 1, seconds_ago }] } });
  const dropped = (dropped_seconds_ago: number) =>
    changed({ audit_log: { dropped: 1, dropped_seconds_ago, error: null } });
  const lateQueue = { target: "hook", bucket: "docs", backlog: 1, oldest_age_seconds: 901, last_error: null };
  const fails = (status: Status) => noticesOf(status).some(({ level }) => level === "bad");

  /** For each alert about lost or unsaved data, the states in which it fires. */
  const ABOUT_DATA: Record<string, Status[]> = {
    CaskUploadsFail: [statusOf({ failed_uploads: { failed_in_a_row: 3, last_error: "EROFS", seconds_ago: 5 } })],
    CaskFilesLost: [changed({ files_without_bytes: { lost: 1 } })],
    CaskFilesUnavailable: [changed({ files_without_bytes: { unavailable: 1 } })],
    CaskBlobsLost: [changed({ blobs_without_bytes: { lost: 1 } })],
    CaskBlobsUnavailable: [changed({ blobs_without_bytes: { unavailable: 1 } })],
    CaskReplicasVanished: [statusOf({ repair: { vanished: { count: 1, seconds_ago: 86_400 } } })],
    CaskReplicasUnreadable: [statusOf({ repair: { scrub: { unreadable: 1 } } })],
    CaskEventsLate: [changed({ events: { queues: [lateQueue], problems: [] } })],
    CaskEventsExpired: [expired(86_400)],
    CaskAuditLinesDropped: [dropped(3_600)],
    CaskBackupShowsLoss: ofEachBackup({ shrunk: true }),
    CaskBackupFails: [...ofEachBackup({ overdue: true }), ...ofEachJob({ problems: 1 })],
  };
  /** These are about availability, space or redundancy. If data is lost too, one of the above fires. */
  const ABOUT_OTHER_THINGS = [
    "CaskNodeDown",
    "CaskNodeMissing",
    "CaskTargetsGone",
    "CaskDriveDown",
    "CaskClusterSplit",
    "CaskCertificateExpires",
    "CaskErrors",
    "CaskDiskNearlyFull",
    "CaskCannotAbsorbLoss",
    "CaskRepairWaitsForSpace",
    "CaskUnderReplicated",
    "CaskReplicasCorrupt",
    "CaskScrubOverdue",
    "CaskRepairStuck",
    "CaskS3Retries",
  ];

  test("are each listed here as being about lost or unsaved data, or not", () => {
    const names = readFileSync("deploy/monitoring/alerts.yaml", "utf8").match(/(?<=- alert: )\w+/g);
    expect(names?.sort()).toEqual([...Object.keys(ABOUT_DATA), ...ABOUT_OTHER_THINGS].sort());
  });

  test.each(Object.entries(ABOUT_DATA))("%s makes cask status fail, but not cask wait", (_name, states) => {
    for (const status of states) {
      expect(fails(status)).toBe(true);
      const facts = { status, nodes: [shownNode("self", status, true)], survey: surveyOf() };
      expect(assessHealth(stub(facts)).recovering).toEqual([]);
    }
  });

  test("about lost events and audit lines make cask status fail only for a day", () => {
    expect(fails(expired(86_401))).toBe(false);
    expect(fails(dropped(86_401))).toBe(false);
  });

  test("ignore a backup attempt that has failed before it is overdue, and so does cask status", () => {
    expect(ofEachBackup({ failed: true }).some(fails)).toBe(false);
  });
});
