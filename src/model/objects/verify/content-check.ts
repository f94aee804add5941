import { createHash } from "node:crypto";
import type { ObjectVersion } from "../../metadata/object-version.ts";

/** `unknown`: the version could not be read. */
export type Verdict = { readonly state: "good" } | { readonly state: "damaged" | "unknown"; readonly reason: string };

/** Judges content that matches its blob hash, but may have been wrong before that hash was computed. */
export class ContentCheck {
  private readonly expectedSha1: string;
  private readonly sha1 = createHash("sha1");

  /** `version` has the hash of what `update` gets: the ciphertext with SSE-C, otherwise the plaintext. */
  constructor(version: ObjectVersion) {
    this.expectedSha1 = version.details.sha1;
  }

  /** A multipart object has no hash of its whole content. */
  private get isMultipart(): boolean {
    return this.expectedSha1 === "";
  }

  update(chunk: Uint8Array): void {
    if (!this.isMultipart) this.sha1.update(chunk);
  }

  /** Call it once, after the last chunk. */
  verdict(): Verdict {
    if (this.isMultipart || this.sha1.digest("hex") === this.expectedSha1) return { state: "good" };
    return { state: "damaged", reason: "the content does not match its SHA-1" };
  }
}
