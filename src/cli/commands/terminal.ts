import { once } from "node:events";
import { createInterface } from "node:readline";
import { Presets, SingleBar } from "cli-progress";
import { type Clock, SystemClock } from "../../core/async/clock.ts";
import { CaskError } from "../../core/errors.ts";
import { printable } from "../../core/printable.ts";
import { type Lines, printJson, printLines } from "./output.ts";

const SEARCH_NOTE_EVERY_MS = 2_000;

/** Results go to the standard output, everything else that commands print to standard error. */
export class Terminal {
  /** Print results as JSON, one object for each line. */
  readonly isJson: boolean;

  constructor({ json }: { readonly json?: boolean | undefined }) {
    this.isJson = json === true;
  }

  /** Prints a result. Resolves when the reader of a pipe has room for more. */
  async result(json: object, text: Lines): Promise<void> {
    const hasRoom = this.isJson ? printJson(process.stdout, json) : printLines(process.stdout, text);
    if (!hasRoom) await once(process.stdout, "drain");
  }

  note(text: Lines): void {
    printLines(process.stderr, text);
  }

  /** Rejects with BAD_REQUEST if no person can answer. */
  async confirm(question: string): Promise<boolean> {
    if (!process.stdin.isTTY) throw new CaskError("BAD_REQUEST", `${question} Without a terminal, agree with --yes`);
    process.stderr.write(`${printable(question)} [y/N] `);
    const lines = createInterface({ input: process.stdin });
    const { value = "" } = await lines[Symbol.asyncIterator]().next();
    lines.close();
    return /^y(es)?$/i.test(value.trim());
  }

  /**
   * Returns a function that reports every few seconds which object key a search has reached. A quick one stays silent.
   */
  searchProgress(wanted: string, clock: Pick<Clock, "nowMs"> = new SystemClock()): (name: string) => void {
    let lastMs = clock.nowMs();
    return (name) => {
      if (clock.nowMs() < lastMs + SEARCH_NOTE_EVERY_MS) return;
      lastMs = clock.nowMs();
      this.note(`looking for ${wanted}: checked up to ${name}`);
    };
  }

  /** Shows a bar while `work` runs, if a person is watching. `total`: null if it is unknown. */
  async progress<T>(name: string, total: number | null, work: (advance: (done: number) => void) => Promise<T>) {
    const format = total === null ? "{name}  {size}" : "{name} {bar} {percentage} %  {size}  {eta_formatted} left";
    const size = (done: number) => ({
      name: printable(name).slice(-40).padEnd(20),
      size: `${(done / 1e6).toFixed(1)} MB`,
    });
    const options = { format, clearOnComplete: true, hideCursor: true, barsize: 30, stream: process.stderr };
    const bar = new SingleBar(options, Presets.rect);
    bar.start(total || 1, 0, size(0)); // prints nothing unless it is a terminal
    try {
      return await work((done) => bar.update(Math.min(done, total || 1), size(done)));
    } finally {
      bar.stop();
    }
  }
}

/** Returns lines with aligned columns. */
export function table(rows: ReadonlyArray<readonly string[]>): string[] {
  const widths = (rows[0] ?? []).map((_cell, i) => Math.max(...rows.map((row) => (row[i] ?? "").length)));
  return rows.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] as number))
      .join("  ")
      .trimEnd(),
  );
}
