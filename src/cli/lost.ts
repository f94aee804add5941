import { lostObjects } from "../backup/cluster-lists.ts";
import type { Cask } from "../client/cask-on-node.ts";
import { formatCount } from "../core/format.ts";
import type { Terminal } from "./terminal.ts";

/** Prints the objects whose bytes no node has. The exit code is 1 if there are any. */
export async function listLost(cask: Cask, terminal: Terminal): Promise<void> {
  const counts = { lost: 0, unavailable: 0 };
  for await (const file of lostObjects(cask)) {
    counts[file.state]++;
    await terminal.result(file, `${file.state.padEnd("unavailable".length)}  ${file.bucket}/${file.name}`);
  }
  const { lost, unavailable } = counts;
  if (lost > 0) terminal.note(`no node has the bytes of ${formatCount(lost, "file")}: "cask restore" restores them`);
  if (lost > 0) terminal.note('before you delete anything, try "cask verify --recover"');
  if (unavailable > 0) terminal.note(`only nodes that do not respond may have ${formatCount(unavailable, "file")}`);
  if (lost + unavailable === 0) terminal.note("no file is lost");
  else process.exitCode = 1;
}
