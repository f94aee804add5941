/**
 * Runs inside each thread of the server, through `--import`. It answers each byte on the socket `meter.sock` with a
 * `Reading`. With METER_COUNTS, it counts the work of SQLite, which costs too much time to do always.
 */

import { readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { DatabaseSync, StatementSync } from "node:sqlite";
import { getEnvironmentData, isMainThread, setEnvironmentData } from "node:worker_threads";

/** What the server has done since the previous reading. */
export interface Reading {
  /** The CPU time of all threads. */
  readonly cpuMs: number;
  /** The most CPU time that the main thread has spent without running a timer. */
  readonly stallMs: number;
  /** The same for the other threads, where it shows long transactions. */
  readonly threadStallMs: number;
  /** What all threads have read, in pages of SQLite. */
  readonly pageCount: number;
  /** The most rows that the main thread has fetched in one turn of the event loop. */
  readonly stallRowCount: number;
  /** The peak of the resident memory since the start. */
  readonly peakBytes: number;
}

const TICK_MS = 4;
const PAGE_BYTES = 4_096;
const SOCKET = "meter.sock";

/** The positions in `stallsMs`, which all threads share. */
const MAIN_THREAD = 0;
const OTHER_THREADS = 1;

if (isMainThread) setEnvironmentData("stalls", new SharedArrayBuffer(2 * Float64Array.BYTES_PER_ELEMENT));
const stallsMs = new Float64Array(getEnvironmentData("stalls") as SharedArrayBuffer);

let tickedAtMs = 0;
let turnRowCount = 0;
let stallRowCount = 0;
let previous = { cpuMs: 0, pageCount: 0 };

function msOf({ user, system }: NodeJS.CpuUsage): number {
  return (user + system) / 1_000;
}

/** The first call only sets the start, because loading the program takes the same time for any store. */
function tick(): void {
  const nowMs = msOf(process.threadCpuUsage());
  const position = isMainThread ? MAIN_THREAD : OTHER_THREADS;
  if (tickedAtMs > 0) stallsMs[position] = Math.max(stallsMs[position] as number, nowMs - tickedAtMs);
  tickedAtMs = nowMs;
}

function noteRows(count: number): void {
  if (turnRowCount === 0) {
    setImmediate(() => {
      turnRowCount = 0;
    });
  }
  turnRowCount += Math.max(1, count);
  stallRowCount = Math.max(stallRowCount, turnRowCount);
}

function countRows(): void {
  const { get, all, iterate } = StatementSync.prototype;
  Object.assign(StatementSync.prototype, {
    get(...values: unknown[]) {
      noteRows(1);
      return Reflect.apply(get, this, values);
    },
    all(...values: unknown[]) {
      const rows = Reflect.apply(all, this, values);
      noteRows(rows.length);
      return rows;
    },
    *iterate(...values: unknown[]) {
      for (const row of Reflect.apply(iterate, this, values)) {
        noteRows(1);
        yield row;
      }
    },
  });
}

/** Without its cache, SQLite reads each page that it visits, also for rows that a statement skips. */
function disablePageCache(): void {
  const { exec } = DatabaseSync.prototype;
  DatabaseSync.prototype.exec = function (sql) {
    exec.call(this, sql.replace(/cache_size = -\d+/, "cache_size = 0"));
  };
}

function read(): Reading {
  tick();
  const readBytes = Number(/rchar: (\d+)/.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
  const totals = { cpuMs: msOf(process.cpuUsage()), pageCount: Math.round(readBytes / PAGE_BYTES) };
  const reading = {
    cpuMs: totals.cpuMs - previous.cpuMs,
    pageCount: totals.pageCount - previous.pageCount,
    stallMs: stallsMs[MAIN_THREAD] as number,
    threadStallMs: stallsMs[OTHER_THREADS] as number,
    stallRowCount,
    peakBytes: 1_024 * process.resourceUsage().maxRSS,
  };
  previous = totals;
  stallsMs.fill(0);
  stallRowCount = 0;
  return reading;
}

setInterval(tick, TICK_MS).unref();
if (process.env["METER_COUNTS"]) {
  disablePageCache();
  if (isMainThread) countRows();
}
if (isMainThread) {
  rmSync(SOCKET, { force: true });
  const server = createServer((socket) => socket.unref().on("data", () => socket.write(JSON.stringify(read()))));
  server.listen(SOCKET).unref();
}
