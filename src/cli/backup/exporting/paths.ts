import { hash } from "node:crypto";

const NAME_MAX_BYTES = 255;
const MARK = /~cask-[0-9a-f]{32}/;
const UNFIT = /^\.{0,2}$|[\0/\p{Surrogate}]/u;
const UNFIT_ON_WINDOWS = /[<>:"\\|?*\p{Cc}]|[. ]$|~\d|^(con|prn|aux|nul|com\d|lpt\d) *(\.|$)/iu;

export interface FileSystemLimits {
  /** The maximum length of a path, relative to the output folder. */
  readonly pathMaxBytes: number;
  readonly hasWindowsNames: boolean;
}

/** Reserves a path for the first owner that asks for it, and returns whether that is `owner`. */
export type ClaimPath = (path: string, owner: string) => boolean;

/**
 * Gives each object key its own path. A name that doesn't fit gets a mark with its hash. So does a name that
 * has such a mark already, which is why no key can take the path of another.
 */
export class ExportPaths {
  private readonly claim: ClaimPath;
  private readonly limits: FileSystemLimits;

  constructor(claim: ClaimPath, limits: FileSystemLimits) {
    this.claim = claim;
    this.limits = limits;
  }

  /** The folders that a key is in. Ask for those of all keys first, so that `a/b` keeps its path beside `a`. */
  foldersOf(bucket: string, key: string): string[] {
    const path: string[] = [];
    for (const name of [bucket, ...key.split("/").slice(0, -1)]) path.push(this.nameIn(path, name, "folder"));
    return path;
  }

  /** Returns the path segments for an object. With `isFolder`, the key ends with a slash and needs no file. */
  of(bucket: string, key: string, isFolder = false): string[] {
    const path = this.foldersOf(bucket, key);
    const name = key.slice(key.lastIndexOf("/") + 1);
    if (!isFolder) path.push(this.nameIn(path, name, "file"));
    if (Buffer.byteLength(path.join("/")) <= this.limits.pathMaxBytes) return path;
    return [path[0] as string, escaped(name, `key ${key}`)];
  }

  private nameIn(parents: readonly string[], name: string, kind: "file" | "folder"): string {
    // Fold case and Unicode forms as macOS and Windows do. This applies everywhere, so that an export can be copied
    // there.
    const folded = name.normalize("NFD").toLowerCase().toUpperCase().toLowerCase().normalize("NFD");
    const isUnfit =
      UNFIT.test(name) ||
      MARK.test(folded) ||
      Buffer.byteLength(name) > NAME_MAX_BYTES ||
      (this.limits.hasWindowsNames && UNFIT_ON_WINDOWS.test(name)) ||
      (parents.length === 0 && /^[._]/.test(name)); // the export's own folders; no valid bucket begins so
    const owner = `${kind} ${name}`;
    return !isUnfit && this.claim([...parents, folded].join("/"), owner) ? name : escaped(name, owner);
  }
}

/** Returns a safe, unique file name. It keeps the beginning and the extension, so that people recognize it. */
function escaped(name: string, identity: string): string {
  const [extension = ""] = /\.\w{1,10}$/.exec(name) ?? [];
  const stem = [...name.slice(0, name.length - extension.length)].slice(0, 40).join("");
  const digest = hash("sha256", JSON.stringify(identity)).slice(0, 32);
  return `${stem.replaceAll(/[^\p{L}\p{M}\p{N} -]/gu, "_")}~cask-${digest}${extension}`;
}
