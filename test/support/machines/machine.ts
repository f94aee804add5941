import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { join, resolve } from "node:path";
import { text } from "node:stream/consumers";
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { INHERITED } from "../processes/processes.ts";
import { type Credentials, signedHeaders, type ToSend } from "../s3/signed-request.ts";

export const ROOT: Credentials = { name: "admin", secret: "secret-of-the-admin" };

/** Equal on all machines. They lie between the ports of `freePorts` and the ephemeral ones. */
export const PORTS = { s3: 29_000, console: 29_001, gossip: 29_020 } as const;

const REQUEST_TIMEOUT_MS = 15_000;
const CLI_TIMEOUT_MS = 150_000;

export type Variables = Readonly<Record<string, string>>;

export interface Command {
  /** Those after `cask server`. */
  readonly words: readonly string[];
  readonly env?: Variables;
}

export interface Answer {
  /** 0 if nothing answers. */
  readonly status: number;
  readonly body: string;
}

/** Returns in one line why machines can't run here, or null. */
export function whyNoMachines(): string | null {
  return process.platform === "linux" ? null : "machines need the loopback addresses and the /proc of Linux";
}

/** Drives count from 1. As on real machines, the path is the same everywhere: each has its own working directory. */
export function drivePath(drive: number | string): string {
  return `/proc/self/cwd/drive${drive}/data`;
}

/** A real `cask server` with its own loopback address and drives. Requires `npm run build`. */
export class Machine {
  readonly folder: string;
  /** Changes to `host`, `built`, `env` and `prefix` apply at the next start. */
  host: string;
  /** A built checkout. */
  built = ".";
  env: Variables = {};
  /** A command that replaces itself with the server, such as `ip netns exec`. */
  prefix: readonly string[] = [];
  driveCount = 0;
  private server: { readonly pid: number; readonly ended: Promise<unknown> } | undefined;

  constructor(folder: string, host: string, driveCount: number) {
    this.folder = folder;
    this.host = host;
    while (this.driveCount < driveCount) this.addDrive();
  }

  get isRunning(): boolean {
    return this.server !== undefined;
  }

  get pid(): number | undefined {
    return this.server?.pid;
  }

  get drives(): number[] {
    return Array.from({ length: this.driveCount }, (_, i) => i + 1);
  }

  /** The console and cask's own API. */
  url(drive = 1): string {
    return `http://${this.host}:${PORTS.console + drive - 1}`;
  }

  mountPoint(drive: number): string {
    return join(this.folder, `drive${drive}`);
  }

  addDrive(): void {
    this.replaceDrive(++this.driveCount);
  }

  replaceDrive(drive: number): void {
    rmSync(this.mountPoint(drive), { recursive: true, force: true });
    mkdirSync(join(this.mountPoint(drive), "data"), { recursive: true });
  }

  swapDrives(a: number, b: number): void {
    const aside = join(this.folder, "aside");
    renameSync(this.mountPoint(a), aside);
    renameSync(this.mountPoint(b), this.mountPoint(a));
    renameSync(aside, this.mountPoint(b));
  }

  /** Leaves a bare mount point, without the data folder. */
  unmount(drive: number): void {
    renameSync(this.mountPoint(drive), `${this.mountPoint(drive)}-unmounted`);
    mkdirSync(this.mountPoint(drive));
  }

  mount(drive: number): void {
    rmSync(this.mountPoint(drive), { recursive: true });
    renameSync(`${this.mountPoint(drive)}-unmounted`, this.mountPoint(drive));
  }

  start({ words, env }: Command): void {
    if (this.server) throw new Error(`${this.host} is already running`);
    const own = {
      MINIO_ROOT_USER: ROOT.name,
      MINIO_ROOT_PASSWORD: ROOT.secret,
      MINIO_ADDRESS: `${this.host}:${PORTS.s3}`,
      MINIO_CONSOLE_ADDRESS: `${this.host}:${PORTS.console}`,
    };
    const log = (chunk: string | Buffer) => appendFileSync(`${this.folder}.log`, chunk);
    log(`--- ${new Date().toISOString()} ${this.host}: cask server ${words.join(" ")}\n`);
    const [program, ...args] = [...this.prefix, process.execPath, this.cli(), "server", ...words];
    const child = spawn(program as string, args, {
      cwd: this.folder,
      env: { ...INHERITED, ...own, ...env, ...this.env },
      detached: true, // a process group, so that `kill` reaches all nodes at once
    });
    for (const output of [child.stdout, child.stderr]) output.on("data", log);
    // The nodes share these pipes, so "close" means that all of them have ended.
    const ended = once(child, "close").finally(() => {
      this.server = undefined;
    });
    this.server = { pid: child.pid as number, ended };
  }

  async stop(): Promise<void> {
    if (this.server) signal(this.server.pid, "SIGTERM");
    await this.server?.ended;
  }

  async kill(): Promise<void> {
    if (this.server) signal(-this.server.pid, "SIGKILL");
    await this.server?.ended;
  }

  /** Everything that it has logged since its first start. */
  log(): string {
    return readFileSync(`${this.folder}.log`, "utf8");
  }

  s3(toSend: ToSend, key = ROOT): Promise<Answer> {
    const url = `http://${this.host}:${PORTS.s3}`;
    return send(url, { ...toSend, headers: signedHeaders(url, toSend, key) });
  }

  /** An anonymous GET at the S3 port. */
  probe(path: string): Promise<Answer> {
    return send(`http://${this.host}:${PORTS.s3}`, { method: "GET", path });
  }

  /** A request to cask's own API: a POST if there is a form. Rejects unless it succeeds. */
  async api<T>(
    path: string,
    { form, drive, method = "GET" }: { form?: object; drive?: number; method?: string } = {},
  ): Promise<T> {
    const json = "application/json";
    const headers = { authorization: `Bearer ${ROOT.secret}`, accept: json, "content-type": json };
    const toSend = form ? { method: "POST", body: JSON.stringify(form) } : { method };
    const { status, body } = await send(this.url(drive), { ...toSend, path, headers });
    if (status < 200 || status >= 300) throw new Error(`${this.url(drive)}${path}: ${status} ${body}`);
    return JSON.parse(body) as T;
  }

  /** What `cask status` and `cask wait` read. */
  status(): Promise<StatusOfAll> {
    return this.api("/status/?notices");
  }

  /** Runs the CLI against this machine. */
  async cask(...words: string[]): Promise<{ code: number | null; output: string }> {
    const env = { ...INHERITED, CASK_URL: this.url(), CASK_TOKEN: ROOT.secret };
    const child = spawn(process.execPath, [this.cli(), ...words], { env, timeout: CLI_TIMEOUT_MS });
    const [[code], notes, result] = await Promise.all([once(child, "exit"), text(child.stderr), text(child.stdout)]);
    return { code, output: notes + result };
  }

  private cli(): string {
    return resolve(this.built, "dist/cli/cask.js");
  }
}

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

/** Each request opens a connection, so that all nodes of a machine get their turn. */
async function send(url: string, { method, path, headers = {}, body }: ToSend): Promise<Answer> {
  const options = { method, headers, agent: false, signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
  try {
    const response = await new Promise<IncomingMessage>((answered, failed) => {
      request(url + path, options, answered)
        .on("error", failed)
        .end(body);
    });
    return { status: response.statusCode ?? 0, body: await text(response) };
  } catch (error) {
    return { status: 0, body: String(error) };
  }
}
