import { messageOf } from "../../../core/errors.ts";
import { formatNumber } from "../../../core/format.ts";
import { filesDropped } from "./dropped.js";
import { button, mention, refresh } from "./list.js";
import { namesOf } from "./object-counts.js";
import { Offline, REQUESTS_CONCURRENCY } from "./requests.js";
import { abandon, Transfer } from "./store-file.js";
import { UploadProgress } from "./upload-progress.js";

/** @import { Chosen } from "./store-file.js" */

const SHOWN_PROBLEMS_MAX_COUNT = 5;
const SHOW_EVERY_MS = 500;

/** After so many failures in a row, the other files would fail, too. */
const FAILURES_MAX_COUNT = 20;

const area = document.getElementById("upload");
const panel = document.getElementById("uploads");

/** All uploads since the last time when none was left. */
const start = () => ({
  count: 0,
  bytes: 0,
  endedBytes: 0,
  failuresInARow: 0,
  /** The queued files, in reverse order. */
  waiting: /** @type {Chosen[]} */ ([]),
  running: /** @type {Set<Transfer>} */ (new Set()),
  stored: /** @type {Chosen[]} */ ([]),
  /** The files whose object key is taken. The user has not been asked about overwriting yet. */
  existing: /** @type {Chosen[]} */ ([]),
  failed: /** @type {{ chosen: Chosen, problem: string }[]} */ ([]),
  /** Stops the uploads. Its abort reason is reported for each remaining file. */
  stopping: new AbortController(),
  progress: new UploadProgress(),
  timer: 0,
});

let uploads = start();
let active = 0;

/** @param {Chosen[]} chosen */
function upload(chosen) {
  if (chosen.length === 0) return mention("There are no files to upload.");
  const { progress, stopping } = uploads;
  uploads.count += chosen.length;
  uploads.bytes += bytesOf(chosen);
  uploads.timer ||= window.setInterval(() => progress.show(uploads), SHOW_EVERY_MS);
  mention("");
  panel?.replaceChildren(
    progress.bar,
    progress.text,
    button("Cancel", () => stopping.abort("canceled")),
    progress.details,
  );
  add(chosen);
  area?.scrollIntoView({ block: "nearest" });
}

/** @param {Chosen[]} chosen */
function add(chosen) {
  uploads.waiting = chosen.toReversed().concat(uploads.waiting);
  uploads.progress.show(uploads);
  for (let i = Math.min(REQUESTS_CONCURRENCY - active, chosen.length); i > 0; i--) void work();
}

async function work() {
  active++;
  for (let chosen = uploads.waiting.pop(); chosen; chosen = uploads.waiting.pop()) await store(chosen);
  active--;
  if (active === 0) await finish();
}

/** @param {Chosen} chosen */
async function store(chosen) {
  const { running, stored, existing, failed, stopping } = uploads;
  const transfer = new Transfer(chosen, stopping.signal);
  running.add(transfer);
  try {
    stopping.signal.throwIfAborted();
    ((await transfer.run()) ? stored : existing).push(chosen);
    uploads.failuresInARow = 0;
  } catch (error) {
    failed.push({ chosen, problem: messageOf(error) });
    if (++uploads.failuresInARow === FAILURES_MAX_COUNT || error instanceof Offline)
      stopping.abort("stopped, because other files failed");
  }
  running.delete(transfer);
  uploads.endedBytes += chosen.file.size;
}

async function finish() {
  const { existing, stored, failed, stopping, timer } = uploads;
  uploads.existing = [];
  if (stopping.signal.aborted) {
    for (const chosen of existing) failed.push({ chosen, problem: "an object has this key" });
  } else if (existing.length > 0 && confirm(`Replace ${namesOf(existing)}?`)) {
    uploads.endedBytes -= bytesOf(existing);
    return add(existing.map((chosen) => ({ ...chosen, isReplacing: true })));
  }
  clearInterval(timer);
  uploads = start();
  panel?.replaceChildren(...(failed.length > 0 ? problemsOf(failed) : []));
  for (const chosen of existing) await abandon(chosen);
  await refresh(); // before the message, which people see as the end
  const results = [
    stored.length > 0 || failed.length === 0 ? `Uploaded ${namesOf(stored)}.` : "",
    failed.length > 0 ? `Not uploaded: ${namesOf(failed.map(({ chosen }) => chosen))}.` : "",
  ];
  mention(results.join(" ").trim());
}

/** @param {{ chosen: Chosen, problem: string }[]} failed */
function problemsOf(failed) {
  const lines = failed.slice(0, SHOWN_PROBLEMS_MAX_COUNT).map(({ chosen, problem }) => `${chosen.name}: ${problem}`);
  if (failed.length > lines.length) lines.push(`and ${formatNumber(failed.length - lines.length)} more`);
  const list = document.createElement("ul");
  list.append(...lines.map((textContent) => Object.assign(document.createElement("li"), { textContent })));
  return [list, button("Try again", () => upload(failed.map(({ chosen }) => chosen)))];
}

/** @param {Chosen[]} chosen */
function bytesOf(chosen) {
  return chosen.reduce((sum, { file }) => sum + file.size, 0);
}

if (area) {
  area.addEventListener("change", ({ target }) => {
    if (!(target instanceof HTMLInputElement)) return;
    upload([...(target.files ?? [])].map((file) => ({ file, name: file.webkitRelativePath || file.name })));
    target.value = "";
  });
  document.addEventListener("dragover", (event) => {
    event.preventDefault();
    area.classList.add("dropping");
  });
  document.addEventListener("dragleave", () => area.classList.remove("dropping"));
  document.addEventListener("drop", (event) => {
    event.preventDefault();
    area.classList.remove("dropping");
    if (!event.dataTransfer?.types.includes("Files")) return;
    mention("Reading the files…");
    filesDropped(event.dataTransfer).then(upload, (error) => mention(`Nothing was uploaded: ${messageOf(error)}`));
  });
  addEventListener("beforeunload", (event) => {
    if (active > 0) event.preventDefault();
  });
}
