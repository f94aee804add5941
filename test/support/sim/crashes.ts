import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import type { Backend, Stat } from "../../../src/dht/storage/backend.ts";
import type { FileSystem } from "../../../src/dht/storage/fs/file-system.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { bytesOf, fetchBlob, listKeys, storeBlob } from "../storage/store-blob.ts";
import { SimDisk } from "./sim-disk.ts";
import type { SimProcess } from "./sim-process.ts";
import { openSimRoot, SIM_LAYOUT } from "./sim-root.ts";

const LIVES_COUNT = 2;
/**
 * A restarted process makes few calls before the power fails, because any later write to the same
 * file also syncs what was left unsynced.
 */
const CALLS_AFTER_RESTART = 60;
const BLOBS_COUNT = 12;
const CALLS_OF_OPENING = 1_100;
const CALLS_OF_REOPENING = 800;
const CALLS_OF_WORK = 250;
/**
 * The number of steps after which a run ends even if its target step was not repeated often enough.
 */
const AIMED_STEPS_MAX_COUNT = 400;

export interface CrashResult {
  readonly faults: string[];
  /** Puts that were acknowledged before a power cut, over all processes. */
  readonly acknowledged: number;
  /** The call in which each process ended. */
  readonly endedIn: string[];
}

export interface Life {
  readonly random: SeededRandom;
  /** Undefined for the check after a power cut, which is never interrupted. */
  readonly process?: SimProcess;
  /** Called before each step that is not a disk call. May kill the process. */
  readonly onStep?: (step: string) => void;
}

/** The storage under test. */
export interface CrashedStorage {
  open(disk: SimDisk, life: Life): Promise<Backend>;
  /** Damages the replica of a key on the disk, and returns whether there was one. */
  spoil(disk: SimDisk, backend: Backend, key: Key): Promise<boolean>;
  /** The background work, called repeatedly. */
  tidy?(backend: Backend): Promise<unknown>;
  /** Stores bytes. Default: in several chunks. */
  store?(backend: Backend, bytes: Buffer): Promise<unknown>;
  /**
   * The share of runs in which a process is killed and restarted before the power fails. Default:
   * 0.
   */
  readonly restartedShare?: number;
  /** Default: up to 9,000 bytes. */
  blobSizes?(random: SeededRandom): readonly number[];
  /** The step at which a process ends, and how many times it occurs before. Default: any step. */
  aim?(random: SeededRandom): { readonly step: string; readonly time: number };
  /** Returns whether a disk call counts as a step. Default: true. */
  isStep?(path: string): boolean;
  /** Returns what was left behind, apart from staged writes. */
  garbage?(): readonly string[];
  /** If true, a replica may still be visible after an interrupted delete, and disappear later. */
  readonly deletesMayBeLate?: boolean;
}

/** Files without segments. `through` adds a defect. */
export function filesOnly(through: (files: FileSystem) => FileSystem = (files) => files): CrashedStorage {
  return {
    // The check after a power cut has no process, and runs without the defect.
    open: (disk, options) => openSimRoot(disk, options.process ? { ...options, through } : options),
    spoil: async (disk, _backend, key) => {
      if (!disk.has(SIM_LAYOUT.blob(key))) return false;
      disk.rot(SIM_LAYOUT.blob(key), (is) => is.subarray(0, -1));
      return true;
    },
  };
}

/**
 * What is known about a blob: it must exist, must not exist, or either, because an operation was
 * interrupted.
 */
type Certainty = "there" | "gone" | "unknown";

/**
 * Runs the production backend several times on one simulated disk, and cuts the power at a random
 * call each time. Blobs are stored, deleted, quarantined and damaged at random, several at a time.
 * After each cut everything that was acknowledged must be true, and no blob may be partial.
 */
export async function crashAtRandomCalls(seed: number, storage: CrashedStorage = filesOnly()): Promise<CrashResult> {
  const random = new SeededRandom(seed);
  const sizes = storage.blobSizes?.(random) ?? smallSizes(random);
  const blobs = sizes.map((size, i) => bytesOf(size, i + 1));
  const certain = new Map<Key, Certainty>(blobs.map((bytes) => [keyOfBytes(bytes), "gone"]));
  /** Blobs whose replica lost its last byte on the disk, until it is replaced or removed. */
  const spoilt = new Set<Key>();
  /** Blobs with a replica in quarantine. */
  const quarantined = new Set<Key>();
  const faults: string[] = [];
  const endedIn: string[] = [];
  let acknowledged = 0;
  let disk = new SimDisk();

  /**
   * Runs one process from its start until it is killed at some step. Everything that it wrote stays
   * visible, synced or not.
   */
  const liveAndDie = async (isRestart: boolean) => {
    const process = disk.start();
    const dead = Promise.withResolvers<void>();
    const isLast = lastStep(storage, random, isRestart);
    const onStep = (step: string) => {
      if (process.isDead || !isLast(step)) return;
      endedIn.push(step);
      process.kill();
      dead.resolve();
    };
    disk.beforeCall = ({ name, path }, by) => {
      if (by === process && (storage.isStep?.(path) ?? true)) onStep(`${name} ${path.split("/").slice(3, 4)}`);
      return undefined;
    };
    const work = (async () => {
      const backend = await storage.open(disk, { random, process, onStep });
      const act = actions({
        storage,
        backend,
        disk,
        blobs,
        certain,
        spoilt,
        quarantined,
        random,
        onAcknowledged: () => acknowledged++,
      });
      // They continue until the process is killed, after which none of their calls completes.
      await Promise.all(
        [0, 1, 2].map(async () => {
          while (!process.isDead) await act();
        }),
      );
    })();
    await Promise.race([work, dead.promise]);
  };

  for (let life = 0; life < LIVES_COUNT; life++) {
    // The next process finds data that was never synced, and must not rely on it.
    const isRestarted = storage.restartedShare !== undefined && random.next() < storage.restartedShare;
    if (isRestarted) await liveAndDie(false);
    await liveAndDie(isRestarted);
    disk = disk.crash(random);
    disk.beforeCall = () => undefined;
    faults.push(
      ...(await look(disk, { storage, blobs, certain, spoilt, quarantined })).map(
        (fault) => `seed ${seed}, life ${life}, ${endedIn.at(-1)}: ${fault}`,
      ),
    );
    if (faults.length > 0) break;
  }
  return { faults, acknowledged, endedIn };
}

interface ActionsOptions {
  readonly storage: CrashedStorage;
  readonly backend: Backend;
  readonly disk: SimDisk;
  readonly blobs: readonly Buffer[];
  readonly certain: Map<Key, Certainty>;
  readonly spoilt: Set<Key>;
  readonly quarantined: Set<Key>;
  readonly random: SeededRandom;
  readonly onAcknowledged: () => void;
}

/** Runs random operations, each on a blob that no other operation uses. */
function actions({
  storage,
  backend,
  disk,
  blobs,
  certain,
  spoilt,
  quarantined,
  random,
  onAcknowledged,
}: ActionsOptions): () => Promise<void> {
  const busy = new Set<Key>();
  let isTidying = false;
  // Clients first repeat the uploads that a killed process did not acknowledge.
  const unanswered = blobs.filter((bytes) => certain.get(keyOfBytes(bytes)) === "unknown");
  return async () => {
    const repeated = unanswered.pop();
    const bytes = repeated ?? (blobs[Math.floor(random.next() * blobs.length)] as Buffer);
    const key = keyOfBytes(bytes);
    if (busy.has(key)) return Promise.resolve();
    busy.add(key);
    const before = certain.get(key);
    const kind = repeated ? 0.5 : random.next();
    certain.set(key, "unknown");
    if (kind < 0.65) {
      if (kind < 0.1 && !spoilt.has(key) && (await storage.spoil(disk, backend, key))) spoilt.add(key);
      await (storage.store?.(backend, bytes) ?? storeInChunks(backend, bytes));
      certain.set(key, "there");
      onAcknowledged();
    } else {
      const generation = (await backend.stat(key))?.generation;
      // The power cut may undo an unfinished deletion by a killed process.
      if (generation === undefined) certain.set(key, before === "gone" ? "gone" : "unknown");
      else {
        const isRemoved = await (kind < 0.9 ? backend.delete(key, generation) : backend.quarantine(key, generation));
        // Not removed, because it was moved since its generation was read.
        certain.set(key, isRemoved ? "gone" : (before as Certainty));
        if (isRemoved && kind >= 0.9) quarantined.add(key);
      }
      if (generation === undefined && before === "there") throw new Error(`${key} is missing`);
    }
    spoilt.delete(key);
    busy.delete(key);
    if (kind > 0.3 || isTidying) return;
    isTidying = true;
    await storage.tidy?.(backend);
    isTidying = false;
  };
}

function storeInChunks(backend: Backend, bytes: Buffer): Promise<unknown> {
  return storeBlob(backend, bytes, { chunkBytes: Math.max(4_000, bytes.length >> 3) });
}

interface LookOptions {
  readonly storage: CrashedStorage;
  readonly blobs: readonly Buffer[];
  readonly certain: Map<Key, Certainty>;
  readonly spoilt: Set<Key>;
  readonly quarantined: ReadonlySet<Key>;
}

/** Also determines the state of uncertain blobs, on which the next process relies. */
async function look(disk: SimDisk, { storage, blobs, certain, spoilt, quarantined }: LookOptions): Promise<string[]> {
  const faults: string[] = [];
  const backend = await storage.open(disk, { random: new SeededRandom(1) }).catch((error: Error) => error);
  if (backend instanceof Error) return [`the data folder does not open: ${backend.message}`];
  const listed = new Set(await listKeys(backend));
  for (const blob of blobs) {
    const key = keyOfBytes(blob);
    const certainty = certain.get(key);
    const found = await fetchBlob(backend, key);
    const isSpoilt = spoilt.delete(key) && found !== null && differsAtTheEnd(found, blob);
    if (found && !found.equals(blob) && !isSpoilt) faults.push(`${key} is partial: ${found.length} bytes`);
    const mayVanish = certainty === "unknown" && storage.deletesMayBeLate;
    const hasVanished = mayVanish && !found && listed.has(key);
    if ((found !== null) !== listed.has(key) && !hasVanished)
      faults.push(`${key} is listed but cannot be read, or the reverse`);
    if (certainty === "there" && !found) faults.push(`${key} was acknowledged and is lost`);
    if (certainty === "gone" && found) faults.push(`${key} was deleted and exists`);
    if (quarantined.has(key) && !(await backend.isQuarantined(key))) faults.push(`${key} is no longer in quarantine`);
    certain.set(key, !found || isSpoilt ? "gone" : mayVanish ? "unknown" : "there");
    if (isSpoilt) await backend.delete(key, ((await backend.stat(key)) as Stat).generation);
  }
  const leftovers = disk.namesIn(SIM_LAYOUT.stage).length;
  if (leftovers > 0) faults.push(`${leftovers} files left in stage/`);
  faults.push(...(storage.garbage?.() ?? []));
  await backend.close();
  return faults;
}

/** Returns whether the process ends at this step. */
function lastStep(storage: CrashedStorage, random: SeededRandom, isRestart: boolean): (step: string) => boolean {
  const aim = storage.aim?.(random);
  if (isRestart) {
    let stepsLeft = Math.floor(random.next() * CALLS_AFTER_RESTART) + CALLS_OF_REOPENING;
    return () => stepsLeft-- <= 0;
  }
  if (!aim) {
    let stepsLeft = Math.floor(random.next() * CALLS_OF_WORK) + (random.next() < 0.8 ? CALLS_OF_OPENING : 0);
    return () => stepsLeft-- <= 0;
  }
  let timesLeft = aim.time;
  let stepsLeft = AIMED_STEPS_MAX_COUNT;
  return (step) => {
    if (step === aim.step) timesLeft--;
    return timesLeft <= 0 || stepsLeft-- <= 0;
  };
}

function smallSizes(random: SeededRandom): number[] {
  return Array.from({ length: BLOBS_COUNT }, () => 1 + Math.floor(random.next() ** 3 * 9_000));
}

/** Returns whether the last byte is missing or different. */
function differsAtTheEnd(found: Buffer, blob: Buffer): boolean {
  const rest = blob.length - 1;
  return found.length <= blob.length && found.subarray(0, rest).equals(blob.subarray(0, rest)) && !found.equals(blob);
}
