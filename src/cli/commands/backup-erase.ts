import type { Cask } from "../../client/cask-on-node.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { formatPlace, hintForEmpty, isPrefix, type Place, parsePlace, parseUnaskedPlace } from "../../core/place.ts";
import { type ErasePlan, type EraseResult, eraseFromBackup, planErasure } from "../backup/erasing/erase.ts";
import type { Scope } from "../backup/erasing/scope.ts";
import { type OpenOptions, openTarget } from "../backup/targets/open-target.ts";
import { notesTo, untilInterrupted } from "./backup.ts";
import type { Terminal } from "./terminal.ts";

interface EraseCommandOptions extends OpenOptions {
  readonly place: string;
  readonly yes?: boolean;
  readonly deletedOrNot?: boolean;
  readonly cluster: () => Cask;
}

export async function runErase(terminal: Terminal, from: string, options: EraseCommandOptions): Promise<void> {
  const place = options.yes ? parseUnaskedPlace(options.place) : parsePlace(options.place);
  const target = openTarget(from, options);
  const { cluster, deletedOrNot } = options;
  const common = { target, place, cluster, deletedOrNot, clock: new SystemClock(), ...notesTo(terminal) };
  if (!options.yes) {
    const plan = await untilInterrupted((signal) => planErasure({ ...common, signal }));
    noteCaveats(terminal, plan);
    const question = `Erase ${describeScope(place)} from all saved states in ${target.name}? That is ${describeCounts(place, plan)}. It can't be undone.`;
    if (!(await terminal.confirm(question))) throw new CaskError("BAD_REQUEST", "nothing was erased");
  }
  await untilInterrupted(async (signal) => {
    const onPlan = (plan: ErasePlan) => {
      if (options.yes) noteCaveats(terminal, plan);
    };
    const result = await eraseFromBackup({ ...common, signal, onPlan });
    await terminal.result({ place: formatPlace(place), ...result }, describeResult(place, result));
    if (deletedOrNot && result.rewritten > 0)
      terminal.note("if the cluster still has any of it, the next backup saves that again");
    if (result.problems > 0 || result.shared_with.length > 0) process.exitCode = 1;
  });
}

function noteCaveats(terminal: Terminal, { shared_with: sharers, stopsOldRelease }: ErasePlan): void {
  if (sharers.length > 0) {
    terminal.note(["the same bytes will stay in the backup for", ...sharers.map((sharer) => `  ${sharer}`)]);
  }
  if (stopsOldRelease) {
    terminal.note(
      "WARNING: version 0.10 or older has saved to this target. After the erasure, its CASK_BACKUP saves nothing " +
        "until you upgrade it, and a restore needs this version",
    );
  }
}

function describeCounts(place: Place, scope: Scope): string {
  const saved =
    "blob" in place
      ? formatCount(scope.keys, "blob")
      : `${formatCount(scope.saved_versions, "version")} of ${formatCount(scope.keys, "key")}`;
  const states = scope.clusters > 1 ? `states of the target's ${scope.clusters} clusters` : "state";
  return `${saved}, with ${scope.in_newest_state.toLocaleString("en-US")} in the newest ${states}`;
}

function describeScope(place: Place): string {
  if ("blob" in place) return `the blob ${place.blob}`;
  return `every version ${isPrefix(place) ? "under" : "of"} ${formatPlace(place)}`;
}

function describeResult(place: Place, result: EraseResult): string[] {
  const { rewritten, contents, versions, shared_with: sharers, problems } = result;
  const name = formatPlace(place);
  const hint = hintForEmpty(place);
  const found =
    rewritten > 0
      ? `removed ${name} from all saved states, by rewriting ${formatCount(rewritten, "file")}`
      : `no saved state has ${name}${hint ? ` (${hint})` : ""}`;
  const formerVersions = versions > 0 ? ` and ${formatCount(versions, "noncurrent version")}` : "";
  const lines = [`${found}; deleted ${formatCount(contents, "content")}${formerVersions}`];
  if (rewritten > 0) lines.push(`that was ${describeCounts(place, result)}`);
  if (sharers.length > 0) {
    lines.push("NOT erased: the same bytes stay in the backup for", ...sharers.map((sharer) => `  ${sharer}`));
  }
  if (problems > 0) lines.push(`NOT erased: ${problems} (see above). Repeat the command once that has changed`);
  return lines;
}
