import { KeySelector } from "../../../src/model/encryption/key-selector.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";

/** A node that lacks the key "retired", with which the metadata says that two versions are encrypted. */
function setUp() {
  const clock = new ManualClock();
  const state = { versionCount: 2, lastPurgeMs: 0, ids: ["new"] };
  const table = {
    hidesRows: false,
    keyUses: () => new Map([["retired", state.versionCount]]),
    lastPurgeMs: () => state.lastPurgeMs,
    neededKeys: jest.fn(() => new Map([["retired", 2]])),
  };
  const keyring = {
    get ids() {
      return state.ids;
    },
    stateOf: () => "missing",
  };
  const records = { cached: () => () => new Set() };
  const selector = new KeySelector(stub({ metastore: { table, records }, keyring, clock }));
  const neededVersions = () => selector.status().find(({ id }) => id === "retired")?.versions ?? 0;
  return { clock, state, table, neededVersions };
}

type Fixture = ReturnType<typeof setUp>;

test.each<[string, (fixture: Fixture) => unknown]>([
  ["a version has changed", ({ state }) => state.versionCount--],
  ["a purge", ({ state }) => state.lastPurgeMs++],
  ["a backlog has begun", ({ table }) => Object.assign(table, { hidesRows: true })],
  ["the node has got another key", ({ state }) => state.ids.push("newer")],
  ["a minute", ({ clock }) => clock.advance(60_000)],
])("the versions that need a missing key are counted once, and again after %s", async (_title, change) => {
  const fixture = setUp();
  const { table, neededVersions } = fixture;
  expect(neededVersions()).toBe(2);
  table.neededKeys.mockReturnValue(new Map());
  expect(neededVersions()).toBe(2);
  expect(table.neededKeys).toHaveBeenCalledTimes(1);

  await change(fixture);
  expect(neededVersions()).toBe(0);
});
