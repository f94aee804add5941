/**
 * `npm run campaign bench-scrub [-- COUNT]`: measures how fast the scrub reads and hashes blobs of 1 MiB
 * without a rate limit, in turns with `cat` and SHA-1 of the same files. Also checks that it
 * continues after a restart.
 */
import { spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { SystemClock } from "../../src/core/async/clock.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { Scrub, type ScrubCheckpoint } from "../../src/dht/repair/scrub.ts";
import { DISK_SCHEDULE } from "../../src/dht/repair/scrub-schedule.ts";
import type { LocalPeer } from "../../src/dht/replica/local-peer.ts";
import { NO_REPLICAS } from "../../src/dht/storage/inventory.ts";
import { openTiers } from "../support/storage/real-tiers.ts";

const COUNT = Number(process.argv[2] ?? 300);
const MIB = 1_048_576;
const ROUNDS = 5;
const folder = await mkdtemp(path.join(tmpdir(), "cask-scrub-"));
const clock = new SystemClock();
const backend = await openTiers(folder, "files", { random: new SystemRandom(), onNotice: () => undefined });
try {
  for (let i = 0; i < COUNT; i++) {
    const bytes = randomBytes(MIB);
    const stage = await backend.stage(MIB);
    await stage.write(bytes);
    await stage.commit(keyOfBytes(bytes));
    await stage.abort();
  }
  const ratios: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const ours = await scrubSeconds();
    const theirs = catSeconds();
    ratios.push(theirs / ours);
    console.log(
      `scrub ${(COUNT / ours).toFixed(0)} MiB/s, cat | sha1sum ${(COUNT / theirs).toFixed(0)} MiB/s, ratio ${(theirs / ours).toFixed(2)}`,
    );
  }
  console.log(`median ratio ${ratios.sort((a, b) => a - b)[ROUNDS >> 1]?.toFixed(2)}`);
  await restart();
} finally {
  await backend.close();
  await rm(folder, { recursive: true });
}

function scrubOf(place: { kept: ScrubCheckpoint | null }): Scrub {
  // Reads without timeouts, otherwise like the local peer.
  const own: Pick<LocalPeer, "getForScrub" | "has"> = {
    // Only a rest needs this.
    has: async () => [],
    async getForScrub(key) {
      const blob = await backend.get(key);
      if (!blob) return null;
      const { sizeBytes } = blob;
      const close = () => void blob.close();
      return { sizeBytes, chunks: blob.chunks(), close, hashed: async () => undefined };
    },
  };
  return new Scrub({
    backend: { keys: (from) => backend.keys(from), ready: false, keysIn: () => [], added: NO_REPLICAS },
    own,
    schedule: DISK_SCHEDULE,
    random: new SystemRandom(),
    count: () => COUNT,
    rate: { take: async () => undefined },
    foreground: { yieldToAll: async () => undefined },
    mayRest: () => false,
    intervalMs: 0,
    bytesPerSecond: () => Number.POSITIVE_INFINITY,
    load: async () => place.kept,
    save: async (kept) => {
      place.kept = kept;
    },
    audit: async () => undefined,
    onVerified: () => undefined,
    clock,
    log: silentLogger(),
  });
}

async function scrubSeconds(): Promise<number> {
  const scrub = scrubOf({ kept: null });
  const signal = new AbortController().signal;
  const begun = performance.now();
  while ((await scrub.step(signal)) === "busy");
  return (performance.now() - begun) / 1_000;
}

function catSeconds(): number {
  const begun = performance.now();
  const { status } = spawnSync("sh", ["-c", "find sha1 -type f -exec cat {} + | sha1sum"], { cwd: folder });
  if (status !== 0) throw new Error("cat failed");
  return (performance.now() - begun) / 1_000;
}

async function restart(): Promise<void> {
  const place = { kept: null };
  const signal = new AbortController().signal;
  const scrub = scrubOf(place);
  for (let i = 0; i < COUNT / 4; i++) await scrub.step(signal);
  const before = scrub.status().visited;
  await scrub.save();
  const again = scrubOf(place);
  await again.step(signal);
  console.log(`stopped after ${before} of ${COUNT}, continued at ${again.status().visited}`);
}
