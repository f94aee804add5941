import { Call } from "../../../src/cli/commands/mc/call.ts";
import { linesOfError, printJson, printLines } from "../../../src/cli/commands/output.ts";
import { CaskError, MultilineError } from "../../../src/core/errors.ts";
import { readableLine } from "../../../src/core/log.ts";
import { stub } from "../../support/fakes/stub.ts";
import { sourceFiles } from "../../support/rules/source-files.ts";

const KEY = "a\nb\x9b\u202e";
const SHOWN = "a%0Ab%C2%9B%E2%80%AE";

function output(isTTY: boolean) {
  const written: string[] = [];
  const stream = stub<NodeJS.WriteStream>({ isTTY, write: (text: string) => written.push(text) > 0 });
  return { stream, written };
}

test.each([
  ["a terminal gets a key without its control characters", true, SHOWN],
  ["a pipe gets the exact key", false, KEY],
])("%s", (_name, isTTY, expected) => {
  const { stream, written } = output(isTTY);
  printLines(stream, ["first", KEY]);
  expect(written).toEqual([`first\n${expected}\n`]);
});

test("JSON on a terminal has the exact key, and no control characters", () => {
  const { stream, written } = output(true);
  printJson(stream, { name: KEY });
  expect(written.join("")).toMatch(/^[ -~]+\n$/);
  expect(JSON.parse(written.join(""))).toEqual({ name: KEY });
});

test("only an error that cask wrote as several lines is shown so", () => {
  expect(linesOfError(new CaskError("NOT_FOUND", KEY), KEY)).toBe(KEY);
  expect(linesOfError(new MultilineError("BAD_REQUEST", "a\nb"), "a\nb")).toEqual(["a", "b"]);
});

test("results and errors of cask mc send no control characters to a terminal", async () => {
  const { stream, written } = output(true);
  const call = new Call(stub({ stdout: stream, stderr: stream }));
  await call.print({}, KEY);
  await call.fail(new Error(KEY));
  expect(written).toEqual([`${SHOWN}\n`, `mc (cask): <ERROR> ${SHOWN}\n`]);
});

test("neither does the server's log", () => {
  const line = readableLine(JSON.stringify({ level: "info", time: "", msg: KEY, name: KEY }));
  expect(line).toContain(SHOWN);
  expect(line.trimEnd()).not.toMatch(/[\n\x9b\u202e]/);
});

test("commands print only through the functions that know about terminals", () => {
  const writers = sourceFiles("src/cli/commands").filter(({ text }) => /std(out|err)\.write\(/.test(text));
  // These write the data of objects, the usage, and a question that is made printable.
  expect(writers.map(({ path }) => path).sort()).toEqual([
    "src/cli/commands/mc/call.ts",
    "src/cli/commands/server.ts",
    "src/cli/commands/terminal.ts",
  ]);
});
