import { Bucket } from "../../../client/cask.ts";
import { forEachOf } from "../../../core/async/concurrently.ts";
import { messageOf } from "../../../core/errors.ts";
import { formatNumber } from "../../../core/format.ts";
import { button, message, refresh, say } from "./list.js";
import { formatObjects, namesOf } from "./object-counts.js";
import { PageRequests, REQUESTS_CONCURRENCY } from "./requests.js";
import { localTime, localValue, zoneAt } from "./times.js";

/** @import { ChangeEntry as Change } from "../../../client/cask.ts" */

const LISTED_MAX_COUNT = 1_000;
const VERBS = { added: "delete", replaced: "replace", deleted: "bring back", unknown: "leave" };

const { bucket = "", folder = "", at = "" } = document.getElementById("past")?.dataset ?? {};
const prefix = decodeURIComponent(folder);
const begin = /** @type {HTMLButtonElement | null} */ (document.getElementById("roll-back"));
const field = /** @type {HTMLInputElement} */ (document.querySelector("[name=as_of]"));
const files = new Bucket(new PageRequests(), bucket);
let isRunning = false;
let isPlanning = false;

/**
 * Maps the target time of each rollback that is unfinished, or has spared objects, to the start of its first attempt.
 *
 * @type {Map<string, Date>}
 */
const begun = new Map();

/**
 * What an Undo covers: the objects that a rollback has changed, unless they have changed again since its end.
 *
 * @typedef {{ names: Set<string>, until: Date | undefined }} UndoScope
 */

/**
 * Plans a rollback and asks for confirmation. Only the listed changes are undone, and no later ones.
 *
 * @param {string} time
 * @param {UndoScope} [scope]
 */
async function ask(time, scope) {
  message?.focus();
  say("Counting…");
  const { now } = await files.times(prefix);
  // A repetition spares what has changed since the first attempt.
  const until = scope ? scope.until : begun.get(time);
  const { steps, unknown, spared, madePublic } = await plan(time, until, scope?.names);
  const listed = (await files.times(prefix)).now.toISOString();
  const old =
    (madePublic.length > 0 ? ` Made public since then, which stays so: ${namesOf(madePublic)}.` : "") +
    (unknown.length > 0 ? ` Too old to roll back: ${namesOf(unknown)}.` : "") +
    sparedNote(spared, scope);
  const when = localTime(time);
  if (steps.length === 0) return say(`There is nothing to roll back since ${when}.${old}`);
  const run = async () => {
    begun.set(time, until ?? now);
    const isWhole = await rollBack(steps, listed, old);
    if (isWhole && spared.length === 0) begun.delete(time);
  };
  const cancel = button("Cancel", () => {
    say();
    begin?.focus();
  });
  const confirm = button("Roll back", run);
  const guard =
    !scope && steps.some(({ change }) => change === "added") && (await wasEmpty(time)) ? guardFor(confirm) : "";
  say(
    `Roll ${bucket}/${prefix} back to ${when}? That will ${summaryOf(steps)}.${publicNote(steps)}${old}`,
    listOf(steps),
    guard,
    cancel,
    " ",
    confirm,
  );
}

/**
 * @param {Change[]} spared
 * @param {UndoScope | undefined} scope
 */
function sparedNote(spared, scope) {
  if (spared.length === 0) return "";
  if (scope) return ` Changed since the rollback, and left alone: ${namesOf(spared)}.`;
  return ` Changed since the first attempt: ${namesOf(spared)}. To include them, reload the page.`;
}

/** @param {Change[]} steps */
function summaryOf(steps) {
  const count = (/** @type {Change["change"]} */ kind) =>
    formatObjects(steps.filter(({ change }) => change === kind).length);
  return `bring back ${count("deleted")}, replace ${count("replaced")} and delete ${count("added")}`;
}

/** A version brings its ACL along. @param {Change[]} steps */
function publicNote(steps) {
  const published = steps.filter(({ change, acl }) => change !== "added" && acl === "public-read");
  return published.length > 0 ? ` Public afterwards, by the ACL of that time: ${namesOf(published)}.` : "";
}

/**
 * Finds the changes to undo. In a large folder, that takes many requests, so it shows its progress and can be stopped.
 *
 * @param {string} time
 * @param {Date | undefined} until
 * @param {Set<string> | undefined} only the object keys to consider, by default all
 */
async function plan(time, until, only) {
  const stopping = new AbortController();
  const stop = button("Stop", () => stopping.abort(new Error("the search was stopped")));
  const progress = Object.assign(document.createElement("span"), { ariaLive: "off" });
  const onSearched = (/** @type {string} */ name) => {
    stopping.signal.throwIfAborted();
    progress.textContent = `Checked up to ${name}`;
    if (!progress.isConnected) say("Counting… ", stop, " ", progress);
  };
  const names = /** @type {Set<string>} */ (new Set());
  const onMadePublic = (/** @type {string} */ name) => void names.add(name);
  const planned = await files.planRollback(new Date(time), { prefix, until, onSearched, onMadePublic });
  const isWanted = (/** @type {{ name: string }} */ { name }) => only?.has(name) ?? true;
  return {
    steps: planned.steps.filter(isWanted),
    unknown: planned.unknown.filter(isWanted),
    spared: planned.spared.filter(isWanted),
    madePublic: [...names].map((name) => ({ name })).filter(isWanted),
  };
}

/** Whether the folder had no objects at that time, apart from empty folders. @param {string} time */
async function wasEmpty(time) {
  for await (const { name } of files.list({ prefix, at: new Date(time) })) if (!name.endsWith("/")) return false;
  return true;
}

/** @param {HTMLButtonElement} confirm */
function guardFor(confirm) {
  const box = Object.assign(document.createElement("input"), { type: "checkbox" });
  const label = Object.assign(document.createElement("label"), { className: "choice bad" });
  label.append(box, "Delete all objects of this folder: it had none at that time");
  confirm.disabled = true;
  box.onchange = () => confirm.toggleAttribute("disabled", !box.checked);
  return label;
}

/** @param {Change[]} steps */
function listOf(steps) {
  const lines = steps
    .slice(0, LISTED_MAX_COUNT)
    .map(({ change, name }) => `${VERBS[change]} ${name.slice(prefix.length) || name}`);
  if (steps.length > lines.length) lines.push(`and ${formatNumber(steps.length - lines.length)} more`);
  const list = Object.assign(document.createElement("ul"), { tabIndex: 0, ariaLabel: "Objects", ariaLive: "off" });
  list.append(...lines.map((textContent) => Object.assign(document.createElement("li"), { textContent })));
  return list;
}

/**
 * Returns whether all changes were undone.
 *
 * @param {Change[]} changes
 * @param {string} now the time before the rollback
 * @param {string} old what was left out
 */
async function rollBack(changes, now, old) {
  const stopping = new AbortController();
  const progress = Object.assign(document.createElement("span"), { ariaLive: "off" });
  const gone = /** @type {Change[]} */ ([]);
  const undone = /** @type {Set<string>} */ (new Set());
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
  const patient = new Bucket(new PageRequests(onWait), bucket);
  const problem = await forEachOf(changes, REQUESTS_CONCURRENCY, async (change) => {
    stopping.signal.throwIfAborted();
    if ((await patient.undo(change)) === "undone") undone.add(change.name);
    else gone.push(change);
    progress.textContent = `${formatNumber(undone.size)} of ${formatObjects(changes.length)}`;
  }).then(
    () => "",
    (error) => (stopping.signal.aborted ? "Stopped. " : `Stopped: ${messageOf(error)}. `),
  );
  // Without the time of its end, an Undo still covers only these objects, and lists them first.
  const until = await files.times(prefix).then(
    (times) => times.now,
    () => undefined,
  );
  await refresh(); // the marks have changed
  isRunning = false;
  const lost = gone.length > 0 ? ` Changed meanwhile, or not kept any more: ${namesOf(gone)}.` : "";
  say(
    `${problem}Rolled back ${formatObjects(undone.size)}.${lost}${old} `,
    undone.size > 0 ? button("Undo", () => askSafely(now, { names: undone, until })) : "",
  );
  return undone.size === changes.length;
}

/**
 * @param {string} time
 * @param {UndoScope} [scope]
 */
function askSafely(time, scope) {
  if (isRunning || isPlanning) return;
  isPlanning = true;
  ask(time, scope)
    .catch((error) => say(`Nothing was changed: ${messageOf(error)}.`))
    .finally(() => {
      isPlanning = false;
    });
}

begin?.addEventListener("click", () => askSafely(at));

const showZone = (/** @type {string} */ time) =>
  document.getElementById("zone")?.replaceChildren(zoneAt(new Date(time)));
showZone(at);
field.value = localValue(new Date(at));
const shown = field.value;

// A rollback goes to the time that the list shows.
field.addEventListener("input", () => {
  begin?.toggleAttribute("disabled", field.value !== shown);
  showZone(field.value || at);
});

// The field has neither a zone nor milliseconds.
field.form?.addEventListener("formdata", ({ formData }) => {
  formData.set("as_of", field.value === shown ? at : new Date(field.value).toISOString());
});

addEventListener("beforeunload", (event) => {
  if (isRunning) event.preventDefault();
});
