import fs, { closeSync, openSync } from "node:fs";
import { PassThrough, Writable } from "node:stream";
import tty from "node:tty";
import { createLogger, FileOutput, LogRing, StreamOutput, standardOutput } from "../../src/core/log.ts";
import { stub } from "../support/fakes/stub.ts";

test("drops lines while the log cannot be written, and reports their number afterwards", () => {
  const ring = new LogRing();
  const lines: string[] = [];
  let isFull = false;
  const output = { write: (line: string) => !isFull && lines.push(line) > 0 };
  const log = createLogger({ level: "info", ring, output });
  log.info({}, "first");
  isFull = true;
  for (let i = 0; i < 3; i++) log.info({}, "lost");
  isFull = false;
  log.info({}, "last");
  const written = lines.map((line) => JSON.parse(line).msg);
  expect(written).toEqual(["first", "last", expect.stringMatching(/^4 log lines are missing/)]);
  expect(ring.lines.map(({ message }) => message)).toContain(
    "cannot write the log: lines are lost until this is possible again",
  );
});

const onLinux = process.platform === "linux" ? test : test.skip;
if (process.platform !== "linux") console.log("log-output: the full disk is skipped, /dev/full needs Linux");

onLinux("drops a line without an error if the disk is full", () => {
  const fd = openSync("/dev/full", "w");
  expect(new FileOutput(fd).write("a line\n")).toBe(false);
  closeSync(fd);
});

test("drops lines without an error after the reader of the pipe has exited", async () => {
  const pipe = new Writable({ write: (_chunk, _encoding, done) => done(new Error("EPIPE")) });
  const output = new StreamOutput(pipe);
  output.write("a line\n");
  await new Promise((resolve) => pipe.once("close", resolve));
  expect(output.write("another\n")).toBe(false);
});

test("uses a limited amount of memory if nothing reads the pipe", () => {
  const pipe = new PassThrough();
  const output = new StreamOutput(pipe);
  const line = "a".repeat(100_000);
  let taken = 0;
  while (output.write(line)) taken++;
  expect(taken).toBeLessThan(20);
});

afterEach(() => jest.restoreAllMocks());

test("accepts lines until more than 1 MiB is unread", () => {
  const output = new StreamOutput(new Writable({ write: () => undefined }));
  expect(["a".repeat(1_048_576), "b", "c"].map((line) => output.write(line))).toEqual([true, true, false]);
});

test("reports the first lost line at once", () => {
  const ring = new LogRing();
  const write = jest.fn().mockReturnValueOnce(false).mockReturnValue(true);
  createLogger({ level: "info", ring, output: { write } }).info({}, "lost");
  expect(ring.lines.map(({ level, fields }) => level + fields)).toEqual(["info", "error", 'warn{"lost":1}']);
});

test("starts a new line after one that the disk has cut", () => {
  const write = jest
    .spyOn(fs, "writeSync")
    .mockReturnValueOnce(1)
    .mockImplementation((_fd, bytes) => bytes.length);
  const output = new FileOutput(-1);
  expect(["a\n", "b\n", "c\n"].map((line) => output.write(line))).toEqual([false, true, true]);
  expect(write.mock.calls.map(([, bytes]) => String(bytes))).toEqual(["a\n", "\nb\n", "c\n"]);
});

test.each([
  ["pipe", StreamOutput],
  ["socket", StreamOutput],
  ["file", FileOutput],
  ["closed file", FileOutput],
  ["terminal", Object],
])("chooses the output that suits a %s", (kind, expected) => {
  const stat = jest.spyOn(fs, "fstatSync").mockImplementation(() => {
    if (kind === "closed file") throw new Error("EBADF");
    return stub<fs.Stats>({ isFIFO: () => kind === "pipe", isSocket: () => kind === "socket" });
  });
  jest.spyOn(tty, "isatty").mockReturnValue(kind === "terminal");
  jest.spyOn(process.stdout, "on").mockReturnThis();
  expect(standardOutput().constructor).toEqual(expected);
  expect(stat.mock.calls).toEqual([[1]]);
});
