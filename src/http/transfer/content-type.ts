import { late } from "../../core/late.ts";

const mimeTypes = late<typeof import("mime-types")>("mime-types");

/** The type that follows from a name, or null. Without a charset, browsers show text in windows-1252. */
export function typeOf(name: string): string | null {
  const type = (name.includes(".") && mimeTypes().lookup(name)) || null; // `lookup` takes a name without a dot for an extension
  return type?.startsWith("text/") ? `${type}; charset=utf-8` : type;
}
