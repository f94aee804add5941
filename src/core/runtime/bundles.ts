/**
 * Loads a bundle with its compile cache, which holds V8's bytecode. Only the build writes that file, and it lies beside
 * the bundle. So a process needs no writable folder, and whoever could plant a cache could also change the code.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { Script } from "node:vm";
import { type MainProgram, programModule, RUNS_FROM_SOURCE } from "./program-files.ts";

// On an old Node.js, an import of this name would fail before the version check.
const { crc32 } = process.getBuiltinModule("node:zlib");

/** A cache file is this checksum, followed by the bytecode. */
const CHECKSUM_BYTES = 4;

/** Resolves with the exports of the program. */
export async function loadProgram<Exports>(program: MainProgram): Promise<Exports> {
  const url = programModule(program);
  if (RUNS_FROM_SOURCE) return import(url.href);
  const path = fileURLToPath(url.href);
  const source = readSource(path);
  return evaluate(path, compile(path, source, readBytecode(path, source)));
}

/**
 * V8 compiles a function at its first call, so this loads the program before it saves the bytecode. A program may
 * export `preload` to add modules that it imports later in most starts.
 */
export async function writeCompileCache(program: MainProgram): Promise<void> {
  const path = fileURLToPath(programModule(program).href);
  const source = readSource(path);
  const script = compile(path, source);
  await evaluate<{ preload?: () => Promise<void> }>(path, script).preload?.();
  const bytecode = script.createCachedData();
  const checksum = Buffer.alloc(CHECKSUM_BYTES);
  checksum.writeUInt32BE(checksumOf(source, bytecode));
  writeFileSync(`${path}.cache`, Buffer.concat([checksum, bytecode]));
}

/** Returns the bundle as a function, as Node.js makes one of a CommonJS module. */
function readSource(path: string): Buffer {
  const head = Buffer.from("(function (module, exports, require, __filename, __dirname) {");
  return Buffer.concat([head, readFileSync(path), Buffer.from("\n})")]);
}

function readBytecode(path: string, source: Buffer): Buffer | undefined {
  try {
    const cache = readFileSync(`${path}.cache`);
    const bytecode = cache.subarray(CHECKSUM_BYTES);
    return cache.readUInt32BE() === checksumOf(source, bytecode) ? bytecode : undefined;
  } catch (_unreadable) {
    return undefined;
  }
}

/** V8 would run bytecode that is damaged, or belongs to another platform or to other source of the same length. */
function checksumOf(source: Buffer, bytecode: Buffer): number {
  const runtime = `${process.version} ${process.platform} ${process.arch}`;
  return crc32(bytecode, crc32(source, crc32(runtime)));
}

/** V8 ignores the bytecode if its flags differ from those of the build. */
function compile(path: string, source: Buffer, bytecode?: Buffer): Script {
  return new Script(source.toString(), { filename: path, ...(bytecode && { cachedData: bytecode }) });
}

function evaluate<Exports>(path: string, script: Script): Exports {
  const bundle = { exports: {} };
  script.runInThisContext()(bundle, bundle.exports, createRequire(path), path, dirname(path));
  return bundle.exports as Exports;
}
