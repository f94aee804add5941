import { hexOf, type Key, keyOfHex } from "./key.ts";

/** `to` is exclusive; undefined for no limit. Never wraps around the ring. */
export interface KeyRange {
  readonly from: Key;
  readonly to: Key | undefined;
}

/** `sum`: the hashed keys added up (storage/key-table.ts), so that keys can be subtracted. */
export interface KeyDigest {
  readonly count: number;
  readonly sum: string;
}

const KEY_DIGITS = 40;
const KEY_SPACE = 1n << 160n;

export const FIRST_KEY: Key = keyOfHex("0".repeat(KEY_DIGITS));
export const WHOLE_RANGE: KeyRange = { from: FIRST_KEY, to: undefined };

/** True if both sides hold the same keys, with an error probability of 2^-128. */
export function sameDigest(a: KeyDigest, b: KeyDigest): boolean {
  return a.count === b.count && a.sum === b.sum;
}

export function isInRange(key: Key, { from, to }: KeyRange): boolean {
  return key >= from && (to === undefined || key < to);
}

/** Returns the next possible key, or undefined after the last one. */
export function keyAfter(key: Key): Key | undefined {
  return keyAt(positionOf(key) + 1n);
}

/** Splits a range into `parts` of equal width, or fewer if it has fewer keys. */
export function splitRange({ from, to }: KeyRange, parts: number): KeyRange[] {
  const start = positionOf(from);
  const end = to === undefined ? KEY_SPACE : positionOf(to);
  const width = end - start;
  if (width <= 0n) return [];
  const count = BigInt(Math.max(1, Math.floor(parts)));
  const ranges = count < width ? count : width;
  const cutAt = (i: bigint) => keyAt(start + (width * i) / ranges);
  return Array.from({ length: Number(ranges) }, (_, i) => ({
    from: cutAt(BigInt(i)) as Key,
    to: cutAt(BigInt(i + 1)),
  }));
}

/** Converts a token range to one or two that do not wrap. Equal ends mean the whole ring. */
export function rangesOf(fromHex: string, toHex: string): KeyRange[] {
  const from = `sha1:${fromHex}` as Key;
  const to = `sha1:${toHex}` as Key;
  if (fromHex === toHex) return [WHOLE_RANGE];
  if (fromHex < toHex) return [{ from, to }];
  const upper = { from, to: undefined };
  return to === FIRST_KEY ? [upper] : [{ from: FIRST_KEY, to }, upper];
}

function positionOf(key: Key): bigint {
  return BigInt(`0x${hexOf(key)}`);
}

function keyAt(position: bigint): Key | undefined {
  return position >= KEY_SPACE ? undefined : keyOfHex(position.toString(16).padStart(KEY_DIGITS, "0"));
}
