import { formatCount } from "../../../core/format.ts";
import { MISSING_BLOBS_MAX_COUNT } from "../../../core/limits.ts";
import type { Status } from "../status.ts";
import { type Notice, notice } from "./notice.ts";

export function aboutLostObjects({ files_without_bytes: counts }: Status): Notice[] {
  const notices: Notice[] = [];
  if (counts?.lost) {
    const summary = `Lost objects: no node has the bytes of ${formatCount(counts.lost, "object")}.`;
    const remedy = '"cask lost" lists them. ' + 'Restore them with "cask restore", upload them again, or delete them.';
    notices.push(notice("bad", "objects_lost", summary, remedy));
  }
  if (counts?.unavailable) {
    const summary =
      "Unavailable objects: " +
      `only nodes that do not respond may have the bytes of ${formatCount(counts.unavailable, "object")}.`;
    const remedy = 'Start these nodes before you remove any. "cask lost" lists the objects.';
    notices.push(notice("bad", "objects_unavailable", summary, remedy));
  }
  return notices;
}

export function aboutLostBlobs({ blobs_without_bytes: counts }: Status): Notice[] {
  const notices: Notice[] = [];
  if (counts?.lost) {
    const atLeast = counts.lost >= MISSING_BLOBS_MAX_COUNT ? "at least " : "";
    const summary = `Lost blobs: no node has the bytes of ${atLeast}${formatCount(counts.lost, "blob")} stored by hash.`;
    const remedy =
      '"cask lost" lists them. Restore them with "cask restore", upload them again, or delete them with "cask rm".';
    notices.push(notice("bad", "blobs_lost", summary, remedy));
  }
  if (counts?.unavailable) {
    const summary =
      "Unavailable blobs: " +
      `only nodes that do not respond may have the bytes of ${formatCount(counts.unavailable, "blob")} stored by hash.`;
    const remedy = 'Start these nodes before you remove any. "cask lost" lists the blobs.';
    notices.push(notice("bad", "blobs_unavailable", summary, remedy));
  }
  return notices;
}
