import { createRequire } from "node:module";

const requireModule = createRequire(import.meta.url);
const all: Array<() => unknown> = [];

/**
 * Returns a function that loads a package at its first call. Loading takes most of the time of a start,
 * and a single node often needs no more than the S3 API. Call it only at the top of a module.
 * The build passes `requirePackage`, to load the copy in the bundle. For that, `name` must be a string literal.
 */
export function late<Module>(name: string, requirePackage: (name: string) => unknown = requireModule): () => Module {
  let loaded: Module | undefined;
  const load = () => (loaded ??= requirePackage(name) as Module);
  all.push(load);
  return load;
}

/** Afterwards, no request waits for a module. */
export function loadLateModules(): void {
  for (const load of all) load();
}
