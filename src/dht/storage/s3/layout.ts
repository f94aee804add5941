import { hexOf, isKey, type Key } from "../../../core/key.ts";
import { keyOfQuarantined } from "../fs/layout.ts";

/** Format version of a prefix. Higher versions are rejected. */
export const S3_FORMAT = 1;

/** The names below a prefix of a bucket. Does no I/O. */
export class S3Layout {
  /** The node's prefix, without slashes at its ends. Empty for the whole bucket. */
  readonly prefix: string;
  readonly all: string;
  readonly owner: string;
  readonly blobs: string;
  readonly quarantine: string;

  constructor(prefix: string) {
    this.prefix = prefix.replace(/^\/+|\/+$/g, "");
    this.all = this.prefix === "" ? "" : `${this.prefix}/`;
    this.owner = `${this.all}cask.json`;
    this.blobs = `${this.all}blobs/sha1/`;
    this.quarantine = `${this.all}quarantine/sha1/`;
  }

  blob(key: Key): string {
    return this.blobs + hexOf(key);
  }

  quarantined(key: Key, suffix: string): string {
    return `${this.quarantine}${hexOf(key)}.${suffix}`;
  }

  /** Returns the key of an object below `blobs`, or null for an unrecognised name. */
  keyOf(name: string): Key | null {
    const key = `sha1:${name.slice(this.blobs.length)}`;
    return name.startsWith(this.blobs) && isKey(key) ? key : null;
  }

  keyOfQuarantined(name: string): Key | null {
    return keyOfQuarantined(name.slice(this.quarantine.length));
  }

  /** S3 lists names strictly after the given one, so this is the name before the key. */
  before(key: Key): string {
    const position = BigInt(`0x${hexOf(key)}`);
    if (position === 0n) return this.blobs;
    return this.blobs + (position - 1n).toString(16).padStart(40, "0");
  }
}
