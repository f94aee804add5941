import type { Answer, Machine } from "./machine.ts";

export const BUCKET = "/docs";

export type Violation =
  "loss" | "false 404" | "second winner" | "outage" | "wrong members" | "written below a mount point" | "no progress";

/** Records the acknowledged writes, and checks every later answer against them. No object is overwritten or deleted. */
export class Ledger {
  /** The body of each object, by its path. */
  readonly acknowledged = new Map<string, string>();
  /** The first case of each kind. */
  readonly violations = new Map<Violation, string>();
  private count = 0;

  report(violation: Violation, detail: string): void {
    if (!this.violations.has(violation)) this.violations.set(violation, `${detail} (${new Date().toISOString()})`);
  }

  newPath(): string {
    return `${BUCKET}/object-${++this.count}`;
  }

  put(machine: Machine): Promise<Answer> {
    return this.write(machine, this.newPath(), {});
  }

  /** A conditional write, which at most one client may win. */
  putIfAbsent(machine: Machine, path = this.newPath()): Promise<Answer> {
    return this.write(machine, path, { "if-none-match": "*" });
  }

  /** Reads an acknowledged object. */
  async get(machine: Machine, path: string): Promise<Answer> {
    const answer = await machine.s3({ method: "GET", path });
    if (answer.status === 404) this.report("false 404", `${machine.host} answered 404 for ${path}`);
    if (answer.status === 200 && answer.body !== this.acknowledged.get(path)) {
      this.report("loss", `${machine.host} returned other bytes for ${path}`);
    }
    return answer;
  }

  private async write(machine: Machine, path: string, headers: Record<string, string>): Promise<Answer> {
    const body = `write ${++this.count}\n`.repeat(20);
    const answer = await machine.s3({ method: "PUT", path, headers, body });
    // Applications create their bucket when it is missing, and so would fill a second cluster.
    if (answer.status === 404) await machine.s3({ method: "PUT", path: BUCKET });
    if (answer.status !== 200) return answer;
    if (this.acknowledged.has(path)) this.report("second winner", `${machine.host} created ${path} again`);
    else this.acknowledged.set(path, body);
    return answer;
  }
}
