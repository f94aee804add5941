import { once } from "node:events";
import { cpSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { stripTypeScriptTypes } from "node:module";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { isDeepStrictEqual } from "node:util";
import { DAY_MS } from "../../../src/core/limits.ts";
import { VERSION } from "../../../src/core/version.ts";
import { HEADER } from "../../../src/dht/peer/protocol.ts";
import { alone } from "../machines/commands.ts";
import type { Fleet } from "../machines/fleet.ts";
import { type Machine, PORTS, ROOT, type Variables } from "../machines/machine.ts";
import { type Status, until } from "../processes/processes.ts";
import { signedHeaders } from "../s3/signed-request.ts";
import { addObjects, addPastDeletions, type Shape } from "./generator.ts";
import type { Reading } from "./meter.ts";

const START_TIMEOUT_MS = 900_000;

/** After that, the history of a saved store begins to expire. */
const REUSABLE_MS = 4 * DAY_MS;

/** A request. `line` is its method and path. An object as `body` is sent as JSON. */
export interface Call {
  readonly api: "s3" | "http" | "console" | "peer";
  readonly line: string;
  readonly body?: string | Uint8Array | object | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  /** The expected status, if it is 400 or more. */
  readonly status?: number;
  /** The client leaves with a reset. A server that sends nothing can't tell a plain close from a half-close. */
  readonly resets?: boolean;
}

/** A `cask server` with one drive, whose work is measured from within. */
export class AgedServer {
  readonly machine: Machine;
  private clusterSecret = "";
  private meter: Socket | undefined;

  constructor(fleet: Fleet) {
    this.machine = fleet.addOutsider(1);
    this.machine.env = {};
  }

  get dataFolder(): string {
    return join(this.machine.mountPoint(1), "data/.cask");
  }

  async generate(shape: Shape): Promise<void> {
    await this.start();
    await this.machine.stop();
    addObjects(this.dataFolder, shape);
    await this.start(); // writes the checkpoint of the blob index
    await this.machine.stop();
    addPastDeletions(this.dataFolder, shape);
  }

  /** Like `generate`, but keeps the store in a folder. The server gets a copy, because jobs delete much of it. */
  async generateOrReuse(shape: Shape, folder: string): Promise<void> {
    const shapeFile = join(folder, "shape.json");
    const savedDrive = join(folder, "drive1");
    if (existsSync(shapeFile)) {
      const saved: Shape = JSON.parse(readFileSync(shapeFile, "utf8"));
      if (shape.nowMs - saved.nowMs > REUSABLE_MS) throw new Error(`the store in ${folder} is too old: delete it`);
      if (!isDeepStrictEqual({ ...saved, nowMs: shape.nowMs }, shape))
        throw new Error(`the store in ${folder} has another shape: delete it`);
      cpSync(savedDrive, this.machine.mountPoint(1), { recursive: true });
      return;
    }
    await this.generate(shape);
    cpSync(this.machine.mountPoint(1), savedDrive, { recursive: true });
    writeFileSync(shapeFile, JSON.stringify(shape));
  }

  /** Resolves once the server answers from its metadata. */
  async start(env: Variables = {}): Promise<void> {
    const { machine } = this;
    // A start with a master key encrypts this file.
    const secretFile = join(this.dataFolder, "cluster-secret");
    if (existsSync(secretFile)) this.clusterSecret ||= readFileSync(secretFile, "utf8").trim();
    // The server gets JavaScript, because the type stripper would add to its memory and its start time.
    const meterFile = join(machine.folder, "meter.mjs");
    writeFileSync(meterFile, stripTypeScriptTypes(readFileSync("test/support/aged/meter.ts", "utf8")));
    const nodeOptions = `--import ${meterFile} ${env["NODE_OPTIONS"] ?? ""}`;
    machine.start({ ...alone(machine), env: { ...env, NODE_OPTIONS: nodeOptions } });

    const answers = async () => (await machine.s3({ method: "HEAD", path: "/absent/key" })).status === 404;
    await until("the server answers", async () => !machine.isRunning || (await answers()), START_TIMEOUT_MS);
    if (!machine.isRunning) throw new Error(`the server did not start: ${machine.log()}`);
    this.meter = connect(join(machine.folder, "meter.sock"));
  }

  async read(): Promise<Reading> {
    const meter = this.meter as Socket;
    if (meter.destroyed) throw new Error(`the server has ended: ${this.machine.log().slice(-2_000)}`);
    meter.write("?");
    return JSON.parse(String(await once(meter, "data")));
  }

  /** Rejects unless the response has the expected status. */
  async open(call: Call, signal?: AbortSignal): Promise<IncomingMessage> {
    const { url, method, path, headers, body } = prepared(call, this.machine, this.clusterSecret);
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const sent = request(url + path, { method, headers, signal: call.resets ? undefined : signal }, resolve);
      if (call.resets) signal?.addEventListener("abort", () => sent.destroyed || sent.socket?.resetAndDestroy());
      sent.on("error", reject).end(body);
    });
    const status = response.statusCode ?? 0;
    if (call.status ? status === call.status : status < 400) return response;
    throw new Error(`${call.line} got ${status}: ${(await text(response)).slice(0, 300)}`);
  }

  async send(call: Call): Promise<string> {
    return text(await this.open(call));
  }

  async workers(): Promise<Status["workers"]> {
    return JSON.parse(await this.send({ api: "http", line: "GET /status/" })).workers;
  }

  /** Resolves when all workers have ended their steps, so that their work does not count toward that of requests. */
  async pauseWorkers(): Promise<void> {
    await this.switchWorkers("pause");
    const havePaused = async () => (await this.workers()).every(({ state }) => state !== "working");
    await until("all workers have paused", havePaused);
  }

  /** To resume a worker also wakes it. */
  async switchWorkers(action: "pause" | "resume"): Promise<void> {
    for (const { name } of await this.workers()) {
      await this.send({ api: "http", line: `POST /workers/${encodeURIComponent(name)}/${action}/`, body: {} });
    }
  }
}

/** Returns the request for a call, with its credentials. */
export function prepared(call: Call, machine: Machine, clusterSecret: string) {
  const [method = "", path = ""] = call.line.split(" ");
  const url = `http://${machine.host}:${call.api === "s3" ? PORTS.s3 : PORTS.console}`;
  const given = call.body ?? "";
  const isRaw = typeof given === "string" || given instanceof Uint8Array;
  const body = isRaw ? given : JSON.stringify(given);
  const own = { ...(!isRaw && { "content-type": "application/json" }), ...call.headers };
  const headers =
    call.api === "s3"
      ? signedHeaders(url, { method, path, body, headers: own }, ROOT)
      : { ...headersFor(call, clusterSecret), ...own };
  return { url, method, path, headers, body };
}

function headersFor({ api }: Call, clusterSecret: string): Record<string, string> {
  if (api === "peer") return { [HEADER.secret]: clusterSecret, [HEADER.version]: VERSION };
  return { authorization: `Bearer ${ROOT.secret}`, accept: api === "console" ? "text/html" : "application/json" };
}
