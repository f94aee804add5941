/**
 * Finds cask's own files, whether it runs from `src/` or from `dist/`. Other code must not use `import.meta` for that:
 * in a bundle, all modules have the URL of this one.
 */
const ROOT = new URL("../../", import.meta.url);

export const RUNS_FROM_SOURCE = import.meta.url.endsWith(".ts");

/**
 * What `main.ts` and the CLI load. The build makes a bundle of each and loads it once, so loading must start nothing.
 */
export const MAIN_PROGRAMS = [
  "server/node/plain-node",
  "cli/commands/server",
  "cli/commands/run",
  "cli/commands/mc/main",
] as const;

/** What threads and child processes run. The build makes a bundle of each. */
export const BACKGROUND_PROGRAMS = [
  "cli/backup/continuous/main",
  "core/hashing/thread-entry",
  "core/threads/read-thread-entry",
  "api/http/transfer/send-thread-entry",
  "model/metadata/store/writer/thread-entry",
  "dht/placement/table-thread-entry",
  "model/sql-index/thread-entry",
] as const;

export type MainProgram = (typeof MAIN_PROGRAMS)[number];
type Program = MainProgram | (typeof BACKGROUND_PROGRAMS)[number];

/** `path` is relative to `src/`. */
export function programFile(path: string): URL {
  return new URL(path, ROOT);
}

/** Returns the bundle of a program, or its first module if cask runs from its source. */
export function programModule(program: Program): URL {
  return programFile(RUNS_FROM_SOURCE ? `${program}.ts` : `bundles/${bundleName(program)}.cjs`);
}

export function bundleName(program: Program): string {
  return program.replaceAll("/", "-");
}
