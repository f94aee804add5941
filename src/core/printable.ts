/** Keeps text that users have chosen, such as object keys, from acting on a terminal or in a shell. */

/** C0 and C1, line and paragraph separators, and the characters that change the direction of text. */
const CONTROL = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

const PLAIN_WORD = /^[\w.:/+-]+$/;

/** What `printf` or an interactive shell would interpret in a format, and a hyphen that would make it an option. */
const SPECIAL_IN_FORMAT = new RegExp(`^-|['%!\\\\]|${CONTROL.source}`, "gu");

/** Returns one line without control characters. They are percent-encoded, as in a URL. */
export function printable(text: string): string {
  return text.replaceAll(CONTROL, encodeURIComponent);
}

/** Returns JSON with the same value and without control characters. `JSON.stringify` escapes only those of C0. */
export function printableJson(json: string): string {
  return json.replaceAll(CONTROL, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Returns text as one argument for a POSIX shell. Every variable part of a printed command goes through this function.
 *
 * The result is printable, unless the text ends with a line feed. `sh` has no escape for that, because it strips it
 * from the output of `printf`. A quoted argument that begins with a hyphen is still an option: see `quotedPath`.
 */
export function quoted(text: string): string {
  if (PLAIN_WORD.test(text)) return text;
  if (printable(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  let end = text.length;
  while (text[end - 1] === "\n") end--;
  const format = text.slice(0, end).replaceAll(SPECIAL_IN_FORMAT, octalEscapes);
  const lineFeeds = end < text.length ? `'${text.slice(end)}'` : "";
  return `"$(printf '${format}')"${lineFeeds}`;
}

/** Like `quoted`, for a path that no command may take for an option. A lone hyphen stays: it is the standard input. */
export function quotedPath(path: string): string {
  return quoted(path.startsWith("-") && path !== "-" ? `./${path}` : path);
}

function octalEscapes(character: string): string {
  const bytes = [...new TextEncoder().encode(character)];
  return bytes.map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
}
