import { sharedDiskWarnings } from "../../../src/server/launch/shared-disks.ts";
import { launchServices, opened } from "../../support/machines/opened.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

async function warningsAtStart(drives: readonly string[]): Promise<string[]> {
  const lines: string[] = [];
  await opened(drives, {}, launchServices(lines));
  return lines.filter((line) => line.includes("on one disk"));
}

test("a server with several drives on one disk starts, and warns once at each start", async () => {
  const drives = [await folders.make(), await folders.make(), await folders.make()];
  const warning = expect.stringContaining(`the drives ${drives.join(", ")} are on one disk`);
  expect(await warningsAtStart(drives)).toEqual([warning]);
  expect(await warningsAtStart(drives)).toEqual([warning]);
});

test("a server with one drive does not warn", async () => {
  expect(await warningsAtStart([await folders.make()])).toEqual([]);
});

test("only drives that are known to share a disk are named, disk by disk", () => {
  const disks: Record<string, string> = { "/a1": "a", "/b1": "b", "/a2": "a", "/b2": "b", "/alone": "c" };
  const drives = [...Object.keys(disks), "/unknown1", "/unknown2"];
  expect(sharedDiskWarnings(drives, (folder) => disks[folder])).toEqual([
    expect.stringContaining("the drives /a1, /a2 are on one disk"),
    expect.stringContaining("the drives /b1, /b2 are on one disk"),
  ]);
});
