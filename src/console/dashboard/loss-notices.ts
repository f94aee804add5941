import { formatCount } from "../../core/format.ts";
import { MISSING_BLOBS_MAX_COUNT } from "../../core/limits.ts";
import type { Notice } from "../../peer/overview-protocol.ts";
import type { Status } from "../../serving/status/status.ts";

export function aboutLostObjects({ files_without_bytes: counts }: Status): Notice[] {
  const notices: Notice[] = [];
  if (counts?.lost) {
    const text =
      `Lost objects: no node has the bytes of ${formatCount(counts.lost, "object")}. "cask lost" lists them. ` +
      'Try "cask verify --recover" first. Restore the rest with "cask restore", upload them again, or delete them.';
    notices.push({ level: "bad", text });
  }
  if (counts?.unavailable) {
    const text =
      "Unavailable objects: " +
      `only nodes that do not respond may have the bytes of ${formatCount(counts.unavailable, "object")}. ` +
      'Start these nodes before you remove any. "cask lost" lists the objects.';
    notices.push({ level: "bad", text });
  }
  return notices;
}

export function aboutLostBlobs({ blobs_without_bytes: counts }: Status): Notice[] {
  const notices: Notice[] = [];
  if (counts?.lost) {
    const atLeast = counts.lost >= MISSING_BLOBS_MAX_COUNT ? "at least " : "";
    const text =
      `Lost blobs: no node has the bytes of ${atLeast}${formatCount(counts.lost, "blob")} stored by hash. ` +
      '"cask lost" lists them. Restore them with "cask restore", upload them again, or delete them with "cask rm".';
    notices.push({ level: "bad", text });
  }
  if (counts?.unavailable) {
    const text =
      "Unavailable blobs: " +
      `only nodes that do not respond may have the bytes of ${formatCount(counts.unavailable, "blob")} stored by hash. ` +
      'Start these nodes before you remove any. "cask lost" lists the blobs.';
    notices.push({ level: "bad", text });
  }
  return notices;
}
