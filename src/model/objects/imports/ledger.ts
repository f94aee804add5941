import { hash } from "node:crypto";
import * as v from "valibot";
import { KeyedMutex } from "../../../core/async/keyed-mutex.ts";
import { CaskError } from "../../../core/errors.ts";
import { text } from "../../../core/json.ts";
import { type Collection, collection, corruptRecord, isCorrupt, json } from "../../metadata/collection.ts";
import type { Records } from "../../metadata/store/records.ts";
import { CHANGED_IN_CASK } from "../../metadata/store/versions/imported.ts";
import type { Uses } from "../services.ts";

/** The source of an entry whose subject was created in cask. */
const NO_SOURCE = "";

interface Entry {
  readonly source: string;
  /** The digest of the state in which an import has left the subject. */
  readonly digest: string;
  /** Set during a change, whose outcome is unknown if the node crashes. */
  readonly isChanging?: true;
  /** For a subject that was created in cask: the source that had it too. */
  readonly alsoIn?: string | undefined;
}

const ENTRIES = collection("imported/", { entry: json<Entry>(v.object({ source: text, digest: text })) });

/** A bucket setting, an access key or a policy, with the change that an import wants to make. */
export interface Subject {
  readonly name: string;
  /** Identifies the server that is imported. */
  readonly source: string;
  /** Returns its present state without secrets, or null if it does not exist. */
  readonly state: () => unknown;
  /** The same state as earlier releases described it, if that differs. */
  readonly formerState?: () => unknown;
  readonly isAsWanted: () => boolean | Promise<boolean>;
  /** Throws if the change is not possible. */
  readonly check?: () => void | Promise<void>;
  readonly change: () => Promise<unknown>;
}

/** Remembers what imports have set, so that a later one changes only what nobody else has changed or deleted since. */
export class ImportLedger {
  private readonly options: Uses<"metastore" | "replicator">;
  private readonly mutex = new KeyedMutex();

  constructor(options: Uses<"metastore" | "replicator">) {
    this.options = options;
  }

  /** Returns the rest of the names that begin with a prefix, and were imported from this source. */
  namesFrom(source: string, prefix: string): Promise<string[]> {
    return this.namesWhere(prefix, (entry) => entry.source === source);
  }

  /** Like `namesFrom`, for what was created in cask, and this source has had too. */
  namesSharedWith(source: string, prefix: string): Promise<string[]> {
    return this.namesWhere(prefix, (entry) => entry.alsoIn === source);
  }

  /** Whether an import has ever changed the subject. Call it after a read barrier. */
  has(name: string): boolean {
    return this.entryOf(name) !== undefined;
  }

  /** Whether a subject's state is not the one that imports have left. Call it after a read barrier. */
  isChangedByOthers(subject: Pick<Subject, "name" | "state" | "formerState">): boolean {
    const entry = this.entryOf(subject.name);
    const state = subject.state();
    if (!entry) return state !== null;
    return !entry.isChanging && !describes(entry, state, subject);
  }

  /** Remembers a subject that exists in cask without an import, so that no import brings it back after its removal. */
  noteOwn({ name, state }: Pick<Subject, "name" | "state">, alsoIn?: string): Promise<void> {
    return this.mutex.run(name, async () => {
      const entry = await this.options.replicator.read(() => this.entryOf(name));
      if (!entry) await this.store(name, { source: NO_SOURCE, digest: digestOf(await state()), alsoIn });
      else if (entry.source === NO_SOURCE && alsoIn && !entry.alsoIn) await this.store(name, { ...entry, alsoIn });
    });
  }

  /**
   * Resolves with whether the subject needed the change. Rejects with PRECONDITION_FAILED if it is not the import's.
   */
  reconcile(subject: Subject, isDryRun: boolean): Promise<boolean> {
    return this.mutex.run(subject.name, async () => {
      const entry = await this.options.replicator.read(() => this.entryOf(subject.name));
      if (await subject.isAsWanted()) {
        if (entry?.isChanging && entry.source === subject.source && !isDryRun) await this.note(subject);
        return false;
      }
      const state = await subject.state();
      if (entry && !describes(entry, state, subject)) throw refused(CHANGED_IN_CASK);
      if (state !== null && entry?.source !== subject.source) throw refused("cask has another one, which stays");
      await subject.check?.();
      if (isDryRun) return true;

      await this.store(subject.name, { source: subject.source, digest: digestOf(state), isChanging: true });
      if (digestOf(await subject.state()) !== digestOf(state)) throw refused(CHANGED_IN_CASK);
      try {
        await subject.change();
      } finally {
        await this.note(subject); // a failed change may have had an effect, too
      }
      return true;
    });
  }

  /** Records the present state as the import's own. */
  async note({ name, source, state }: Pick<Subject, "name" | "source" | "state">): Promise<void> {
    await this.store(name, { source, digest: digestOf(await state()) });
  }

  private namesWhere(prefix: string, isWanted: (entry: Entry) => boolean): Promise<string[]> {
    const { metastore, replicator } = this.options;
    return replicator.read(() =>
      metastore.records
        .list(ENTRIES, prefix)
        .filter(([, record]) => record.state === "present" && isWanted(record.value.entry))
        .map(([name]) => name),
    );
  }

  private entryOf(name: string): Entry | undefined {
    return knownRecord(this.options.metastore.records, ENTRIES, name)?.entry;
  }

  private async store(name: string, entry: Entry): Promise<void> {
    const { metastore, replicator } = this.options;
    await replicator.write({ needs: "nothing", store: () => metastore.records.put(ENTRIES, name, { entry }) });
  }
}

function describes({ digest }: Entry, state: unknown, { formerState }: Pick<Subject, "formerState">): boolean {
  return digest === digestOf(state) || (formerState !== undefined && digest === digestOf(formerState()));
}

/** Returns undefined if the record is absent, and throws DONT_KNOW if that is unknown. */
export function knownRecord<T>(records: Records, kind: Collection<T>, key: string): T | undefined {
  const record = records.get(kind, key);
  if (isCorrupt(record)) throw corruptRecord(kind.prefix + key);
  if (record.state === "unknown") throw new CaskError("DONT_KNOW", "this node lacks metadata: use another one");
  return record.state === "present" ? record.value : undefined;
}

export function refused(why: string): CaskError {
  return new CaskError("PRECONDITION_FAILED", why);
}

/** Equal values have the same digest, whatever the order of their fields. */
export function digestOf(state: unknown): string {
  const withSortedFields = (_name: string, value: unknown) => {
    if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  };
  return hash("sha256", JSON.stringify(state, withSortedFields));
}
