import type { Socket } from "node:net";
import { type Clock, SystemClock } from "../../../core/async/clock.ts";
import { messageOf } from "../../../core/errors.ts";
import { FINGERPRINT_BYTES } from "../../../core/hashing/fingerprinter.ts";
import type { Key } from "../../../core/key.ts";
import { SEND_JOB_TIMEOUT_MS } from "../../../core/limits.ts";
import type { Logger } from "../../../core/log.ts";
import { programModule } from "../../../core/runtime/program-files.ts";
import { Thread } from "../../../core/threads/thread.ts";
import type { ByteRange } from "../../../dht/peer/peer.ts";
import type { FileExtent } from "../../../dht/replica/file-chunks.ts";
import { blockAt, blockBytesOf } from "../../../dht/replica/fingerprints.ts";
import type { SendAnswer, SendJob } from "./send-thread-entry.ts";
import { canDelayClosing, descriptorOf, SocketLoan } from "./socket-loan.ts";

/** A loan relies on how Node.js closes sockets, so it is used only with the versions on which its tests run. */
export const TESTED_NODE_MAJORS: readonly number[] = [26];

const IS_TESTED_RUNTIME =
  process.platform === "linux" &&
  !("bun" in process.versions || "deno" in process.versions) &&
  TESTED_NODE_MAJORS.includes(Number.parseInt(process.versions.node, 10));

/** Each job holds a buffer. Further downloads go on in the main thread instead of waiting. */
const JOBS_PER_THREAD = 16;

/** After a thread could not start, for example for lack of descriptors, the next attempt waits this long. */
export const START_RETRY_MS = 10_000;

/** Leaves out `close`, which rejects the open questions while the thread still runs. */
type SendThread = Pick<Thread<SendJob, SendAnswer>, "ask" | "isReady" | "hasDied" | "failure">;

interface Slot {
  readonly thread: SendThread;
  jobCount: number;
}

export interface Sent {
  readonly sentBytes: number;
  /** See `SendAnswer`. Null if the job has failed. */
  readonly nextBytes: Uint8Array | null;
}

const NOTHING_SENT: Sent = { sentBytes: 0, nextBytes: null };

/**
 * Threads that read, verify and send the blocks of local replicas. They start on demand, and are replaced if they fail.
 */
export class SendThreads {
  /** With 0, the main thread sends everything. */
  private maxThreads = 0;
  private log: Logger | undefined;
  private readonly clock: Clock;
  private readonly newThread: () => SendThread;
  private slots: Slot[] = [];
  private nextStartMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, newThread: () => SendThread) {
    this.clock = clock;
    this.newThread = newThread;
  }

  /** Allows that many threads, if this Node.js can lend sockets. */
  allow(maxThreads: number, log: Logger): void {
    const isWanted = maxThreads > 0 && IS_TESTED_RUNTIME;
    const isSafe = isWanted && canDelayClosing();
    this.maxThreads = isSafe ? maxThreads : 0;
    this.log = log;
    if (!isWanted || isSafe) return;
    log.warn(
      {},
      `Node.js ${process.versions.node} closes sockets in a way that cask does not know, so the main thread sends all ` +
        "downloads, which is slower. Please report this. CASK_SEND_THREADS=false ends this warning",
    );
  }

  canSendTo(socket: Socket): boolean {
    return this.maxThreads > 0 && descriptorOf(socket) !== null;
  }

  /**
   * Sends as much of a range as the socket takes at once, but never its last byte. Sends less, or nothing, if anything
   * stands in the way, and never rejects. Nothing else may write to the socket meanwhile.
   */
  async send(socket: Socket, file: FileExtent["file"], range: ByteRange): Promise<Sent> {
    const slot = this.leastBusy();
    const loan = slot && SocketLoan.tryBegin(socket);
    if (!slot || !loan) return NOTHING_SENT;
    let nextBytes: Uint8Array | null = null;
    slot.jobCount++;
    void file
      .borrow((fileFd) => slot.thread.ask({ ...blocksOf(file, range), socket: loan.borrowed, fileFd }))
      .catch((_threadHasExited) => null)
      .then((answer) => {
        if (answer === "mismatch") this.reportMismatch(file.key);
        else nextBytes = answer;
        slot.jobCount--;
        loan.onBorrowerDone();
      });
    const cancel = this.clock.timer(SEND_JOB_TIMEOUT_MS, () => loan.recall());
    const sentBytes = await loan.ended;
    cancel();
    return { sentBytes, nextBytes };
  }

  /** The main thread reads the block again. If it then matches, this line is the only sign of faulty hardware. */
  private reportMismatch(key: Key): void {
    this.log?.warn(
      { key },
      `a send thread read damaged bytes from the replica of ${key}, and did not send them. ` +
        "If the replica does not go to quarantine now, check this node's memory and disk",
    );
  }

  private removeFailedThreads(): void {
    for (const { thread } of this.slots) {
      if (!thread.failure) continue;
      const what = thread.hasDied ? "has ended, and is replaced" : "could not start, and is tried again in 10 s";
      this.log?.warn(
        { err: thread.failure },
        `a send thread ${what}: ${messageOf(thread.failure)}. Downloads continue`,
      );
      if (!thread.hasDied) this.nextStartMs = this.clock.nowMs() + START_RETRY_MS;
    }
    this.slots = this.slots.filter(({ thread }) => !thread.failure);
  }

  private leastBusy(): Slot | undefined {
    this.removeFailedThreads();
    const mayStart = this.slots.length < this.maxThreads && this.clock.nowMs() >= this.nextStartMs;
    if (mayStart && this.slots.every(({ jobCount }) => jobCount > 0)) {
      this.slots.push({ thread: this.newThread(), jobCount: 0 });
    }
    const usable = this.slots.filter(({ thread, jobCount }) => thread.isReady() && jobCount < JOBS_PER_THREAD);
    return usable.sort((a, b) => a.jobCount - b.jobCount)[0];
  }
}

function blocksOf({ key, sizeBytes, fingerprints }: FileExtent["file"], { start, end }: ByteRange) {
  const blockBytes = blockBytesOf(sizeBytes, fingerprints);
  const offsetOf = (at: number) => blockAt(at, sizeBytes, blockBytes).index * FINGERPRINT_BYTES;
  // This is a copy, because a message would carry all the memory around a view.
  const needed = new Uint8Array(fingerprints.subarray(offsetOf(start), offsetOf(end) + FINGERPRINT_BYTES));
  return { key, fileBytes: sizeBytes, blockBytes, fingerprints: needed, start, end: end + 1 };
}

/** `withParts` gives it threads. */
export const SEND_THREADS = new SendThreads(
  new SystemClock(),
  () => new Thread(programModule("api/http/transfer/send-thread-entry")),
);
