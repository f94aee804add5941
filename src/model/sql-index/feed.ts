import { setImmediate as turn } from "node:timers/promises";
import type { Changes, ListPart, Values } from "./tables.ts";

/** What a part of the index is a copy of. Ids are in the order of their characters. */
export interface Source {
  /** False while the list is incomplete: rows would be deleted for nothing. */
  readonly isReady: () => boolean;
  /** Returns the first ids after `after`, up to `last`. */
  readonly list: (after: string, limit: number, last: string) => string[];
  /** Returns the `last` for a list that may have to skip many rows, or undefined if the end is near. */
  readonly reach?: (after: string) => string | undefined;
  /** Returns the current rows of an id, which begin with it: none if it does not exist. */
  readonly rows: (id: string) => Promise<readonly Values[]>;
  /** Returns `ListPart.checksums`. Only a source whose rows can change needs it. */
  readonly checksums?: (ids: readonly string[]) => Promise<string[]>;
}

/** Changes that wait for the database. Further ones are found by the next comparison. */
const WAITING_MAX_COUNT = 100_000;

/** Rows that are read before requests of clients get a turn. */
const READ_BATCH_COUNT = 16;

/** Greater than every id. */
const END = "z";

const COMPARE_EVERY_MS = 86_400_000;

/** Knows which rows of one table may differ from their source. */
export class Feed {
  private readonly source: Source;
  private readonly changed = new Set<string>();
  private isIncomplete = true;
  /** The last id that was compared, or null if no comparison is running. */
  private place: string | null = null;
  private comparedAtMs = 0;

  constructor(source: Source) {
    this.source = source;
  }

  get waiting(): number {
    return this.changed.size;
  }

  get isComparing(): boolean {
    return this.source.isReady() && (this.place !== null || this.isIncomplete);
  }

  /** The row of this id may have changed. */
  note(id: string): void {
    if (this.changed.size < WAITING_MAX_COUNT) this.changed.add(id);
    else this.isIncomplete = true;
  }

  /** Something may be missing in the database, so all of it must be compared. */
  compareAll(): void {
    this.isIncomplete = true;
    this.place = null;
  }

  /** Returns the next part of a comparison, or null if there is nothing to compare. */
  nextPart(nowMs: number, limit: number): ListPart | null {
    if (!this.source.isReady()) return null;
    if (this.place === null) {
      if (!this.isIncomplete && nowMs < this.comparedAtMs + COMPARE_EVERY_MS) return null;
      this.isIncomplete = false;
      this.comparedAtMs = nowMs;
      this.place = "";
    }
    const reach = this.source.reach?.(this.place) ?? END;
    const ids = this.source.list(this.place, limit, reach);
    return { after: this.place, last: ids.length < limit ? reach : (ids.at(-1) as string), ids };
  }

  /** `different`: the ids of this part whose rows must be written again. */
  compared({ last }: ListPart, different: readonly string[]): void {
    for (const id of different) this.note(id);
    this.place = last === END ? null : last;
  }

  /** Takes some of the changed ids, with their current rows. */
  async take(limit: number): Promise<Changes> {
    const ids: string[] = [];
    for (const id of this.changed) {
      if (ids.length === limit) break;
      this.changed.delete(id); // before its row is read, because it may change again
      ids.push(id);
    }
    const rows: Values[] = [];
    const gone: string[] = [];
    for (let i = 0; i < ids.length; i += READ_BATCH_COUNT) {
      await Promise.all(
        ids.slice(i, i + READ_BATCH_COUNT).map(async (id) => {
          const found = await this.source.rows(id);
          rows.push(...found);
          if (found.length === 0) gone.push(id);
        }),
      );
      await turn();
    }
    return { rows, gone };
  }

  /** Queues the ids of a failed batch again, because the database may not have stored it. */
  putBack({ rows, gone }: Changes): void {
    for (const [id] of rows) this.note(id as string);
    for (const id of gone) this.note(id);
  }
}
