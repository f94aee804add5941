import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { spyLog } from "../../../support/fakes/stub.ts";
import { unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { storeAsBacklog } from "../../../support/metadata/answers.ts";

let nowMs = 1_000;

function newId(table: MetadataTable): string {
  table.nowMs = ++nowMs;
  return nowMs.toString(16).padStart(12, "0").padEnd(32, "0");
}

function put(table: MetadataTable, bucket: string, name: string, metadata = {}): void {
  const id = newId(table);
  const details = JSON.stringify({ parts: [], metadata });
  table.publish(id, { id, bucket, name, expiresMs: null, sizeBytes: 1, details });
}

function purge(table: MetadataTable): void {
  table.endRemoval(table.beginRemoval(nowMs, 999).map(({ id }) => id));
  table.purge(nowMs, table.versionVector(), 999);
}

function senderWith(objectCount: number): MetadataTable {
  const table = openTable(":memory:", "sender");
  table.markComplete();
  put(table, "", "bucket-versioning/kept", { settings: '{"versioning":"Enabled"}' });
  for (let i = 0; i < objectCount; i++) put(table, "kept", `${i}`);
  return table;
}

function answerOf(from: MetadataTable, to: MetadataTable) {
  return [...from.answer(to.versionVector(), 0, { partCount: 3, bookmark: to.backlogState()?.bookmark })];
}

const restart = (table: MetadataTable) => openTable(":memory:", `start ${++nowMs}`, table.serialize());
const formatOf = (table: MetadataTable) => table.get("PRAGMA user_version")?.["user_version"];
const versionsOf = (table: MetadataTable) =>
  table.all("SELECT id, state, details FROM versions WHERE state <> 2 ORDER BY id");

function storeOf(table: MetadataTable): MetadataStore {
  const backlogSizes = { partCount: 3, stepCount: 3, atOnceCount: 3 };
  return new MetadataStore(
    {
      hooks: unwiredNode().metastore,
      path: ":memory:",
      clock: new ManualClock(),
      random: new SeededRandom(1),
      log: spyLog(),
      backlogSizes,
    },
    table,
  );
}

test("a backlog that is interrupted at random, while its sender writes and purges, ends with the sender's state", () => {
  let resumedCount = 0;
  for (let seed = 1; seed <= 12; seed++) {
    const random = new SeededRandom(seed);
    const below = (count: number) => Math.floor(random.next() * count);
    const sender = senderWith(0);
    const change = (count: number) => {
      for (let i = 0; i < count; i++) {
        const bucket = ["docs", "kept", ""][below(3)] as string;
        if (below(4) === 0) sender.putDeleteMarker(bucket, `${below(8)}`, newId(sender));
        else put(sender, bucket, `${below(8)}`);
        if (below(40) === 0) purge(sender);
      }
    };
    let receiver = openTable(":memory:", "receiver");
    change(20);
    if (seed % 2 === 0) storeAsBacklog(receiver, answerOf(sender, receiver));
    change(40);
    for (let kills = 0; kills < 3; kills++) {
      storeAsBacklog(
        receiver,
        answerOf(sender, receiver)
          .slice(0, -1)
          .slice(0, 1 + below(6)),
      );
      receiver = restart(receiver);
      change(below(8));
    }
    const rest = answerOf(sender, receiver);
    if (rest[0]?.isResumed) resumedCount++;
    storeAsBacklog(receiver, rest, 1 + below(5));
    expect([seed, versionsOf(receiver), receiver.totals()]).toEqual([seed, versionsOf(sender), sender.totals()]);
    expect(receiver.versionVector()).toEqual(sender.versionVector());
  }
  expect(resumedCount).toBeGreaterThan(6);
});

test.each<[string, (sender: MetadataTable) => unknown, true | undefined]>([
  ["has written", (sender) => put(sender, "docs", "more"), true],
  ["was repaired", (sender) => sender.restoreDamaged([]), undefined],
  ["is incomplete", (sender) => sender.markIncomplete(), undefined],
  ["was refilled", (sender) => [sender.markIncomplete(), sender.markComplete()], undefined],
  ["has lost changes", (sender) => sender.exec("UPDATE series SET seen = seen - 1"), undefined],
])("whether a sender that %s resumes its answer", (_what, change, isResumed) => {
  const sender = senderWith(20);
  const receiver = openTable(":memory:", "receiver");
  storeAsBacklog(receiver, answerOf(sender, receiver).slice(0, 2));
  change(sender);
  expect(answerOf(sender, receiver)[0]?.isResumed).toBe(isResumed);
});

test("a resumed full copy has no end if the sender has lost a row before the bookmark", () => {
  const sender = senderWith(20);
  for (const name of "aa") put(sender, "docs", name);
  purge(sender);
  sender.exec("DELETE FROM versions WHERE name = '1'");
  const receiver = openTable(":memory:", "receiver");
  storeAsBacklog(receiver, answerOf(sender, receiver));
  const rest = answerOf(sender, receiver);
  expect([rest[0]?.isResumed, rest.at(-1)?.end]).toEqual([true, undefined]);
});

describe("a half-applied backlog", () => {
  function halfApplied() {
    const sender = senderWith(20);
    const receiver = openTable(":memory:", "receiver");
    const parts = answerOf(sender, receiver);
    storeAsBacklog(
      receiver,
      parts.map(({ versions }) => ({ versions })),
    );
    receiver.endBacklog(parts.at(-1)!.end!, 1);
    receiver.stepBacklog(3);
    return { sender, receiver: restart(receiver) };
  }

  test("keeps readers and older releases away until it is finished", async () => {
    const { sender, receiver } = halfApplied();
    const metastore = storeOf(receiver);
    expect([formatOf(receiver), receiver.versionVector(), receiver.discardBacklog()]).toEqual([5, {}, false]);
    expect(() => metastore.find("kept", "0")).toThrow("catching up");
    expect(receiver.recordEntries("", null)).toEqual([]);
    await metastore.backlog.finish();
    expect([formatOf(receiver), versionsOf(receiver)]).toEqual([4, versionsOf(sender)]);
    expect([...receiver.changes({})]).toEqual([...sender.changes({})]);
  });

  test.each(["DELETE FROM staged", "UPDATE staged SET versions = x'00'"])("is corrupt after %s", async (damage) => {
    const { receiver } = halfApplied();
    receiver.exec(`${damage} WHERE id = '3'`);
    await expect(storeOf(receiver).backlog.finish()).rejects.toMatchObject({ code: "CORRUPT" });
    expect(receiver.versionVector()).toEqual({});
  });
});

test("a backlog for which the disk lacks room is not begun, and the node's rows stay readable", async () => {
  const receiver = openTable(":memory:", "receiver");
  put(receiver, "docs", "own");
  receiver.freeBytes = () => 1_000;
  const metastore = storeOf(receiver);
  await expect(metastore.apply(answerOf(senderWith(20), receiver))).rejects.toMatchObject({ code: "NO_SPACE" });
  expect([metastore.find("docs", "own")?.name, receiver.all("SELECT * FROM staged")]).toEqual(["own", []]);
});
