import { menuOf } from "../processes/browser.ts";
import { ConsoleSite } from "../processes/console-site.ts";

export const site = new ConsoleSite();

export async function remove(name: string): Promise<void> {
  await menuOf(site.page, name).click();
  await site.button(`Delete ${name}`).click();
}

/** Leaves a public object of another client as the last deleted version of the key. */
export async function publishAndDelete(key: string): Promise<void> {
  await site.s3(`PUT /${key}`, "theirs", { "x-amz-acl": "public-read" });
  expect(await site.isPublic(key)).toBe(true);
  await site.s3(`DELETE /${key}`);
}

export function testResetConnections(...counts: number[]): void {
  test.each(counts)(
    "deletes and restores %i objects although all connections are reset",
    async (count) => {
      await site.put(...Array.from({ length: count }, (_, i) => `f/${i}`));
      await site.open();
      site.proxy.resetAllAfter(count / 2);
      await remove("f/");
      await site.see(`Deleted ${count} objects.`);
      expect(await site.keys()).toEqual([]);
      site.proxy.resetAllAfter(count / 2);
      await site.button("Undo").click();
      await site.see(`Restored ${count} objects.`);
      expect(await site.keys()).toHaveLength(count);
      expect(site.proxy.lostCount).toBe(2);
    },
    60_000,
  );
}

export function testUndoOfOwnDeletion(...rows: ("f/" | "a")[]): void {
  test.each(rows)(
    "Undo of %s restores the deleted version, and not one that another client has deleted since",
    async (row) => {
      const key = row === "f/" ? "f/a" : row;
      await site.put(key);
      await site.open();
      site.proxy.loseNextResponse();
      await remove(row);
      await site.see(`Deleted ${key}.`);
      await publishAndDelete(key);
      await site.button("Undo").click();
      await site.see(`Restored ${key}.`);
      expect(await site.read(`/${key}`)).toBe(key);
      expect(await site.isPublic(key)).toBe(false);
    },
  );
}
