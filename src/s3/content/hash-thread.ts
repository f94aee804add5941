import { types } from "node:util";
import { programBeside, Thread } from "../../core/threads/thread.ts";
import { observed } from "../../http/transfer/upload.ts";
import type { UploadBody } from "../../replica/staged-upload.ts";
import { alsoReadBy } from "../../replica/upload-buffers.ts";
import { BodyHashes, type Digests, type WantedHashes } from "./body-hashes.ts";

/** Smaller bodies are hashed in less time than their messages would take. Infinity turns the thread off. */
export const IN_THREAD_MIN_BYTES = 2 ** 20;

export interface HashQuestion {
  readonly id: number;
  readonly wanted: WantedHashes;
  /** Null ends the body. */
  readonly bytes: Uint8Array | null;
}

export interface HashedBody {
  readonly body: UploadBody;
  /** Must be called after the body was read. */
  readonly digests: () => Promise<Digests>;
}

/** Hashes large bodies beside the main thread, so that small requests don't wait behind them. */
export class HashThread {
  private readonly thread: Pick<Thread<HashQuestion, Digests | null>, "ask" | "isReady">;
  private lastId = 0;

  constructor(thread: HashThread["thread"] = new Thread(programBeside(import.meta.url, "hash-thread-entry"))) {
    this.thread = thread;
  }

  /** Returns the same body, which is hashed while it is read. Uses the main thread until the other one has started. */
  hashed(body: UploadBody & { readonly sizeBytes: number | undefined }, wanted: WantedHashes): HashedBody {
    const isLarge = (body.sizeBytes ?? 0) >= IN_THREAD_MIN_BYTES;
    if ("chunks" in body && isLarge && this.thread.isReady()) return this.hashedInThread(body.chunks, wanted);
    const hashes = new BodyHashes(wanted);
    return { body: observed(body, (bytes) => hashes.update(bytes)), digests: () => hashes.end() };
  }

  private hashedInThread(chunks: AsyncIterable<Uint8Array>, wanted: WantedHashes): HashedBody {
    const id = ++this.lastId;
    const ask = (bytes: Uint8Array | null) => this.thread.ask({ id, wanted, bytes });
    let ended: Promise<Digests | null> | undefined;
    async function* each(): AsyncGenerator<Uint8Array> {
      try {
        // A message would copy all memory around a chunk that is not shared.
        yield* alsoReadBy(
          (chunk) => ask(types.isSharedArrayBuffer(chunk.buffer) ? chunk : new Uint8Array(chunk)),
          chunks,
        );
      } finally {
        ended = ask(null); // also for a body that broke off, so that the thread forgets it
        ended.catch(() => undefined);
      }
    }
    return { body: { chunks: each() }, digests: () => ended as Promise<Digests> };
  }
}
