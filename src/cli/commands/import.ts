import { setFlagsFromString } from "node:v8";
import type { Cask } from "../../client/cask-on-node.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { RateLimit } from "../../core/async/rate-limit.ts";
import { CaskError } from "../../core/errors.ts";
import { formatBytes, formatCount, formatNumber } from "../../core/format.ts";
import { MIB } from "../../core/limits.ts";
import { letYoungGenerationGrowTo } from "../../core/memory/young-generation.ts";
import { parseMegabyteRate } from "../../core/quantities.ts";
import { Problems, shortLine } from "../../server/takeover/problems.ts";
import type { Rate } from "../backup/streams/paced.ts";
import { DestinationClient } from "../import/destination.ts";
import { importAll } from "../import/import.ts";
import { Totals } from "../import/run.ts";
import { SourceConnection } from "../import/source/connection.ts";
import type { Terminal } from "./terminal.ts";

const PROGRESS_EVERY_MS = 5_000;
const SEMI_SPACE_BYTES = 8 * MIB;

const IF_UNEQUAL =
  "That is expected while applications write to the source. If the last run still names an object, copy it with rclone, unless its line says otherwise.";

export interface ImportCommandOptions {
  readonly address: string;
  readonly buckets: readonly string[];
  readonly region: string | undefined;
  readonly dryRun?: boolean;
  readonly delete?: boolean;
  readonly yes?: boolean;
  /** MB per second. */
  readonly rate?: string;
}

export async function runImport(cask: Cask, terminal: Terminal, options: ImportCommandOptions): Promise<void> {
  const { address, buckets, region, dryRun: isDryRun = false, delete: deletes = false } = options;
  const clock = new SystemClock();
  const limit = new RateLimit(bytesPerSecondOf(options), clock);
  const connection = new SourceConnection(address, region, clock);
  const totals = new Totals();
  const print = (line: string) => terminal.note(shortLine(line));
  const problems = new Problems((line) => print(`${isDryRun ? "Would leave out" : "Left out"}: ${line}`));

  let readBytes = 0;
  const rate: Rate = {
    bytesPerSecond: limit.bytesPerSecond,
    async take(bytes) {
      await limit.take(bytes);
      readBytes += bytes;
    },
  };
  const showProgress = () => {
    print(
      `So far: ${formatCount(totals.listed, "version")} checked, ${formatNumber(totals.copied)} new, ${formatBytes(readBytes)} read`,
    );
    stopProgress = clock.timer(PROGRESS_EVERY_MS, showProgress);
  };
  let stopProgress = clock.timer(PROGRESS_EVERY_MS, showProgress);
  const confirm = async (question: string) => {
    if (options.yes) return true;
    if (!process.stdin.isTTY) return false;
    stopProgress();
    const isAgreed = await terminal.confirm(question);
    stopProgress = clock.timer(PROGRESS_EVERY_MS, showProgress);
    return isAgreed;
  };
  letYoungGenerationGrowTo(SEMI_SPACE_BYTES);
  // V8 counts buffers as growth. With less room, full collections would take half of the time for large objects.
  setFlagsFromString("--heap-growing-percent=300");
  try {
    const client = new DestinationClient(cask.requests);
    await importAll({
      connection,
      cask: client,
      buckets,
      isDryRun,
      deletes,
      confirm,
      clock,
      rate,
      totals,
      problems,
      print,
    });
  } finally {
    stopProgress();
    connection.close();
  }
  const lines = [
    ...(isDryRun ? forecastOf(totals) : summaryOf(totals)),
    ...verdictOf(totals, problems.count, isDryRun),
  ];
  await terminal.result({ ...totals, problems: problems.count }, lines);
  if (problems.count > 0 || totals.surplus > 0 || totals.differences > 0) process.exitCode = 1;
}

function bytesPerSecondOf({ rate }: ImportCommandOptions): number {
  const bytesPerSecond = rate === undefined ? Number.POSITIVE_INFINITY : parseMegabyteRate(rate);
  if (bytesPerSecond > 0) return bytesPerSecond;
  throw new CaskError("BAD_REQUEST", `--rate ${rate}: expected a number of megabytes per second`);
}

function copiesOf({ copied, copiedBytes, buckets }: Totals): string {
  return `${formatCount(copied, "version")} (${formatBytes(copiedBytes)}) in ${formatCount(buckets, "bucket")}`;
}

function forecastOf(totals: Totals): string[] {
  return [
    `Would copy ${copiesOf(totals)}, update ${formatNumber(totals.updated)} and delete ${formatNumber(totals.deleted)}.`,
  ];
}

function summaryOf(totals: Totals): string[] {
  const { updated, deleted, settings, matching, listed } = totals;
  return [
    `Copied ${copiesOf(totals)}, updated ${formatNumber(updated)} and deleted ${formatNumber(deleted)}.`,
    `Changed settings, access keys and policies: ${formatNumber(settings)}.`,
    `Comparison: cask has ${formatNumber(matching)} of the ${formatCount(listed, "version")} that the source has listed.`,
  ];
}

function verdictOf({ surplus, differences }: Totals, problemCount: number, isDryRun: boolean): string[] {
  const lines: string[] = [];
  if (problemCount > 0) lines.push(`NOT complete: see the ${formatCount(problemCount, "problem")} above.`);
  if (differences > 0)
    lines.push(`NOT equal: the final comparison has found ${formatCount(differences, "difference")}.`, IF_UNEQUAL);
  if (surplus > 0)
    lines.push(`cask lacks ${formatCount(surplus, "deletion")} of the source: repeat this with --delete.`);
  return lines.length > 0 ? lines : [isDryRun ? "Nothing would be left out." : "Nothing was left out."];
}
