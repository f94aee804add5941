import { createHash } from "node:crypto";
import type { Cask } from "../../../client/cask-on-node.ts";
import { CLEAN_UP_DEFAULTS, keepBlobs } from "../../../client/clean-up.ts";
import { SystemClock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import { formatCount, formatNumber } from "../../../core/format.ts";
import { parseDuration } from "../../../core/quantities.ts";
import { KeyTable } from "../../../dht/storage/key-table.ts";
import type { Terminal } from "../terminal.ts";
import { Passes } from "./passes.ts";
import { amountOf, percentOf, Tally } from "./tally.ts";
import { readUsedList } from "./used-list.ts";

const NO_AGE = "a list from a pipe has no age. Give it as a file, or say when it was exported, as with --made-at now";

export interface GcOptions {
  readonly keep: string;
  readonly olderThan: string;
  readonly madeAt?: string;
  readonly upTo?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

/** `cask gc`. It judges the whole list before it marks or deletes anything. */
export async function collectGarbage(cask: Cask, terminal: Terminal, options: GcOptions): Promise<void> {
  const { olderThanMs, upTo } = parseOptions(options);
  const clock = new SystemClock();
  const { hashes, madeMs, problem } = await readUsedList(options.keep, options.madeAt, clock.wallMs());
  // Even a list that is refused saves the blobs that it names.
  if (!options.dryRun && hashes.count > 0) await keepBlobs(cask.requests, hashes.keys());
  if (problem) throw new CaskError("BAD_REQUEST", `nothing was marked or deleted, because ${problem}`);
  // This command has the exact share, so the nodes need not estimate it.
  const cleanUp = await cask.beginCleanUp({ olderThanMs, upTo: 1, list: digestOf(hashes, madeMs) });
  // Taken after the response, so that a slow request makes the list look older, and never newer. A list of unknown age
  // counts as older than every mark.
  const listAgeMs = Math.max(0, Math.ceil(clock.wallMs() - (madeMs ?? 0)));
  const passes = new Passes({ cask, terminal, cleanUp, hashes, listAgeMs, clock });
  if (options.dryRun) {
    if (madeMs === undefined) terminal.note(`no blob counts as due, because ${NO_AGE}`);
    return dryRun(passes, terminal, hashes, upTo);
  }

  const found = await (options.yes ? passes.count() : passes.preview());
  terminal.note(describeList(found, hashes));
  assertBelongs(found, hashes);
  const excess = upTo === undefined ? undefined : excessOf(found, hashes, upTo);
  if (excess) throw new CaskError("BAD_REQUEST", `nothing was marked or deleted, because ${excess}`);
  if (!options.yes && found.amounts.unused.count > 0) await confirm(found, terminal);

  const done = await run(passes, terminal);
  await terminal.result(jsonOf(done, hashes), done.describeOutcome(false));
  if (madeMs === undefined && done.amounts.recent.count > 0 && done.due && done.due.firstMs <= clock.wallMs()) {
    throw new CaskError("BAD_REQUEST", `marked blobs are due, but none was deleted, because ${NO_AGE}`);
  }
}

/** `upTo` is undefined if a person decides. */
function parseOptions({ keep, olderThan, upTo, yes, dryRun }: GcOptions) {
  const olderThanMs = Math.ceil(parseDuration(olderThan));
  if (!(olderThanMs >= 0)) {
    throw new CaskError("BAD_REQUEST", "--older-than: expected a time with its unit, such as 12h or 7d");
  }
  if (keep === "-" && !yes && !dryRun) {
    throw new CaskError("BAD_REQUEST", "with the list on the standard input, cask can't ask: add --yes or --dry-run");
  }
  if (upTo === undefined) return { olderThanMs, upTo: yes || dryRun ? CLEAN_UP_DEFAULTS.upTo : undefined };
  const percent = Number(/^(\d+(?:\.\d+)?) ?%$/.exec(upTo)?.[1]);
  if (!(percent <= 100)) throw new CaskError("BAD_REQUEST", "--up-to: expected a share from 0% to 100%, such as 40%");
  return { olderThanMs, upTo: percent / 100 };
}

function digestOf(hashes: KeyTable, madeMs: number | undefined): string {
  const digest = createHash("sha256").update(String(madeMs));
  for (const key of hashes.keys()) digest.update(key);
  return digest.digest("hex");
}

async function dryRun(passes: Passes, terminal: Terminal, hashes: KeyTable, upTo = 1): Promise<void> {
  const stored = new KeyTable();
  const counted = await passes.count(stored);
  // They are not among the results, which a script may take for blobs that nobody needs.
  for (const key of hashes.keys()) if (!stored.has(key)) terminal.note(`missing ${key}`);
  assertBelongs(counted, hashes);

  const found = await passes.preview(({ key, size }, outcome) =>
    terminal.result({ key, size, outcome }, `${key} ${size} ${outcome}`),
  );
  terminal.note([...describeList(found, hashes), ...found.describeOutcome(true)]);
  const excess = excessOf(found, hashes, upTo);
  if (excess) terminal.note(`WARNING: with --yes, this run would fail, because ${excess}`);
  if (terminal.isJson) await terminal.result(jsonOf(found, hashes), []);
}

function missingCountOf(found: Tally, hashes: KeyTable): number {
  return hashes.count - found.amounts.listed.count;
}

function describeList(found: Tally, hashes: KeyTable): string[] {
  const missingCount = missingCountOf(found, hashes);
  if (missingCount === 0) return found.describeList();
  const advice = '--dry-run names them, and "cask restore TARGET --list FILE" brings them back';
  return [
    ...found.describeList(),
    `WARNING: the cluster lacks ${formatCount(missingCount, "blob")} of the list. ${advice}`,
  ];
}

function assertBelongs(found: Tally, hashes: KeyTable): void {
  const { listed } = found.amounts;
  if (missingCountOf(found, hashes) <= listed.count) return;
  throw new CaskError(
    "BAD_REQUEST",
    `nothing was marked or deleted, because the cluster has only ${formatNumber(listed.count)} of the ` +
      `${formatCount(hashes.count, "blob")} in the list. Check that the list and the address belong together`,
  );
}

/** Says why the list is too far from the cluster for a run that nobody watches, if it is. */
function excessOf(found: Tally, hashes: KeyTable, upTo: number): string | undefined {
  if (found.amounts.unused.count === 0) return undefined;
  const unusedShare = Math.max(found.unusedShare("count"), found.unusedShare("bytes"));
  // Such a list may name the wrong kind of hash, such as that of a file which is stored in chunks.
  const missingShare = missingCountOf(found, hashes) / hashes.count;
  const neededShare = Math.max(unusedShare, missingShare);
  if (neededShare <= upTo + Number.EPSILON) return undefined;
  const problem =
    neededShare === unusedShare
      ? `the list lacks ${found.describeShare()}, counting those that are marked already`
      : `the cluster lacks ${percentOf(missingShare)} of the list`;
  // Marked blobs count until they are deleted, so the next run of a job may need more.
  const advised = Math.min(100, 10 * Math.ceil(10 * neededShare + 0.5));
  return `${problem}. Check the query that makes the list. If it is right, add --up-to ${advised}%`;
}

async function confirm(found: Tally, terminal: Terminal): Promise<void> {
  terminal.note(found.describeOutcome(true));
  const question = `The list lacks ${found.describeShare()}. Go on?`;
  if (!(await terminal.confirm(question))) throw new CaskError("BAD_REQUEST", "nothing was marked or deleted");
}

async function run(passes: Passes, terminal: Terminal): Promise<Tally> {
  const tally = new Tally();
  const reportStop = () =>
    terminal.note([
      `stopped after marking at least ${amountOf(tally.newlyMarked)} and deleting at least ${amountOf(tally.amounts.deleted)}`,
      "Repeat the command with the same file, or the same time in --made-at, to go on. The log of the node names the deleted blobs",
    ]);
  const onSignal = (name: NodeJS.Signals) => {
    reportStop();
    process.kill(process.pid, name); // now without this listener
  };
  process.once("SIGINT", onSignal).once("SIGTERM", onSignal);
  try {
    await passes.run(tally);
    return tally;
  } catch (error) {
    reportStop();
    throw error;
  } finally {
    process.off("SIGINT", onSignal).off("SIGTERM", onSignal);
  }
}

function jsonOf(tally: Tally, hashes: KeyTable): object {
  const due = tally.due ? new Date(tally.due.lastMs).toISOString() : null;
  return { ...tally.amounts, missing: missingCountOf(tally, hashes), due };
}
