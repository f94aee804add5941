import type { Clock } from "../../core/async/clock.ts";
import type { StepResult } from "../../core/async/worker.ts";
import { Feed, type Source } from "./feed.ts";
import type { Kind, NodeRow, NodeState, Written } from "./tables.ts";
import { type IndexLogin, IndexThread } from "./thread.ts";

/** Ids that are compared or written together. */
const BATCH_COUNT = 2_000;

/** A node without changes writes this often, so that people see that its rows are up to date. */
const UPDATE_EVERY_MS = 30_000;

/** After this time without a batch of the node that writes objects, another one does so. */
const SILENT_MS = 3 * UPDATE_EVERY_MS;

export interface SqlIndexOptions extends IndexLogin {
  readonly replicas: Source;
  readonly files: Source;
  readonly self: () => Omit<NodeRow, "updated">;
  /** How this node sees all others and itself. */
  readonly states: () => NodeState[];
  /** Returns whether the node was removed from the cluster for ever. */
  readonly isRemoved: (node: string) => boolean;
  /** Waits while clients are being served. */
  readonly yieldTo: (signal: AbortSignal) => Promise<void>;
  readonly clock: Clock;
}

export type IndexStatus = ReturnType<SqlIndex["status"]>;

/**
 * Copies what this node knows to a SQL database, which only people read. The database may be away,
 * slow or wrong: requests never wait for it, and a comparison repairs it.
 */
export class SqlIndex {
  private readonly options: SqlIndexOptions;
  private readonly thread: IndexThread;
  private readonly replicas: Feed;
  private readonly files: Feed;
  private writesFiles = false;
  /** The number of the last transaction. */
  private batch = 0;
  private writtenStates = "";
  private updatedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: SqlIndexOptions) {
    this.options = options;
    const { url, env = {}, authorities } = options;
    this.thread = new IndexThread({ url, env, authorities }, options.clock);
    this.replicas = new Feed(options.replicas);
    this.files = new Feed(options.files);
  }

  /** The replica with this key was stored or deleted. */
  noteReplica(key: string): void {
    this.replicas.note(key);
  }

  /** The version of an object has changed. */
  noteFile(version: string): void {
    if (this.writesFiles) this.files.note(version);
  }

  /** Any version may have changed. */
  noteAllFiles(): void {
    this.files.compareAll();
  }

  status() {
    const { replicas, files, writesFiles } = this;
    return {
      waiting: replicas.waiting + files.waiting,
      comparing: replicas.isComparing || (writesFiles && files.isComparing),
      writes_files: writesFiles,
    };
  }

  /** Compares a part of each table, and writes one batch. */
  async step(signal: AbortSignal): Promise<StepResult> {
    await this.compare("replicas", signal);
    if (this.writesFiles) await this.compare("files", signal);
    await this.write(signal);
    const { waiting, comparing } = this.status();
    return waiting >= BATCH_COUNT || comparing ? "busy" : "idle";
  }

  close(): Promise<void> {
    return this.thread.close();
  }

  private async compare(kind: Kind, signal: AbortSignal): Promise<void> {
    const feed = this[kind];
    if (feed.waiting >= BATCH_COUNT) return;
    const part = feed.nextPart(this.options.clock.nowMs(), BATCH_COUNT);
    if (!part) return;
    await this.options.yieldTo(signal);
    const checksums = await this.options[kind].checksums?.(part.ids);
    const { node } = this.options.self();
    feed.compared(part, await this.thread.call(signal, "compare", node, kind, { ...part, checksums }));
  }

  private async write(signal: AbortSignal): Promise<void> {
    const { clock } = this.options;
    const states = this.options.states();
    const newStates = states.map(({ node, state }) => `${node} ${state}`).join(); // times vary with the clock
    const isDue = clock.nowMs() >= this.updatedAtMs + UPDATE_EVERY_MS;
    if (!isDue && newStates === this.writtenStates && this.status().waiting === 0) return;
    const wallMs = clock.wallMs();
    const batch = {
      node: { ...this.options.self(), updated: isoTime(wallMs) },
      silentSince: isoTime(wallMs - SILENT_MS),
      states: newStates === this.writtenStates ? undefined : states,
      ...(await this.takeChanges()),
    };
    try {
      const written = await this.thread.call(signal, "write", batch);
      this.writtenStates = newStates;
      this.updatedAtMs = clock.nowMs();
      this.noteWritten(written);
    } catch (error) {
      this.replicas.putBack(batch.replicas);
      this.files.putBack(batch.files);
      throw error;
    }
    if (isDue && this.writesFiles) await this.removeNodes(signal);
  }

  private async takeChanges() {
    try {
      return { replicas: await this.replicas.take(BATCH_COUNT), files: await this.files.take(BATCH_COUNT) };
    } catch (error) {
      // The ids that were taken are in no batch, so only a comparison finds them again.
      this.replicas.compareAll();
      this.files.compareAll();
      throw error;
    }
  }

  private noteWritten({ batch, writesFiles }: Written): void {
    if (batch !== this.batch + 1) {
      // The database was restored from a backup, lost a transaction, or is new to this process.
      this.replicas.compareAll();
      this.files.compareAll();
      this.writtenStates = "";
    }
    if (writesFiles && !this.writesFiles) this.files.compareAll();
    this.batch = batch;
    this.writesFiles = writesFiles;
  }

  /** Deletes the rows of nodes that were removed from the cluster. */
  private async removeNodes(signal: AbortSignal): Promise<void> {
    const nodes = await this.thread.call(signal, "nodes");
    for (const node of nodes.filter(this.options.isRemoved)) {
      for (let after: string | null = ""; after !== null;) {
        after = await this.thread.call(signal, "removeNode", node, after);
        await this.options.yieldTo(signal);
      }
    }
  }
}

export function isoTime(wallMs: number): string {
  return new Date(wallMs).toISOString();
}
