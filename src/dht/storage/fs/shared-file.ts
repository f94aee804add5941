import type { FileHandle } from "node:fs/promises";
import { CaskError } from "../../../core/errors.ts";

/** It is made once, because an error for each download would cost a stack trace. */
const CLOSED = new CaskError("STORAGE_FAILED", "the file was closed before it could be read");

/**
 * An open file whose descriptor can be borrowed. Node.js delays the closing of a handle for its own reads, but does not
 * know of those that another thread makes with the bare number. By then, that number could name another file.
 */
export class SharedFile {
  private readonly handle: FileHandle;
  private readonly uses = new Set<Promise<unknown>>();
  private readonly closing = new AbortController();

  constructor(handle: FileHandle) {
    this.handle = handle;
  }

  /** Aborts when the file is closed, which ends the reads that still wait for their turn. */
  get closed(): AbortSignal {
    return this.closing.signal;
  }

  /** The file stays open until `use` has ended, even if `close` is called meanwhile. */
  async borrow<T>(use: (fd: number) => Promise<T>): Promise<T> {
    if (this.closed.aborted) throw new CaskError("INTERNAL", "a file was borrowed after it was closed");
    const returned = Promise.withResolvers<void>();
    this.uses.add(returned.promise);
    try {
      return await use(this.handle.fd);
    } finally {
      this.uses.delete(returned.promise);
      returned.resolve();
    }
  }

  async close(): Promise<void> {
    while (this.uses.size > 0) await Promise.all(this.uses);
    this.closing.abort(CLOSED);
    await this.handle.close();
  }
}
