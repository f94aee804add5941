import { CaskError } from "../../core/errors.ts";
import { type Key, keyOfBytes } from "../../core/key.ts";
import { READ_CHUNK_BYTES } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { Backend, CommitOutcome, Generation, Space, Stage, Stat, StoredBlob } from "./backend.ts";
import { type Comparison, commitOver } from "./fs/commit-rule.ts";

interface Copy {
  readonly bytes: Buffer;
  readonly generation: Generation;
}

/** Keeps blobs in memory until the process ends. For tests and for trying cask out. */
export class MemoryBackend implements Backend {
  readonly store: string;
  protected readonly copies = new Map<Key, Copy>();
  protected readonly quarantined = new Map<Key, Buffer[]>();
  private written = 0;

  constructor(random: Random) {
    this.store = random.hex(16);
  }

  async stage(): Promise<Stage> {
    return new MemoryStage((key, bytes) => this.place(key, bytes));
  }

  async get(key: Key): Promise<StoredBlob | null> {
    const copy = this.copies.get(key);
    return copy ? inMemory(copy.bytes, copy.generation) : null;
  }

  async stat(key: Key): Promise<Stat | null> {
    const copy = this.copies.get(key);
    return copy ? { sizeBytes: copy.bytes.length, generation: copy.generation } : null;
  }

  async delete(key: Key, generation: Generation): Promise<boolean> {
    return this.copies.get(key)?.generation === generation && this.copies.delete(key);
  }

  async quarantine(key: Key, generation: Generation): Promise<boolean> {
    const copy = this.copies.get(key);
    if (copy?.generation !== generation) return false;
    this.quarantined.set(key, [...(this.quarantined.get(key) ?? []), copy.bytes]);
    return this.copies.delete(key);
  }

  async isQuarantined(key: Key): Promise<boolean> {
    return this.quarantined.has(key);
  }

  async quarantinedCount(): Promise<number> {
    return [...this.quarantined.values()].reduce((sum, copies) => sum + copies.length, 0);
  }

  quarantinedKeys(): Key[] {
    return [...this.quarantined.keys()];
  }

  async quarantinedTails(key: Key, maxBytes: number): Promise<Uint8Array[]> {
    return (this.quarantined.get(key) ?? []).map((bytes) => bytes.subarray(-maxBytes));
  }

  async *keys(from?: Key, to?: Key): AsyncGenerator<Key> {
    const sorted = [...this.copies.keys()].sort();
    for (const key of sorted) {
      if (to !== undefined && key >= to) return;
      if (from === undefined || key >= from) yield key;
    }
  }

  async space(): Promise<Space> {
    return { freeBytes: null, totalBytes: null };
  }

  async close(): Promise<void> {
    await Promise.resolve();
  }

  protected write(key: Key, bytes: Buffer): void {
    this.written++;
    this.copies.set(key, { bytes, generation: String(this.written) as Generation });
  }

  private async place(key: Key, bytes: Buffer): Promise<CommitOutcome> {
    const existing = this.copies.get(key);
    return commitOver(key, existing ? judge(key, existing.bytes, bytes) : "absent", {
      place: async () => this.write(key, bytes),
      replace: async () => {
        if (existing) await this.quarantine(key, existing.generation);
        this.write(key, bytes);
      },
    });
  }
}

function judge(key: Key, stored: Buffer, bytes: Buffer): Comparison {
  if (stored.equals(bytes)) return "equal";
  return keyOfBytes(stored) === key ? "other" : "corrupt";
}

class MemoryStage implements Stage {
  sizeBytes = 0;
  private chunks: Buffer[] = [];
  private state: "open" | "committed" | "ended" = "open";
  private readonly place: (key: Key, bytes: Buffer) => Promise<CommitOutcome>;

  constructor(place: (key: Key, bytes: Buffer) => Promise<CommitOutcome>) {
    this.place = place;
  }

  async write(chunk: Uint8Array): Promise<void> {
    this.assertOpen();
    this.chunks.push(Buffer.from(chunk)); // copied, because the caller may reuse its buffer
    this.sizeBytes += chunk.length;
  }

  async *read(): AsyncGenerator<Uint8Array> {
    for (const chunk of this.chunks.slice()) {
      if (this.state === "ended") throw ended();
      yield chunk;
    }
    if (this.state === "ended") throw ended();
  }

  async commit(key: Key): Promise<CommitOutcome> {
    this.assertOpen();
    this.state = "committed";
    const bytes = Buffer.concat(this.chunks, this.sizeBytes);
    this.chunks = bytes.length > 0 ? [bytes] : [];
    return this.place(key, bytes);
  }

  async abort(): Promise<void> {
    this.state = "ended";
    this.chunks = [];
  }

  private assertOpen(): void {
    if (this.state !== "open") throw ended();
  }
}

function ended(): CaskError {
  return new CaskError("STORAGE_FAILED", "the staged upload was committed or discarded");
}

/** Returns a blob whose bytes are in memory, as it is read from a disk. */
export function inMemory(bytes: Buffer, generation: Generation): StoredBlob {
  const sizeBytes = bytes.length;
  return {
    sizeBytes,
    generation,
    async *chunks(start = 0, end = sizeBytes - 1) {
      if (end >= sizeBytes) throw new CaskError("STORAGE_FAILED", `byte ${end} is missing: the blob has ${sizeBytes}`);
      for (let at = start; at <= end; at += READ_CHUNK_BYTES) {
        yield bytes.subarray(at, Math.min(at + READ_CHUNK_BYTES, end + 1));
      }
    },
    close: async () => undefined,
  };
}
