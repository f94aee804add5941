import { CaskError } from "../../../core/errors.ts";

/** Bytes of a new volume id. */
export const STORE_BYTES = 16;
const STORE_PATTERN = /^[0-9a-f]{8,64}$/;

/** The part of `cask.json` that all volumes have. */
export interface VolumeRecord {
  readonly format: number;
  /** The volume id. */
  readonly store: string;
}

/** Unlike a damaged file, such a file must never be rewritten. */
export class NewerFormat extends CaskError {}

/** Throws BAD_ROOT if a later version of cask wrote this. `instead`: what else to do than to run it. */
export function assertKnownFormat(format: unknown, newest: number, name: string, instead = ""): void {
  if (!(Number(format) > newest)) return;
  throw new NewerFormat(
    "BAD_ROOT",
    `${name} was written by a newer version of cask (format ${format}, this version supports up to ${newest}): ` +
      `run that version${instead && `, or ${instead}`}`,
  );
}

/** Reads format and volume id of `cask.json`. `elsewhere`: what to set instead, for errors. */
export function parseVolumeRecord(
  text: string,
  {
    name,
    newestFormat,
    elsewhere,
  }: { readonly name: string; readonly newestFormat: number; readonly elsewhere: string },
): VolumeRecord & Readonly<Record<string, unknown>> {
  let value: Readonly<Record<string, unknown>> | null = null;
  let cause: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    cause = error;
  }
  const { format, store, ...more } = value ?? {};
  assertKnownFormat(format, newestFormat, name, `set ${elsewhere}`);
  const isValid = typeof format === "number" && format >= 1 && typeof store === "string" && STORE_PATTERN.test(store);
  if (!isValid) throw damagedRecord(name, cause);
  return { ...more, format, store };
}

export function damagedRecord(name: string, cause?: unknown): CaskError {
  return new CaskError(
    "BAD_ROOT",
    `${name} is damaged: restore it from a backup, or delete it. Without it the blobs are kept, but the node ` +
      "is treated as one with a new disk until it has compared its blobs with the others",
    cause,
  );
}
