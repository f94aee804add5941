import type { BlobDeletionAnswer } from "../../api/schemas/purge.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { CaskError } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { Terminal } from "./terminal.ts";

/** `cask rm sha1:…`: bans a blob, and says what remains of it. It asks a person first, but not a script. */
export async function removeBlob(cask: Cask, terminal: Terminal, blobHash: Key, yes: boolean): Promise<void> {
  const question = `Delete ${blobHash} permanently, and refuse all uploads of its content? That can't be undone.`;
  // A script that is started from a terminal inherits its input, but a question in a captured output would not be seen.
  const asks = !yes && process.stdin.isTTY && process.stderr.isTTY;
  if (asks && !(await terminal.confirm(question))) throw new CaskError("BAD_REQUEST", `${blobHash} was not deleted`);
  const answer = await cask.requests.json<BlobDeletionAnswer>(pathTo("file", blobHash), { method: "DELETE" });
  const { nodes, was = "unknown" } = answer;
  const outcomes = {
    stored: `permanently deleted ${blobHash}`,
    absent: `${blobHash} was not stored, so check the hash. Uploads of it are refused from now on`,
    banned: `${blobHash} was deleted before`,
    unknown: `permanently deleted ${blobHash}, but it is unknown whether any node had it`,
  };
  await terminal.result({ deleted: blobHash, nodes, was }, outcomes[was]);
  if (was === "absent") return;
  terminal.note([
    "any node that is down deletes it when it is back",
    `its bytes may remain on the drives until you run: cask purge ${blobHash}`,
    `backups keep them until you run: cask backup erase TARGET ${blobHash}`,
  ]);
}
