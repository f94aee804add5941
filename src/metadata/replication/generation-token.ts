import type { Clock } from "../../core/async/clock.ts";
import { messageOf } from "../../core/errors.ts";
import type { Logger } from "../../core/log.ts";
import type { Random } from "../../core/random.ts";
import type { MetadataStore } from "../store/metadata-store.ts";

/** While names change all the time, the token is renewed at this interval. */
const RENEW_EVERY_MS = 1_000;

const TOKEN_BYTES = 8;

export interface GenerationTokenOptions {
  readonly metastore: MetadataStore;
  /** Keeps the token outside of the list: `node.json`. */
  readonly identity: { readonly namesToken: string | null; setNamesToken(token: string): Promise<void> };
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/**
 * Notices that the list of names was put back from a backup: it lacks the random token that the node
 * keeps elsewhere. Such a node knows no longer what is absent, until it was compared with others.
 */
export class GenerationToken {
  private readonly options: GenerationTokenOptions;
  private last: Promise<void> = Promise.resolve();
  private hasChanged = false;
  /** Cancels the timer until the next renewal. Undefined if the names have not changed lately. */
  private cancel: (() => void) | undefined;
  /** The token that is saved outside of the list. */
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
      log.warn({}, "the list of names is older than this node: it is compared with those of the other nodes");
      await metastore.write("markIncomplete");
    }
    metastore.onChange = () => this.noteChange();
    await this.renew();
  }

  /** So that a backup of the running node is recognised after its stop. */
  async stop(): Promise<void> {
    this.options.metastore.onChange = () => undefined;
    this.cancel?.();
    await this.renew();
  }

  private noteChange(): void {
    this.hasChanged = true;
    if (this.cancel) return;
    this.hasChanged = false;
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

  /** The list has the former token too until the new one is saved elsewhere. */
  private async renewNow(): Promise<void> {
    const { metastore, identity, random, log } = this.options;
    const token = random.hex(TOKEN_BYTES);
    try {
      await metastore.write("renewToken", token, this.saved);
      await identity.setNamesToken(token);
      this.saved = token;
    } catch (error) {
      log.debug({ err: error }, `could not renew the token of the list of names: ${messageOf(error)}`);
    }
  }
}
