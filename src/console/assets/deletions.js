import { forEachOf } from "../../core/async/concurrently.ts";
import { messageOf } from "../../core/errors.ts";
import { button, folder, message, refresh, say } from "./list.js";
import { formatObjects, namesOf } from "./object-counts.js";
import { filesBelow, pathOf, REQUESTS_CONCURRENCY, RESTORE_MAX_MS, sendPatiently, statusOf } from "./requests.js";

/** @import { Entry } from "./list.js" */

/** The objects that were deleted since Undo appeared. @type {Entry[]} */
let deleted = [];
const undo = button("Undo", () => restore(deleted));

/** Changes follow each other, because they share the message. */
let last = Promise.resolve();
let activeCount = 0;

/** Enter, pressed again or held, must not reach the button that takes the place of the pressed one. */
export function leaveList() {
  message?.focus({ preventScroll: true });
}

/** @param {() => Promise<void>} work */
function inTurn(work) {
  leaveList();
  activeCount++;
  last = last.then(work).finally(() => activeCount--);
}

/** Deletes objects, and all objects below folders. @param {Entry[]} entries */
export function remove(entries) {
  inTurn(async () => {
    if (!undo.isConnected) deleted = [];
    const task = new Task("Deleting");
    const problem = await removeAll(entries, task).then(
      () => "",
      (error) => task.problemOf(error),
    );
    deleted = deleted.concat(task.done);
    await refresh(); // before the message, which people see as the end
    if (deleted.length > 0) say(`${problem} Deleted ${shown(deleted)}. `, undo);
    else say(problem || "The objects were deleted already.");
  });
}

/**
 * @param {Entry[]} entries
 * @param {Task} task
 */
async function removeAll(entries, task) {
  const removeFile = (/** @type {Entry} */ file) => task.change(file, "DELETE");
  const files = entries.filter(({ isFolder }) => !isFolder);
  await forEachOf(files, REQUESTS_CONCURRENCY, removeFile);
  for (const each of entries.filter(({ isFolder }) => isFolder)) {
    await forEachOf(filesBelow(each), REQUESTS_CONCURRENCY, ({ name }) => removeFile({ bucket: each.bucket, name }));
  }
}

/** @param {Entry[]} files */
export function restore(files) {
  inTurn(async () => {
    const task = new Task("Restoring");
    const problem = await forEachOf(files, REQUESTS_CONCURRENCY, (file) => task.change(file, "POST")).then(
      () => task.skipped,
      (error) => task.problemOf(error),
    );
    const done = new Set(task.done);
    const rest = files.filter((file) => !done.has(file));
    await refresh();
    const result = done.size > 0 ? `Restored ${shown(task.done)}.` : "";
    if (rest.length === 0) say(result);
    else
      say(
        `${result} Not restored: ${shown(rest)}. ${problem} `,
        button("Try again", () => restore(rest)),
      );
  });
}

/** Changes many objects, and shows how far it is. */
class Task {
  /** @type {Entry[]} */
  done = [];
  /** Why the last object was left out. */
  skipped = "";
  stopping = new AbortController();
  progress = Object.assign(document.createElement("span"), { ariaLive: "off" });

  /** @param {string} title */
  constructor(title) {
    const stop = button("Stop", () => {
      leaveList();
      this.stopping.abort();
    });
    say(`${title}… `, this.progress, " ", stop);
  }

  /**
   * @param {Entry} file
   * @param {"DELETE" | "POST"} method
   */
  async change(file, method) {
    // Stop lets running requests end, because Undo needs their results.
    const { signal } = this.stopping;
    signal.throwIfAborted();
    let isRepeated = false;
    const onWait = (/** @type {string} */ reason) => {
      signal.throwIfAborted();
      isRepeated = true;
      this.progress.textContent = reason;
    };
    try {
      if (method === "DELETE") await sendPatiently(pathOf(file), { method }, onWait);
      else await sendPatiently(`${pathOf(file)}?undelete`, { method, silenceMs: RESTORE_MAX_MS }, onWait);
    } catch (error) {
      const status = statusOf(error);
      if (status !== 404 && status !== 412) throw error;
      // An attempt whose response was lost has made the change.
      const isDone = isRepeated && status === (method === "DELETE" ? 404 : 412);
      if (!isDone) {
        this.skipped = `${shown([file])}: ${messageOf(error)}.`;
        return;
      }
    }
    this.done.push(file);
    this.progress.textContent = formatObjects(this.done.length);
  }

  /** @param {unknown} error */
  problemOf(error) {
    return this.stopping.signal.aborted ? "Stopped." : `Stopped: ${messageOf(error)}.`;
  }
}

/** @param {Entry[]} files */
function shown(files) {
  return namesOf(files.map(({ name }) => ({ name: name.slice(folder.length) || name })));
}

addEventListener("beforeunload", (event) => {
  if (activeCount > 0) event.preventDefault();
});
