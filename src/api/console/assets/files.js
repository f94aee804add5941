import { messageOf } from "../../../core/errors.ts";
import { formatBytes } from "../../../core/format.ts";
import { leaveList, remove, restore, restoreFolder } from "./deletions.js";
import { newFolder, preview, share } from "./dialogs.js";
import { bucket, entryAt, folder, selected } from "./list.js";
import { formatObjects } from "./object-counts.js";
import { filesBelow } from "./requests.js";

/** The browser saves the response to a form while it arrives. @param {import("./list.js").Entry[]} entries */
function downloadArchive(entries) {
  const names = (/** @type {boolean} */ ofFolders) =>
    entries.filter(({ isFolder }) => isFolder === ofFolders).map(({ name }) => name.slice(folder.length));
  const value = JSON.stringify({ files: names(false), folders: names(true) });
  const action = `/files/${bucket}/?archive&prefix=${encodeURIComponent(folder)}`;
  const form = Object.assign(document.createElement("form"), { method: "post", action });
  form.append(Object.assign(document.createElement("input"), { type: "hidden", name: "selection", value }));
  document.body.append(form);
  form.submit();
  form.remove();
}

/** @param {HTMLElement} button in the row of a folder */
async function showSize(button) {
  const entry = entryAt(button);
  const size = document.createElement("output");
  const count = document.createElement("output");
  button.parentElement?.nextElementSibling?.replaceChildren(count);
  button.replaceWith(Object.assign(size, { tabIndex: -1, value: "counting" }));
  size.focus();
  let files = 0;
  let bytes = 0;
  try {
    for await (const file of filesBelow(entry)) {
      if (!size.isConnected) return;
      files++;
      bytes += file.size;
      if (files % 1_000 === 0) count.value = formatObjects(files);
    }
    size.value = formatBytes(bytes);
    count.value = formatObjects(files);
  } catch (error) {
    count.value = `unknown: ${messageOf(error)}`;
    size.replaceWith(button);
  }
}

/** A button in a row is for its entry, and one above the list for the selection. @param {HTMLButtonElement} button */
function press(button) {
  const entries = button.closest("tr") ? [entryAt(button)] : selected();
  if (button.name === "delete") remove(entries);
  if (button.name === "restore") restore(entries);
  if (button.name === "restore-folder") restoreFolder(entryAt(button));
  if (button.name === "archive") downloadArchive(entries);
  if (button.name === "share") share(entryAt(button));
  if (button.name === "size") void showSize(button);
}

document.getElementById("files")?.addEventListener("click", (event) => {
  const { target } = event;
  if (target instanceof HTMLButtonElement && /delete|restore/.test(target.name)) leaveList();
  // the second click of a double click may hit the next object
  if (target instanceof HTMLButtonElement && event.detail < 2) press(target);
  const isPlain = !event.ctrlKey && !event.metaKey && !event.shiftKey;
  if (target instanceof HTMLAnchorElement && isPlain && preview(target)) event.preventDefault();
});

document.getElementById("new-folder")?.addEventListener("click", () => newFolder({ bucket, name: folder }));
