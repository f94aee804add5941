/** Web pages append parameters such as `version` to object URLs, so cask's own parameters avoid those names. */
export const VERSION_ID = "version_id";

export const AS_OF = "as_of";

export interface SharedLink {
  /** The path and query of the URL. Every node accepts it. */
  readonly path: string;
  /** When the URL expires, or null if the object or blob is public. */
  readonly expires: string | null;
}

/** Returns a blob's URL path. The blob gets its content type from `name`, such as `photo.png`. */
export function pathOfBlob(key: string, name = ""): string {
  // A URL would lose the hash to `..`, and `copies` is a route. Neither name has a type.
  const isUsable = !["..", "copies"].includes(name);
  return `/file/${key}/${isUsable ? encodeURIComponent(name) : ""}`;
}
