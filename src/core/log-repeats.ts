import { SystemClock } from "./async/clock.ts";

const REPEATED_WITHIN_MS = 60_000;
const REMEMBERED_MAX_COUNT = 1_000;
const TIME = /"time":"([^"]*)"/;
const SEVERE = /^\{"level":"(?:warn|error|fatal)"/;

interface Written {
  /** The last one. */
  line: string;
  /** How often it occurred again. */
  count: number;
}

/** Writes a warning once a minute, however often it occurs, and then the number of repetitions. */
export class LogRepeats {
  private readonly write: (line: string) => void;
  private readonly clock = new SystemClock();
  /** The recently written lines, keyed by their text without the time. */
  private readonly recent = new Map<string, Written>();

  constructor(write: (line: string) => void) {
    this.write = write;
  }

  add(line: string): void {
    const text = line.replace(TIME, "");
    const known = this.recent.get(text);
    if (known) {
      known.count++;
      known.line = line;
      return;
    }
    this.write(line);
    if (!SEVERE.test(line) || this.recent.size >= REMEMBERED_MAX_COUNT) return;
    const written = { line, count: 0 };
    this.recent.set(text, written);
    this.clock.timer(REPEATED_WITHIN_MS, () => {
      this.recent.delete(text);
      if (written.count > 0) this.write(summary(written));
    });
  }
}

function summary({ line, count }: Written): string {
  const { msg, ...fields } = JSON.parse(line) as Record<string, unknown>;
  return `${JSON.stringify({ ...fields, msg: `${msg} (${count === 1 ? "once more" : `${count} more times`})` })}\n`;
}
