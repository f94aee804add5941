import { setImmediate as turn } from "node:timers/promises";
import { asCaskError, CaskError, messageOf } from "../../../../core/errors.ts";
import { memorySizes } from "../../../../core/memory/budget.ts";
import { programModule } from "../../../../core/runtime/program-files.ts";
import { Thread } from "../../../../core/threads/thread.ts";
import type { MetadataTable } from "../table.ts";
import { isMaintenance, WRITES, type WriteName } from "../writes.ts";

export interface TableCall {
  readonly name: WriteName;
  readonly args: readonly unknown[];
  readonly nowMs: number;
  /** False if the clock of this node may be wrong. */
  readonly isCertain: boolean;
  /** `SqliteFile` explains this field and the next one, which it takes over for the call. */
  readonly disagreeingMs?: readonly number[] | undefined;
  readonly owner?: string;
}

/** Writes to a table. Each call is durable when its promise resolves. */
export interface TableWriter {
  call(call: TableCall): Promise<unknown>;
  close(): Promise<void>;
}

/** The message of SQLite, what it means, and its result code. */
type TableError = Pick<CaskError, "message" | "code"> & { readonly errcode?: number | undefined };

export type TableResult = { readonly value: unknown } | { readonly error: TableError };

/** Must be called within a transaction. */
export function callTable(table: MetadataTable, call: TableCall): unknown {
  const { name, args, nowMs, isCertain, disagreeingMs, owner = "" } = call;
  Object.assign(table, { nowMs, isCertain, disagreeingMs, owner });
  const method = table[name] as (...args: readonly unknown[]) => unknown;
  return method.apply(table, args as unknown[]);
}

/** Makes one call in its own transaction, if it may have one. */
export function callAlone(table: MetadataTable, call: TableCall): unknown {
  return isMaintenance(call.name) ? callTable(table, call) : table.transaction(() => callTable(table, call));
}

/** Calls that share one transaction. */
export interface TableCalls {
  readonly calls: readonly TableCall[];
  readonly isSynced: boolean;
}

export interface RoomQuestion {
  /** What `statfs` must report as free. */
  readonly reportedBytes: number;
  /** The size of a test write that must succeed. */
  readonly testedBytes: number;
}

export type TableQuestion = "open" | TableCalls | RoomQuestion | "disconnect" | "close";

/** The writer between two transactions. */
export interface IdleWriter {
  hasRoom(question: RoomQuestion): Promise<boolean>;
  /** Closes its connection until the next transaction. */
  disconnect(): Promise<void>;
}

/** Runs before each batch of calls. If it rejects, they fail with its error. */
type BeforeWrites = (writer: IdleWriter) => Promise<void> | undefined;

/** Calls that share one sync. */
const CALLS_MAX_COUNT = 1_000;

interface Waiting {
  readonly call: TableCall;
  readonly resolve: (result: TableResult) => void;
}

/** Writes to a table in a thread, because each write waits for the disk. */
export class WriterThread implements TableWriter {
  private readonly thread: Thread<TableQuestion, readonly TableResult[]>;
  private readonly waiting: Waiting[] = [];
  private isClosed = false;
  private sending: Promise<void> | undefined;
  private readonly beforeWrites: BeforeWrites;
  private readonly idle: IdleWriter = {
    hasRoom: async (question) => (await this.askOne(question)) === true,
    disconnect: async () => {
      await this.askOne("disconnect");
    },
  };

  private constructor(path: string, series: string, beforeWrites: BeforeWrites) {
    this.beforeWrites = beforeWrites;
    const { budgetBytes } = memorySizes();
    this.thread = new Thread(programModule("model/metadata/store/writer/thread-entry"), { path, series, budgetBytes });
  }

  /** Rejects with STORAGE_FAILED if the file can't be opened. */
  static async start(path: string, series: string, beforeWrites: BeforeWrites): Promise<WriterThread> {
    const writer = new WriterThread(path, series, beforeWrites);
    const [opened] = (await writer.ask("open", 1)) as [TableResult];
    if ("error" in opened) await writer.close();
    valueIn(opened);
    return writer;
  }

  call(call: TableCall): Promise<unknown> {
    if (this.isClosed) return Promise.reject(new CaskError("STORAGE_FAILED", "the metadata database was closed"));
    this.sending ??= this.sendAll();
    return new Promise<TableResult>((resolve) => this.waiting.push({ call, resolve })).then(valueIn);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.sending;
    await this.ask("close", 0);
    await this.thread.close();
  }

  /** Calls that arrive during one turn of the event loop, or during the last sync, go together. */
  private async sendAll(): Promise<void> {
    await turn();
    while (this.waiting.length > 0) {
      try {
        await this.beforeWrites(this.idle);
      } catch (cause) {
        const error = asCaskError(cause, "STORAGE_FAILED", "preparing a write");
        for (const { resolve } of this.waiting.splice(0)) resolve({ error });
      }
      const batch = this.waiting.splice(0, CALLS_MAX_COUNT);
      // Uploads do not wait for the sync of others.
      const { notes, changes } = Object.groupBy(batch, ({ call }) =>
        WRITES[call.name].isSynced ? "changes" : "notes",
      );
      await Promise.all([notes && this.send(notes, false), changes && this.send(changes, true)]);
      await turn();
    }
    this.sending = undefined;
  }

  private async send(batch: readonly Waiting[], isSynced: boolean): Promise<void> {
    const results = await this.ask({ calls: batch.map(({ call }) => call), isSynced }, batch.length);
    for (const [i, { resolve }] of batch.entries()) resolve(results[i] as TableResult);
  }

  private async askOne(question: TableQuestion): Promise<unknown> {
    const [result] = await this.ask(question, 1);
    return valueIn(result as TableResult);
  }

  /** Resolves with `count` results, also if the thread has ended. */
  private ask(question: TableQuestion, count: number): Promise<readonly TableResult[]> {
    return this.thread.ask(question).catch((error: unknown) => {
      const message = `it has stopped: ${messageOf(error)}`;
      return new Array<TableResult>(count).fill({ error: { code: "STORAGE_FAILED", message } });
    });
  }
}

function valueIn(result: TableResult): unknown {
  if ("value" in result) return result.value;
  const { code, message, errcode } = result.error;
  throw new CaskError(code, `the metadata database: ${message}`, errcode === undefined ? undefined : { errcode });
}

/** Opens the table when there is enough space. Until then, all calls reject with NO_SPACE. */
export class LateWriter implements TableWriter {
  private readonly open: () => Promise<TableWriter>;
  private opening: Promise<TableWriter> | undefined;

  constructor(open: () => Promise<TableWriter>) {
    this.open = open;
  }

  async call(call: TableCall): Promise<unknown> {
    this.opening ??= this.open();
    const writer = await this.opening.catch((error: unknown) => {
      this.opening = undefined;
      throw error;
    });
    return writer.call(call);
  }

  async close(): Promise<void> {
    const writer = await this.opening?.catch(() => undefined);
    await writer?.close();
  }
}
