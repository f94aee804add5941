/** Whatever a release offered stays. If an entry is missing, bring it back and leave the list as it is. Needs a build. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import type { PublicInterface } from "../support/compatibility/public-interface.ts";
import { fixtureOf, RELEASES } from "../support/compatibility/releases.ts";

let current: PublicInterface;

beforeAll(() => {
  // Jest can't import the built ES modules, so the recorder gets a process of its own.
  current = JSON.parse(execFileSync(process.execPath, ["test/fixtures/list-interface.ts", "."], { encoding: "utf8" }));
});

describe.each(RELEASES)("release %s", (release) => {
  const released: PublicInterface = JSON.parse(readFileSync(fixtureOf(release, "interface.json"), "utf8"));

  test.each(Object.entries(released))("all its %s still exist", (section, entries) => {
    const missing = entries.filter((entry) => !current[section]?.includes(entry));
    expect(missing).toEqual([]);
  });
});
