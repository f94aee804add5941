import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { completion } from "../../../src/cli/commands/completion.ts";
import { program } from "../../../src/cli/commands/program.ts";
import { readCommandLine, SERVER_FLAGS } from "../../../src/config/minio/command-line.ts";
import { cliReference } from "../../support/cli-reference.ts";

test("the help begins with `server`, and has every command in a group", () => {
  const cask = program({});
  expect(cask.helpInformation()).toMatch(/Options:\n(.+\n)+\nRun cask:\n {2}server /);
  expect(cask.commands.filter((command) => !command.helpGroup()).map((command) => command.name())).toEqual([]);
});

test("docs/cli-reference.md is what `node test/support/write-cli-reference.ts` writes", () => {
  expect(readFileSync("docs/cli-reference.md", "utf8")).toBe(cliReference());
});

test.each(Object.keys(SERVER_FLAGS))("the server accepts %s, which its help shows", (flag) => {
  const args = flag.replace(/^-\w, /, "").split(" ");
  expect(readCommandLine(args).positionals).toEqual([]);
});

const hasBash = spawnSync("bash", ["--version"]).status === 0;
if (!hasBash) console.warn("skipped the tests of the completion: bash is not installed");

(hasBash ? test : test.skip).each([
  ["ser", "server"],
  ["server /data --c", "--console-address --certs-dir"],
  ["key add shop --", "--right --blobs --metrics --policies --for --secret-from"],
  ["--json key policy s", "show"],
])("bash completes `cask %s` with %s", (typed, expected) => {
  const script = [
    completion(program({}), "bash"),
    `COMP_WORDS=(cask ${typed})`,
    `COMP_CWORD=${typed.split(" ").length}`,
    "_cask",
    `echo "\${COMPREPLY[*]}"`,
  ];
  expect(execFileSync("bash", ["-c", script.join("\n")], { encoding: "utf8" }).trim()).toBe(expected);
});
