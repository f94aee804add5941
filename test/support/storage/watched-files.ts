import type { FileHandle } from "node:fs/promises";
import { type FileSystem, systemFiles } from "../../../src/dht/storage/fs/file-system.ts";

/** A call that reached the operating system: `rename` of a path, `sync` of an open file, … */
export interface Call {
  readonly name: string;
  readonly path: string;
  /** The destination of `rename`. */
  readonly to?: string;
}

/** The operating system's files. Records the calls, and lets a test fail or skip them. */
export class WatchedFiles {
  calls: Call[] = [];
  /** Returns the error with which a call fails. */
  fail: (call: Call) => Error | undefined = () => undefined;
  /** Returns true for a call that succeeds without being executed, which simulates a defect. */
  skip: (call: Call) => boolean = () => false;
  /** Returns how many of the bytes of a `write` are written. */
  shorten: (call: Call, bytes: number) => number = (_, bytes) => bytes;
  readonly files: FileSystem;

  constructor() {
    this.files = new Proxy(systemFiles, {
      get: (target, name: keyof FileSystem) => {
        if (typeof target[name] !== "function") return target[name];
        return name === "open" ? this.open : (...args: unknown[]) => this.call(target, name, String(args[0]), args);
      },
    });
  }

  names(): string[] {
    return this.calls.map((call) => call.name);
  }

  private readonly open = async (...args: Parameters<FileSystem["open"]>): Promise<FileHandle> => {
    const path = String(args[0]);
    const handle = (await this.call(systemFiles, "open", path, args)) as FileHandle;
    return new Proxy(handle, {
      get: (target, name: string) => {
        const value: unknown = Reflect.get(target, name);
        if (typeof value !== "function" || name === "constructor") return value;
        return (...rest: unknown[]) => this.call(target, name, path, rest);
      },
    });
  };

  private async call(target: object, name: string, path: string, args: unknown[]): Promise<unknown> {
    const call = name === "rename" ? { name, path, to: String(args[1]) } : { name, path };
    this.calls.push(call);
    const error = this.fail(call);
    if (error) {
      // a failed close has closed the file
      if (name === "close") await Reflect.apply(Reflect.get(target, name), target, args);
      throw error;
    }
    if (this.skip(call)) return undefined;
    if (name === "write") args = [args[0], args[1], this.shorten(call, Number(args[2])), args[3]];
    return Reflect.apply(Reflect.get(target, name), target, args);
  }
}

/** Returns an error like those of the operating system. */
export function systemError(code: string): Error {
  return Object.assign(new Error(`${code}: injected`), { code });
}
