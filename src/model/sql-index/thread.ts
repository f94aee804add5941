import type { Clock } from "../../core/async/clock.ts";
import { abortable, withTimeout } from "../../core/async/deadlines.ts";
import { programModule } from "../../core/runtime/program-files.ts";
import { Thread } from "../../core/threads/thread.ts";
import type { IndexTables } from "./tables.ts";

type Name = "write" | "compare" | "nodes" | "removeNode";

export interface IndexCall {
  readonly name: Name;
  readonly args: readonly unknown[];
}

export type IndexResult = { readonly value: unknown } | { readonly error: string };

export interface IndexLogin {
  /** CASK_INDEX. */
  readonly url: string;
  /** The variables with which PostgreSQL's clients complete an address. */
  readonly env?: NodeJS.ProcessEnv;
  /** The trusted certificate authorities. Each new connection takes those that the list has then. */
  readonly authorities?: readonly string[] | undefined;
}

const ENTRY = programModule("model/sql-index/thread-entry");

/** Limits each call, because a database may stop without closing its connections. */
const CALL_TIMEOUT_MS = 30_000;

/**
 * Runs `IndexTables` in a thread, because SQLite blocks while it waits, and a large list takes time
 * to read. After an error or a timeout the thread ends, and the next call starts a new one.
 */
export class IndexThread {
  private readonly login: IndexLogin;
  private readonly clock: Clock;
  private thread: Thread<IndexCall, IndexResult> | undefined;

  constructor(login: IndexLogin, clock: Clock) {
    this.login = login;
    this.clock = clock;
  }

  /** Must not be called again before the promise settles. */
  async call<K extends Name>(
    signal: AbortSignal,
    name: K,
    ...args: Parameters<IndexTables[K]>
  ): Promise<Awaited<ReturnType<IndexTables[K]>>> {
    this.thread ??= new Thread(ENTRY, this.login);
    const answer = this.thread.ask({ name, args });
    const late = () => new Error(`the database of the index did not answer within ${CALL_TIMEOUT_MS / 1_000} s`);
    try {
      const result = await abortable(withTimeout(this.clock, CALL_TIMEOUT_MS, answer, late), signal);
      if ("error" in result) throw new Error(`the database of the index: ${result.error}`);
      return result.value as Awaited<ReturnType<IndexTables[K]>>;
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    const { thread } = this;
    this.thread = undefined;
    await thread?.close();
  }
}
