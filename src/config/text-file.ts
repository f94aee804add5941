import { readFileSync } from "node:fs";
import { decodeText, isMisread } from "../core/text.ts";

export function readTextFile(path: string): string {
  return decodeText(readFileSync(path));
}

/**
 * The text that this returns is part of a stored format: backups are encrypted with it, and access keys are sealed with
 * it. The file may hold any bytes, such as random ones, so nothing is refused, and a zero byte at the beginning selects
 * UTF-16. Any other reading would lock out the owner of such a file.
 */
export function readSecretFile(path: string): string {
  const bytes = readFileSync(path);
  if (bytes[1] === 0) return decodeText(bytes, "utf-16le");
  return decodeText(bytes, bytes[0] === 0 ? "utf-16be" : "utf-8");
}

/** For a secret that stored data may depend on. Any other misread value is refused. */
export function encodingWarning(name: string, value: string | undefined): string | null {
  if (!isMisread(value ?? "")) return null;
  return (
    `${name} has characters that are not UTF-8, and cask reads each as U+FFFD. Open its file, and save it as UTF-8. ` +
    "That changes the value, so first give a backup that it protects a new password"
  );
}
