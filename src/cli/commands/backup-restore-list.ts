import { createReadStream } from "node:fs";
import type { Cask } from "../../client/cask-on-node.ts";
import { asCaskError, CaskError } from "../../core/errors.ts";
import { growingWithFiles } from "../../core/memory/young-generation.ts";
import type { KeyTable } from "../../dht/storage/key-table.ts";
import { restoreList } from "../backup/restoring/list-restore.ts";
import { openTarget } from "../backup/targets/open-target.ts";
import {
  describeBanned,
  notesTo,
  planPrinter,
  type RestoreCommandOptions,
  type RestoreSource,
  rateIn,
} from "./backup.ts";
import { readHashList } from "./hash-list.ts";
import type { Terminal } from "./terminal.ts";

const NOT_FOR_LISTS = [
  ["snapshot", "--snapshot", "searches all saved states"],
  ["at", "--at", "searches all saved states"],
  ["exact", "--exact", "restores no objects"],
  ["expired", "--expired", "restores no objects"],
  ["replace", "--replace", "replaces nothing"],
  ["keys", "--keys", "restores no access keys"],
  ["rollbackAccess", "--rollback-access", "changes no access"],
  ["to", "--to", "restores into a cluster"],
] as const;

interface ListCommandOptions extends RestoreCommandOptions {
  /** The path of the list, or "-" for the standard input. */
  readonly list: string;
  readonly to?: string;
}

/** `cask restore TARGET --list FILE`. */
export async function runListRestore(
  cask: Cask,
  terminal: Terminal,
  { from, place }: RestoreSource,
  options: ListCommandOptions,
): Promise<void> {
  for (const [name, flag, why] of NOT_FOR_LISTS) {
    if (options[name] !== undefined) throw new CaskError("BAD_REQUEST", `${flag} is not for --list, which ${why}`);
  }
  if (place !== undefined) throw new CaskError("BAD_REQUEST", `--list names what to restore, so leave out ${place}`);
  const chosen = {
    cask,
    target: openTarget(from, options),
    bytesPerSecond: rateIn(options),
    onPlanned: planPrinter(terminal, options),
    onMissing: (key: string) => terminal.result({ not_in_backup: key }, `not in the backup: ${key}`),
  };
  const hashes = await readList(options.list);
  const result = await terminal.progress("restore", null, (onProgress) =>
    restoreList(hashes, { ...chosen, onProgress: growingWithFiles(onProgress), ...notesTo(terminal) }),
  );
  const { restored, unchanged, deleted, missing, problems } = result;
  const lines = [`${options.dryRun ? "would restore" : "restored"} ${restored}, ${unchanged} were there already`];
  if (deleted > 0) lines.push(describeBanned(deleted));
  if (missing > 0) lines.push(`NOT restored, because the backup lacks them: ${missing} (see above)`);
  if (problems > 0) lines.push(`NOT restored: ${problems} (see above)`);
  await terminal.result(result, lines);
  if (missing + problems > 0) process.exitCode = 1;
}

async function readList(path: string): Promise<KeyTable> {
  const isInput = path === "-";
  const name = isInput ? "the standard input" : path;
  const input = isInput ? process.stdin : createReadStream(path);
  const { hashes, problem } = await readHashList(input, name).catch((error: unknown) => {
    throw asCaskError(error, "BAD_REQUEST", `can't read ${name}`);
  });
  if (problem) throw new CaskError("BAD_REQUEST", `nothing was restored, because ${problem}`);
  if (hashes.count > 0) return hashes;
  throw new CaskError("BAD_REQUEST", "nothing was restored, because the list is empty. Check the query that makes it");
}
