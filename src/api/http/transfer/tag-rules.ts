/** The tag limits are those of S3. */
export const OBJECT_TAGS_MAX_COUNT = 10;
export const BUCKET_TAGS_MAX_COUNT = 50;
export const KEY_MAX_CHARS = 128;
export const VALUE_MAX_CHARS = 256;

/** Returns why these tags are not possible, whatever their number, or null. */
export function problemOfTags(pairs: readonly (readonly [key: string, value: string])[]): string | null {
  if (new Set(pairs.map(([key]) => key)).size < pairs.length) return "each key may occur once";
  for (const [key, value] of pairs) {
    const isValid = key !== "" && key.length <= KEY_MAX_CHARS && value.length <= VALUE_MAX_CHARS;
    if (!isValid) return `keys have 1 to ${KEY_MAX_CHARS} characters, and values at most ${VALUE_MAX_CHARS}`;
    if (/[^\p{L}\p{Z}\p{N}_.:/=+\-@]/u.test(key + value))
      return "only letters, digits, spaces and _.:/=+-@ are allowed";
  }
  return null;
}
