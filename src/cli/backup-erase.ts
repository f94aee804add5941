import { type EraseResult, eraseFromBackup } from "../backup/erasing/erase.ts";
import { type OpenOptions, openTarget } from "../backup/open-target.ts";
import { SystemClock } from "../core/async/clock.ts";
import { CaskError } from "../core/errors.ts";
import { formatCount } from "../core/format.ts";
import { formatPlace, isPrefix, type Place, parsePlace } from "../core/place.ts";
import { notesTo, untilInterrupted } from "./backup.ts";
import type { Terminal } from "./terminal.ts";

interface EraseCommandOptions extends OpenOptions {
  readonly place: string;
  readonly yes?: boolean;
}

export async function runErase(terminal: Terminal, from: string, options: EraseCommandOptions): Promise<void> {
  const place = parsePlace(options.place);
  const target = openTarget(from, options);
  const question = `Erase ${describeScope(place)} from all saved states in ${target.name}? That can't be undone.`;
  if (!options.yes && !(await terminal.confirm(question))) throw new CaskError("BAD_REQUEST", "nothing was erased");
  await untilInterrupted(async (signal) => {
    const result = await eraseFromBackup({ target, place, signal, clock: new SystemClock(), ...notesTo(terminal) });
    await terminal.result({ place: formatPlace(place), ...result }, describeResult(place, result));
    if (result.rewritten > 0) terminal.note("if the cluster still has any of it, the next backup saves that again");
    if (result.problems > 0) process.exitCode = 1;
  });
}

function describeScope(place: Place): string {
  if ("blob" in place) return `the blob ${place.blob}`;
  return `every version ${isPrefix(place) ? "under" : "of"} ${formatPlace(place)}, deleted or not,`;
}

function describeResult(place: Place, result: EraseResult): string[] {
  const { rewritten, contents, versions, shared_with: sharers, problems } = result;
  const name = formatPlace(place);
  const hint = "blob" in place || isPrefix(place) ? "" : " (a prefix ends with a slash)";
  const found =
    rewritten > 0
      ? `removed ${name} from all saved states, by rewriting ${formatCount(rewritten, "file")}`
      : `no saved state has ${name}${hint}`;
  const formerVersions = versions > 0 ? ` and ${formatCount(versions, "noncurrent version")}` : "";
  const lines = [`${found}; deleted ${formatCount(contents, "content")}${formerVersions}`];
  if (sharers.length > 0) {
    lines.push("NOT erased: the same bytes stay in the backup for", ...sharers.map((sharer) => `  ${sharer}`));
  }
  if (problems > 0) lines.push(`NOT erased: ${problems} (see above). Repeat the command once that has changed`);
  return lines;
}
