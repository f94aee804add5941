import { pathTo } from "../../api/schemas/routes.ts";
import type { Amount, DriveUsage, Usage, UsageLine, UsageSummary } from "../../api/schemas/usage.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { requestList } from "../backup/cluster-lists.ts";
import type { Terminal } from "./terminal.ts";

/** Rows are printed as they arrive, so the columns have a fixed width, and the name comes last. */
const COLUMN_CHARS = 11;
const HEADING = row(["OBJECTS", "SIZE", "HISTORY", "SIZE"], "PLACE");
const NO_AMOUNT = ["-", "-"];

/** `cask du`: prints each bucket, or each folder of a place, and then the totals. */
export async function showUsage(cask: Cask, terminal: Terminal, place = ""): Promise<void> {
  const heading = [HEADING];
  for await (const line of requestList<UsageLine>(cask, `${pathTo("usage")}?${new URLSearchParams({ place })}`)) {
    if ("place" in line) await terminal.result(line, [...heading.splice(0), usageRow(line, line.place)]);
    if (!("total" in line)) continue;
    await terminal.result(line, [...heading.splice(0), ...describeSummary(line, place)]);
    if (!line.total.history) {
      terminal.note("this counts what your access key may list. An admin key also shows history, blobs and drives");
    }
    if (line.blobs === null) {
      terminal.note(`could not count the blobs: ${line.blobs_unknown}. "cask status" shows which nodes are down`);
      process.exitCode = 1;
    }
  }
}

function describeSummary({ total, blobs, drives }: UsageSummary, place: string): string[] {
  const lines = [usageRow(total, place === "" ? "all buckets" : `all in ${place}`)];
  if (blobs === null) lines.push(row(["unknown", "unknown", ...NO_AMOUNT], "blobs stored by hash"));
  if (blobs) {
    const cells = cellsOf(blobs).map((cell) => (blobs.estimated ? `~${cell}` : cell));
    lines.push(
      row([...cells, ...NO_AMOUNT], `blobs stored by hash${blobs.estimated ? " (estimated from a sample)" : ""}`),
    );
  }
  return drives ? [...lines, "", describeDrives(drives)] : lines;
}

function describeDrives({ bytes, replicas, free_bytes: freeBytes, total_bytes: totalBytes }: DriveUsage): string {
  const taken = `on the drives, with ${formatCount(replicas, "replica")}: about ${formatBytes(bytes)} (estimated)`;
  return totalBytes === null ? taken : `${taken}; ${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} are free`;
}

function usageRow({ objects, history }: Usage, name: string): string {
  return row([...cellsOf(objects), ...(history ? cellsOf(history) : NO_AMOUNT)], name);
}

function cellsOf({ count, bytes }: Amount): string[] {
  return [`${count}`, formatBytes(bytes)];
}

function row(cells: readonly string[], name: string): string {
  return `${cells.map((cell) => cell.padStart(COLUMN_CHARS)).join(" ")}  ${name}`;
}
