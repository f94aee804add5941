import { formatBytes, formatNumber, formatSeconds } from "../../../core/format.ts";
import { formatObjects } from "./object-counts.js";
import { SMALL_MAX_BYTES } from "./store-file.js";

/** @import { Transfer } from "./store-file.js" */

/** The throughput is averaged over this period. */
const RECENT_MS = 10_000;

/** Shows how far uploads are, how fast, and what large files are waiting for. */
export class UploadProgress {
  bar = Object.assign(document.createElement("progress"), { ariaLabel: "Upload" });
  text = document.createElement("span");
  details = document.createElement("small");
  /** @type {{ ms: number, bytes: number }[]} */
  samples = [];

  /** @param {{ count: number, bytes: number, endedBytes: number, stored: unknown[], failed: unknown[], running: Set<Transfer> }} uploads */
  show({ count, bytes, endedBytes, stored, failed, running }) {
    const transfers = [...running];
    const sentBytes = transfers.reduce((sum, transfer) => sum + transfer.sentBytes, endedBytes);
    const reason = transfers.find(({ waitingBecause }) => waitingBecause !== "")?.waitingBecause;
    const speed = this.speedAt(sentBytes);
    const isMoving = speed > 0 && sentBytes < bytes && !reason;
    this.bar.value = sentBytes / (bytes || 1);
    const facts = [
      `${formatNumber(stored.length)} of ${formatObjects(count)}`,
      `${formatBytes(sentBytes)} of ${formatBytes(bytes)}`,
      isMoving && `${formatBytes(Math.round(speed))}/s · ${formatSeconds(Math.ceil((bytes - sentBytes) / speed))} left`,
      failed.length > 0 && `${formatNumber(failed.length)} failed`,
    ];
    this.text.textContent = facts.filter(Boolean).join(" · ");
    const large = transfers.filter(({ chosen }) => chosen.file.size > SMALL_MAX_BYTES);
    this.details.textContent = reason ?? large.map(stateOf).join("\n");
    this.details.className = reason ? "warn" : "";
  }

  /** Returns bytes per second. @param {number} bytes */
  speedAt(bytes) {
    const now = { ms: performance.now(), bytes };
    this.samples = [...this.samples.filter(({ ms }) => ms > now.ms - RECENT_MS), now];
    const [first = now] = this.samples;
    return (1_000 * (bytes - first.bytes)) / (now.ms - first.ms || 1);
  }
}

/** @param {Transfer} transfer */
function stateOf({ chosen: { name, file, parts }, sentBytes, storedBytes }) {
  const sent =
    sentBytes < file.size
      ? `${formatBytes(sentBytes)} of ${formatBytes(file.size)} sent`
      : "sent; the nodes are writing it to disk";
  return `${name}: ${sent}${parts ? `, ${formatBytes(storedBytes)} stored with replicas` : ""}`;
}
