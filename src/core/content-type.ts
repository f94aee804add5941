import { late } from "./late.ts";

const mimeTypes = late<typeof import("mime-types")>("mime-types");

/** The type that follows from a name, or null. Without a charset, browsers show text in windows-1252. */
export function typeOf(name: string): string | null {
  const type = (name.includes(".") && mimeTypes().lookup(name)) || null; // `lookup` takes a name without a dot for an extension
  return type?.startsWith("text/") ? `${type}; charset=utf-8` : type;
}

/**
 * The type that the S3 API reports for an object without one. Tools that mount buckets recognize a directory marker by
 * its type.
 */
export function defaultContentType(name: string): string {
  return name.endsWith("/") ? "application/x-directory" : (typeOf(name) ?? "binary/octet-stream");
}
