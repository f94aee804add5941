import { type Clock, IdleTimeout, withGrace } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { MIB, PEER_ASK_TIMEOUT_MS, PEER_STALL_TIMEOUT_MS, WHOLE_BLOB_MAX_BYTES } from "../../core/limits.ts";
import { lenient } from "./lenient-clock.ts";
import { HEADER } from "./protocol.ts";
import { SendWindow } from "./send-window.ts";
import type { WholeAnswer } from "./whole-response.ts";

/** A link counts as busy for this time after it has held up a replica. */
const BUSY_REMEMBERED_MS = 3_000;

/** It counts as narrow for this time. */
const NARROW_REMEMBERED_MS = 30_000;

/**
 * A replica that has waited this long for its turn was held up by the link, unless the peer has waited for its disk.
 */
const LONG_WAIT_MS = 1_000;

/** A replica gives up its place after this much, so that a few huge ones can't keep all others waiting. */
const TURN_MAX_BYTES = 8 * MIB;

/** The place on the wire of one replica, or one batch of them. */
export interface Turn {
  /** Must see the headers of each response, including interim ones. */
  readonly onHeaders: (headers: WholeAnswer["headers"]) => void;
  /** Passes on the chunks of the replica, and counts them. */
  readonly counting: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
  /**
   * Must be called when the request ends. If no response has ended the turn by then, the replica has not got through.
   */
  readonly end: () => void;
}

/**
 * The way to one peer, as far as replicas are concerned. They take turns on it, and small ones never wait for large
 * ones.
 */
export class Wire {
  private readonly clock: Clock;
  private readonly signOfLifeMs: () => number;
  private readonly timeouts: Clock;
  private readonly small: SendWindow;
  private readonly large: SendWindow;
  private heldUpMs = Number.NEGATIVE_INFINITY;
  private awaitedDiskMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, signOfLifeMs: () => number) {
    this.clock = clock;
    this.signOfLifeMs = signOfLifeMs;
    // The wait for a turn is bounded by the timeouts of the few requests ahead.
    this.timeouts = lenient(clock, signOfLifeMs, Number.POSITIVE_INFINITY);
    const isNarrow = () => clock.nowMs() < this.heldUpMs + NARROW_REMEMBERED_MS;
    this.small = new SendWindow(clock, isNarrow);
    this.large = new SendWindow(clock, isNarrow);
  }

  get isBusy(): boolean {
    return this.clock.nowMs() < Math.min(this.heldUpMs + BUSY_REMEMBERED_MS, this.signOfLifeMs() + PEER_ASK_TIMEOUT_MS);
  }

  /** Tiny replicas need no place, but their responses tell how busy the link is. */
  pass(): Turn {
    return this.beginTurn(undefined);
  }

  /** Pauses `stall` while it waits. Rejects with PEER_SLOW if the peer falls silent meanwhile. */
  async takeTurn(sizeBytes: number, stall: IdleTimeout): Promise<Turn> {
    const window = sizeBytes > WHOLE_BLOB_MAX_BYTES ? this.large : this.small;
    if (!window.tryEnter(sizeBytes)) await this.waitFor(window, sizeBytes, stall);
    return this.beginTurn((hasGotThrough) => window.leave(sizeBytes, hasGotThrough));
  }

  private async waitFor(window: SendWindow, sizeBytes: number, stall: IdleTimeout): Promise<void> {
    const begunMs = this.clock.nowMs();
    const silent = () => new CaskError("PEER_SLOW", `nothing has arrived for ${PEER_STALL_TIMEOUT_MS} ms`);
    const timeout = new IdleTimeout(this.timeouts, PEER_STALL_TIMEOUT_MS, silent, stall.signal);
    stall.pause();
    await window.wait(sizeBytes, timeout.signal).finally(() => timeout.stop());
    const nowMs = this.clock.nowMs();
    const silentMs = nowMs - Math.max(begunMs, this.signOfLifeMs());
    stall.progress();
    // A place also becomes free when a request times out.
    if (silentMs > PEER_ASK_TIMEOUT_MS) stall.progress(Math.max(0, PEER_STALL_TIMEOUT_MS - silentMs));
    else if (nowMs > Math.max(begunMs, this.awaitedDiskMs) + LONG_WAIT_MS) this.heldUpMs = nowMs;
  }

  /** `leave` is undefined for a replica that needs no place. */
  private beginTurn(leave: ((hasGotThrough: boolean) => void) | undefined): Turn {
    let hasPlace = leave !== undefined;
    const end = (hasGotThrough = true) => {
      if (!hasPlace) return;
      hasPlace = false;
      cancelWatch?.();
      leave?.(hasGotThrough);
    };
    // A broken connection must not hold its place for as long as the peer answers on others.
    const stallMs = withGrace(this.clock, PEER_STALL_TIMEOUT_MS);
    const watch = () => (hasPlace ? this.clock.timer(stallMs, () => end(false)) : undefined);
    let cancelWatch = watch();
    return {
      end: () => end(false),
      onHeaders: (headers) => {
        if (headers[HEADER.awaitsBytes] === "true") {
          this.heldUpMs = this.clock.nowMs();
          cancelWatch?.();
          cancelWatch = watch();
          return;
        }
        const isInterim = headers[HEADER.node] === undefined;
        if (isInterim) this.awaitedDiskMs = this.clock.nowMs();
        end(); // a disk gains from having many replicas at once
      },
      async *counting(chunks) {
        let sentBytes = 0;
        for await (const chunk of chunks) {
          sentBytes += chunk.length;
          yield chunk;
          if (sentBytes > TURN_MAX_BYTES) end();
        }
      },
    };
  }
}
