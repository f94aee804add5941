import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createReadStream, existsSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { delimiter, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { until } from "../processes/processes.ts";

const execute = promisify(execFile);
const OUTPUT_MAX_BYTES = 64 * 2 ** 20;

/** What a client is run with. */
export interface ClientRun {
  /** S3 APIs of the nodes. */
  readonly s3: readonly [string, string, string];
  /** Build caches of the nodes. */
  readonly caches: readonly [string, string, string];
  readonly key: string;
  readonly secret: string;
  /** Files to upload, from 1 byte to at least 20 MB. */
  readonly files: string;
  /** An empty folder for this client. */
  readonly folder: string;
}

export interface CheckedClient {
  readonly name: string;
  /** The program without which the client is skipped. Null: always there. */
  readonly command: string | null;
  /** A command that fails if a library is missing. The client is skipped then. */
  readonly library?: readonly [string, ...string[]];
  /** Does its everyday work. Resolves with what it did, and rejects if anything is wrong. */
  readonly check: (run: ClientRun) => Promise<string>;
}

/** Returns the path of a program, or null if it is not installed. */
export function pathOf(program: string): string | null {
  const paths = (process.env["PATH"] ?? "").split(delimiter).map((folder) => join(folder, program));
  return paths.find((path) => existsSync(path)) ?? null;
}

export interface CommandOptions {
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
}

/** Runs a program without settings of this machine, and returns what it printed. */
export async function command(
  { key, secret, folder }: ClientRun,
  [program, ...args]: readonly [string, ...string[]],
  { env = {}, cwd = folder }: CommandOptions = {},
): Promise<string> {
  const credentials = { AWS_ACCESS_KEY_ID: key, AWS_SECRET_ACCESS_KEY: secret, AWS_DEFAULT_REGION: "us-east-1" };
  const environment = {
    PATH: process.env["PATH"],
    HOME: folder,
    AWS_EC2_METADATA_DISABLED: "true",
    ...credentials,
    ...env,
  };
  try {
    const { stdout, stderr } = await execute(program, args, { env: environment, cwd, maxBuffer: OUTPUT_MAX_BYTES });
    return stdout + stderr;
  } catch (error) {
    const { stdout = "", stderr = "", message } = error as Error & { stdout?: string; stderr?: string };
    throw new Error(`${[program, ...args].join(" ").slice(0, 300)}: ${(stdout + stderr || message).slice(-2_000)}`);
  }
}

/** Runs a server until `work` has ended. `url`: responds when the server is ready. */
export async function withServer(
  { folder }: ClientRun,
  [program, ...args]: readonly [string, ...string[]],
  { url, env }: Pick<CommandOptions, "env"> & { readonly url: string },
  work: () => Promise<void>,
): Promise<void> {
  const environment = { PATH: process.env["PATH"], HOME: folder, AWS_EC2_METADATA_DISABLED: "true", ...env };
  const server = spawn(program, args, { env: environment, cwd: folder, stdio: "ignore" });
  const exited = once(server, "exit");
  try {
    await until(`${program} is ready`, async () => (await fetch(url)).ok);
    await work();
  } finally {
    server.kill("SIGKILL");
    await exited;
  }
}

export async function sha256OfFile(path: string): Promise<string> {
  const hash = createHash("sha256");
  await pipeline(createReadStream(path), hash);
  return hash.digest("hex");
}

/** Returns the hashes of all files in a folder, by their relative names. */
export async function hashesIn(folder: string): Promise<Record<string, string>> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  const hashes = await Promise.all(
    paths.sort().map(async (path) => [path.slice(folder.length + 1), await sha256OfFile(path)]),
  );
  return Object.fromEntries(hashes);
}

export async function assertSame(folder: string, other: string): Promise<void> {
  mustEqual(await hashesIn(other), await hashesIn(folder));
}

export function mustEqual(found: unknown, expected: unknown): void {
  const one = JSON.stringify(found);
  const two = JSON.stringify(expected);
  if (one !== two) throw new Error(`found ${one?.slice(0, 1_000)}, not ${two?.slice(0, 1_000)}`);
}

export function mustMatch(text: string, pattern: RegExp): void {
  if (!pattern.test(text)) throw new Error(`${pattern} is not in: ${text.slice(-2_000)}`);
}
