import { readFileSync } from "node:fs";

/** Returns text as editors save it: UTF-8 or UTF-16, without a byte order mark, and with `\n` between lines. */
export function readTextFile(path: string): string {
  return textOf(readFileSync(path));
}

export function textOf(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes).replace(/\r\n?/g, "\n");
}

/** Without a byte order mark, UTF-16 shows in the zero byte of its first letter. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || second === 0) return "utf-16le";
  return (first === 0xfe && second === 0xff) || first === 0 ? "utf-16be" : "utf-8";
}
