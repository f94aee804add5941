import { resolve } from "node:path";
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

/** jest's environment for Node.js, with less work for the processor. */
class Environment extends TestEnvironment {
  override async setup(): Promise<void> {
    await super.setup();
    vm.runInContext(`const { ${CONSTANTS.join()} } = globalThis;`, this.context as vm.Context);
  }
}

// biome-ignore lint/style/noDefaultExport: jest requires it
export default Environment;
