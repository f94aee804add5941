import { button, message, say } from "./list.js";
import { forEachOf, pathOf, send, sendPatiently, statusOf } from "./requests.js";
import { formatFiles, formatNumber, messageOf, namesOf } from "./words.js";

/** @typedef {{ name: string, version_id: string, current_etag: string | null, change: "deleted" | "replaced" | "added" | "unknown" }} Change */

/** The node copies a file to restore it, and sends nothing meanwhile. */
const RESTORE_MAX_MS = 3_600_000;

const { bucket = "", folder = "", at = "" } = document.getElementById("past")?.dataset ?? {};
const prefix = decodeURIComponent(folder);
const begin = /** @type {HTMLButtonElement | null} */ (document.getElementById("roll-back"));
const field = /** @type {HTMLInputElement} */ (document.querySelector("[name=as_of]"));
let isRunning = false;

/** When each rollback of this page began that is unfinished or has spared files, by its time. @type {Map<string, string>} */
const begun = new Map();

/** @param {string} time */
async function changesSince(time) {
  /** @type {Change[]} */
  const changes = [];
  let [now, firstNow] = ["", ""];
  for (let after = ""; after !== null; ) {
    const query = new URLSearchParams({ as_of: time, changes: "", prefix, after });
    const page = JSON.parse(await send(`/files/${bucket}/?${query}`));
    changes.push(...page.files);
    [now, after] = [page.now, page.next];
    firstNow ||= now;
  }
  return { changes, now, firstNow };
}

/** Counts the changes, and asks. Only these are undone, and no later ones. @param {string} time */
async function ask(time) {
  message?.focus();
  say("Counting…");
  const { changes: all, now, firstNow } = await changesSince(time);
  // A repetition spares what has changed since the first attempt.
  const until = begun.get(time);
  const later = new Set(until ? (await changesSince(until)).changes.map(({ name }) => name) : []);
  const [changes, spared] = [all.filter(({ name }) => !later.has(name)), all.filter(({ name }) => later.has(name))];
  const of = (/** @type {Change["change"]} */ kind) => changes.filter(({ change }) => change === kind);
  const [deleted, replaced, added, unknown] = [of("deleted"), of("replaced"), of("added"), of("unknown")];
  const old =
    (unknown.length > 0 ? ` Too old to roll back: ${namesOf(unknown)}.` : "") +
    (spared.length > 0
      ? ` Changed since the first attempt: ${namesOf(spared)}. To include them, reload the page.`
      : "");
  const when = `${time.slice(0, 19).replace("T", " ")} UTC`;
  if (unknown.length === changes.length) return say(`There is nothing to roll back since ${when}.${old}`);
  const plan = `bring back ${formatFiles(deleted.length)}, replace ${formatNumber(replaced.length)} and delete ${formatNumber(added.length)}`;
  // Deletions first make room in a quota.
  const run = async () => {
    begun.set(time, until ?? firstNow);
    const isWhole = await rollBack([...added, ...replaced, ...deleted], now, old);
    if (isWhole && spared.length === 0) begun.delete(time);
  };
  const cancel = button("Cancel", () => {
    say();
    begin?.focus();
  });
  say(`Roll ${bucket}/${prefix} back to ${when}? That will ${plan}.${old} `, cancel, " ", button("Roll back", run));
}

/**
 * Returns whether all changes were undone.
 *
 * @param {Change[]} changes
 * @param {string} now the time before the rollback
 * @param {string} old what was left out
 */
async function rollBack(changes, now, old) {
  const [stopping, progress] = [
    new AbortController(),
    Object.assign(document.createElement("span"), { ariaLive: "off" }),
  ];
  const gone = /** @type {Change[]} */ ([]);
  let count = 0;
  const onWait = (/** @type {string} */ reason) => {
    stopping.signal.throwIfAborted();
    progress.textContent = reason;
  };
  message?.focus();
  say(
    "Rolling back… ",
    progress,
    " ",
    button("Stop", () => stopping.abort()),
  );
  isRunning = true;
  const problem = await forEachOf(changes, async (change) => {
    stopping.signal.throwIfAborted();
    if (await undo(change, onWait)) count++;
    else gone.push(change);
    progress.textContent = `${formatNumber(count)} of ${formatFiles(changes.length)}`;
  }).then(
    () => "",
    (error) => (stopping.signal.aborted ? "Stopped. " : `Stopped: ${messageOf(error)}. `),
  );
  isRunning = false;
  const lost = gone.length > 0 ? ` Changed meanwhile, or not kept any more: ${namesOf(gone)}.` : "";
  say(
    `${problem}Rolled back ${formatFiles(count)}.${lost}${old} `,
    count > 0 ? button("Undo", () => askSafely(now)) : "",
  );
  return count === changes.length;
}

/**
 * Returns false if the bytes are gone, or the name has changed again.
 *
 * @param {Change} change
 * @param {(reason: string) => void} onWait
 */
async function undo({ name, change, version_id, current_etag: etag }, onWait) {
  const path = pathOf({ bucket, name });
  const headers = etag === null ? { "if-none-match": "*" } : { "if-match": `"${etag}"` };
  try {
    if (change === "added") await sendPatiently(path, { method: "DELETE", headers }, onWait);
    else
      await sendPatiently(
        `${path}?restore=${version_id}`,
        { method: "POST", headers, silenceMs: RESTORE_MAX_MS },
        onWait,
      );
    return true;
  } catch (error) {
    if (statusOf(error) !== 404 && statusOf(error) !== 412) throw error;
    return false;
  }
}

/** @param {string} time */
function askSafely(time) {
  if (!isRunning) ask(time).catch((error) => say(`Nothing was changed: ${messageOf(error)}.`));
}

begin?.addEventListener("click", () => askSafely(at));

// A rollback goes to the time that the list shows.
field.addEventListener("input", () => begin?.toggleAttribute("disabled", field.value !== field.defaultValue));

addEventListener("beforeunload", (event) => {
  if (isRunning) event.preventDefault();
});
