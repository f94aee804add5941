/**
 * Finds cask's own files, whether it runs from `src/` or from `dist/`. Server code must not use `import.meta` for that: in the
 * bundle of `cask server`, all modules have the bundle's URL. This one works there too, because the bundle lies at the same depth.
 */
const ROOT = new URL("../", import.meta.url);
const EXTENSION = import.meta.url.endsWith(".ts") ? ".ts" : ".js";

/** `path` is relative to `src/`. */
export function programFile(path: string): URL {
  return new URL(path, ROOT);
}

/** Like `programFile`, for a module. `path` has no extension. */
export function programModule(path: string): URL {
  return programFile(path + EXTENSION);
}
