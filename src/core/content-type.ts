import { late } from "./runtime/late.ts";

const mimeTypes = late<typeof import("mime-types")>("mime-types");

/** The type that follows from a name, or null. Without a charset, browsers show text in windows-1252. */
export function typeOf(name: string): string | null {
  const type = (name.includes(".") && mimeTypes().lookup(name)) || null; // `lookup` takes a name without a dot for an extension
  return type?.startsWith("text/") ? `${type}; charset=utf-8` : type;
}

const MEDIA = /^(image|audio|video|font)\//;
const PLAIN_DATA = /^(text\/(plain|csv|vtt)|application\/(json|ogg))(;|$)/;

/**
 * Like `typeOf`, but null unless a browser can only display or play the content.
 *
 * Whoever writes a link chooses the name, and whoever uploads chooses the content. With a type such as HTML, SVG or
 * PDF, they could run a script on the console's origin, and as JavaScript or CSS, the console's own content security
 * policy would trust the content. So this lists what is allowed. Browsers treat every XML type as a document.
 */
export function passiveTypeOf(name: string): string | null {
  const type = typeOf(name);
  if (type === null || type.includes("xml")) return null;
  return MEDIA.test(type) || PLAIN_DATA.test(type) ? type : null;
}

/**
 * The type that the S3 API reports for an object without one. Tools that mount buckets recognize a directory marker by
 * its type.
 */
export function defaultContentType(name: string): string {
  return name.endsWith("/") ? "application/x-directory" : (typeOf(name) ?? "binary/octet-stream");
}
