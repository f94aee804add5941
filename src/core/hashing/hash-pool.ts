import { MIB } from "../limits.ts";
import { isPooled, releaseBuffer, retainBuffer } from "../memory/buffer-pool.ts";
import { programModule } from "../runtime/program-files.ts";
import { Thread } from "../threads/thread.ts";
import { LocalHash, type RunningHash } from "./running-hash.ts";

/** Smaller streams are hashed in less time than their messages would take. */
export const IN_THREAD_MIN_BYTES = MIB;

/** MD5 takes about three times as long as the other algorithms. */
const MD5_LOAD = 3;

export interface HashQuestion {
  readonly id: number;
  readonly algorithm: string;
  readonly call: "digest" | "digestSoFar" | Parameters<RunningHash["update"]>;
}

type HashThread = Pick<Thread<HashQuestion, unknown>, "ask" | "isReady" | "hasDied">;

interface Slot {
  readonly thread: HashThread;
  load: number;
}

export function newHashThread(): Thread<HashQuestion, unknown> {
  return new Thread(programModule("core/hashing/thread-entry"));
}

/** Hashes large streams beside the main thread. Threads start on demand, and each hash stays on one. */
export class HashPool {
  /** With 0, everything is hashed on the main thread. */
  maxThreads: number;
  private readonly newThread: () => HashThread;
  private slots: Slot[] = [];
  private lastId = 0;

  constructor(maxThreads: number, newThread: () => HashThread = newHashThread) {
    this.maxThreads = maxThreads;
    this.newThread = newThread;
  }

  /** The caller may release a pooled buffer as soon as `update` has returned. If a thread dies, its hashes reject. */
  open(algorithm: string, sizeBytes = 0): RunningHash {
    if (sizeBytes < IN_THREAD_MIN_BYTES) return new LocalHash(algorithm);
    let hash: RunningHash | undefined;
    // Use a thread only if the first chunk is pooled, and so in shared memory. Other chunks would have to be copied.
    const chosen = (first?: Uint8Array) =>
      (hash ??= (first && isPooled(first) && this.inThread(algorithm)) || new LocalHash(algorithm));
    return {
      update: (bytes, cuts) => chosen(bytes).update(bytes, cuts),
      digest: () => chosen().digest(),
      digestSoFar: () => chosen().digestSoFar(),
      close: () => hash?.close(),
    };
  }

  /** Returns undefined while no thread has started. */
  private inThread(algorithm: string): RunningHash | undefined {
    this.slots = this.slots.filter(({ thread }) => !thread.hasDied);
    if (this.slots.length < this.maxThreads && this.slots.every(({ load }) => load > 0))
      this.slots.push({ thread: this.newThread(), load: 0 });
    const [slot] = this.slots.filter(({ thread }) => thread.isReady()).sort((a, b) => a.load - b.load);
    return slot && new ThreadHash(slot, ++this.lastId, algorithm);
  }
}

/** `withParts` gives it threads. The simulator leaves it without, and so stays deterministic. */
export const HASH_POOL = new HashPool(0);

class ThreadHash implements RunningHash {
  private readonly slot: Slot;
  private readonly id: number;
  private readonly algorithm: string;
  private readonly load: number;
  private hasEnded = false;

  constructor(slot: Slot, id: number, algorithm: string) {
    this.slot = slot;
    this.id = id;
    this.algorithm = algorithm;
    this.load = algorithm === "md5" ? MD5_LOAD : 1;
    slot.load += this.load;
  }

  update(bytes: Uint8Array, cuts?: readonly number[]): Promise<string[]> {
    // A message would copy all memory around a chunk that is not shared.
    const own = isPooled(bytes) ? retainBuffer(bytes) : new Uint8Array(bytes);
    return this.ask<string[]>([own, cuts]).finally(() => releaseBuffer(own));
  }

  digest(): Promise<string> {
    const digest = this.ask<string>("digest");
    if (!this.hasEnded) this.slot.load -= this.load;
    this.hasEnded = true;
    return digest;
  }

  digestSoFar(): Promise<string> {
    return this.ask("digestSoFar");
  }

  close(): void {
    if (!this.hasEnded) this.digest().catch(() => undefined);
  }

  private async ask<Answer>(call: HashQuestion["call"]): Promise<Answer> {
    // The thread forgets a hash that has ended. A further call would begin a new one, and return a wrong digest.
    if (this.hasEnded) throw new Error("the hash has ended");
    return (await this.slot.thread.ask({ id: this.id, algorithm: this.algorithm, call })) as Answer;
  }
}
