/** Each of these takes a minute or more. If one began late, the run would end with idle cores. */
const LONG = [
  /\/e2e\/import\/(provider|minio|seeded)\./,
  /\/e2e\/machines\/(upgrade|operators)\./,
  /\/(limits|fresh-machine|takeover|advice|trial|clean-up-upgrade|released-data)\./,
  /\/sim\/(health|backup|costs|kill-points)\./,
];

interface TestFile {
  readonly path: string;
}

interface Shard {
  /** Begins with 1. */
  readonly shardIndex: number;
  readonly shardCount: number;
}

function isLong({ path }: TestFile): boolean {
  return LONG.some((pattern) => pattern.test(path));
}

/** A sequencer for Jest, which knows nothing about the times of the files in a fresh clone. */
class LongestFirst {
  sort(files: readonly TestFile[]): TestFile[] {
    return files.toSorted((a, b) => Number(isLong(b)) - Number(isLong(a)) || a.path.localeCompare(b.path));
  }

  /** Deals the files out in turn, so that each shard gets its share of the long ones. */
  shard(files: readonly TestFile[], { shardIndex, shardCount }: Shard): TestFile[] {
    return this.sort(files).filter((_file, i) => i % shardCount === shardIndex - 1);
  }

  cacheResults(): void {
    // Jest calls this after the run. The order does not depend on earlier runs.
  }
}

export { LongestFirst as "module.exports" };
