import type { Socket } from "node:net";
import { SystemClock } from "../../core/async/clock.ts";
import { FINGERPRINT_BYTES } from "../../core/hashing/fingerprinter.ts";
import { SEND_JOB_TIMEOUT_MS } from "../../core/limits.ts";
import { programModule } from "../../core/program-files.ts";
import { Thread } from "../../core/threads/thread.ts";
import type { ByteRange } from "../../peer/peer.ts";
import type { FileExtent } from "../../replica/file-chunks.ts";
import { blockAt, blockBytesOf } from "../../replica/fingerprints.ts";
import type { SendAnswer, SendJob } from "./send-thread-entry.ts";
import { descriptorOf, SocketLoan } from "./socket-loan.ts";

/** A loan relies on how Node.js closes sockets, so it is used only with the versions on which its tests run. */
export const TESTED_NODE_MAJORS: readonly number[] = [22, 24, 26];

const IS_TESTED_RUNTIME =
  process.platform === "linux" &&
  !("bun" in process.versions || "deno" in process.versions) &&
  TESTED_NODE_MAJORS.includes(Number.parseInt(process.versions.node, 10));

/** Each job holds a buffer. Further downloads go on in the main thread instead of waiting. */
const JOBS_PER_THREAD = 16;

/** Leaves out `close`, which rejects the open questions while the thread still runs. */
type SendThread = Pick<Thread<SendJob, SendAnswer>, "ask" | "isReady" | "hasDied">;

interface Slot {
  readonly thread: SendThread;
  jobCount: number;
}

export interface Sent {
  readonly sentBytes: number;
  /** See `SendAnswer`. */
  readonly nextBytes: SendAnswer;
}

const NOTHING_SENT: Sent = { sentBytes: 0, nextBytes: null };

/** Threads that read, verify and send the blocks of local replicas. They start on demand, and are replaced if they die. */
export class SendThreads {
  /** With 0, the main thread sends everything. */
  maxThreads = 0;
  private readonly clock = new SystemClock();
  private slots: Slot[] = [];

  canSendTo(socket: Socket): boolean {
    return this.maxThreads > 0 && IS_TESTED_RUNTIME && descriptorOf(socket) !== null;
  }

  /**
   * Sends as much of a range as the socket takes at once, but never its last byte. Sends less, or nothing, if anything stands in the way, and never
   * rejects. Nothing else may write to the socket meanwhile.
   */
  async send(socket: Socket, file: FileExtent["file"], range: ByteRange): Promise<Sent> {
    const slot = this.leastBusy();
    const loan = slot && SocketLoan.tryBegin(socket);
    if (!slot || !loan) return NOTHING_SENT;
    let nextBytes: SendAnswer = null;
    slot.jobCount++;
    void file
      .borrow((fileFd) => slot.thread.ask({ ...blocksOf(file, range), socket: loan.borrowed, fileFd }))
      .catch((_threadHasExited) => null)
      .then((answer) => {
        nextBytes = answer;
        slot.jobCount--;
        loan.onBorrowerDone();
      });
    const cancel = this.clock.timer(SEND_JOB_TIMEOUT_MS, () => loan.recall());
    const sentBytes = await loan.ended;
    cancel();
    return { sentBytes, nextBytes };
  }

  private leastBusy(): Slot | undefined {
    this.slots = this.slots.filter(({ thread }) => !thread.hasDied);
    if (this.slots.length < this.maxThreads && this.slots.every(({ jobCount }) => jobCount > 0)) {
      this.slots.push({ thread: new Thread(programModule("http/transfer/send-thread-entry")), jobCount: 0 });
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
export const SEND_THREADS = new SendThreads();
