/** Decodes what people have saved in an editor: UTF-8, or UTF-16 with a byte order mark. */
import { isUtf8 } from "node:buffer";
import { legacyHookDecode } from "@exodus/bytes/encoding-lite.js";
import { CaskError } from "./errors.ts";

const REPLACEMENT_CHARACTER = "\ufffd";
const PERCENT_ESCAPES = /(?:%[0-9a-f]{2})+/gi;

/** Replaces the bytes that it can't decode, and puts `\n` between lines. */
export function decodeText(bytes: Uint8Array, encodingWithoutMark = "utf-8"): string {
  return legacyHookDecode(bytes, encodingWithoutMark).replace(/\r\n?/g, "\n");
}

/** Whether bytes were replaced when the text was decoded, here or in the environment of the process. */
export function isMisread(text: string): boolean {
  return text.includes(REPLACEMENT_CHARACTER);
}

/**
 * Throws BAD_REQUEST for another encoding, with `name` in the error. In Windows-1252, for example, a policy would lose
 * its umlauts. It would be accepted, but its Deny would name a prefix that no object has.
 */
export function decodeDocument(bytes: Uint8Array, name = "the request body"): string {
  const text = legacyHookDecode(bytes);
  if (text.includes("\0") || (isMisread(text) && !isUtf8(bytes))) throw notUtf8(name);
  return text;
}

/** Parses a URL-encoded form, whose fields may hold documents. Throws BAD_REQUEST unless they are UTF-8. */
export function parseForm(body: string): URLSearchParams {
  for (const [escapes] of body.matchAll(PERCENT_ESCAPES)) {
    if (!isUtf8(Buffer.from(escapes.replaceAll("%", ""), "hex"))) throw notUtf8("a field of the form");
  }
  return new URLSearchParams(body);
}

export function notUtf8(name: string): CaskError {
  return new CaskError("BAD_REQUEST", `${name} is in an unknown encoding, such as Windows-1252: save it as UTF-8`);
}
