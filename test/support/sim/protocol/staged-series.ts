import type { ChangesPart } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import type { Script } from "./stage.ts";

/** Schedules in which series are retired. */
export const WITH_RETIRED_SERIES = {
  "the version vector stays short after many starts, and a new disk gets the rows of retired series": [
    3,
    2,
    async ({ node, restart, wipe, wait, put, get, expect, purgeOn, only, heal }) => {
      for (let i = 0; i < 70; i++) {
        await restart(1 + (i % 3));
        await put(1 + (i % 3), `n${i}`, `v${i}`);
      }
      await wait(3_000);
      const lengths = [1, 2, 3].map((id) => Object.keys(node(id).table.versionVector()).length);
      expect(Math.max(...lengths) < 30, `the vectors have ${lengths} entries`);
      const [first] = node(1).table.answer(node(2).table.versionVector(), 0);
      expect(first?.versions.length === 0 && !first.end?.retired, "a current node gets rows of retired series");
      await wipe(3);
      await wait(5_000);
      only("23");
      for (const i of [0, 35, 69]) expect((await get(3, `n${i}`)).answer === `v${i}`, `node 3 lacks n${i}`);
      expect(Object.keys(node(3).table.versionVector()).length < 30, "the new disk has a long vector");
      heal();
      await put(1, "n0", null);
      for (const id of [1, 1, 2, 3, 1, 2, 3]) await purgeOn(id);
      const [whole] = node(1).table.answer({}, 0);
      expect(whole?.versions.every(({ name }) => name !== "n0") === true, "a deleted file is never forgotten");
    },
  ],

  "a list that is put back from before a retirement loses what was deleted since": [
    3,
    2,
    async ({ world, host, node, restart, wait, put, get, purgeOn }) => {
      await put(1, "a", "v1");
      const older = node(3).table.serialize();
      await put(1, "a", null);
      for (const id of [1, 1, 2, 3, 1, 2, 3]) await purgeOn(id);
      for (let i = 0; i < 30; i++) {
        await restart(1);
        await put(1, "b", `v${i}`);
      }
      await wait(3_000);
      world.stop(host(3), 0);
      host(3).disk = older;
      await wait(5_000);
      for (const id of [1, 2, 3]) for (const name of ["a", "b"]) await get(id, name);
    },
  ],

  "retired rows stay readable when their series goes on with a change that can't be settled": [
    3,
    3,
    async ({ world, host, node, restart, wait, put, get, list, expect }) => {
      await put(2, "old", "v1");
      for (let i = 0; i < 40 && Object.keys(node(1).table.versionVector()).length > i; i++) {
        await restart(3);
        await put(3, `n${i}`, "v1");
        await wait(700);
      }
      await get(2, "old");
      await wait(3_000);
      world.stop(host(3));
      await wait(5_000);
      await put(2, "other", "v1");
      await wait(3_000);
      for (const id of [1, 2]) {
        const answers = [await get(id, "old"), await list(id, "old")].map(({ answer }) => answer);
        expect(answers.join() === "v1,v1", `node ${id} answers ${answers}`);
      }
    },
  ],

  "a node that has a mark from version 0.2 learns what it stands for": [
    3,
    2,
    async ({ world, host, node, restart, wait, put, expect }) => {
      for (let i = 0; i < 30; i++) {
        await restart(2);
        await put(2, `n${i}`, "v1");
      }
      await wait(3_000);
      const [{ versions, end }] = [...node(1).table.answer({}, 0)] as [Required<ChangesPart>];
      const older = openTable(":memory:", "older");
      older.apply(versions, { ...end, retired: undefined });
      const [mark] = Object.keys(end.retired ?? {}) as [string];
      expect(older.versionVector()[mark] === 1 && !older.recall(mark), "the database has no bare mark");
      older.markComplete();
      world.stop(host(3), 0);
      host(3).disk = older.serialize();
      await wait(5_000);
      const [first] = node(3).table.answer(node(1).table.versionVector(), 0);
      expect(first?.versions.length === 0, "each answer has all rows of the retired series");
    },
  ],
} satisfies Record<string, Script>;
