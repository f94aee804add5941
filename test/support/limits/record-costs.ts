/** Measures whether one more record costs more when there are many. It needs Linux and `npm run build`. */
import { forgottenRecords, RECORD_KINDS, type RecordKind } from "./record-kinds.ts";
import { MeasuredServer } from "./record-server.ts";

/** With ten times the records, CPU time for one more and memory may grow by this factor. */
const GROWTH_MAX = 2;

/** Until V8 has compiled the common paths, the first records would look expensive, and hide any growth. */
const WARM_UP_COUNT = 300;

export interface RecordCostOptions {
  /** A built checkout, by default the working directory. */
  readonly built?: string;
  /** Measures only the kinds whose names match. */
  readonly only?: RegExp;
  readonly print?: (line: string) => void;
}

interface Cost {
  /** The server's CPU time for one more record. */
  readonly cpuMs: number;
  readonly residentMib: number;
}

interface Costs {
  readonly usual: Cost;
  readonly tenfold: Cost;
}

/** Prints a table with a row for each kind of record. Returns the violations. */
export async function measureRecordCosts(options: RecordCostOptions = {}): Promise<string[]> {
  const { built = ".", only = /./, print = console.log } = options;
  const violations = forgottenRecords().map((name) => `${name} is not measured: add it to record-kinds.ts`);
  print(rowOf("kind", ["usual", "ms", "ms at 10x", "factor", "MiB", "MiB at 10x"]));
  for (const kind of RECORD_KINDS.filter(({ name }) => only.test(name))) {
    let costs = await measure(kind, built);
    // Other work on the machine can inflate a sample. A cost that really grows does so again.
    if (violationsOf(kind, costs).length > 0) costs = await measure(kind, built);
    const { usual, tenfold } = costs;
    const times = [usual.cpuMs, tenfold.cpuMs, tenfold.cpuMs / usual.cpuMs].map((value) => value.toFixed(1));
    const memory = [usual.residentMib, tenfold.residentMib].map((value) => value.toFixed(0));
    print(rowOf(kind.name, [String(kind.usualCount), ...times, ...memory]));
    violations.push(...violationsOf(kind, costs));
  }
  return violations;
}

function rowOf(name: string, cells: readonly string[]): string {
  return name.padEnd(32) + cells.map((cell) => cell.padStart(11)).join("");
}

function violationsOf({ name, usualCount }: RecordKind, { usual, tenfold }: Costs): string[] {
  const violations: string[] = [];
  const subject = `with ${10 * usualCount} ${name} instead of ${usualCount}`;
  if (tenfold.cpuMs > GROWTH_MAX * usual.cpuMs) {
    violations.push(`${subject}, one more takes ${tenfold.cpuMs.toFixed(1)} ms instead of ${usual.cpuMs.toFixed(1)}`);
  }
  if (tenfold.residentMib > GROWTH_MAX * usual.residentMib) {
    violations.push(
      `${subject}, the server takes ${tenfold.residentMib.toFixed(0)} MiB instead of ${usual.residentMib.toFixed(0)}`,
    );
  }
  return violations;
}

/** Each sample is the last half of the usual number of records before the count is reached. */
async function measure({ usualCount, prepare }: RecordKind, built: string): Promise<Costs> {
  const server = await MeasuredServer.start(built);
  try {
    await warmUp(server);
    const add = await prepare(server);
    const sampleCount = Math.ceil(usualCount / 2);
    let count = 0;
    const costAt = async (wantedCount: number): Promise<Cost> => {
      while (count < wantedCount - sampleCount) await add(count++);
      const beforeMs = server.cpuMs();
      while (count < wantedCount) await add(count++);
      return { cpuMs: (server.cpuMs() - beforeMs) / sampleCount, residentMib: server.residentMib() };
    };
    const usual = await costAt(usualCount);
    return { usual, tenfold: await costAt(10 * usualCount) };
  } finally {
    await server.stop();
  }
}

/** It uses the same names again and again, so that it leaves almost no records. */
async function warmUp(server: MeasuredServer): Promise<void> {
  await server.s3("PUT /warm");
  for (let i = 0; i < WARM_UP_COUNT; i++) {
    await server.api("PUT /files/warm/", { max_bytes: 1_000 + i });
    await server.s3("PUT /warm/a", "x");
    await server.s3("DELETE /warm/a");
    await server.api("POST /keys/", { name: "warm", right: "read", buckets: "warm" });
    await server.api("POST /keys/remove/", { name: "warm" });
  }
}
