const SIMPLE_TYPE = /^multipart\/form-data; ?boundary=([\w-]{1,70})$/;

/** The headers of the file, as curl, browsers and most libraries write them. The name has no quote or backslash. */
const SIMPLE_HEADERS =
  /^\r\nContent-Disposition: form-data; name="file"; filename="[ !#-[\]-~]{1,255}"(\r\nContent-Type: [\w.+/-]{1,255})?$/;

const END_OF_HEADERS = "\r\n\r\n";

/**
 * Returns the file of a form that has nothing else, as a part of `body`. Returns null for all other forms, also
 * malformed ones, which are left to the parser. Building that parser's streams is the largest cost of a small upload.
 */
export function fileOfSimpleForm(body: Buffer, contentType = ""): Buffer | null {
  const boundary = SIMPLE_TYPE.exec(contentType)?.[1];
  if (boundary === undefined) return null;
  const opening = `--${boundary}`;
  if (body.toString("latin1", 0, opening.length) !== opening) return null;
  const headersEnd = body.indexOf(END_OF_HEADERS);
  if (headersEnd < 0 || !SIMPLE_HEADERS.test(body.toString("latin1", opening.length, headersEnd))) return null;
  const start = headersEnd + END_OF_HEADERS.length;
  const end = body.indexOf(`\r\n${opening}`, headersEnd);
  const isOnlyPart = end >= start && body.toString("latin1", end) === `\r\n${opening}--\r\n`;
  return isOnlyPart ? body.subarray(start, end) : null;
}
