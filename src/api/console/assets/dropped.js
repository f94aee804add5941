/** @import { Chosen } from "./store-file.js" */

/**
 * Adds the files in a dropped folder, with its name and theirs. An empty folder becomes an empty object, as with
 * "New folder".
 *
 * @param {FileSystemEntry} entry
 * @param {Chosen[]} chosen
 */
async function addFilesIn(entry, chosen) {
  if (entry.isFile) {
    const found = /** @type {FileSystemFileEntry} */ (entry); // Chromium has no class with this name
    const file = await new Promise((resolve, reject) => found.file(resolve, reject));
    chosen.push({ file, name: entry.fullPath.slice(1) });
    return;
  }
  const reader = /** @type {FileSystemDirectoryEntry} */ (entry).createReader();
  const countBefore = chosen.length;
  while (true) {
    /** @type {FileSystemEntry[]} */
    const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (some.length === 0) break;
    await Promise.all(some.filter(({ isFile }) => isFile).map((each) => addFilesIn(each, chosen)));
    for (const each of some) if (!each.isFile) await addFilesIn(each, chosen);
  }
  if (chosen.length === countBefore) chosen.push({ file: new File([], ""), name: `${entry.fullPath.slice(1)}/` });
}

/** @param {DataTransfer} dropped */
export async function filesDropped({ items }) {
  // Read all items before the first await, because the browser invalidates them after the event.
  const parts = [...items].map((item) => ({ entry: item.webkitGetAsEntry(), file: item.getAsFile() }));
  /** @type {Chosen[]} */
  const chosen = [];
  for (const { entry, file } of parts) {
    if (entry) await addFilesIn(entry, chosen);
    else if (file) chosen.push({ file, name: file.name });
  }
  return chosen;
}
