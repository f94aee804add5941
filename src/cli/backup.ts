import { backUp } from "../backup/back-up.ts";
import { checkBackup } from "../backup/check.ts";
import { clusterFacts } from "../backup/cluster-facts.ts";
import { parseKeep, type RemovalResult, removeOld } from "../backup/keep.ts";
import { openTarget } from "../backup/open-target.ts";
import { restore } from "../backup/restore.ts";
import type { Cask } from "../client/cask-on-node.ts";
import { SystemClock } from "../core/async/clock.ts";
import { CaskError, hasCode } from "../core/errors.ts";
import { formatBytes, formatCount } from "../http/html.ts";
import type { Terminal } from "./terminal.ts";

const MB = 1e6;

interface Options {
  readonly endpoint?: string;
  readonly region?: string | undefined;
  /** MB per second. */
  readonly rate: string;
}

export interface BackupCommandOptions extends Options {
  readonly keep?: string;
  readonly every?: string;
  readonly acceptLoss?: boolean;
}

export async function runBackup(
  cask: Cask,
  terminal: Terminal,
  to: string,
  options: BackupCommandOptions,
): Promise<void> {
  const rules = options.keep === undefined ? null : parseKeep(options.keep);
  const target = openTarget(to, options);
  const chosen = { cask, target, bytesPerSecond: rateIn(options), everySeconds: intervalIn(options) };
  const result = await terminal.progress("backup", null, (onProgress) =>
    backUp({ ...chosen, acceptsLoss: options.acceptLoss, onProgress, ...notesTo(terminal) }),
  );
  const { snapshot, files, blobs, sent, sentBytes, problems } = result;
  const what = `${formatCount(files, "file")} and ${formatCount(blobs, "blob")}`;
  const lines = [`${snapshot}: saved ${what}; sent ${formatCount(sent, "new content")}, ${formatBytes(sentBytes)}`];
  if (problems > 0) lines.push(`NOT saved, because their bytes could not be read: ${problems} (see above)`);
  await terminal.result(result, lines.join("\n"));
  if (problems > 0) process.exitCode = 1;
  if (rules && problems > 0) terminal.note("old snapshots stay, because they may have what this one lacks");
  else if (rules) {
    const { clock } = await clusterFacts(cask, new SystemClock());
    await removeSnapshots(terminal, () => removeOld(target, rules, { after: snapshot, clock, ...notesTo(terminal) }));
  }
}

/** The backup has succeeded, so a reason to wait is no error. */
async function removeSnapshots(terminal: Terminal, remove: () => Promise<RemovalResult>): Promise<void> {
  try {
    const { kept, snapshots, contents } = await remove();
    const what = `${formatCount(snapshots, "old snapshot")} and ${formatCount(contents, "content")}`;
    terminal.note(`removed ${what}, kept ${formatCount(kept, "snapshot")}`);
  } catch (error) {
    if (!hasCode(error, "PRECONDITION_FAILED")) throw error;
    terminal.note(`old snapshots stay: ${error.message}`);
  }
}

export interface CheckCommandOptions extends Options {
  readonly deleteDamaged?: boolean;
}

export async function runCheck(terminal: Terminal, from: string, options: CheckCommandOptions): Promise<void> {
  const target = openTarget(from, options);
  const chosen = { target, bytesPerSecond: rateIn(options), deletesDamaged: options.deleteDamaged };
  const result = await terminal.progress("check", null, (onProgress) =>
    checkBackup({ ...chosen, onProgress, ...notesTo(terminal) }),
  );
  const { snapshots, contents, bytes, problems } = result;
  if (snapshots.length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  const read = `read ${formatCount(contents, "content")}, ${formatBytes(bytes)}`;
  const state = problems === 0 ? "all are intact" : `PROBLEMS: ${problems} (see above)`;
  await terminal.result(result, [...snapshots, `${read}: ${state}`].join("\n"));
  if (problems > 0) process.exitCode = 1;
}

export interface RestoreCommandOptions extends Options {
  readonly snapshot?: string;
  readonly replace?: boolean;
  readonly expired?: boolean;
  readonly keys?: boolean;
}

export async function runRestore(
  cask: Cask,
  terminal: Terminal,
  [from, place]: readonly [from: string, place: string | undefined],
  options: RestoreCommandOptions,
): Promise<void> {
  const target = openTarget(from, options);
  if (options.keys && place !== undefined)
    throw new CaskError("BAD_REQUEST", `--keys: keys are not in ${place}, leave that out`);
  const chosen = { ...options, cask, target, place, bytesPerSecond: rateIn(options) };
  const result = await terminal.progress("restore", null, (onProgress) =>
    restore({ ...chosen, onProgress, ...notesTo(terminal) }),
  );
  const { restored, unchanged, newer, expired, problems } = result;
  if (place !== undefined && restored + unchanged + newer + expired + problems === 0)
    throw new CaskError("NOT_FOUND", `${result.snapshot} has no files that begin with ${place}`);
  const lines = [`${result.snapshot}: restored ${restored}, ${unchanged} were there already`];
  if (newer > 0) lines.push(`kept ${newer} that are newer in the cluster; --replace replaces them`);
  if (expired > 0) lines.push(`left out ${expired} that have expired; --expired restores them as new files`);
  if (problems > 0) lines.push(`NOT restored: ${problems} (see above)`);
  await terminal.result(result, lines.join("\n"));
  if (problems > 0) process.exitCode = 1;
}

function notesTo(terminal: Terminal) {
  const onNote = (text: string) => terminal.note(text);
  return { onNote, onProblem: (problem: string) => onNote(`PROBLEM: ${problem}`) };
}

function intervalIn({ every }: BackupCommandOptions): number | null | undefined {
  if (every === undefined) return undefined;
  if (every === "never") return null;
  const [, count, unit] = /^([1-9]\d{0,3})([hd])$/.exec(every) ?? [];
  if (count !== undefined) return Number(count) * (unit === "h" ? 3_600 : 86_400);
  throw new CaskError("BAD_REQUEST", `--every ${every}: expected hours or days, such as 6h or 1d, or never`);
}

function rateIn({ rate }: Options): number {
  const megabytes = Number(rate);
  if (megabytes > 0) return megabytes * MB;
  throw new CaskError("BAD_REQUEST", `--rate ${rate}: expected a number of megabytes per second`);
}
