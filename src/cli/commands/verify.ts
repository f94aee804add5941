import { pathTo } from "../../api/schemas/routes.ts";
import type { BlobFinding, Finding, VerdictCounts, VerifyLine, VerifyProgress } from "../../api/schemas/verify.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { formatCount } from "../../core/format.ts";
import { requestList } from "../backup/cluster-lists.ts";
import type { Terminal } from "./terminal.ts";

const NOTE_EVERY_MS = 5_000;

/** Any command that fails exits with 1, so that code never claims damage. */
const EXIT_UNKNOWN = 1;
const EXIT_DAMAGED = 2;

export interface VerifyOptions {
  /** BUCKET or BUCKET/PREFIX. Default: all buckets. */
  readonly place?: string | undefined;
}

/** Lets a node read all versions and blobs. Prints those that are damaged or unknown, and then the totals. */
export async function verify(cask: Cask, terminal: Terminal, { place = "" }: VerifyOptions): Promise<void> {
  const { clock } = cask.requests;
  const path = `${pathTo("verify")}?${new URLSearchParams({ place })}`;
  let totals: VerifyProgress = { checked: 0, good: 0, damaged: 0, unknown: 0 };
  let notedMs = clock.nowMs();
  for await (const line of requestList<VerifyLine>(cask, path)) {
    if ("state" in line) await terminal.result(line, describeFinding(line));
    if ("blob" in line) await terminal.result(line.blob, describeBlob(line.blob));
    if ("checked" in line) totals = line;
    if (clock.nowMs() < notedMs + NOTE_EVERY_MS) continue;
    terminal.note(`until now: ${describeTotals(totals)}`);
    notedMs = clock.nowMs();
  }
  await terminal.result(totals, describeTotals(totals));

  if (totals.damaged > 0) {
    terminal.note('restore the damaged objects, or upload them again: see "Damaged objects" in docs/recovery.md');
  }
  const { blobs, blobs_unlisted: unlisted } = totals;
  if (blobs?.damaged) terminal.note('restore each damaged blob with "cask restore TARGET sha1:…", or upload it again');
  if (unlisted) terminal.note(`not all blobs stored by hash were checked: ${unlisted}`);
  if (totals.damaged > 0 || blobs?.damaged) process.exitCode = EXIT_DAMAGED;
  else if (totals.unknown > 0 || blobs?.unknown || unlisted) process.exitCode = EXIT_UNKNOWN;
}

function describeBlob({ key, state, reason }: BlobFinding): string {
  return `${state}  ${key}: ${reason}`;
}

function describeFinding(finding: Finding): string {
  const version = finding.is_latest ? "" : ` (version ${finding.version_id})`;
  const object = `${finding.bucket}/${finding.name}${version}`;
  return `${finding.state}  ${object}: ${finding.reason}`;
}

function describeTotals(totals: VerifyProgress): string {
  const parts = [describeCounts(totals, "version")];
  if (totals.blobs) parts.push(describeCounts(totals.blobs, "blob"));
  return parts.join("; ");
}

function describeCounts({ checked, good, damaged, unknown }: VerdictCounts, unit: string): string {
  return `checked ${formatCount(checked, unit)}: ${good} good, ${damaged} damaged, ${unknown} unknown`;
}
