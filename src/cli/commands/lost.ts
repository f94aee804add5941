import type { Cask } from "../../client/cask-on-node.ts";
import { formatCount } from "../../core/format.ts";
import { requestLosses } from "../backup/cluster-lists.ts";
import type { Terminal } from "./terminal.ts";

/** Prints the objects and standalone blobs whose bytes no node has. The exit code is 1 if there are any. */
export async function listLost(cask: Cask, terminal: Terminal): Promise<void> {
  const files = { lost: 0, unavailable: 0 };
  const blobs = { lost: 0, unavailable: 0 };
  for await (const loss of requestLosses(cask)) {
    const isBlob = "key" in loss;
    (isBlob ? blobs : files)[loss.state]++;
    const name = isBlob ? loss.key : `${loss.bucket}/${loss.name}`;
    await terminal.result(loss, `${loss.state.padEnd("unavailable".length)}  ${name}`);
  }
  if (files.lost > 0) {
    terminal.note(`no node has the bytes of ${formatCount(files.lost, "object")}: "cask restore" restores them`);
  }
  if (blobs.lost > 0) {
    terminal.note(
      `no node has the bytes of ${formatCount(blobs.lost, "blob")}: "cask restore TARGET sha1:…" restores one`,
    );
  }
  for (const [unit, { unavailable }] of Object.entries({ file: files, blob: blobs })) {
    if (unavailable > 0) terminal.note(`only nodes that do not respond may have ${formatCount(unavailable, unit)}`);
  }
  if (files.lost + files.unavailable + blobs.lost + blobs.unavailable === 0) terminal.note("no object is lost");
  else process.exitCode = 1;
}
