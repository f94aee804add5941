import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { S3 } from "@aws-sdk/client-s3";
import { freePorts } from "../processes/free-ports.ts";
import { INHERITED, until } from "../processes/processes.ts";
import { type Credentials, sendRaw, sendSigned } from "../s3/signed-request.ts";

export const MINIO = [process.env["MINIO"] ?? "minio"];
export const CASK = [process.execPath, "dist/cli/cask.js"];
export const hasMinio = () => spawnSync(MINIO[0] as string, ["--version"]).status === 0;

export const ROOT = { name: "root", secret: "secret-of-root" };
export const VARIABLES = {
  MINIO_ROOT_USER: ROOT.name,
  MINIO_ROOT_PASSWORD: ROOT.secret,
  MINIO_KMS_SECRET_KEY: `main:${btoa("a master key for takeover tests.")}`,
  MINIO_BROWSER: "off",
  MINIO_UPDATE: "off",
};

/** MinIO or cask on a folder, with the same command line and variables. */
export class Server {
  private static readonly all = new Set<Server>();
  output = "";
  /** Further variables for `cask`. */
  cliVariables = {};
  readonly url: string;
  readonly consoleUrl: string;
  readonly s3: S3;
  readonly child: ChildProcess;
  readonly exited: Promise<number>;

  static async launch(command: string[], folder: string, env: object = {}, ...flags: string[]): Promise<Server> {
    const [s3, pages] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    const line = [...command.slice(1), "server", folder, `--address=${s3}`, `--console-address=${pages}`, ...flags];
    const child = spawn(command[0] as string, line, {
      env: { ...INHERITED, ...VARIABLES, HOME: dirname(folder), ...env },
    });
    return new Server(child, `http://${s3}`, `http://${pages}`);
  }

  static async start(...given: Parameters<typeof Server.launch>): Promise<Server> {
    const server = await Server.launch(...given);
    const answers = async () =>
      (await server.send("GET /minio/admin/v3/list-canned-policies").catch(() => null))?.status === 200;
    await until("the server answers", async () => server.child.exitCode !== null || answers(), 1_800_000);
    if (server.child.exitCode !== null) throw new Error(server.output);
    // MinIO's first load of users and policies can undo changes made meanwhile. This request waits for it.
    if (given[0] === MINIO) await server.send("GET /minio/admin/v3/list-users");
    return server;
  }

  static async stopAll(): Promise<void> {
    await Promise.all([...Server.all].map((server) => server.stop()));
  }

  private constructor(child: ChildProcess, url: string, consoleUrl: string) {
    this.child = child;
    this.url = url;
    this.consoleUrl = consoleUrl;
    this.exited = once(child, "close").then(([code]) => code);
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on("data", (chunk) => {
        this.output += chunk;
      });
    }
    const credentials = { accessKeyId: ROOT.name, secretAccessKey: ROOT.secret };
    this.s3 = new S3({ endpoint: url, region: "us-east-1", forcePathStyle: true, credentials });
    Server.all.add(this);
  }

  /** `line`: such as "GET /docs/a". */
  send(line: string, body: string | Buffer = "", headers = {}, who: Credentials | null = ROOT) {
    const [method = "", path = ""] = line.split(" ");
    const request = { method, path, body, headers };
    return who ? sendSigned(this.url, request, who) : sendRaw(this.url, request);
  }

  async setWorker(worker: string, action: "pause" | "resume"): Promise<void> {
    const headers = { authorization: `Bearer ${ROOT.secret}` };
    await sendRaw(this.consoleUrl, { method: "POST", path: `/workers/${worker}/${action}/`, headers });
  }

  /** Lets one of cask's workers run now. */
  async wake(worker: string): Promise<void> {
    await this.setWorker(worker, "pause");
    await this.setWorker(worker, "resume");
  }

  cask(...words: string[]) {
    const env = {
      ...INHERITED,
      ...VARIABLES,
      ...this.cliVariables,
      CASK_URL: this.consoleUrl,
      CASK_TOKEN: ROOT.secret,
    };
    return promisify(execFile)(process.execPath, [...CASK.slice(1), ...words], { env });
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    this.s3.destroy();
    this.child.kill(signal);
    await this.exited;
    Server.all.delete(this);
  }
}
