import { createHash } from "node:crypto";
import { hasCustomerKey } from "../../encryption/hashes.ts";
import type { ObjectVersion } from "../../metadata/object-version.ts";
import { timeOfId } from "../../metadata/store/order.ts";
import { type StrayFooter, StrayFooterSearch } from "./stray-footer.ts";

/** `unknown`: the version could not be read, or its content can be proven neither right nor wrong. */
export type Verdict = { readonly state: "good" } | { readonly state: "damaged" | "unknown"; readonly reason: string };

/** Requests that shared one read of their source began within this time of each other. */
const CONCURRENT_MS = 60_000;

/** Judges content that matches its blob hash, but may have been wrong before that hash was computed. */
export class ContentCheck {
  private readonly version: ObjectVersion;
  private readonly sha1 = createHash("sha1");
  private readonly md5 = createHash("md5");
  private readonly footers = new StrayFooterSearch();

  /** `version` has the hashes of what `update` gets: the ciphertext with SSE-C, otherwise the plaintext. */
  constructor(version: ObjectVersion) {
    this.version = version;
  }

  update(chunk: Uint8Array): void {
    if (!isMultipart(this.version)) this.sha1.update(chunk);
    if (hasMd5LikeEtag(this.version)) this.md5.update(chunk);
    this.footers.update(chunk);
  }

  /** Call it once, after the last chunk. */
  verdict(): Verdict {
    const { version } = this;
    if (!isMultipart(version) && this.sha1.digest("hex") !== version.details.sha1) {
      return { state: "damaged", reason: "the content does not match its SHA-1" };
    }

    // Neither sign is proof by itself. An ETag from MinIO may only look like an MD5, and an archive of a data folder
    // contains footers.
    const contradictsEtag = hasMd5LikeEtag(version) && this.md5.digest("hex") !== version.details.etag;
    const footer = this.footers.found;
    if (footer && (contradictsEtag || wasCopiedBeside(version, footer))) {
      return { state: "damaged", reason: `another upload overwrote the content near byte ${footer.offset}` };
    }
    if (footer) return unproven(`it contains the footer of another upload near byte ${footer.offset}`);
    if (contradictsEtag && isCopy(version)) return unproven("it is a copy whose ETag is not its MD5");
    if (hasCustomerKey(version) && mayBeCopy(version)) {
      return unproven("it may be a copy, and has a customer-provided key (SSE-C)");
    }
    return { state: "good" };
  }
}

function unproven(doubt: string): Verdict {
  return { state: "unknown", reason: `${doubt}: compare it with the original` };
}

export function isMultipart({ details }: ObjectVersion): boolean {
  return details.sha1 === "";
}

function hasMd5LikeEtag(version: ObjectVersion): boolean {
  return !isMultipart(version) && /^[0-9a-f]{32}$/.test(version.details.etag ?? "");
}

function isCopy({ details }: ObjectVersion): boolean {
  return details.via === "Copy" || details.copyOf !== undefined;
}

/** The metadata of a multipart object does not say whether its parts were uploaded or copied. */
function mayBeCopy(version: ObjectVersion): boolean {
  return isCopy(version) || isMultipart(version);
}

function wasCopiedBeside(version: ObjectVersion, footer: StrayFooter): boolean {
  const earliestMs = timeOfId(version.id) - CONCURRENT_MS;
  const latestMs = version.details.modifiedMs + CONCURRENT_MS;
  return mayBeCopy(version) && footer.begunMs >= earliestMs && footer.begunMs <= latestMs;
}
