import { execFile, spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { promisify } from "node:util";
import {
  describeOn,
  folder,
  type NodeVersion,
  newest,
  oldest,
  testCluster,
  testDownloads,
  testPut,
} from "../../support/processes/node-versions.ts";
import { INHERITED } from "../../support/processes/processes.ts";
import { sourceFiles } from "../../support/rules/source-files.ts";

jest.setTimeout(120_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** These fail if Node.js changes an undocumented part of its sockets or HTTP parser that cask relies on. */
const TESTS_OF_INTERNALS = [
  "test/api/http/server/server.test.ts",
  "test/api/http/server/pipelining.test.ts",
  "test/api/http/transfer/fast-path.test.ts",
  "test/api/http/transfer/socket-loan.test.ts",
  "test/core/buffer-pool.test.ts",
];

// Only an old version can lack a feature, and only a new one can change its internals.
describeOn(oldest, testCluster, testPut);
describeOn(newest, testDownloads, testInternals);

function testInternals({ program }: NodeVersion): void {
  test("the tests that depend on internals of Node.js pass", async () => {
    const args = ["node_modules/jest/bin/jest.js", "--runInBand", "--runTestsByPath", ...TESTS_OF_INTERNALS];
    await promisify(execFile)(program, args, { env: INHERITED });
  });

  test("V8 knows each flag that cask sets at run time", () => {
    const flags = sourceFiles("src").flatMap(({ text }) => text.match(/(?<=setFlagsFromString\(.)--[\w-]+/g) ?? []);
    const known = spawnSync(program, ["--v8-options"], { encoding: "utf8" }).stdout;
    expect(flags).not.toEqual([]);
    expect(flags.filter((flag) => !known.includes(`  ${flag.replace("--no-", "--")} (`))).toEqual([]);
  });
}
