import type { BlobDeletionAnswer } from "../../api/schemas/purge.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import type { Key } from "../../core/key.ts";
import type { Terminal } from "./terminal.ts";

/** `cask rm sha1:…`: bans a blob, and says what remains of it. */
export async function removeBlob(cask: Cask, terminal: Terminal, blobHash: Key): Promise<void> {
  const answer = await cask.requests.json<BlobDeletionAnswer>(pathTo("file", blobHash), { method: "DELETE" });
  const { nodes, was = "unknown" } = answer;
  const outcomes = {
    stored: `permanently deleted ${blobHash} on all nodes`,
    absent: `${blobHash} was not stored, so check the hash. Uploads of it are refused from now on`,
    banned: `${blobHash} was deleted before`,
    unknown: `permanently deleted ${blobHash} on all nodes, but it is unknown whether any had it`,
  };
  await terminal.result({ deleted: blobHash, nodes, was }, outcomes[was]);
  if (was === "absent") return;
  terminal.note([
    `its bytes may remain on the drives until you run: cask purge ${blobHash}`,
    `backups keep them until you run: cask backup erase TARGET ${blobHash}`,
  ]);
}
