import { formatNumber } from "../../../core/format.ts";
import { closeMenu, openMenu } from "./menu.js";
import { FROM_SCRIPT } from "./requests.js";
import { showLocalTimes } from "./times.js";
import { change } from "./update.js";

/**
 * @typedef {object} Entry
 * @property {string} bucket
 * @property {string} name
 * @property {boolean} [isFolder]
 * @property {string} versionId Empty for a folder.
 */

const list = document.getElementById("files");
export const message = document.getElementById("message");

/** The bucket and folder that the page lists. Both are empty for a search in all buckets. */
export const bucket = list?.dataset["bucket"] ?? "";
export const folder = decodeURIComponent(list?.dataset["folder"] ?? "");

/** @param {(string | Node)[]} parts */
export function say(...parts) {
  message?.replaceChildren(...parts);
}

const mentioned = document.createTextNode("");

/** Like `say`, but keeps a message that offers to stop or undo something. @param {string} text */
export function mention(text) {
  mentioned.data = text && `${text} `;
  if (message?.querySelector("button")) message.prepend(mentioned);
  else say(mentioned);
}

/**
 * The second click of a double click is ignored, because it may hit the button that has replaced the first one.
 *
 * @param {string} textContent
 * @param {() => void} act
 */
export function button(textContent, act) {
  const onclick = (/** @type {MouseEvent} */ { detail }) => {
    if (detail < 2) act();
  };
  return Object.assign(document.createElement("button"), { textContent, onclick, className: "small" });
}

/**
 * @param {Element} element in a row
 * @returns {Entry}
 */
export function entryAt(element) {
  const row = element.closest("tr");
  const name = decodeURIComponent(row?.dataset["name"] ?? "");
  const bucket = row?.closest("table")?.dataset["bucket"] ?? "";
  const isFolder = row?.className === "folder";
  return { bucket, name, isFolder, versionId: row?.dataset["version"] ?? "" };
}

function boxes() {
  return /** @type {HTMLInputElement[]} */ ([...document.querySelectorAll(".list tbody input")]);
}

export function selected() {
  return boxes()
    .filter(({ checked }) => checked)
    .map(entryAt);
}

/** Fetches the list again, and changes what differs. */
export async function refresh() {
  const options = { headers: { accept: "text/html", ...FROM_SCRIPT }, signal: AbortSignal.timeout(60_000) };
  const text = await fetch(location.href, options)
    .then((answer) => answer.text())
    .catch(() => "");
  const loaded = new DOMParser().parseFromString(text, "text/html");
  const newer = loaded.getElementById("files");
  if (!list || !newer) return;
  // A row may show another object afterwards.
  const names = new Set(selected().map(({ name }) => name));
  showLocalTimes(newer);
  const menu = openMenu();
  const subject = menu && JSON.stringify(entryAt(menu));
  change(list, newer);
  if (!loaded.getElementById("no-bucket")) document.getElementById("no-bucket")?.remove();
  if (menu && JSON.stringify(entryAt(menu)) !== subject) closeMenu();
  for (const box of boxes()) box.checked = names.has(entryAt(box).name);
  showSelection();
}

function showSelection() {
  const all = document.getElementById("all");
  const status = document.getElementById("selected");
  if (!(all instanceof HTMLInputElement && status)) return;
  const each = boxes();
  const count = each.filter(({ checked }) => checked).length;
  all.checked = count === each.length;
  all.indeterminate = count > 0 && !all.checked;
  status.textContent = count > 0 ? `${formatNumber(count)} of ${formatNumber(each.length)} selected` : "";
  for (const action of document.querySelectorAll("#toolbar button")) action.toggleAttribute("disabled", count === 0);
}

/** With Shift, the selection changes from this box on. @type {HTMLInputElement | undefined} */
let anchor;

list?.addEventListener("click", ({ target, shiftKey }) => {
  if (!(target instanceof HTMLInputElement)) return;
  const all = boxes();
  const ends = [all.indexOf(target), all.indexOf(shiftKey && anchor?.isConnected ? anchor : target)];
  const changed = target.id === "all" ? all : all.slice(Math.min(...ends), Math.max(...ends) + 1);
  for (const box of changed) box.checked = target.checked;
  anchor = target.id === "all" ? undefined : target;
  showSelection();
});

// Each row has several stops for Tab, so long lists need other keys.
list?.addEventListener("keydown", (event) => {
  const { target, key } = event;
  if (!(target instanceof HTMLInputElement)) return;
  const all = [...list.querySelectorAll("input")];
  const at = all.indexOf(target);
  const next = all[{ ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: all.length - 1 }[key] ?? -1];
  if (next) event.preventDefault();
  next?.focus();
});

showSelection(); // boxes work before this script has loaded
