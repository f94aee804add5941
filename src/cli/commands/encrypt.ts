import type { EncryptionLine, EncryptionProgress } from "../../api/schemas/encryption.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { formatBytes, formatCount } from "../../core/format.ts";
import { requestList } from "../backup/cluster-lists.ts";
import type { Terminal } from "./terminal.ts";

const NOTE_EVERY_MS = 5_000;

/** Lets a node give objects the newest master key. The exit code is 1 if that fails for any. */
export async function encrypt(cask: Cask, terminal: Terminal, place = ""): Promise<void> {
  const path = `${pathTo("encryption")}?${new URLSearchParams({ place })}`;
  const { clock } = cask.requests;
  let last!: EncryptionProgress;
  let notedMs = clock.nowMs();
  for await (const line of requestList<EncryptionLine>(cask, path, "POST")) {
    if ("problem" in line) terminal.note(line.problem);
    if (!("checked" in line)) continue;
    last = line;
    if (clock.nowMs() < notedMs + NOTE_EVERY_MS) continue;
    terminal.note(`until now: ${textOf(last)}`);
    notedMs = clock.nowMs();
  }
  await terminal.result(last, textOf(last));
  if (last.encrypted > 0) {
    terminal.note('the former data is still on disk. "cask purge" erases it, together with the deleted objects there');
  }
  if (last.old_versions > 0) terminal.note(`noncurrent versions without this key: ${last.old_versions}`);
  if (last.unfinished_uploads > 0) {
    terminal.note(
      `unfinished multipart uploads without this key: ${last.unfinished_uploads}. Complete or abort them, and repeat this`,
    );
  }
  if (last.problems > 0) process.exitCode = 1;
}

function textOf({ key, checked, encrypted, bytes, problems }: EncryptionProgress): string {
  const failed = problems > 0 ? `, ${problems} failed` : "";
  return `checked ${formatCount(checked, "object")}, encrypted ${encrypted} (${formatBytes(bytes)}) with the key ${key}${failed}`;
}
