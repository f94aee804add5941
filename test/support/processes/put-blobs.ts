import { writeSync } from "node:fs";
import { mkdir, open, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CaskError } from "../../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { openTiers, type Tiers } from "../storage/real-tiers.ts";
import { recordAt } from "../storage/segment-records.ts";
import { bytesOf, storeBlob } from "../storage/store-blob.ts";
import { WatchedFiles } from "../storage/watched-files.ts";

const PAUSE_MS = 50;

/**
 * A process that stores blobs until it is killed: `node put-blobs.ts <root> <once|endless>
 * <files|segments> [without-fsync| without-file-fsync|without-folder-fsync]`. It prints `ready`,
 * waits for a line, and then prints one JSON line before and after each operation.
 */
type Arguments = [root: string, mode: "once" | "endless", tiers: Tiers, defect: string | undefined];
const [root, mode, tiers, defect] = process.argv.slice(2) as Arguments;
const watched = new WatchedFiles();
if (defect !== undefined) watched.skip = isLeftOut;
const layout = new Layout(root);

await stat("/"); // starts the thread that accesses files
say({ ready: true });
await new Promise((resolve) => process.stdin.once("data", resolve));
process.stdin.once("end", () => process.exit(1)); // the parent process has exited
const backend = await openOrEnd();
try {
  await (mode === "once" ? everyPath() : putForEver());
} finally {
  await backend.close();
}
say({ finished: true });
process.exit(0);

/** A data folder may be rejected if the reason is stated. */
async function openOrEnd(): Promise<DiskBackend> {
  const onNotice = (message: string) => say({ notice: message });
  try {
    return await openTiers(root, tiers, { random: new SystemRandom(), onNotice, files: watched.files });
  } catch (error) {
    say({ refused: error instanceof CaskError ? error.code : "unexplained", error: String(error) });
    process.exit(1);
  }
}

/** Covers small and large blobs, known and damaged ones, both layouts, delete and quarantine. */
async function everyPath(): Promise<void> {
  const small = await put(3000, 1);
  const large = await put(2_500_000, 2);
  await put(0, 3);
  await put(400_001, 8);
  await put(400_001, 8); // known
  await Promise.all([put(100_000, 4), put(1_100_000, 5), put(100_000, 4)]);
  await put(3000, 1); // known
  await damageCopy(small);
  await put(3000, 1); // replaced
  const old = keyOfBytes(bytesOf(500, 6));
  await damage(layout.legacyBlob(old), old);
  await put(500, 6); // replaces a damaged replica of the old layout
  await remove("delete", large);
  await remove("quarantine", small);
  await put(2_500_000, 2);
  const other = keyOfBytes(bytesOf(700, 7));
  await damage(layout.legacyBlob(other), other);
  await remove("delete", other);
  if (tiers === "segments") await fillSegments();
}

/** Stores enough blobs to close segments, empty most of them, and compact them. */
async function fillSegments(): Promise<void> {
  const seeds = Array.from({ length: 16 }, (_, i) => 100 + i);
  const keys = await Promise.all(seeds.map((seed) => put(30_000, seed)));
  for (const [i, key] of keys.entries()) if (i % 4 !== 0) await remove(i % 3 === 0 ? "quarantine" : "delete", key);
  await backend.compact(new AbortController().signal);
  await Promise.all(seeds.map((seed) => put(30_000, seed)));
}

/**
 * With ext4, any later sync also commits earlier renames, so a lost rename is visible only after a
 * pause.
 */
async function putForEver(): Promise<void> {
  for (let seed = 1; ; seed += 4) {
    if (seed % 3 === 0) await sleep(PAUSE_MS);
    const keys = await Promise.all(
      [0, 1, 2, 3].map((i) =>
        put([seed % 40_000, 200 + ((seed * 977) % 40_000), 300_000 + seed, 1_200_000][i] as number, seed + i),
      ),
    );
    if (seed % 5 === 0) await remove("delete", keys[seed % 4] as Key);
    if (seed % 7 === 0) await backend.compact(new AbortController().signal);
  }
}

async function put(sizeBytes: number, seed: number): Promise<Key> {
  const bytes = bytesOf(sizeBytes, seed);
  const key = keyOfBytes(bytes);
  await step("put", key, async () => {
    await storeBlob(backend, bytes, { chunkBytes: 600_000 });
  });
  return key;
}

async function remove(how: "delete" | "quarantine", key: Key): Promise<void> {
  await step(how, key, async () => {
    const copy = await backend.stat(key);
    if (copy) await backend[how](key, copy.generation);
  });
}

/** Replaces the bytes of a replica. */
async function damageCopy(key: Key): Promise<void> {
  const copy = await backend.stat(key);
  const at = copy && recordAt(copy);
  if (!at) return damage(layout.blob(key), key);
  await step("damage", key, async () => {
    const segment = await open(join(root, at.file), "r+");
    await segment.write(Buffer.from("not these bytes"), 0, undefined, at.bytesOffset);
    await segment.close();
  });
}

async function damage(path: string, key: Key): Promise<void> {
  await step("damage", key, async () => {
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, "not these bytes");
  });
}

async function step(what: string, key: Key, work: () => Promise<void>): Promise<void> {
  say({ doing: what, key });
  try {
    await work();
    say({ done: what, key });
  } catch (error) {
    say({ failed: what, key, error: String(error) });
  }
}

function isLeftOut(call: { name: string; path: string }): boolean {
  if (call.name !== "sync" && call.name !== "datasync") return false;
  if (defect === "without-fsync") return true;
  const segments = join(layout.root, "segments");
  const isFile = [layout.stage, segments].includes(dirname(call.path));
  return defect === "without-file-fsync" ? isFile : dirname(call.path) === layout.blobs || call.path === segments;
}

function say(line: object): void {
  writeSync(1, `${JSON.stringify(line)}\n`);
}
