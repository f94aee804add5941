import { ROLLBACK_CONCURRENCY } from "../../client/cask.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { formatBytes } from "../../core/format.ts";
import { leaveOut, runWithProgress } from "./folders.ts";
import type { Terminal } from "./terminal.ts";
import { localTime, timeIn } from "./times.ts";
import { placeIn } from "./transfers.ts";

/** Parses a point in time by the server's clock and prints it. Warns if it lies before the retained history. */
export async function resolvePointInTime(cask: Cask, terminal: Terminal, place: string, text: string): Promise<Date> {
  const { bucket, name } = placeIn(place);
  const { now, keptSince } = await cask.bucket(bucket).times(name);
  const at = timeIn(text, now.getTime());
  terminal.note(`${place} as it was at ${localTime(at)}`);
  if (at < keptSince) {
    terminal.note(`history before ${localTime(keptSince)} may have been purged, so objects may be missing or outdated`);
  }
  return at;
}

/** Lists the history of one object, or of all in a folder. */
export async function listVersions(cask: Cask, terminal: Terminal, place: string): Promise<void> {
  const { bucket, name: prefix } = placeIn(place);
  const isFolder = prefix === "" || prefix.endsWith("/");
  let count = 0;
  for await (const entry of cask.bucket(bucket).versions({ prefix })) {
    if (!isFolder && entry.name !== prefix) break;
    const { name, since, size = 0, deleted, state, retention, legal_hold } = entry;
    const locks = [retention && `locked until ${localTime(new Date(retention.until))}`, legal_hold && "legal hold"];
    const what = (deleted ? "deleted" : formatBytes(size)).padStart(9);
    const cells = [localTime(new Date(since)).padEnd(29), what, entry.version_id, state.padEnd(7), name, ...locks];
    await terminal.result({ bucket, ...entry }, cells.filter(Boolean).join("  "));
    count++;
  }
  if (count === 0) throw new CaskError("NOT_FOUND", `${place} has no versions whose data is still kept`);
}

export interface RollbackOptions {
  readonly to: string;
  readonly until?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const STAYS_PUBLIC =
  "it was made public since then, and stays so. Make it private with aws s3api put-object-acl --acl private";

const VERBS = { deleted: "bring back", replaced: "replace", added: "delete", unknown: "too old" };

/** Rolls objects back to a point in time. Only the steps that were planned before the confirmation prompt are run. */
export async function rollBack(cask: Cask, terminal: Terminal, place: string, options: RollbackOptions): Promise<void> {
  const { bucket, name: prefix } = placeIn(place);
  const at = await resolvePointInTime(cask, terminal, place, options.to);
  const files = cask.bucket(bucket);
  if ((await files.versions({ prefix }).next()).done) {
    throw new CaskError("NOT_FOUND", `${place} has no objects, and no earlier ones are kept: check the bucket and key`);
  }
  const { now } = await files.times(prefix);
  const until = options.until === undefined ? undefined : timeIn(options.until, now.getTime());
  const isFile = prefix !== "" && !prefix.endsWith("/");
  const madePublic = new Set<string>();
  const onMadePublic = (name: string) => {
    if (!isFile || name === prefix) madePublic.add(name);
  };
  const search = { prefix, until, isFile, onMadePublic, onSearched: terminal.searchProgress("changes") };
  const { steps: items, unknown, spared, summary: plan } = await files.planRollback(at, search);
  for (const { name } of spared) leaveOut(terminal, `${bucket}/${name}`, "it has changed meanwhile");
  for (const { name } of unknown)
    leaveOut(terminal, `${bucket}/${name}`, "what it was then is too old to be known, or a clock was wrong");
  for (const name of madePublic) leaveOut(terminal, `the ACL of ${bucket}/${name}`, STAYS_PUBLIC);
  if (items.length === 0 && unknown.length + spared.length + madePublic.size > 0) return;
  if (items.length === 0)
    return terminal.note(`nothing to do${place.endsWith("/") ? "" : `; a prefix ends with a slash`}`);
  if (options.dryRun) {
    for (const item of items) await terminal.result(item, `${VERBS[item.change].padEnd(10)}  ${bucket}/${item.name}`);
    return terminal.note(`would ${plan}`);
  }
  if (options.yes) terminal.note(`will ${plan}`);
  else if (!(await terminal.confirm(`${plan}?`))) throw new CaskError("BAD_REQUEST", "nothing was changed");
  terminal.note(`to repeat it and keep newer changes, use --to ${localTime(at)} --until ${localTime(until ?? now)}`);
  terminal.note(`to undo it, roll back to ${localTime((await files.times(prefix)).now)}`);
  await runWithProgress(
    terminal,
    { done: "rolled back", place, items, atOnceCount: ROLLBACK_CONCURRENCY },
    async (item) => {
      const outcome = await files.undo(item).catch((error: unknown) => {
        if (hasCode(error, "FORBIDDEN")) return error; // a Deny may cover only some of the objects
        throw error;
      });
      if (typeof outcome !== "string") return leaveOut(terminal, `${bucket}/${item.name}`, outcome.message);
      if (outcome === "undone") return item;
      return leaveOut(
        terminal,
        `${bucket}/${item.name}`,
        outcome === "tooOld" ? "its data is no longer kept" : "it has changed meanwhile",
      );
    },
  );
}
