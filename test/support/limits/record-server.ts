import { type ChildProcess, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { Agent } from "node:http";
import { join, resolve } from "node:path";
import { freePorts } from "../processes/free-ports.ts";
import { INHERITED, until } from "../processes/processes.ts";
import { TemporaryFolders } from "../processes/temporary-folder.ts";
import { type Answered, type Credentials, sendRaw, signedHeaders, type ToSend } from "../s3/signed-request.ts";

export const ROOT: Credentials = { name: "admin", secret: "secret-of-the-admin" };

/** Linux reports CPU time in hundredths of a second on all platforms. */
const TICK_MS = 10;

/** A real `cask server` with one drive, whose CPU time and memory can be read. Needs Linux. */
export class MeasuredServer {
  readonly s3Url: string;
  readonly url: string;
  private readonly child: ChildProcess;
  private readonly folder: string;
  private readonly agent = new Agent({ keepAlive: true });

  private constructor(built: string, folder: string, [s3Port, port, webhookPort]: readonly number[]) {
    this.folder = folder;
    this.s3Url = `http://127.0.0.1:${s3Port}`;
    this.url = `http://127.0.0.1:${port}`;
    const addresses = ["--address", `127.0.0.1:${s3Port}`, "--console-address", `127.0.0.1:${port}`];
    const env = {
      ...INHERITED,
      HOME: folder,
      MINIO_ROOT_USER: ROOT.name,
      MINIO_ROOT_PASSWORD: ROOT.secret,
      CASK_WEBHOOKS: `hook=http://127.0.0.1:${webhookPort}/`, // no bucket with a rule gets an object
    };
    const args = [resolve(built, "dist/cli/cask.js"), "server", join(folder, "data"), ...addresses];
    this.child = spawn(process.execPath, args, { env, cwd: folder, stdio: "ignore" });
  }

  /** `built`: a built checkout. */
  static async start(built: string): Promise<MeasuredServer> {
    const server = new MeasuredServer(built, await new TemporaryFolders().make(), await freePorts(3));
    try {
      await until("the server answers", () => server.s3("GET /").then(Boolean, () => false));
      return server;
    } catch (error) {
      await server.stop();
      throw error;
    }
  }

  async stop(): Promise<void> {
    this.agent.destroy();
    if (this.child.kill("SIGKILL")) await once(this.child, "exit");
    await rm(this.folder, { recursive: true, force: true });
  }

  /** Of all threads. */
  cpuMs(): number {
    const fields = readFileSync(`/proc/${this.child.pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
    return TICK_MS * (Number(fields[11]) + Number(fields[12]));
  }

  residentMib(): number {
    return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${this.child.pid}/status`, "utf8"))?.[1]) / 1_024;
  }

  /** Sends a signed request, such as "PUT /docs". Rejects unless it succeeds. */
  s3(line: string, body: string | Uint8Array = "", more: Record<string, string> = {}): Promise<Answered> {
    const headers = { "content-md5": createHash("md5").update(body).digest("base64"), ...more };
    const toSend = { ...partsOf(line), body, headers };
    return this.send(this.s3Url, { ...toSend, headers: signedHeaders(this.s3Url, toSend, ROOT) });
  }

  /** Sends JSON to cask's own API as the administrator. Rejects unless it succeeds. */
  api(line: string, fields?: object): Promise<Answered> {
    const headers = { authorization: `Bearer ${ROOT.secret}`, "content-type": "application/json" };
    return this.send(this.url, { ...partsOf(line), headers, body: fields ? JSON.stringify(fields) : "" });
  }

  async send(url: string, toSend: ToSend): Promise<Answered> {
    const answer = await sendRaw(url, toSend, { agent: this.agent });
    if (answer.status < 400) return answer;
    throw new Error(`${toSend.method} ${toSend.path} got ${answer.status}: ${answer.body.slice(0, 300)}`);
  }
}

function partsOf(line: string): Pick<ToSend, "method" | "path"> {
  const [method = "", path = ""] = line.split(" ");
  return { method, path };
}
