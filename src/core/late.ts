import { createRequire } from "node:module";

const requireModule = createRequire(import.meta.url);
const all: Array<() => unknown> = [];

/**
 * Returns a function that loads a package at its first call. Loading takes most of the time of a start,
 * and a single node often needs no more than the S3 API. Call it only at the top of a module.
 */
export function late<Module>(name: string): () => Module {
  let loaded: Module | undefined;
  const load = () => (loaded ??= requireModule(name) as Module);
  all.push(load);
  return load;
}

/** Afterwards, no request waits for a module. */
export function loadLateModules(): void {
  for (const load of all) load();
}
