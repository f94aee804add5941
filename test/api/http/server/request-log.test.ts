import { requestLog } from "../../../../src/api/http/server/request-log.ts";
import { createLogger, LogRing, silentLogger } from "../../../../src/core/log.ts";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { spyLog } from "../../../support/fakes/stub.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";

function setUp() {
  const ring = new LogRing();
  const clock = new ManualClock();
  const log = createLogger({ level: "info", ring, output: { write: () => true } });
  return { log: requestLog(log, clock), clock, messages: () => ring.lines.map(({ message }) => message) };
}

test("omits lines beyond 60 a minute, and then logs their number", async () => {
  const { log, clock, messages } = setUp();
  for (let i = 1; i <= 100; i++) log.warn({}, `line ${i}`);
  expect(messages()).toHaveLength(60);
  log.error({}, "an error");
  expect(messages()).toHaveLength(61);
  await clock.advance(60_000);
  log.warn({}, "later");
  expect(messages().slice(61)).toEqual(["omitted 40 more log lines about requests", "later"]);
});

test("a frequent warning is counted, and leaves room for others", async () => {
  const { log, messages } = setUp();
  for (let i = 0; i < 300; i++) log.warn({}, "frequent");
  log.warn({}, "rare");
  expect(messages()).toEqual(["frequent", "rare"]);
});

test("passes on each repetition of a warning, until 60 other lines have used up the next minute", async () => {
  const inner = spyLog();
  const clock = new ManualClock();
  const log = requestLog(inner, clock);
  const count = () => inner.warn.mock.calls.filter(([, message]) => message === "frequent").length;
  for (let i = 0; i < 300; i++) log.warn({}, "frequent");
  expect(count()).toBe(300);
  await clock.advance(60_000);
  for (let i = 0; i < 60; i++) log.warn({}, `line ${i}`);
  for (let i = 0; i < 2; i++) log.warn({}, "frequent");
  expect(count()).toBe(300);
});

test("truncates text from clients", () => {
  const lines: string[] = [];
  const output = { write: (line: string) => lines.push(line) > 0 };
  const log = requestLog(createLogger({ level: "info", ring: new LogRing(), output }), new ManualClock());
  log.warn({ path: "/".repeat(15_000) }, "m".repeat(15_000));
  expect((lines[0] as string).length).toBeLessThan(1_500);
});

test("says why clients get 503, without their paths, so that the log counts equal reasons", async () => {
  const lines: string[] = [];
  const warn = (_fields: object, message: string) => void lines.push(message);
  const log = { ...silentLogger(), warn };
  const [port] = (await freePorts(1)) as [number]; // nobody listens there
  const settings = {
    CASK_BASE_URL: "http://127.0.0.1:1",
    CASK_NEIGHBORS: `http://127.0.0.1:${port}`,
    CASK_CLUSTER_SECRET: "a secret for tests",
  };
  const node = await startNode({ ...settings, CASK_S3_API_PORT: "0" }, { log });
  const urls = [`${node.url}/files/docs/a`, `${node.url}/files/docs/b`, `${node.s3Url}/docs/a`];
  urls.push(...["a", "b"].map((digit) => `${node.url}/file/sha1:${digit.repeat(40)}/`));
  for (const url of urls) expect((await fetch(url)).status).toBe(503);
  await node.stop();
  const reasons = lines.filter((line) => line.startsWith("clients get 503: "));
  expect(reasons).toHaveLength(5);
  expect(reasons[3]).toBe(reasons[4]);
  expect(new Set(reasons.slice(0, 2)).size).toBe(1);
});

test("each level has 60 lines in each minute, and debug lines have no limit", async () => {
  const inner = spyLog();
  const clock = new ManualClock();
  const log = requestLog(inner, clock);
  const write = (count: number) => {
    jest.clearAllMocks();
    return (["debug", "info", "warn", "error", "fatal"] as const).map((level) => {
      for (let i = 0; i < count; i++) log[level]({ path: "/a" }, "a line");
      return inner[level].mock.calls.length;
    });
  };
  expect(write(60)).toEqual([60, 60, 60, 60, 60]);
  await clock.advance(59_999);
  log.info({}, "one too many");
  await clock.advance(1);
  expect(write(61)).toEqual([61, 60, 61, 60, 60]);
  expect(inner.warn).toHaveBeenNthCalledWith(1, { omitted: 1 }, "omitted 1 more log lines about requests");
});

test("keeps the first 500 characters of a text", () => {
  const inner = spyLog();
  const longest = "x".repeat(500);
  requestLog(inner, new ManualClock()).info({ path: `${longest}y`, count: 1 }, longest);
  expect(inner.info.mock.calls).toEqual([[{ path: `${longest}…`, count: 1 }, longest]]);
});
