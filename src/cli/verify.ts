import { requestList } from "../backup/cluster-lists.ts";
import type { Cask } from "../client/cask-on-node.ts";
import { formatCount } from "../core/format.ts";
import { pathTo } from "../protocol/routes.ts";
import type { Finding, VerifyLine, VerifyProgress } from "../protocol/verify.ts";
import type { Terminal } from "./terminal.ts";

const NOTE_EVERY_MS = 5_000;

/** Any command that fails exits with 1, so that code never claims damage. */
const EXIT_UNKNOWN = 1;
const EXIT_DAMAGED = 2;

export interface VerifyOptions {
  /** BUCKET or BUCKET/PREFIX. Default: all buckets. */
  readonly place?: string | undefined;
  readonly recover?: boolean | undefined;
}

/** Lets a node read all versions. Prints those that are damaged, unknown or recovered, and then the totals. */
export async function verify(cask: Cask, terminal: Terminal, { place = "", recover }: VerifyOptions): Promise<void> {
  const { clock } = cask.requests;
  const path = `${pathTo("verify")}?${new URLSearchParams({ place })}`;
  let totals: VerifyProgress = { checked: 0, good: 0, damaged: 0, unknown: 0, recovered: 0 };
  let notedMs = clock.nowMs();
  for await (const line of requestList<VerifyLine>(cask, path, recover ? "POST" : "GET")) {
    if ("state" in line) await terminal.result(line, describeFinding(line));
    if ("checked" in line) totals = line;
    if (clock.nowMs() < notedMs + NOTE_EVERY_MS) continue;
    terminal.note(`until now: ${describeTotals(totals)}`);
    notedMs = clock.nowMs();
  }
  await terminal.result(totals, describeTotals(totals));

  if (totals.damaged > 0) {
    const advice = recover ? "copy the damaged objects again, or restore them" : 'try "cask verify --recover"';
    terminal.note(`${advice}: see "Damaged objects" in docs/troubleshooting.md`);
    process.exitCode = EXIT_DAMAGED;
  } else if (totals.unknown > 0) {
    process.exitCode = EXIT_UNKNOWN;
  }
}

function describeFinding(finding: Finding): string {
  const version = finding.is_latest ? "" : ` (version ${finding.version_id})`;
  const object = `${finding.bucket}/${finding.name}${version}`;
  if (finding.state === "good") return `recovered  ${object}`;
  return `${finding.state.padEnd("recovered".length)}  ${object}: ${finding.reason}`;
}

function describeTotals({ checked, good, damaged, unknown, recovered }: VerifyProgress): string {
  const totals = `checked ${formatCount(checked, "version")}: ${good} good, ${damaged} damaged, ${unknown} unknown`;
  return recovered > 0 ? `${totals}; recovered ${recovered}` : totals;
}
