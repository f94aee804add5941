import type { Clock } from "../../../core/async/clock.ts";
import { messageOf } from "../../../core/errors.ts";
import type { Logger } from "../../../core/log.ts";
import type { Random } from "../../../core/random.ts";
import type { MetadataStore } from "../store/metadata-store.ts";

/** The token is renewed at most this often while the metadata keeps changing. */
const RENEW_EVERY_MS = 1_000;

const TOKEN_BYTES = 8;

export interface GenerationTokenOptions {
  readonly metastore: MetadataStore;
  /** Keeps the token outside the metadata database, in `node.json`. */
  readonly identity: { readonly namesToken: string | null; setNamesToken(token: string): Promise<void> };
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/**
 * Detects a metadata database that was restored from a backup: it lacks the random token in `node.json`. Such a node
 * can't tell that an object is absent until it has compared its metadata with its peers.
 */
export class GenerationToken {
  private readonly options: GenerationTokenOptions;
  private last: Promise<void> = Promise.resolve();
  private isRunning = false;
  private hasChanged = false;
  /** Cancels the timer for the next renewal. Undefined if the metadata has not changed recently. */
  private cancel: (() => void) | undefined;
  /** The token in `node.json`. */
  private saved: string | null;

  constructor(options: GenerationTokenOptions) {
    this.options = options;
    this.saved = options.identity.namesToken;
  }

  /** Must resolve before the first request. */
  async start(): Promise<void> {
    const { metastore, log } = this.options;
    const { saved } = this;
    if (saved !== null && metastore.table.isComplete() && !metastore.table.tokens().includes(saved)) {
      log.warn({}, "the metadata database is older than this node: it is compared with those of the other nodes");
      await metastore.write("markIncomplete");
    }
    this.isRunning = true;
    await this.renew();
  }

  /** Renews the token a last time, so that any backup taken while the node ran is recognised as old. */
  async stop(): Promise<void> {
    this.isRunning = false;
    this.cancel?.();
    await this.renew();
  }

  /** Must be called after each durable change of the metadata. */
  noteChange(): void {
    if (!this.isRunning) return;
    this.hasChanged = this.cancel !== undefined;
    if (this.cancel) return;
    void this.renew();
    this.cancel = this.options.clock.timer(RENEW_EVERY_MS, () => {
      this.cancel = undefined;
      if (this.hasChanged) this.noteChange();
    });
  }

  private renew(): Promise<void> {
    this.last = this.last.then(() => this.renewNow());
    return this.last;
  }

  /** The database also keeps the previous token, in case the node crashes before `node.json` has the new one. */
  private async renewNow(): Promise<void> {
    const { metastore, identity, random, log } = this.options;
    const token = random.hex(TOKEN_BYTES);
    try {
      await metastore.write("renewToken", token, this.saved);
      await identity.setNamesToken(token);
      this.saved = token;
    } catch (error) {
      log.debug({ err: error }, `could not renew the token of the metadata database: ${messageOf(error)}`);
    }
  }
}
