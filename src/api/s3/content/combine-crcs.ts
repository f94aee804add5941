import { setImmediate as turn } from "node:timers/promises";

/** Yield to the event loop after this many parts. */
const STEP_COUNT = 500;

interface PartCrc {
  readonly bytes: Uint8Array;
  readonly sizeBytes: number;
}

/**
 * Computes the CRC of joined parts from their CRCs, without their content: the CRC of the first is
 * multiplied by x^(8 * length of the second), modulo the polynomial. `polynomial`: in reversed bit
 * order.
 */
export async function combineCrcs(polynomial: bigint, parts: readonly PartCrc[]): Promise<Buffer> {
  const width = 8n * BigInt(parts[0]?.bytes.length ?? 0);
  const powers = new Map<number, bigint>(); // most parts have the same length
  let crc = 0n;
  for (const [i, { bytes, sizeBytes }] of parts.entries()) {
    if (i % STEP_COUNT === STEP_COUNT - 1) await turn();
    const power = powers.get(sizeBytes) ?? powerOfX(8n * BigInt(sizeBytes), polynomial, width);
    powers.set(sizeBytes, power);
    crc = multiply(power, crc, polynomial, width) ^ BigInt(`0x${Buffer.from(bytes).toString("hex")}`);
  }
  return Buffer.from(crc.toString(16).padStart(Number(width / 4n), "0"), "hex");
}

function powerOfX(exponent: bigint, polynomial: bigint, width: bigint): bigint {
  let result = 1n << (width - 1n); // x^0
  let square = 1n << (width - 2n); // x^1
  for (let left = exponent; left > 0n; left >>= 1n) {
    if (left & 1n) result = multiply(result, square, polynomial, width);
    square = multiply(square, square, polynomial, width);
  }
  return result;
}

function multiply(a: bigint, b: bigint, polynomial: bigint, width: bigint): bigint {
  let product = 0n;
  let shifted = b;
  for (let bit = 1n << (width - 1n); bit > 0n; bit >>= 1n) {
    if (a & bit) product ^= shifted;
    shifted = shifted & 1n ? (shifted >> 1n) ^ polynomial : shifted >> 1n;
  }
  return product;
}
