/** The encoding of a text is judged by this many bytes. */
const SAMPLE_BYTES = 65_536;

/**
 * Returns the `Content-Type` for an upload. Browsers give a file no charset, and would show UTF-8 as Windows-1252.
 *
 * @param {File} file
 * @returns {Promise<Record<string, string>>}
 */
export async function typeHeaderOf(file) {
  if (file.type === "") return {};
  const needsCharset = file.type.startsWith("text/") && (await isBeyondAscii(file));
  return { "content-type": needsCharset ? `${file.type}; charset=utf-8` : file.type };
}

/** Whether a text begins as valid UTF-8 with other characters than those of ASCII. @param {File} file */
async function isBeyondAscii(file) {
  try {
    const sample = await file.slice(0, SAMPLE_BYTES).arrayBuffer();
    // With `stream`, the sample may end within a character.
    const text = new TextDecoder("utf-8", { fatal: true }).decode(sample, { stream: file.size > SAMPLE_BYTES });
    return /\P{ASCII}/u.test(text);
  } catch (_otherEncodingOrUnreadable) {
    return false;
  }
}
