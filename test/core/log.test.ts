import { hostname } from "node:os";
import { stripVTControlCharacters } from "node:util";
import { CaskError } from "../../src/core/errors.ts";
import {
  createLogger,
  LOG_LINE_MAX_CHARS,
  LOG_LINES_MAX_COUNT,
  type LogLevel,
  LogRing,
  readableLine,
  silentLogger,
} from "../../src/core/log.ts";

function logger(level: LogLevel = "info") {
  const ring = new LogRing();
  const lines: string[] = [];
  const log = createLogger({ level, ring, output: { write: (line: string) => lines.push(line) > 0 } });
  return { log, ring, lines };
}

test("writes each entry as one line of JSON, and keeps it in memory", () => {
  const { log, ring, lines } = logger();
  log.info({ key: "sha1:1", bytes: 5 }, "stored");
  expect(lines).toHaveLength(1);
  const time = expect.stringMatching(/^\d{4}-.*Z$/);
  expect(JSON.parse(lines[0] as string)).toMatchObject({ time, msg: "stored", key: "sha1:1", bytes: 5 });
  expect(lines[0]).toMatch(/\n$/);
  expect(ring.lines).toEqual([
    {
      time,
      level: "info",
      message: "stored",
      fields: '{"key":"sha1:1","bytes":5}',
    },
  ]);
});

test("writes one line even if the message has line breaks", () => {
  const { log, lines } = logger();
  log.warn({ path: "/a\nb" }, "first\n{forged}");
  expect(lines).toHaveLength(1);
  expect((lines[0] as string).trimEnd()).not.toContain("\n");
});

test("omits lines below the configured level", () => {
  const { log, ring } = logger("warn");
  log.info({}, "not this");
  log.error({}, "this");
  expect(ring.lines.map(({ message }) => message)).toEqual(["this"]);
});

test("limits the number of lines in memory and drops the oldest ones first", () => {
  const { log, ring } = logger();
  for (let i = 0; i < LOG_LINES_MAX_COUNT + 10; i++) log.info({}, `line ${i}`);
  expect(ring.lines).toHaveLength(LOG_LINES_MAX_COUNT);
  expect(ring.lines[0]?.message).toBe("line 10");
  expect(ring.lines.at(-1)?.message).toBe(`line ${LOG_LINES_MAX_COUNT + 9}`);
});

test("shortens keys in memory, but not in the output", () => {
  const { log, ring, lines } = logger();
  const hex = "0123456789abcdef0123456789abcdef01234567";
  const file = `/srv/cask/blobs/${hex.slice(0, 2)}/${hex.slice(2)}`;
  log.warn({ key: `sha1:${hex}`, node: "1b4e28ba-2fa1-11d2-883f-0016d3cca427" }, `can't read sha1:${hex}: ${file}`);
  expect(lines[0]).toContain(file);
  expect(ring.lines[0]).toMatchObject({
    message: "can't read sha1:01234567…: /srv/cask/blobs/01/234567…",
    fields: '{"key":"sha1:01234567…","node":"1b4e28ba-2fa1-11d2-883f-0016d3cca427"}',
  });
});

test("truncates long lines in memory", () => {
  const { log, ring } = logger();
  log.info({ long: "f".repeat(10 * LOG_LINE_MAX_CHARS) }, "m".repeat(10 * LOG_LINE_MAX_CHARS));
  const [line] = ring.lines;
  expect(line?.message).toHaveLength(LOG_LINE_MAX_CHARS);
  expect(line?.fields).toHaveLength(LOG_LINE_MAX_CHARS);
});

test.each([
  ["secret", { secret: "hunter22" }],
  ["clusterSecret", { clusterSecret: "hunter22" }],
  ["config.clusterSecret", { config: { clusterSecret: "hunter22" } }],
  ["announcement.secret", { nodeInfo: { secret: "hunter22" } }],
  ["headers", { headers: { "x-cask-cluster-secret": "hunter22", accept: "*/*" } }],
  ["req.headers", { req: { headers: { "x-cask-cluster-secret": "hunter22", accept: "*/*" } } }],
])("neither writes nor keeps a secret in %s", (_name, fields) => {
  const { log, ring, lines } = logger();
  log.info({ worker: "test", ...fields }, "with a secret");
  expect(lines.join("")).toContain("with a secret");
  expect(lines.join("")).not.toContain("hunter22");
  expect(JSON.stringify(ring.lines)).not.toContain("hunter22");
});

test("logs an error with its message, its stack and its causes", () => {
  const { log, ring } = logger();
  log.error({ err: new Error("outer", { cause: new Error("inner") }) }, "failed");
  expect(ring.lines[0]?.fields).toContain("outer");
  expect(ring.lines[0]?.fields).toContain("inner");
});

test("logs an expected failure in one short line, without a stack or repeated messages", () => {
  const { log, lines } = logger();
  const refused = Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" });
  const away = new CaskError("PEER_FAILED", "cannot reach http://b:8080: connect ECONNREFUSED", refused);
  log.warn({ err: away }, "will try again");
  log.warn({ err: new CaskError("STORAGE_FAILED", "the copy can't be made", away) }, "failed");
  expect(lines.map((line) => JSON.parse(line).err)).toEqual([
    { code: "PEER_FAILED", message: "cannot reach http://b:8080: connect ECONNREFUSED" },
    {
      code: "STORAGE_FAILED",
      message: "the copy can't be made: cannot reach http://b:8080: connect ECONNREFUSED",
    },
  ]);
});

test.each([
  ["INTERNAL", new CaskError("INTERNAL", "the stage has no file")],
  ["a cause without a code", new CaskError("STORAGE_FAILED", "not read", new TypeError("x is not a function"))],
])("logs the stack of an unexpected error: %s", (_name, defect) => {
  const { log, lines } = logger();
  log.error({ err: defect }, "failed");
  expect(JSON.parse(lines[0] as string).err.stack).toContain("log.test");
});

test("the silent logger accepts all calls and writes nothing", () => {
  const log = silentLogger();
  expect(() => log.fatal({ err: new Error("x") }, "nobody hears")).not.toThrow();
});

test("writes a repeated warning once a minute, and then the number of repetitions", () => {
  jest.useFakeTimers({ now: 0 });
  const { log, lines } = logger();
  const written = () => lines.splice(0).map((line) => JSON.parse(line));
  const messages = () => written().map(({ msg }) => msg);
  try {
    for (let i = 0; i < 5; i++) {
      log.warn({ node: "a" }, "no answer");
      log.info({}, "uploaded");
      jest.advanceTimersByTime(1_000);
    }
    expect(messages()).toEqual(["no answer", ...Array(5).fill("uploaded")]);
    jest.advanceTimersByTime(60_000);
    const time = "1970-01-01T00:00:04.000Z"; // of the last one
    const last = { level: "warn", time, node: "a", msg: "no answer (4 more times)", pid: process.pid };
    expect(written()).toEqual([{ ...last, hostname: hostname() }]);
    log.warn({ node: "a" }, "no answer");
    expect(messages()).toEqual(["no answer"]);
    jest.advanceTimersByTime(60_000);
    expect(messages()).toEqual([]);
  } finally {
    jest.useRealTimers();
  }
});

test("writes readable lines for a terminal", () => {
  const { log, lines } = logger();
  log.warn({ key: "a" }, "too slow");
  log.info({}, "started");
  const [slow, started] = lines.map((line) => stripVTControlCharacters(readableLine(line)));
  expect(slow).toMatch(/^\d\d:\d\d:\d\d warn {2}too slow {2}\{"key":"a"\}\n$/);
  expect(started).toMatch(/^\d\d:\d\d:\d\d info {2}started\n$/);
});

test("holds back the repetitions of at most 1,000 warnings, for exactly a minute", () => {
  jest.useFakeTimers();
  const { log, lines } = logger();
  try {
    for (let i = 1; i <= 1_001; i++) log.warn({}, `${i}`);
    for (const message of ["1000", "1001"]) log.warn({}, message);
    jest.advanceTimersByTime(59_999);
    log.info({}, "later");
    jest.advanceTimersByTime(1);
    expect(lines.slice(1_001).map((line) => JSON.parse(line).msg)).toEqual(["1001", "later", "1000 (once more)"]);
  } finally {
    jest.useRealTimers();
  }
});

test("keeps 500 lines of 2,000 characters in memory", () => {
  const { log, ring } = logger();
  for (let i = 0; i < 500; i++) log.info({}, "short");
  log.info({}, "m".repeat(2_001));
  expect(ring.lines.length).toBe(500);
  expect(ring.lines.at(-1)?.message.length).toBe(2_000);
});
