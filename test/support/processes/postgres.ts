import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, readFileSync } from "node:fs";
import { chmod, chown, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Client } from "pg";
import { freePorts } from "./free-ports.ts";
import { until } from "./processes.ts";

export const PASSWORD = "p4ssw0rd-of-the-index";

/** Debian installs the server's programs outside of PATH. */
const BIN = globSync("/usr/lib/postgresql/*/bin").sort().at(-1) ?? "";

/** PostgreSQL refuses to run as root. */
const user: { uid?: number; gid?: number } | null = process.getuid?.() === 0 ? idsOf("postgres") : {};

export const whyNoPostgres = spawnSync(join(BIN, "postgres"), ["--version"]).error
  ? "PostgreSQL is not installed"
  : user === null
    ? "there is no user postgres to run PostgreSQL"
    : null;

/** Returns what `psql` prints for a query, or null if it does not connect. */
export function psql(address: string, sql: string, env: NodeJS.ProcessEnv): string | null {
  const { status, stdout } = spawnSync(join(BIN, "psql"), ["-XAtw", address, "-c", sql], { env, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

function idsOf(name: string): { uid: number; gid: number } | null {
  const [uid, gid] = ["-u", "-g"].map((flag) => spawnSync("id", [flag, name], { encoding: "utf8" }).stdout.trim());
  return uid && gid ? { uid: Number(uid), gid: Number(gid) } : null;
}

/** A PostgreSQL server on loopback with its data in a temporary folder. */
export class PostgresServer {
  readonly url: string;
  /** Has the socket. */
  readonly folder: string;
  readonly port: number;
  private child: ChildProcess | undefined;

  private constructor(folder: string, port: number) {
    this.folder = folder;
    this.port = port;
    this.url = `postgres://cask:${PASSWORD}@127.0.0.1:${port}/postgres`;
  }

  /**
   * `parent`: for its data. `language`: in whose order it sorts texts, otherwise by their bytes.
   */
  static async start({ parent = tmpdir(), language = "" } = {}): Promise<PostgresServer> {
    const [port] = (await freePorts(1)) as [number];
    const folder = await mkdtemp(join(parent, "cask-postgres-"));
    await writeFile(join(folder, "password"), PASSWORD);
    await chmod(folder, 0o755);
    if (user?.uid !== undefined && user.gid !== undefined) await chown(folder, user.uid, user.gid);
    const server = new PostgresServer(folder, port);
    const data = server.data;
    const options = [
      "--username=cask",
      "--auth=scram-sha-256",
      `--pwfile=${join(folder, "password")}`,
      "--encoding=UTF8",
      "--locale=C",
      ...(language === "" ? [] : ["--locale-provider=icu", `--icu-locale=${language}`]),
    ];
    const made = spawnSync(join(BIN, "initdb"), ["-D", data, ...options], { ...user, encoding: "utf8", cwd: folder });
    if (made.status !== 0) throw new Error(`initdb: ${made.stderr}`);
    await server.resume();
    return server;
  }

  private get data(): string {
    return join(this.folder, "data");
  }

  /** Starts the server again after `stop`. */
  async resume(): Promise<void> {
    const settings = [`port=${this.port}`, "listen_addresses=127.0.0.1", `unix_socket_directories=${this.folder}`];
    const args = ["-D", this.data, ...settings.flatMap((setting) => ["-c", setting])];
    this.child = spawn(join(BIN, "postgres"), args, { ...user, cwd: this.folder, stdio: "ignore" });
    await until("PostgreSQL answers", async () => (await this.query("SELECT 1")).length === 1);
  }

  /** Restarts the server, with TLS if it gets a certificate. `admits` is the type of its rule in pg_hba.conf. */
  async restartWith(admits: "host" | "hostssl" | "hostnossl", tls?: { cert: string; key: string }): Promise<void> {
    await this.stop();
    const files = {
      "pg_hba.conf": `local all all trust\n${admits} all all 127.0.0.1/32 scram-sha-256\n`,
      "postgresql.auto.conf": `ssl = ${tls ? "on" : "off"}\n`,
      "server.crt": tls?.cert ?? "",
      "server.key": tls?.key ?? "",
    };
    for (const [name, text] of Object.entries(files)) {
      await writeFile(join(this.data, name), text, { mode: 0o600 });
      if (user?.uid !== undefined && user.gid !== undefined) await chown(join(this.data, name), user.uid, user.gid);
    }
    await this.resume();
  }

  /** `SIGINT` ends all connections first, `SIGQUIT` is like a crash. */
  async stop(signal: "SIGINT" | "SIGQUIT" = "SIGINT"): Promise<void> {
    const { child } = this;
    if (!child || child.exitCode !== null) return;
    const exit = once(child, "exit");
    child.kill(signal);
    await exit;
  }

  async remove(): Promise<void> {
    this.freeze("SIGCONT");
    await this.stop("SIGQUIT");
    await rm(this.folder, { recursive: true, force: true });
  }

  /** Suspends the server with all its connections, or lets it continue. */
  freeze(signal: "SIGSTOP" | "SIGCONT" = "SIGSTOP"): void {
    const pid = this.child?.pid;
    const children = `/proc/${pid}/task/${pid}/children`;
    if (pid === undefined || !existsSync(children)) return;
    spawnSync("kill", [`-${signal}`, String(pid), ...readFileSync(children, "utf8").trim().split(" ")]);
  }

  /** Copies the data of the stopped server. */
  async backUp(): Promise<void> {
    spawnSync("cp", ["-a", this.data, `${this.data}.old`]);
  }

  /** Replaces the data of the stopped server by those of `backUp`. */
  async restore(): Promise<void> {
    await rm(this.data, { recursive: true });
    spawnSync("cp", ["-a", `${this.data}.old`, this.data]);
  }

  async query(sql: string): Promise<Record<string, unknown>[]> {
    const client = new Client({ connectionString: `${this.url}?host=${this.folder}` });
    await client.connect();
    try {
      return (await client.query(sql)).rows;
    } finally {
      await client.end();
    }
  }
}
