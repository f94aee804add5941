/** Pages add parameters such as `version` to addresses of files, so these have other names. */
export const VERSION_ID = "version_id";

export const AS_OF = "as_of";

export interface SharedLink {
  /** With its query. All nodes accept it. */
  readonly path: string;
  /** Null: everybody may read the file, so no link to it can expire. */
  readonly expires: string | null;
}
