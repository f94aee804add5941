import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

const requireModule = createRequire(import.meta.url);
const all: Array<() => unknown> = [];

/**
 * Returns a function that loads a package or a file at its first call. Loading takes most of the time of a start,
 * and a single node often needs no more than the S3 API. Call it only at the top of a module.
 * deploy/join-server.mjs replaces the URL of a file by a function.
 */
export function late<Module>(name: string | URL | (() => Module)): () => Module {
  let loaded: Module | undefined;
  const read =
    typeof name === "function" ? name : () => requireModule(typeof name === "string" ? name : fileURLToPath(name.href));
  const load = () => (loaded ??= read() as Module);
  all.push(load);
  return load;
}

/** Afterwards, no request waits for a module. */
export function loadLateModules(): void {
  for (const load of all) load();
}
