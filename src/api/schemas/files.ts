/** Web pages append parameters such as `version` to object URLs, so cask's own parameters avoid those names. */
export const VERSION_ID = "version_id";

export const AS_OF = "as_of";

export interface SharedLink {
  /** The path and query of the URL. Every node accepts it. */
  readonly path: string;
  /** When the URL expires, or null if the object or blob is public. */
  readonly expires: string | null;
}
