import { silentLogger } from "../../../../src/core/log.ts";
import { SystemRandom } from "../../../../src/core/random.ts";
import { GenerationToken } from "../../../../src/model/metadata/replication/generation-token.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { slow, whileBlocked } from "../../../support/fakes/slow.ts";
import { spyLog, stub } from "../../../support/fakes/stub.ts";
import { hooksOf, unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { addObject } from "../../../support/metadata/rows.ts";

const parts = { clock: new ManualClock(), random: new SystemRandom(), log: silentLogger() };

/** Starts a node on an image of its list. `identity` is what it keeps outside of the list. */
async function start(identity: { namesToken: string | null }, image?: Uint8Array) {
  const table = openTable(":memory:", parts.random.hex(6), image);
  const metastore = new MetadataStore({ hooks: unwiredNode().metastore, path: ":memory:", ...parts }, table);
  const setNamesToken = async (token: string) => {
    identity.namesToken = token;
  };
  const kept = {
    setNamesToken,
    get namesToken() {
      return identity.namesToken;
    },
  };
  const token = new GenerationToken({ metastore, identity: kept, ...parts });
  hooksOf(metastore).onChange = () => token.noteChange();
  await token.start();
  return { table, metastore, token };
}

it("recognises a database that was restored, and trusts one that was not", async () => {
  const identity = { namesToken: null };
  const first = await start(identity);
  await first.metastore.write("markComplete");
  await first.token.stop();
  const backup = first.table.serialize();
  const second = await start(identity, backup);
  expect(second.table.isComplete()).toBe(true);
  await addObject(second.metastore, "docs", "a");
  const killed = second.table.serialize();
  expect((await start({ ...identity }, killed)).table.isComplete()).toBe(true);
  expect((await start({ ...identity }, backup)).table.isComplete()).toBe(false);
});

it("trusts the database of a node that has no token yet, because an older release ran it", async () => {
  const { metastore, table } = await start({ namesToken: null });
  await metastore.write("markComplete");
  expect((await start({ namesToken: null }, table.serialize())).table.isComplete()).toBe(true);
});

it("recognises a backup that was made before the latest change", async () => {
  const identity = { namesToken: null };
  const { metastore, table } = await start(identity);
  await metastore.write("markComplete");
  await parts.clock.advance(2_000);
  const backup = table.serialize();
  await addObject(metastore, "docs", "a");
  await new Promise(setImmediate);
  expect((await start({ ...identity }, backup)).table.isComplete()).toBe(false);
});

it("renews the token at once after a change, then every second while metadata changes, and at the stop", async () => {
  const clock = new ManualClock();
  const log = spyLog();
  const write = jest.fn();
  const setNamesToken = jest.fn();
  const metastore = { write };
  let count = 0;
  const token = new GenerationToken(
    stub({ metastore, identity: { namesToken: null, setNamesToken }, random: { hex: () => ++count }, clock, log }),
  );
  await token.start();
  setNamesToken.mockRejectedValueOnce(new Error("full"));
  for (const [changes, ms, expected] of [
    [2, 999, 2],
    [0, 1, 3],
    [0, 5_000, 3],
    [1, 0, 4],
  ] as const) {
    for (let i = 0; i < changes; i++) token.noteChange();
    await clock.advance(ms);
    expect(count).toBe(expected);
  }
  await token.stop();
  expect(write.mock.calls.map(([, , former]) => former)).toEqual([null, 1, 1, 3, 4]);
  expect(clock.pendingTimers).toBe(0);
  expect(log.debug.mock.calls.length).toBe(1);
});

it("saves a token only when the database has it, and ignores changes after the stop", async () => {
  const clock = new ManualClock();
  const log = spyLog();
  const metastore = await MetadataStore.open({ hooks: unwiredNode().metastore, path: ":memory:", ...parts });
  await metastore.write("markComplete");
  const write = slow(metastore.write.bind(metastore));
  metastore.write = write;
  const identity = { namesToken: "lost", setNamesToken: slow() };
  const token = new GenerationToken(stub({ ...parts, clock, log, metastore, identity }));
  hooksOf(metastore).onChange = () => token.noteChange();
  write.mockRejectedValueOnce(new Error("full"));
  await expect(token.start()).rejects.toThrow("full");
  await whileBlocked(
    identity.setNamesToken,
    () => token.start(),
    () => {
      expect(metastore.table.isComplete()).toBe(false);
      expect(metastore.table.tokens()).toContain(identity.setNamesToken.mock.lastCall[0]);
    },
  );
  await whileBlocked(
    write,
    () => token.stop(),
    () => expect(identity.setNamesToken).toHaveBeenCalledTimes(1),
  );
  expect(identity.setNamesToken).toHaveBeenCalledTimes(2);
  token.noteChange();
  expect(clock.pendingTimers).toBe(0);
  expect(log.warn).toHaveBeenCalledWith({}, expect.stringContaining("older than this node"));
});
