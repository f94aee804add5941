/**
 * Decodes what people have saved in an editor. UTF-8 and UTF-16 can be recognized. A code page such as Windows-1252
 * can't be told from the others, and a decoder silently turns each of its umlauts into U+FFFD. A policy would then be
 * accepted, but its Deny would name a prefix that no object has. So documents in any other encoding are refused.
 */
import { isUtf8 } from "node:buffer";
import { CaskError } from "./errors.ts";

const REPLACEMENT_CHARACTER = "\ufffd";
const PERCENT_ESCAPES = /(?:%[0-9a-f]{2})+/gi;

/**
 * Returns the text without a byte order mark. Throws BAD_REQUEST unless it is UTF-8 or UTF-16. `name` is for that
 * error.
 */
export function decodeDocument(bytes: Uint8Array, name = "the request body"): string {
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (_invalidBytes) {
    throw notUtf8(name);
  }
  const isUtf32 = encoding !== "utf-8" && text.includes("\0");
  if (isUtf32) throw notUtf8(name);
  return text;
}

/** Parses a URL-encoded form, whose fields may hold documents. Throws BAD_REQUEST unless they are UTF-8. */
export function parseForm(body: string): URLSearchParams {
  for (const [escapes] of body.matchAll(PERCENT_ESCAPES)) {
    if (!isUtf8(Buffer.from(escapes.replaceAll("%", ""), "hex"))) throw notUtf8("a field of the form");
  }
  return new URLSearchParams(body);
}

/**
 * Like `decodeDocument`, but it replaces invalid bytes, and puts `\n` between lines. This is for settings and
 * passwords. A password that has always been misread in the same way still opens its backup, so it must not be refused
 * or corrected.
 */
export function decodeLeniently(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes).replace(/\r\n?/g, "\n");
}

/** Returns a warning if a value has lost characters in `decodeLeniently` or in the environment, or else null. */
export function encodingWarning(name: string, value: string | undefined): string | null {
  if (!value?.includes(REPLACEMENT_CHARACTER)) return null;
  return (
    `${name} has characters that are not UTF-8, and cask reads each as U+FFFD. Open its file, and save it as UTF-8. ` +
    "That changes the value, so first give a backup that it protects a new password"
  );
}

/** Without a byte order mark, UTF-16 shows in the zero byte of its first letter. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || second === 0) return "utf-16le";
  return (first === 0xfe && second === 0xff) || first === 0 ? "utf-16be" : "utf-8";
}

function notUtf8(name: string): CaskError {
  return new CaskError("BAD_REQUEST", `${name} is in an unknown encoding, such as Windows-1252: save it as UTF-8`);
}
