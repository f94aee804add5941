/** Where the memory of a writer goes when the writer ends. */
export interface MemoryOwner {
  /** Called once, when the first `length` bytes become read-only. */
  onSeal(length: number): void;
  /** Called instead if nobody will read them. */
  onDiscard(): void;
}

/**
 * The sole right to write into a buffer. Nobody can read the buffer until `seal`, and nobody can write into it
 * afterwards, because there is no way from bytes back to their writer.
 */
export class BufferWriter {
  readonly capacity: number;
  #memory: Buffer | undefined;
  #length = 0;
  readonly #owner: MemoryOwner | undefined;

  /** Only pools call the constructor. Other code calls `allocate` or `BufferPool.take`. */
  constructor(memory: Buffer, owner?: MemoryOwner) {
    this.capacity = memory.length;
    this.#memory = memory;
    this.#owner = owner;
  }

  /** Returns a writer for new memory that belongs to no pool. */
  static allocate(capacity: number): BufferWriter {
    return new BufferWriter(Buffer.allocUnsafeSlow(capacity));
  }

  /**
   * Like `allocate`, for memory that its owner frees by hand. A spare byte makes its bytes a slice even if they fill
   * it. So `inOwnMemory` copies them for whoever keeps them, as the cache does, and `freeAlone` ignores them.
   */
  static allocateSlice(capacity: number): BufferWriter {
    return new BufferWriter(Buffer.allocUnsafeSlow(capacity + 1).subarray(0, capacity));
  }

  get freeBytes(): number {
    return this.capacity - this.#length;
  }

  /** Copies the bytes. Throws if they don't fit. */
  append(bytes: Uint8Array): void {
    const memory = this.#memoryFor(bytes.length);
    // `fill` is twice as fast as `set`, which copies to shared memory word by word.
    if (bytes.length > 0) memory.fill(bytes, this.#length, this.#length + bytes.length);
    this.#length += bytes.length;
  }

  /** Ends the writing. The caller must release the result. */
  seal(): Buffer {
    const memory = this.#memoryFor(0);
    this.#memory = undefined;
    this.#owner?.onSeal(this.#length);
    return memory.subarray(0, this.#length);
  }

  /**
   * Lets a system call append up to `maxBytes`, and then seals the buffer, or discards it if `read` rejects. `read`
   * resolves with the part that it has filled. Meanwhile, `discard` has no effect, so that the memory is not reused
   * while the system writes into it.
   */
  async fillAndSeal(maxBytes: number, read: (into: Buffer) => Promise<Uint8Array>): Promise<Buffer> {
    const memory = this.#memoryFor(maxBytes);
    this.#memory = undefined;
    try {
      const filled = await read(memory.subarray(this.#length, this.#length + maxBytes));
      this.#length += filled.length;
    } catch (error) {
      this.#owner?.onDiscard();
      throw error;
    }
    this.#memory = memory;
    return this.seal();
  }

  /** Gives the memory up. Has no effect after `seal`, so it can stand in a `finally`. */
  discard(): void {
    if (!this.#memory) return;
    this.#memory = undefined;
    this.#owner?.onDiscard();
  }

  #memoryFor(moreBytes: number): Buffer {
    if (!this.#memory) throw new Error("the buffer was sealed or discarded, so it can't be written");
    if (moreBytes > this.freeBytes)
      throw new RangeError(`${moreBytes} bytes don't fit into ${this.freeBytes} free bytes`);
    return this.#memory;
  }
}
