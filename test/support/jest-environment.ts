import crypto from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import os from "node:os";
import { join, resolve } from "node:path";
import vm from "node:vm";
import { TestEnvironment } from "jest-environment-node";

/** A global of jest's sandbox is read through a proxy, a constant directly. Tests can't replace these. */
const CONSTANTS = [
  ...["Array", "ArrayBuffer", "BigInt", "Boolean", "Buffer", "DataView", "Error", "JSON", "Map", "Math", "Number"],
  ...["Object", "Promise", "Reflect", "RegExp", "Set", "String", "Symbol", "Uint8Array", "Uint32Array", "WeakMap"],
  ...["AbortController", "AbortSignal", "URL"],
];

// Threads and processes that tests start share their compiled code.
process.env["NODE_COMPILE_CACHE"] ??= resolve("node_modules/.cache/node");

// jest would compile each module again for each test file. With this cache, a worker compiles it once.
// Each test file still gets its own instance of the module.
const scripts = new Map<string, { readonly source: string; readonly script: vm.Script }>();
const { compileFunction } = vm;
vm.compileFunction = (source, parameters = [], options = {}) => {
  const { filename, parsingContext } = options;
  if (!filename || !parsingContext || source.startsWith("#!")) return compileFunction(source, parameters, options);
  if (scripts.get(filename)?.source !== source) {
    const script = new vm.Script(`(function (${parameters.join()}) {\n${source}\n})`, { filename, lineOffset: -1 });
    scripts.set(filename, { source, script });
  }
  return scripts.get(filename)?.script.runInContext(parsingContext);
};

// scrypt is slow on purpose, and most nodes in tests derive their keys from the same few secrets.
const derivedKeys = new Map<string, Buffer>();
const { scryptSync } = crypto;
crypto.scryptSync = (...args) =>
  Buffer.from(derivedKeys.getOrInsertComputed(JSON.stringify(args), () => scryptSync(...args)));

/** Covers a process that is frozen for two seconds on a busy machine. */
const GRACE_MS = 3_000;

/** jest's environment for Node.js, with less work for the processor, and the grace of `processes/grace.ts`. */
class Environment extends TestEnvironment {
  /** A node records its mount points in the home folder, so each test file gets its own. */
  private readonly home = mkdtempSync(join(os.tmpdir(), "cask-home-"));

  constructor(...[config, context]: ConstructorParameters<typeof TestEnvironment>) {
    super(config, context);
    const hasRealTimeouts = "real-timeouts" in context.docblockPragmas;
    if (!hasRealTimeouts) Reflect.set(this.global, Symbol.for("cask.graceMs"), GRACE_MS);
  }

  override async setup(): Promise<void> {
    await super.setup();
    vm.runInContext(`const { ${CONSTANTS.join()} } = globalThis;`, this.context as vm.Context);
    // HOME stays as it is, because tools such as Go and npm have their caches and settings there.
    os.homedir = () => this.home;
  }

  override async teardown(): Promise<void> {
    await super.teardown();
    rmSync(this.home, { recursive: true, force: true });
  }
}

// biome-ignore lint/style/noDefaultExport: jest requires it
export default Environment;
