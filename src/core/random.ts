import { randomBytes, randomUUID } from "node:crypto";

/** Passed in, so that a run can be repeated. Only this file may call Math.random. */
export interface Random {
  /** Returns a number from 0 (inclusive) to 1 (exclusive). */
  next(): number;
  uuid(): string;
  /** Returns `bytes` random bytes in hexadecimal, for nonces and temporary names. */
  hex(bytes: number): string;
}

/**
 * Random bytes are fetched in advance, because asking the system for this many takes no longer than asking for a few.
 */
const STOCK_BYTES = 1_024;

export class SystemRandom implements Random {
  private stock: Buffer = Buffer.alloc(0);

  next(): number {
    return Math.random();
  }

  uuid(): string {
    return randomUUID();
  }

  hex(bytes: number): string {
    if (this.stock.length < bytes) this.stock = randomBytes(Math.max(bytes, STOCK_BYTES));
    const text = this.stock.toString("hex", 0, bytes);
    this.stock = this.stock.subarray(bytes);
    return text;
  }
}
