import type { BucketAccess, Reach } from "../../../src/api/access/effective-access.ts";
import { bucketsPage } from "../../../src/api/console/buckets/buckets-page.ts";
import { objectTable } from "../../../src/api/console/buckets/object-table.ts";
import { blobPage, type ObjectsPage, objectsPage, searchPage } from "../../../src/api/console/buckets/objects-page.ts";
import { settingsPage } from "../../../src/api/console/buckets/settings-page.ts";
import type { SettingsPage } from "../../../src/api/console/buckets/settings-section.ts";
import { healthSection } from "../../../src/api/console/dashboard/health-section.ts";
import { forgottenPage, operations } from "../../../src/api/console/dashboard/operations.ts";
import { repairSection } from "../../../src/api/console/dashboard/repair-section.ts";
import { trafficSection } from "../../../src/api/console/dashboard/traffic-section.ts";
import { secretPage, uploadedPage } from "../../../src/api/console/forms.ts";
import { keyForm } from "../../../src/api/console/keys/key-forms.ts";
import { keysPage } from "../../../src/api/console/keys/keys-page.ts";
import { layout } from "../../../src/api/console/layout.ts";
import { logPage } from "../../../src/api/console/log-page.ts";
import { nodePage } from "../../../src/api/console/node-page.ts";
import { placementPage } from "../../../src/api/console/placement-page.ts";
import type { Html } from "../../../src/api/http/html.ts";
import { html } from "../../../src/api/http/html.ts";
import { notice } from "../../../src/api/status/health/notice.ts";
import { overviewOf } from "../../../src/api/status/snapshot.ts";
import type { Status } from "../../../src/api/status/status.ts";
import { DEFAULTS } from "../../../src/model/buckets/settings.ts";
import { stub } from "../../support/fakes/stub.ts";
import { reportOf, surveyOf } from "../../support/fakes/surveys.ts";

/** What people read and can use on a page, without layout. After a change, check the result of `jest -u`. */
function textOf({ text }: Html): string {
  const meaningful =
    /\b(?:href|value|download|aria-sort|aria-current|data-level)="[^"]+"|\b(?:checked|selected|checkbox)\b/g;
  const withoutDigests = text.replaceAll(/<input type="hidden" name="shown"[^>]*>/g, "");
  const plain = withoutDigests.replaceAll("</tr>", "\n").replaceAll(
    /<[^>]*>/g,
    (tag) =>
      ` ${
        tag
          .match(meaningful)
          ?.map((each) => `[${each}]`)
          .join("") ?? ""
      } `,
  );
  return plain
    .replaceAll(/ +/g, " ")
    .replaceAll(/\s*\n\s*/g, "\n")
    .replaceAll("&amp;", "&")
    .trim();
}

const TIME = "2026-01-02T03:04:05.678Z";
const RULES = {
  ...DEFAULTS,
  ttlSeconds: 7_200,
  quotaBytes: 4_096,
  maxBytes: 2 ** 20,
  cors: [{ origins: ["https://a.example", "null"], methods: ["GET", "PUT"], headers: [], exposed: [] }],
};

function anonymous(read: Reach, rest: Reach = "no"): BucketAccess {
  const area = { prefix: "", isExact: false, read, list: rest, create: rest, overwrite: rest, delete: rest };
  return { areas: [area], configure: rest, objectAcls: [], reasons: [] };
}

const SUMMARY = { settings: DEFAULTS, isIntact: true, isEncrypted: false, anonymous: anonymous("no"), may: () => true };
const SETTINGS: SettingsPage = {
  ...SUMMARY,
  bucket: "docs",
  files: 0,
  bytes: 0,
  keepMs: 604_800_000,
  hasHistory: true,
  openedBy: null,
  s3Origins: [],
  webhooks: [],
  hasMasterKey: false,
  encryptsAll: false,
  hasEncryptedDisks: false,
};
const isReading = (action: string) => /^s3:(Get|List)/.test(action);

test.each<[string, Partial<SettingsPage>]>([
  ["rules", { settings: RULES, files: 1, bytes: 1_024, saved: "expiry" }],
  [
    "a refused form",
    {
      may: (action) => action !== "cask:Administer",
      refused: { topic: "cache", fields: new URLSearchParams("max=-1"), problem: "too low" },
    },
  ],
  ["public files, to a reader", { may: isReading, anonymous: anonymous("yes") }],
  ["an open bucket", { may: isReading, openedBy: "no keys", anonymous: anonymous("yes", "yes") }],
])("the settings page shows %s", (_what, more) => {
  expect(textOf(settingsPage({ ...SETTINGS, ...more }))).toMatchSnapshot();
});

const FILE = { name: "a/b/c.txt", object: { sizeBytes: 5, modifiedMs: Date.parse(TIME), type: null } };
const FOLDER = { name: "a/b/d/", object: null };

test.each<[string, Partial<ObjectsPage>]>([
  ["a folder", { prefix: "a/b/", entries: [FOLDER, FILE], next: "?next", mayInspect: true }],
  ["no changes to a reader", { mayWrite: false, order: "-size", entries: [FOLDER] }],
  ["deleted files", { isDeleted: true, order: "time", mayInspect: true }],
  ["deleted files to a reader", { isDeleted: true, mayWrite: false }],
  ["that there are none", { entries: [], mayWrite: false }],
])("the page of files shows %s", async (_what, more) => {
  const page: ObjectsPage = {
    bucket: "docs",
    entries: [FILE],
    mayWrite: true,
    mayAdd: more.mayWrite ?? true,
    prefix: "",
    order: "name",
    next: null,
    isDeleted: false,
    maxUploadBytes: 9,
    summary: SUMMARY,
    mayInspect: false,
    hasHistory: true,
  };
  expect(textOf(await objectsPage({ ...page, ...more }))).toMatchSnapshot();
});

const amount = (count: number) => ({ count, bytes: 10 * count });
const NODE = { node: { uuid: "a", backend: "disk", store: "v", started: TIME }, replication: { wanted: 2, max: 3 } };
const GOSSIP = {
  address: "a:1",
  packetsIn: amount(1),
  packetsOut: amount(2),
  streamBytesIn: 3,
  streamBytesOut: 4,
  messagesIn: { ping: amount(5) },
  messagesOut: { ack: amount(6) },
};
const KEY = { name: "app", right: "read", buckets: ["a", "b"], created: TIME, problem: "damaged" };

function placement(kind: string, id: string | null, zone: string | null): Html {
  const now = { partitions: 2, bytes: 20 };
  const next = { partitions: 3, bytes: null };
  return placementPage(
    stub({ placement: kind, id, nodes: [{ uuid: "a", zone, now, next }], zones: [{ zone }], moves: now }),
  );
}

function repair(count: number, state: string): Html {
  const seconds = count === 0 ? null : 5;
  return repairSection(
    stub({
      repair: {
        inventory: { keys: seconds },
        repair: { waiting: 2, retries: 3, sent_bytes: 4 },
        quarantined: count,
        quarantined_since_start: 6,
        reconcile: { passes: count, parts: count, partsDone: 0, missingCopies: count, lastPassSeconds: 7 },
        scrub: {
          passes: count,
          visited: 3,
          of: count === 0 ? 2 : 8,
          secondsLeft: seconds,
          lastPassSeconds: seconds,
          lastPassAgeSeconds: seconds,
          unreadable: count,
          lastUnreadable: "EIO",
        },
        trim: {
          waiting: 8,
          deleted: 9,
          refused: count,
          blockedBecause: seconds && "a node is down",
          dryRun: count > 0,
        },
        drain: { state, keys: 4, vouched: 3, lacking: count, text: "its progress" },
      },
    }),
  );
}

test.each<[string, () => Html | Promise<Html>]>([
  [
    "buckets",
    () =>
      bucketsPage({
        address: "http://a",
        mayCreate: true,
        buckets: [
          { ...SUMMARY, settings: RULES, anonymous: anonymous("depends") },
          SUMMARY,
          { ...SUMMARY, anonymous: anonymous("yes") },
          null,
        ].map((summary, i) => ({
          bucket: `b${i}`,
          files: i,
          bytes: 9,
          summary,
        })),
      }),
  ],
  ["no buckets", () => bucketsPage({ address: "http://a", mayCreate: false, buckets: [] })],
  [
    "a search",
    () =>
      searchPage({ text: "a", isAnywhere: false, isComplete: true }, [
        { bucket: "docs", entries: [FILE], mayWrite: false },
      ]),
  ],
  [
    "replicas",
    () =>
      blobPage(
        stub({
          key: "k",
          wanted: 2,
          copies: [
            { uuid: "a", state: "present", size: 5, verified: TIME },
            { uuid: "b", state: "absent", size: null },
          ],
        }),
      ),
  ],
  [
    "stored keys",
    () => keysPage(stub({ keys: [KEY], needs_old_secret: true }), keyForm({ buckets: ["a"], policies: ["readonly"] })),
  ],
  [
    "configured keys",
    () => keysPage(stub({ keys: [{ name: "boss", right: "admin" }], needs_old_secret: null }), "CASK_CLUSTER_SECRET"),
  ],
  [
    "healthy gossip",
    () => nodePage(stub({ ...NODE, gossip: { ...GOSSIP, encrypted: true, healthScore: 0, drops: {} } }), []),
  ],
  [
    "slow gossip",
    () =>
      nodePage(
        stub({ ...NODE, gossip: { ...GOSSIP, encrypted: false, healthScore: 1, drops: { busy: 2, malformed: 1 } } }),
        [],
      ),
  ],
  ["the ring", () => placement("ring", null, null)],
  ["a table with zones", () => placement("table", "7", "rack")],
  [
    "the log",
    () => logPage(["first", "second"].map((message) => stub({ time: TIME, level: "warn", message, fields: "" }))),
  ],
  ["idle repair", () => repair(0, "done")],
  ["busy repair", () => repair(1, "draining")],
  [
    "a removed node",
    () => forgottenPage("x", stub({ told: ["a", "b"], notTold: [{ base_url: "c", reason: "down" }] })),
  ],
  ["a wrong secret", () => secretPage({ action: "/forget/", given: { uuid: "x", secret: "guess" }, back: "/" })],
])("a page shows %s", async (_what, page) => {
  expect(textOf(await page())).toMatchSnapshot();
});

test("charts have the rate and the times of each step", () => {
  const { text } = trafficSection(
    stub({ nodes: [{ overview: { traffic: { end: 1_000, steps: [[0, 0, 0, 40]] } } }, { overview: null }] }),
  );
  const plots = [...text.matchAll(/data-plot="(.*?)"/g)].map((match) =>
    JSON.parse(match[1]!.replaceAll("&quot;", '"')),
  );
  expect(plots.map(({ from, step, lines }) => from + step * (lines[0].values.length - 1))).toEqual([20_000, 20_000]);
  expect(plots.flatMap(({ lines }) => lines).map(({ values }) => values.slice(-2))).toEqual([
    [0, 2],
    [null, 1.41],
    [null, 1.93],
  ]);
  expect(text).toContain("40 in the last hour, at most 2 per second");
  expect(text).toContain("half within 1.4 ms, 95 % within 1.9 ms");
});

const STATUS = {
  node: { zone: null, writeable: true, joined: true },
  members: [],
  replication: { wanted: 1 },
  names: { complete: true, learners: [] },
  scheduled_backups: [],
  disagreements: [],
  access_keys: [],
  refused: [],
  workers: [],
  files_without_names: { found: 0 },
  events: { queues: [], problems: [] },
  repair: {
    inventory: { keys: 1 },
    repair: { done: 1, waiting: 2, retries: 4, seconds_left: 5, sent_bytes: 0 },
    quarantined: null,
    reconcile: { missingCopies: 0, passes: 0 },
    scrub: {
      passes: 0,
      visited: 0,
      of: null,
      secondsLeft: null,
      lastPassSeconds: null,
      lastPassAgeSeconds: null,
      unreadable: 0,
    },
    trim: { waiting: 0, deleted: 0, blockedBecause: null },
    drain: { state: "no" },
  },
};
const member = (uuid: string, state: string) => ({
  uuid,
  state,
  base_url: `http://${uuid}`,
  zone: null,
  unreachable_because: null,
  state_since_seconds: 9,
});
const shownNode = (name: string, overview: object | null) => ({
  name,
  uuid: name,
  baseUrl: `http://${name}`,
  isSelf: name === "a",
  overview: overview && { notices: [], report: reportOf(), ...overview },
});
const slow = (seconds: number) => notice("warn", "node_slow", `It took ${seconds} s.`, "Check the disk.");
const frame = (mayInspect: boolean) =>
  stub<Html>({
    text: layout({
      path: "/files/",
      title: "Title",
      mayInspect,
      isAdministrator: false,
      name: "a",
      version: "1",
      body: html`Body`,
    }),
  });

test.each<[string, () => Html]>([
  [
    "a healthy node",
    () => healthSection(stub({ status: STATUS, survey: surveyOf(), nodes: [shownNode("a", {})], buckets: [] })),
  ],
  [
    "the notices and sums of all nodes",
    () =>
      healthSection(
        stub({
          survey: surveyOf("abC", { writeQuorum: 2 }),
          blobs: { count: 5_000, bytes: 2_048, estimated: true },
          status: {
            ...STATUS,
            members: [member("b", "alive"), member("c", "alive"), member("d", "left"), member("e", "suspect")],
            last_backup: { age_seconds: 60, ended: TIME, encrypted: false },
          },
          nodes: [
            shownNode("a", {
              freeBytes: 60,
              totalBytes: 100,
              replicas: 1,
              notices: [slow(1), notice("bad", "drive_failing", "Broken.")],
            }),
            shownNode("b", { freeBytes: 50, totalBytes: 200, replicas: 2, notices: [slow(2)] }),
            shownNode("c", null),
            shownNode("e", null),
          ],
          buckets: [
            { files: 1, bytes: 10 },
            { files: 2, bytes: 20 },
          ],
        }),
      ),
  ],
  [
    "what an operator can do",
    () =>
      operations(
        stub({
          ...STATUS,
          members: [member("b", "alive"), member("01234567-0000-0000-0000-000000000000", "dead"), member("d", "left")],
          workers: [
            { name: "scrub", state: "paused" },
            { name: "trim", state: "failing", lastError: "EIO" },
          ],
        }),
      ),
  ],
  ["its links to a reader of everything", () => frame(true)],
  ["its links to a reader of some files", () => frame(false)],
  ["a stored blob", () => uploadedPage(stub({ key: "k", success: true, copies: [{}, {}] }))],
  [
    "one reason for refused gossip",
    () => nodePage(stub({ ...NODE, gossip: { ...GOSSIP, healthScore: 0, drops: { busy: 1 } } }), []),
  ],
])("a page shows %s", (_what, page) => {
  expect(textOf(page())).toMatchSnapshot();
});

test("the log is in the order of its times, also where a line counts earlier repetitions", () => {
  const times = { first: "01", third: "03", "second (once more)": "02" };
  const lines = Object.entries(times).map(([message, second]) => ({
    time: `2026-01-02T03:04:${second}.000Z`,
    level: "warn",
    message,
    fields: "",
  }));
  expect(logPage(lines).text).toMatch(/third.*second.*first/s);
});

test("failing and paused workers stand out", () => {
  const { text } = operations(
    stub({ ...STATUS, workers: ["failing", "paused", "idle"].map((state) => ({ name: "trim", state })) }),
  );
  expect(text).toMatch(/class="bad">failing.*class="warn">paused.*class="">idle/s);
});

test("the progress of repair includes what waits and what is retried", () => {
  expect(overviewOf(stub<Status>(STATUS), stub({ lastHour: jest.fn() }))).toMatchObject({
    repair: { done: 1, of: 7, secondsLeft: 5 },
    scrub: { done: 0, of: 0 },
  });
});

test("a table has its files in groups of 50", async () => {
  const { text } = await objectTable({ bucket: "docs", entries: Array(100).fill(FILE), mayWrite: false });
  expect(text.match(/<tbody>.*?<\/tbody>/gs)?.map((group) => group.match(/<tr/g)?.length)).toEqual([50, 50]);
});

test("the bar of a quota shows how much is used", () => {
  expect(settingsPage({ ...SETTINGS, settings: RULES, files: 1, bytes: 1_024 }).text).toContain(
    'class="part" width="25"',
  );
});
