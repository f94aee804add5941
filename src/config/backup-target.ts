/** Recognizes mistyped backup targets. Almost any text is a valid folder name, so the backup would seem to work. */

import { existsSync } from "node:fs";
import { join, sep } from "node:path";

/** Returns what is probably wrong with a target, or null. */
export function mistakeIn(target: string): string | null {
  // The mount points of GNOME's file manager look like lists of options.
  const text = target.replace(/\/gvfs\/[^/]+/, "");
  const [option] = /[,;?&#|]\s*-*\w+=|\W(endpoint|every|keep|rate)[=:]|[,;](\d+[smhd])?$/.exec(text) ?? [];
  if (option) return `expected only a space before each option, but "${option}" is part of the target`;
  if (target.startsWith("s3://")) return null;
  if (/^~|^\$|\/\$\w|\$[{(]|%\w+%/.test(target))
    return "expected a full path, because ~ and variables are not expanded";
  if (sep === "\\") return null;
  if (/\\|^[a-z]:/i.test(target))
    return "expected a folder of this machine, not a Windows path: mount the share, and name its mount point";
  if (target.startsWith("//"))
    return "expected only one slash at the beginning: mount a remote folder, and name its mount point";
  if (/^[^/]+:(\D|\d+\/|$)|^(s3|https?)\/\/|^[^/]+\.amazonaws\.com\/|^(\d+\.){3}\d+\//i.test(target))
    return "expected a folder of this machine, or s3://BUCKET/PREFIX: mount a remote folder, and name its mount point";
  return null;
}

/**
 * Throws if CASK_BACKUP has a mistyped target, unless that holds a backup. Only a request shows whether a bucket does,
 * so its prefix is checked before the first snapshot. A swallowed endpoint can't wait, because that request would go to
 * Amazon.
 */
export function checkSpelling(target: string): void {
  const mistake = mistakeIn(target);
  if (mistake === null) return;
  const mayHoldBackup = target.startsWith("s3://")
    ? !hasSwallowedEndpoint(target)
    : existsSync(join(target, "snapshots"));
  if (!mayHoldBackup) throw new Error(mistake);
}

export function hasSwallowedEndpoint(target: string): boolean {
  return target.startsWith("s3://") && target.includes("endpoint=");
}
