/** These keep all cores busy. Most other end-to-end files wait for the timers of their nodes. */
const BUSY =
  /\/(machines|takeover)\/|\/(consistency|create-races|files-under-faults|fresh-machine|kill-uploads|node-versions|refill)\./;

/** The last busy file begins this far into the run, so that it does not end long after the others. */
const BUSY_SHARE = 0.9;

interface TestFile {
  readonly path: string;
}

interface Shard {
  /** Begins with 1. */
  readonly shardIndex: number;
  readonly shardCount: number;
}

/** A sequencer for Jest that spreads the busy files evenly among the others, so that they seldom run side by side. */
class SpreadBusyFiles {
  sort(files: readonly TestFile[]): TestFile[] {
    const sorted = files.toSorted((a, b) => a.path.localeCompare(b.path));
    const busy = sorted.filter(({ path }) => BUSY.test(path));
    const others = sorted.filter(({ path }) => !BUSY.test(path));
    const placed = [
      ...busy.map((file, i) => ({ file, position: (BUSY_SHARE * i) / busy.length })),
      ...others.map((file, i) => ({ file, position: i / others.length })),
    ];
    return placed.sort((a, b) => a.position - b.position).map(({ file }) => file);
  }

  /** Deals the files out in turn, the busy ones last, so that each shard gets its share of both kinds. */
  shard(files: readonly TestFile[], { shardIndex, shardCount }: Shard): TestFile[] {
    const sorted = files.toSorted(
      (a, b) => Number(BUSY.test(a.path)) - Number(BUSY.test(b.path)) || a.path.localeCompare(b.path),
    );
    return sorted.filter((_file, i) => i % shardCount === shardIndex - 1);
  }

  cacheResults(): void {
    // Jest calls this after the run. The order does not depend on earlier runs.
  }
}

export { SpreadBusyFiles as "module.exports" };
