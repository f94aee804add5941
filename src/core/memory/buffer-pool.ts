import { types } from "node:util";

declare const WebAssembly: {
  readonly Memory: new (pages: {
    initial: number;
    maximum: number;
    shared: true;
  }) => { readonly buffer: SharedArrayBuffer };
};

const WEB_ASSEMBLY_PAGE_BYTES = 64 * 1024;
const ERASED = 0xdb;

/**
 * Large allocations begin 16 bytes after a page boundary. A read into that address takes twice as long on some
 * AMD processors, so a buffer begins at the next cache line.
 */
const UNUSED_BYTES = 48;

interface Loan {
  readonly pool: BufferPool;
  readonly memory: SharedArrayBuffer;
  users: number;
}

/** Each user has its own object for the same memory, so a second release can't free it. */
const loans = new WeakMap<ArrayBufferLike, Loan>();

/** Ends the use of buffers that were never released, once no view of them is left. */
const lost = new FinalizationRegistry(endUse);

function addUser(loan: Loan): SharedArrayBuffer {
  const own = structuredClone(loan.memory);
  loans.set(own, loan);
  lost.register(own, loan, own);
  loan.users++;
  return own;
}

function endUse(loan: Loan): void {
  if (--loan.users > 0) return;
  if (BufferPool.erasesReleased) new Uint8Array(loan.memory).fill(ERASED);
  loan.pool.free.push(loan.memory);
}

/** Reusable buffers in shared memory, which the garbage collector does not count: so limited. */
export class BufferPool {
  /** Set by tests: code that reads a buffer after its release then gets wrong bytes at once. */
  static erasesReleased = false;
  readonly bufferBytes: number;
  readonly free: SharedArrayBuffer[] = [];
  isAligned: boolean;
  private readonly maxCount: number;
  private madeCount = 0;

  /** `aligned`: buffers start at a page boundary if possible; needs multiples of 64 KiB. */
  constructor(bufferBytes: number, maxCount: number, { aligned = false } = {}) {
    this.bufferBytes = bufferBytes;
    this.maxCount = maxCount;
    this.isAligned = aligned;
  }

  /** Returns a buffer with arbitrary content, or null if all are in use. */
  take(): Buffer | null {
    const memory = this.free.pop() ?? this.make();
    return memory && Buffer.from(addUser({ pool: this, memory, users: 0 }), memory.byteLength - this.bufferBytes);
  }

  private make(): SharedArrayBuffer | null {
    if (this.madeCount >= this.maxCount) return null;
    this.madeCount++;
    return this.pageAligned() ?? new SharedArrayBuffer(UNUSED_BYTES + this.bufferBytes);
  }

  /** Only WebAssembly memory starts at a page boundary. Each reserves 8 GiB of addresses. */
  private pageAligned(): SharedArrayBuffer | null {
    if (!this.isAligned) return null;
    const pages = this.bufferBytes / WEB_ASSEMBLY_PAGE_BYTES;
    try {
      return new WebAssembly.Memory({ initial: pages, maximum: pages, shared: true }).buffer;
    } catch (_noAddresses) {
      this.isAligned = false;
      return null;
    }
  }
}

/** The same bytes for another user, who must release them too. Other memory stays as it is. */
export function retainBuffer<T extends Uint8Array>(bytes: T): T | Buffer {
  const loan = loans.get(bytes.buffer);
  return loan ? Buffer.from(addUser(loan), bytes.byteOffset, bytes.length) : bytes;
}

/** Like `retainBuffer`, with the rest of the pooled memory after the bytes: nobody else may use it. */
export function retainWhole(bytes: Buffer): Buffer {
  const loan = loans.get(bytes.buffer);
  return loan ? Buffer.from(addUser(loan), bytes.byteOffset) : bytes;
}

/** Must be called by each user, with any part of the buffer. Ignores other memory. */
export function releaseBuffer(bytes: Uint8Array): void {
  const loan = loans.get(bytes.buffer);
  if (!loan) return;
  loans.delete(bytes.buffer);
  lost.unregister(bytes.buffer);
  endUse(loan);
}

/** Twice as fast as `into.set(bytes, at)`, which copies to shared memory word by word. */
export function copyInto(into: Buffer, bytes: Uint8Array, at: number): void {
  if (bytes.length > 0) into.fill(bytes, at, at + bytes.length);
}

export function isPooled(bytes: Uint8Array): boolean {
  return loans.has(bytes.buffer);
}

/** Whether the bytes start at a page boundary, as direct disk access requires. */
export function isPageAligned(bytes: Uint8Array): boolean {
  return bytes.byteOffset === 0 && loans.get(bytes.buffer)?.pool.isAligned === true;
}

/** Whether the bytes fill their own memory, which is not pooled. */
export function isAlone(bytes: Uint8Array): boolean {
  return bytes.length === bytes.buffer.byteLength && !types.isSharedArrayBuffer(bytes.buffer);
}

/** For caches: copies a slice, which would keep its whole buffer alive. Node.js allocates small buffers as slices. */
export function inOwnMemory(bytes: Buffer): Buffer {
  if (isAlone(bytes)) return bytes;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}

/** The garbage collector would scan the whole heap for it. Ignores shared buffers. */
export function freeAlone(bytes: Uint8Array): void {
  if (isAlone(bytes)) (bytes.buffer as ArrayBuffer).transfer(0);
}
