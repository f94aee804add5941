import type { ObjectEvent } from "../../../../src/model/metadata/store/events/event.ts";

/** A request of a client. Its id is also the name of its access key, so its event names it. */
export interface Change {
  readonly id: string;
  readonly name: string;
  readonly kind: "put" | "delete" | "destroy" | "expiry";
  readonly beginMs: number;
  /** Infinite while it may still take effect. */
  endMs: number;
  outcome: "done" | "nothing" | "unknown";
}

/** A configuration: the prefixes that each target wants. It may apply from `beginMs`, and does from `endMs`. */
export interface Setting {
  readonly prefixes: Readonly<Record<string, readonly string[]>>;
  readonly beginMs: number;
  endMs: number;
}

/** Stands for the reader of the feed among the targets. */
export const FEED = "feed";

export class Breach extends Error {}

/** Compares what has arrived with what clients were told. It knows nothing of cursors. */
export class Judge {
  readonly changes = new Map<string, Change>();
  readonly settings: Setting[] = [];
  readonly arrived: Array<{ readonly target: string; readonly id: string; readonly event: ObjectEvent }> = [];

  take(target: string, event: ObjectEvent): void {
    this.arrived.push({ target, event, id: event.by ?? `expiry of ${event.version.name}` });
  }

  /** The acknowledged changes whose events have not arrived. */
  missing(targets: readonly string[]): string[] {
    const have = new Set(this.arrived.map(({ target, id }) => `${id} at ${target}`));
    const done = [...this.changes.values()].filter(({ outcome }) => outcome === "done");
    return targets
      .flatMap((target) =>
        done.filter((each) => this.wants(target, each).every(Boolean)).map(({ id }) => `${id} at ${target}`),
      )
      .filter((text) => !have.has(text));
  }

  /** Whether the target wants the change, for each configuration that may have applied to it. */
  private wants(target: string, { name, beginMs, endMs }: Change): boolean[] {
    if (target === FEED) return [true];
    return this.settings
      .filter((setting, i) => setting.beginMs <= endMs && (this.settings[i + 1]?.endMs ?? Infinity) >= beginMs)
      .map(({ prefixes }) => (prefixes[target] ?? []).some((prefix) => name.startsWith(prefix)));
  }

  checkArrived(hadFaults: boolean): void {
    const seen = new Set<string>();
    for (const { target, id, event } of this.arrived) {
      const change = this.changes.get(id);
      const text = `${id} at ${target}`;
      const isTrue = change?.name === event.version.name && (change.kind === "put") === event.kind.includes("Created:");
      if (!isTrue || change.outcome === "nothing") throw new Breach(`invented: ${event.kind} for ${text}`);
      if (!this.wants(target, change).some(Boolean)) throw new Breach(`no rule asked for ${text}`);
      // The feed repeats only what two nodes have both done.
      const mayRepeat = hadFaults && (target !== FEED || change.kind === "expiry");
      if (seen.has(text) && !mayRepeat) throw new Breach(`repeated: ${text}`);
      seen.add(text);
    }
    this.checkSequencers();
  }

  private checkSequencers(): void {
    const all = this.arrived.map(({ id, event }) => ({ ...(this.changes.get(id) as Change), at: event.sequencer }));
    const ordered = all.filter(({ kind }) => kind === "put" || kind === "delete");
    for (const a of ordered) {
      const b = ordered.find(({ name, beginMs, at }) => name === a.name && beginMs > a.endMs && at <= a.at);
      if (b) throw new Breach(`${b.id} began after ${a.id}, but has no greater sequencer`);
    }
  }
}
