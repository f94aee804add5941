import { forEachOf } from "../../../core/async/concurrently.ts";
import { messageOf } from "../../../core/errors.ts";
import { button, folder, message, refresh, say } from "./list.js";
import { formatObjects, namesOf } from "./object-counts.js";
import {
  pathOf,
  REQUESTS_CONCURRENCY,
  RESTORE_MAX_MS,
  send,
  sendPatiently,
  statusOf,
  versionsBelow,
} from "./requests.js";

/** @import { Entry } from "./list.js" */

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

/** Deletes objects, and all objects below folders. Undo restores exactly these versions. @param {Entry[]} entries */
export function remove(entries) {
  inTurn(async () => {
    const task = new Task("Deleting");
    const files = filesOf(entries, task.onWait);
    const problem = await forEachOf(files, REQUESTS_CONCURRENCY, (file) => task.remove(file)).then(
      () => "",
      (error) => `${task.problemOf(error)} `,
    );
    await refresh(); // before the message, which people see as the end
    const { done, changed, unclaimed } = task;
    const spared =
      changed.length > 0 ? `Not deleted, because changed since the page was loaded: ${shown(changed)}. ` : "";
    const leftOut =
      unclaimed.length > 0
        ? `Deleted, but perhaps by another client, so only Deleted objects can restore: ${shown(unclaimed)}. `
        : "";
    const exceptions = problem + spared + leftOut;
    if (done.length > 0)
      say(
        `${exceptions}Deleted ${shown(done)}. `,
        button("Undo", () => restore(done)),
      );
    else say(exceptions || "The objects were deleted already.");
  });
}

/**
 * Asks before it restores the deleted objects below a folder, because some may have been deleted on purpose. It then
 * restores exactly the versions that it has counted.
 *
 * @param {Entry} entry
 */
export function restoreFolder(entry) {
  inTurn(async () => {
    const task = new Task("Counting");
    /** @type {(Entry & { isPublic: boolean })[]} */
    const files = [];
    try {
      for await (const { name, version_id: versionId, acl } of versionsBelow(entry, "deleted", task.onWait)) {
        files.push({ bucket: entry.bucket, name, versionId, isPublic: acl === "public-read" });
        task.onWait(formatObjects(files.length));
      }
    } catch (error) {
      return say(`${task.problemOf(error)} Nothing was restored.`);
    }
    if (files.length === 0) return say("There are no deleted objects to restore.");
    const published = files.filter(({ isPublic }) => isPublic);
    const publicNote = published.length > 0 ? `Public afterwards, by the ACL of that time: ${shown(published)}. ` : "";
    say(
      `Restore everything in ${shown([entry])}, also what was deleted or moved on purpose? ${publicNote}`,
      button("Cancel", () => {
        leaveList();
        say();
      }),
      " ",
      button(`Restore ${formatObjects(files.length)}`, () => restore(files)),
    );
  });
}

/** @param {Entry[]} files */
export function restore(files) {
  inTurn(async () => {
    const task = new Task("Restoring");
    const problem = await forEachOf(files, REQUESTS_CONCURRENCY, (file) => task.restore(file)).then(
      () => task.skipped,
      (error) => task.problemOf(error),
    );
    await refresh();
    const result = task.done.length > 0 ? `Restored ${shown(task.done)}.` : "";
    if (problem === "") return say(result);
    const done = new Set(task.done);
    const rest = files.filter((file) => !done.has(file));
    say(
      `${result} Not restored: ${shown(rest)}. ${problem} `,
      button("Try again", () => restore(rest)),
    );
  });
}

/**
 * Yields the objects among the entries, and then those below each folder.
 *
 * @param {Entry[]} entries
 * @param {(reason: string) => void} onWait
 * @returns {AsyncGenerator<Entry>}
 */
async function* filesOf(entries, onWait) {
  yield* entries.filter(({ isFolder }) => !isFolder);
  for (const each of entries.filter(({ isFolder }) => isFolder)) {
    for await (const { name, version_id: versionId } of versionsBelow(each, "current", onWait)) {
      yield { bucket: each.bucket, name, versionId };
    }
  }
}

/** Changes many objects, and shows how far it is. */
class Task {
  /** @type {Entry[]} */
  done = [];
  /** The objects that were not deleted, because they are no longer those that their rows show. @type {Entry[]} */
  changed = [];
  /** The objects that a repeated request found deleted, while no node knew who had done that. @type {Entry[]} */
  unclaimed = [];
  /** Why the last object was not restored. */
  skipped = "";
  stopping = new AbortController();
  progress = Object.assign(document.createElement("span"), { ariaLive: "off" });
  onWait = (/** @type {string} */ reason) => {
    this.stopping.signal.throwIfAborted();
    this.progress.textContent = reason;
  };

  /** @param {string} title */
  constructor(title) {
    const stop = button("Stop", () => {
      leaveList();
      this.stopping.abort();
    });
    say(`${title}… `, this.progress, " ", stop);
  }

  /** @param {Entry} file */
  async remove(file) {
    const headers = { "cask-version": file.versionId };
    const refusal = await this.send(pathOf(file), { method: "DELETE", headers });
    if (!refusal) return this.noteDone(file);
    if (statusOf(refusal.error) === 412 && !(await isAbsent(file))) this.changed.push(file);
    else if (refusal.mayBeDone) this.unclaimed.push(file);
  }

  /**
   * Restores a version by its id. The last deleted version of its key may be that of another client, and public.
   *
   * @param {Entry} file
   */
  async restore(file) {
    const url = `${pathOf(file)}?${new URLSearchParams({ restore: file.versionId })}`;
    const headers = { "if-none-match": "*" };
    const refusal = await this.send(url, { method: "POST", headers, silenceMs: RESTORE_MAX_MS });
    if (!refusal) this.noteDone(file);
    else if (statusOf(refusal.error) !== 412) this.skip(file, messageOf(refusal.error));
    else if (refusal.mayBeDone)
      this.skip(file, "its key is in use again, perhaps because an earlier attempt succeeded");
    else this.skip(file, "there is a newer object with this key");
  }

  /**
   * @param {Entry} file
   * @param {string} reason why it was not restored
   */
  skip(file, reason) {
    this.skipped = `${shown([file])}: ${reason}.`;
  }

  /**
   * Resolves with null if the change was made, or with its refusal. An earlier attempt may have made it all the same,
   * on a node that has restarted since, or that could not confirm it.
   *
   * @param {string} url
   * @param {import("./requests.js").Sending} sending
   */
  async send(url, sending) {
    // Stop lets running requests end, because Undo needs their results.
    this.stopping.signal.throwIfAborted();
    let mayBeDone = false;
    try {
      await sendPatiently(url, sending, (reason) => {
        mayBeDone = true;
        this.onWait(reason);
      });
      return null;
    } catch (error) {
      if (statusOf(error) !== 404 && statusOf(error) !== 412) throw error;
      return { error, mayBeDone };
    }
  }

  /** @param {Entry} file */
  noteDone(file) {
    this.done.push(file);
    this.progress.textContent = formatObjects(this.done.length);
  }

  /** @param {unknown} error */
  problemOf(error) {
    return this.stopping.signal.aborted ? "Stopped." : `Stopped: ${messageOf(error)}.`;
  }
}

/** @param {Entry} file */
function isAbsent(file) {
  return send(pathOf(file), { method: "HEAD" }).then(
    () => false,
    (error) => statusOf(error) === 404,
  );
}

/** @param {Entry[]} files */
function shown(files) {
  return namesOf(files.map(({ name }) => ({ name: name.slice(folder.length) || name })));
}

addEventListener("beforeunload", (event) => {
  if (activeCount > 0) event.preventDefault();
});
