import { formatCount } from "../../../core/format.ts";
import type { KeySelector } from "../../../model/encryption/key-selector.ts";
import { type Notice, notice } from "./notice.ts";

export function encryptionNotices(hasPeers: boolean, keys: ReturnType<KeySelector["status"]> = []): Notice[] {
  return keys.flatMap(({ id, state, versions, for_new_files }, i): Notice[] => {
    const unreadable = `${formatCount(versions, "object version")} can't be read, because the encryption key ${id} is ${state}.`;
    const about = (found: Notice) => [{ ...found, subject: id }];
    if (state === "missing") {
      return about(notice("bad", "encryption_key_missing", unreadable, "Add it to CASK_ENCRYPTION_KEYS."));
    }
    if (state === "lost") {
      const remedy = hasPeers
        ? 'If this node was away, run "cask wait" first: the others may have re-encrypted them. Delete those that remain, and run "cask purge".'
        : 'Delete them, and run "cask purge".';
      return about(notice("warn", "encryption_key_lost", unreadable, remedy));
    }
    if (i > 0 || for_new_files || !hasPeers) return [];
    const remedy = "All nodes must first be running and have it (CASK_ENCRYPTION_KEYS).";
    return about(notice("warn", "encryption_key_unused", `The encryption key ${id} is not used yet.`, remedy));
  });
}
