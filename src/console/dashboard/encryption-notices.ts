import { formatCount } from "../../core/format.ts";
import type { KeySelector } from "../../encryption/key-selector.ts";
import type { Notice } from "../../peer/overview-protocol.ts";

export function encryptionNotices(hasPeers: boolean, keys: ReturnType<KeySelector["status"]> = []): Notice[] {
  return keys.flatMap(({ id, state, versions, for_new_files }, i): Notice[] => {
    const unreadable = `${formatCount(versions, "object version")} can't be read, because the encryption key ${id} is ${state}`;
    if (state === "missing") return [{ level: "bad", text: `${unreadable}. Add it to CASK_ENCRYPTION_KEYS.` }];
    if (state === "lost") return [{ level: "warn", text: `${unreadable}. Delete them, and run "cask purge".` }];
    if (i > 0 || for_new_files || !hasPeers) return [];
    return [
      {
        level: "warn",
        text: `The encryption key ${id} is not used yet. All nodes must first be running and have it (CASK_ENCRYPTION_KEYS).`,
      },
    ];
  });
}
