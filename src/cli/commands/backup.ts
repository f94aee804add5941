import { setMaxListeners } from "node:events";
import type { Cask } from "../../client/cask-on-node.ts";
import { parseKeep, targetLabel } from "../../config/backup-setting.ts";
import type { Environment } from "../../config/config.ts";
import { masterKeysIn } from "../../config/setting-files.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { formatBytes, formatCount, formatNumber } from "../../core/format.ts";
import { growingWithFiles } from "../../core/memory/young-generation.ts";
import { parseDuration, parseMegabyteRate } from "../../core/quantities.ts";
import { Keyring } from "../../model/encryption/keyring.ts";
import { backUp } from "../backup/back-up.ts";
import { checkBackup } from "../backup/check.ts";
import { fetchClusterInfo } from "../backup/cluster-info.ts";
import { assertMayBePlaintext } from "../backup/encryption/plaintext-guard.ts";
import { type RemovalResult, removeOld } from "../backup/pruning/keep.ts";
import { restore } from "../backup/restore.ts";
import { describeState, notInState } from "../backup/restoring/restored-state.ts";
import { withAdviceIfFull } from "../backup/targets/full-target.ts";
import { assertIntended } from "../backup/targets/new-target.ts";
import { openTarget } from "../backup/targets/open-target.ts";
import type { Terminal } from "./terminal.ts";
import { timeIn } from "./times.ts";

/** Time to remove unfinished uploads and the lock after Ctrl-C. */
const CLEAN_UP_MS = 10_000;

const NOT_FOR_EXPORTS = [
  ["replace", "--replace", "never replaces a file"],
  ["keys", "--keys", "writes no access keys"],
  ["rollbackAccess", "--rollback-access", "changes no access"],
  ["expired", "--expired", "always writes expired objects too"],
] as const;

interface Options {
  readonly endpoint?: string;
  readonly region?: string | undefined;
  readonly password?: string | undefined;
  /** MB per second. */
  readonly rate: string;
}

export interface BackupCommandOptions extends Options {
  readonly keep?: string;
  readonly every?: string;
  readonly acceptLoss?: boolean;
  /** The S3 server that the SDK takes from the environment if there is no `endpoint`. */
  readonly defaultEndpoint?: string | undefined;
}

export function runBackup(cask: Cask, terminal: Terminal, to: string, options: BackupCommandOptions): Promise<void> {
  return untilInterrupted((signal) => saveAndRemove(cask, terminal, to, { ...options, signal })).catch(
    (error: unknown) => {
      throw withAdviceIfFull(error, "--keep");
    },
  );
}

/** After Ctrl-C or SIGTERM, the process ends by that signal when `work` has ended. A second one ends it at once. */
export async function untilInterrupted<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupted = new AbortController();
  setMaxListeners(0, interrupted.signal); // one for each transfer
  let end: (() => void) | undefined;
  const stopListening = () => process.off("SIGINT", onSignal).off("SIGTERM", onSignal);
  const onSignal = (name: NodeJS.Signals) => {
    stopListening();
    end = () => void process.kill(process.pid, name);
    new SystemClock().timer(CLEAN_UP_MS, end);
    interrupted.abort(new CaskError("STOPPING", "the backup was interrupted"));
  };
  process.on("SIGINT", onSignal).on("SIGTERM", onSignal);
  try {
    return await work(interrupted.signal);
  } finally {
    stopListening();
    end?.();
  }
}

async function saveAndRemove(
  cask: Cask,
  terminal: Terminal,
  to: string,
  options: BackupCommandOptions & { readonly signal: AbortSignal },
): Promise<void> {
  const { signal } = options;
  const rules = options.keep === undefined ? null : parseKeep(options.keep);
  const target = openTarget(to, options);
  await assertIntended(target, to);
  const label = targetLabel(to, options.endpoint);
  const chosen = { cask, target, label, bytesPerSecond: rateIn(options), everySeconds: intervalIn(options) };
  const { clock, encryptedBackup } = await fetchClusterInfo(cask, new SystemClock());
  if (encryptedBackup && !target.isEncrypted) {
    await assertMayBePlaintext(target, targetLabel(to, options.endpoint ?? options.defaultEndpoint), encryptedBackup);
    terminal.note(`WARNING: unlike the backup to ${encryptedBackup.target}, this one is not encrypted`);
  }
  const result = await terminal.progress("backup", null, (onProgress) =>
    backUp({
      ...chosen,
      signal,
      acceptsLoss: options.acceptLoss,
      onProgress: growingWithFiles(onProgress),
      ...notesTo(terminal),
    }),
  );
  const { snapshot, files, old, blobs, sent, sentBytes, problems, unverified } = result;
  const versions = old ? ` (noncurrent versions and delete markers: ${formatNumber(old)})` : "";
  const what = `${formatCount(files, "file")}${versions} and ${formatCount(blobs, "blob")}`;
  const lines = [`${snapshot}: saved ${what}; sent ${formatCount(sent, "new content")}, ${formatBytes(sentBytes)}`];
  if (problems > 0) lines.push(`NOT saved, because their bytes could not be read: ${problems} (see above)`);
  if (unverified) {
    lines.push(
      `NOT verified: ${unverified}`,
      "This concerns only blobs that were stored by their hash. Back up again when these nodes are back or removed",
    );
  }
  await terminal.result(result, lines);
  const isPartial = problems > 0 || unverified !== undefined;
  if (isPartial) process.exitCode = 1;
  if (rules && isPartial) terminal.note("old snapshots stay, because they may have what this one lacks");
  else if (rules) {
    await removeSnapshots(terminal, () =>
      removeOld(target, rules, { after: snapshot, clock, signal, ...notesTo(terminal) }),
    );
  }
}

/**
 * Prunes old snapshots. The backup itself has succeeded, so a refusal by the pruning rules is only printed as a note.
 */
async function removeSnapshots(terminal: Terminal, remove: () => Promise<RemovalResult>): Promise<void> {
  try {
    const { kept, snapshots, contents } = await remove();
    const what = `${formatCount(snapshots, "old snapshot")} and ${formatCount(contents, "content")}`;
    terminal.note(`removed ${what}, kept ${formatCount(kept, "snapshot")}`);
  } catch (error) {
    if (!(error instanceof CaskError)) throw error;
    if (error.code !== "PRECONDITION_FAILED") {
      throw new CaskError(error.code, `the snapshot is saved, but pruning has stopped: ${error.message}`, error);
    }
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
    checkBackup({ ...chosen, onProgress: growingWithFiles(onProgress), ...notesTo(terminal) }),
  );
  const { snapshots, contents, bytes, problems } = result;
  if (snapshots.length === 0) throw new CaskError("NOT_FOUND", `${target.name} has no snapshots`);
  const read = `read ${formatCount(contents, "content")}, ${formatBytes(bytes)}`;
  const state = problems === 0 ? "all are intact" : `PROBLEMS: ${problems} (see above)`;
  await terminal.result(result, [...snapshots, `${read}: ${state}`]);
  if (problems > 0) process.exitCode = 1;
}

export interface RestoreCommandOptions extends Options {
  readonly snapshot?: string;
  readonly at?: string;
  readonly replace?: boolean;
  readonly expired?: boolean;
  readonly keys?: boolean;
  readonly rollbackAccess?: boolean;
  readonly exact?: boolean;
  readonly dryRun?: boolean;
}

export interface RestoreSource {
  /** The backup's folder or S3 URL. */
  readonly from: string;
  /** BUCKET, BUCKET/PREFIX or a blob hash. Default: everything. */
  readonly place: string | undefined;
}

export async function runRestore(
  cask: Cask,
  terminal: Terminal,
  { from, place }: RestoreSource,
  options: RestoreCommandOptions,
): Promise<void> {
  const target = openTarget(from, options);
  if (options.keys && place !== undefined)
    throw new CaskError("BAD_REQUEST", `--keys: keys are not in ${place}, leave that out`);
  const chosen = { ...choiceIn(terminal, place, options), cask, target };
  const result = await terminal.progress("restore", null, (onProgress) =>
    restore({ ...chosen, onProgress: growingWithFiles(onProgress), ...notesTo(terminal) }),
  );
  const { restored, unchanged, newer, expired, deleted, banned, problems } = result;
  if (place !== undefined && restored + unchanged + newer + expired + problems === 0)
    throw notInState(result, place, options.exact);
  const isLastState = options.snapshot === undefined && options.at === undefined;
  if (isLastState && restored + newer + problems === 0 && !terminal.isJson) {
    terminal.note('the backup saves deletions too. To find the state before one, run "cask backup list" with --points');
  }
  const lines = [
    `${describeState(result)}: ${options.dryRun ? "would restore" : "restored"} ${restored}, ${unchanged} were there already`,
  ];
  if (newer > 0) lines.push(`kept ${newer} that are newer or differ in the cluster; --replace replaces them`);
  if (expired > 0) lines.push(`left out ${expired} that have expired; --expired restores them as new objects`);
  if (banned) lines.push(`${options.dryRun ? "would ban" : "banned"} ${formatCount(banned, "deleted blob")} again`);
  if (deleted) lines.push(describeBanned(deleted));
  if (problems > 0) lines.push(`NOT restored: ${problems} (see above)`);
  await terminal.result(result, lines);
  if (problems > 0) process.exitCode = 1;
}

export async function runExport(
  env: Environment,
  terminal: Terminal,
  { from, place }: RestoreSource,
  options: RestoreCommandOptions & { readonly to: string },
): Promise<void> {
  const { to } = options;
  for (const [name, flag, why] of NOT_FOR_EXPORTS)
    if (options[name]) throw new CaskError("BAD_REQUEST", `${flag} is not for --to, which ${why}`);
  if (/^$|^\w+:\/\//.test(to)) throw new CaskError("BAD_REQUEST", `--to ${to}: expected a folder`);
  // It loads SQLite, which the other commands do not need.
  const { exportSnapshot } = await import("../backup/exporting/export.ts");
  const onEscaped = (object: string, path: string) =>
    terminal.result({ object, path }, `escaped ${JSON.stringify(object)} as ${JSON.stringify(path)}`);
  const chosen = {
    ...choiceIn(terminal, place, options),
    to,
    onEscaped,
    target: openTarget(from, options),
    keyring: new Keyring(masterKeysIn(env)),
  };
  const result = await terminal.progress("restore", null, (onProgress) =>
    exportSnapshot({ ...chosen, onProgress, ...notesTo(terminal) }),
  );
  const { restored, unchanged, escaped, problems } = result;
  const lines = [
    `${describeState(result)}: ${options.dryRun ? "would restore" : "restored"} ${restored} to ${to}, ${unchanged} were there already`,
  ];
  if (escaped > 0) lines.push(`under an escaped name: ${escaped} (see above)`);
  if (problems > 0) lines.push(`NOT restored: ${problems} (see above)`);
  await terminal.result(result, lines);
  if (problems > 0) process.exitCode = 1;
}

function choiceIn(terminal: Terminal, place: string | undefined, options: RestoreCommandOptions) {
  if (options.exact && !/.\/./s.test(place ?? ""))
    throw new CaskError("BAD_REQUEST", "--exact: name an object, such as docs/a.txt");
  const onPlanned = planPrinter(terminal, options);
  return { ...options, onPlanned, place, atMs: atMsIn(options), bytesPerSecond: rateIn(options) };
}

/** Returns `RestoreOptions.onPlanned`. */
export function planPrinter(terminal: Terminal, { dryRun }: RestoreCommandOptions) {
  if (!dryRun) return undefined;
  // The concurrent steps take turns. If all waited for a full pipe at once, Node.js would warn of a listener leak.
  let printed = Promise.resolve();
  return (what: string) => {
    printed = printed.then(() => terminal.result({ would_restore: what }, `would restore ${what}`));
    return printed;
  };
}

export function describeBanned(count: number): string {
  return `left out ${formatCount(count, "blob")} that an operator has deleted; to restore one, lift its ban first`;
}

export function atMsIn({ at }: Pick<RestoreCommandOptions, "at">): number | undefined {
  if (at === undefined) return undefined;
  // `now` means the newest state, even if this machine's clock is behind the cluster's.
  return at === "now" ? Number.POSITIVE_INFINITY : timeIn(at, new SystemClock().wallMs()).getTime();
}

export function notesTo(terminal: Terminal) {
  const onNote = (text: string) => terminal.note(text);
  return { onNote, onProblem: (problem: string) => onNote(`PROBLEM: ${problem}`) };
}

function intervalIn({ every }: BackupCommandOptions): number | null | undefined {
  if (every === undefined) return undefined;
  if (every === "never") return null;
  const seconds = Math.round(parseDuration(every) / 1_000);
  // In --keep, "1m" is a month, so it must not pass as a minute here.
  if (seconds >= 3_600 && Number.isSafeInteger(seconds)) return seconds;
  throw new CaskError("BAD_REQUEST", `--every ${every}: expected hours or days, such as 6h or 1d, or never`);
}

export function rateIn({ rate }: Options): number {
  const bytesPerSecond = parseMegabyteRate(rate);
  if (bytesPerSecond > 0) return bytesPerSecond;
  throw new CaskError("BAD_REQUEST", `--rate ${rate}: expected a number of megabytes per second`);
}
