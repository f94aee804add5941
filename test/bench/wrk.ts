import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * The result of one round with one server. `cpuUs` is the CPU time of its processes per request.
 */
export interface Round {
  readonly perSecond: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly p999Us: number;
  readonly cpuUs: number;
  /** The part of `cpuUs` on the main thread of the first process. */
  readonly mainThreadUs?: number;
}

/** A request without its body. */
export interface Head {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
}

export type Load =
  | { readonly kind: "heads"; readonly heads: readonly Head[]; readonly bytes: number }
  | { readonly kind: "get"; readonly paths: readonly string[] }
  | { readonly kind: "post"; readonly bytes: number }
  /** With `volumes`, the forms go to these volumes of SeaweedFS. */
  | { readonly kind: "form"; readonly bytes: number; readonly volumes?: readonly number[] | undefined };

export interface WrkOptions {
  readonly url: string;
  readonly load: Load;
  /** For uploads. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly connections: number;
  readonly seconds: number;
  /** The processes whose CPU time is measured. */
  readonly pids: readonly number[];
  /** The folder for the list of paths. */
  readonly folder: string;
}

const SCRIPT = fileURLToPath(new URL("load.lua", import.meta.url));
const TICKS_PER_SECOND = 100;
let uploads = 0;

/** Runs one round with wrk, which uses one thread. Rejects if a request failed. */
export async function runWrk(wanted: WrkOptions): Promise<Round> {
  const { url, load, headers = {}, connections, seconds, pids, folder } = wanted;
  const before = cpuSeconds(pids);
  const headerOptions = Object.entries(headers).flatMap(([name, value]) => ["-H", `${name}: ${value}`]);
  const options = [
    "-t1",
    `-c${connections}`,
    `-d${seconds}s`,
    "--timeout",
    "30s",
    ...headerOptions,
    "-s",
    SCRIPT,
    url,
    "--",
  ];
  const output = await outputOf("wrk", [...options, ...argumentsOf(load, folder)]);
  const line = /^RESULT (.*)$/m.exec(output)?.[1];
  if (!line) throw new Error(`unexpected output of wrk: ${output}`);
  const result = JSON.parse(line) as Record<"requests" | "seconds" | "p50Us" | "p99Us" | "p999Us" | "errors", number>;
  if (result.errors > 0) throw new Error(`${url}: ${result.errors} of ${result.requests} requests failed`);
  const cpuUs = ((cpuSeconds(pids) - before) * 1e6) / Math.max(1, result.requests);
  const { p50Us, p99Us, p999Us } = result;
  return { perSecond: result.requests / result.seconds, p50Us, p99Us, p999Us, cpuUs };
}

function argumentsOf(load: Load, folder: string): string[] {
  const file = join(folder, "paths");
  if (load.kind === "get") {
    writeFileSync(file, load.paths.join("\n"));
    return ["get", file];
  }
  if (load.kind === "heads") writeFileSync(file, load.heads.map((head) => lineOf(head, load.bytes)).join("\n"));
  const common = [load.kind, String(load.bytes), `${process.pid} ${++uploads}`];
  if (load.kind === "form") return [...common, String(uploads), ...(load.volumes ?? []).map(String)];
  return [...common, file];
}

function lineOf({ method, path, headers }: Head, bytes: number): string {
  const all = Object.entries(bytes === 0 ? headers : { ...headers, "content-length": bytes });
  return [`${method} ${path} HTTP/1.1`, ...all.map(([name, value]) => `${name}: ${value}`)].join("\t");
}

async function outputOf(command: string, args: readonly string[]): Promise<string> {
  const child = spawn(command, args, { stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  await once(child, "close");
  return output;
}

/**
 * Returns the user and system time of processes and their ended children from /proc, or 0 without
 * /proc.
 */
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    const file = `/proc/${pid}/stat`;
    if (!existsSync(file)) continue;
    const fields = readFileSync(file, "utf8").split(") ")[1]?.split(" ") ?? [];
    ticks += Number(fields[11]) + Number(fields[12]);
  }
  return ticks / TICKS_PER_SECOND;
}
