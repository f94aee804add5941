/**
 * Whatever the last release offered stays, unless the changelog withdraws it. If an entry is missing, bring it back and
 * leave the recorded list as it is. Needs a build.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import type { PublicInterface } from "../support/compatibility/public-interface.ts";
import { fixtureOf, LAST_RELEASE } from "../support/compatibility/releases.ts";

/** Entries of `interface.json`, such as "POST /verify/". Empty this list when the next release is recorded. */
const WITHDRAWN = ["POST /blobs/missing/"];

let current: PublicInterface;

beforeAll(() => {
  // Jest can't import the built ES modules, so the recorder gets a process of its own.
  current = JSON.parse(execFileSync(process.execPath, ["test/fixtures/list-interface.ts", "."], { encoding: "utf8" }));
});

describe(`release ${LAST_RELEASE}`, () => {
  const released: PublicInterface = JSON.parse(readFileSync(fixtureOf(LAST_RELEASE, "interface.json"), "utf8"));

  test.each(Object.entries(released))("all its %s still exist", (section, entries) => {
    const missing = entries.filter((entry) => !current[section]?.includes(entry));
    expect(missing).toEqual(entries.filter((entry) => WITHDRAWN.includes(entry)));
  });
});

test("the changelog names each withdrawn entry", () => {
  const changelog = readFileSync("CHANGELOG.md", "utf8");
  expect(WITHDRAWN.filter((entry) => !changelog.includes(`\`${entry}\``))).toEqual([]);
});
