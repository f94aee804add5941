import { readFileSync } from "node:fs";
import { join } from "node:path";
import { MIB } from "../../../src/core/limits.ts";
import { PROGRAM_BYTES } from "../../../src/core/memory/budget.ts";
import { MemoryGroup } from "../../bench/memory-group.ts";
import { type Call, prepared } from "../aged/server.ts";
import { alone } from "../machines/commands.ts";
import { Fleet } from "../machines/fleet.ts";
import { type Machine, PORTS } from "../machines/machine.ts";
import { until } from "../processes/processes.ts";
import { type Answered, sendRaw } from "../s3/signed-request.ts";

export const LIMIT_BYTES = 256 * MIB;

/** What a process may allocate before Linux begins to drop the pages of its program. */
export const ALLOCATED_MAX_BYTES = LIMIT_BYTES - PROGRAM_BYTES / 2;

/**
 * A `cask server` with one drive and 256 MiB. It runs in a control group if one can be made, and otherwise with the
 * same budget and the heap that V8 would choose there.
 */
export class SmallServer {
  readonly machine: Machine;
  readonly group = groupIfPermitted();
  private readonly fleet: Fleet;
  private clusterSecret = "";

  constructor(built?: string) {
    this.fleet = new Fleet(built);
    this.machine = this.fleet.addOutsider(1);
    this.machine.env = {
      CASK_WEBHOOKS: `failing=http://${this.machine.host}:${PORTS.console}/no-such-route`,
      ...(!this.group && { CASK_MEMORY: "256MiB", NODE_OPTIONS: "--max-old-space-size=128" }),
    };
    if (this.group) this.machine.prefix = ["sh", ...this.group.shellArgs([])];
  }

  async start(): Promise<void> {
    const { machine } = this;
    machine.start(alone(machine));
    const answers = async () => (await machine.s3({ method: "GET", path: "/" })).status === 200;
    const hasStarted = async () => !machine.isRunning || (await answers());
    await until("the server answers", hasStarted, 90_000).catch(() => machine.kill());
    if (!machine.isRunning) throw new Error(`the server did not start: ${machine.log().slice(-2_000)}`);
    this.clusterSecret = readFileSync(join(machine.mountPoint(1), "data/.cask/cluster-secret"), "utf8").trim();
  }

  /** The memory that the kernel can't reclaim. It is 0 once the server has ended. */
  allocatedBytes(): number {
    try {
      const status = readFileSync(`/proc/${this.machine.pid}/status`, "latin1");
      return 1_024 * Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0);
    } catch (_ended) {
      return 0;
    }
  }

  prepare(call: Call) {
    return prepared(call, this.machine, this.clusterSecret);
  }

  send(call: Call): Promise<Answered> {
    const { url, ...toSend } = this.prepare(call);
    return sendRaw(url, toSend);
  }

  /** Like `send`, but rejects unless the request succeeds. */
  async demand(call: Call): Promise<string> {
    const { status, body } = await this.send(call);
    if (status >= 400) throw new Error(`${call.line} got ${status}: ${body.slice(0, 300)}`);
    return body;
  }

  async remove(): Promise<void> {
    await this.fleet.remove();
    this.group?.remove();
  }
}

function groupIfPermitted(): MemoryGroup | undefined {
  try {
    return new MemoryGroup(LIMIT_BYTES);
  } catch (_notPermitted) {
    return undefined;
  }
}
