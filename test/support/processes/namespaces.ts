import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** Returns in one line why network namespaces are unavailable on this machine, or null. */
export function whyNoNamespaces(): string | null {
  if (process.platform !== "linux" || process.getuid?.() !== 0) return "network namespaces need Linux and root";
  if (spawnSync("ip", ["-V"]).status !== 0) return "network namespaces need ip (iproute2)";
  if (spawnSync("iptables", ["-V"]).status !== 0) return "partitions need iptables";
  const probe = spawnSync("ip", ["netns", "add", `cask-probe${process.pid}`]);
  spawnSync("ip", ["netns", "del", `cask-probe${process.pid}`]);
  return probe.status === 0 ? null : "this kernel does not allow network namespaces";
}

/**
 * Hosts on one bridge, each in a separate network namespace. This process can reach all of them.
 */
export class Namespaces {
  readonly names: readonly string[];

  private readonly id: number;

  private constructor(count: number, id: number) {
    this.id = id;
    this.names = Array.from({ length: count }, (_, i) => `cask${id}-n${i}`);
  }

  /** Sets that exist at the same time need different ids, from 1 to 254. */
  static make(count: number, id = 77): Namespaces {
    const spaces = new Namespaces(count, id);
    const { bridge } = spaces;
    spaces.remove();
    run("ip", ["link", "add", bridge, "type", "bridge"]);
    run("ip", ["addr", "add", `10.99.${id}.254/24`, "dev", bridge]);
    run("ip", ["link", "set", bridge, "up"]);
    // A container engine drops traffic of other bridges, even between ports of one bridge.
    run("iptables", ["-w", "-I", ...spaces.forwardRule]);
    for (const [i, name] of spaces.names.entries()) {
      run("ip", ["netns", "add", name]);
      run("ip", ["link", "add", spaces.port(i), "type", "veth", "peer", "name", "eth0", "netns", name]);
      run("ip", ["link", "set", spaces.port(i), "master", bridge, "up"]);
      run("ip", ["-n", name, "addr", "add", `${spaces.address(i)}/24`, "dev", "eth0"]);
      run("ip", ["-n", name, "link", "set", "eth0", "up"]);
      run("ip", ["-n", name, "link", "set", "lo", "up"]);
    }
    return spaces;
  }

  private get bridge(): string {
    return `cask${this.id}-br`;
  }

  private get forwardRule(): string[] {
    return ["FORWARD", "-i", this.bridge, "-o", this.bridge, "-j", "ACCEPT"];
  }

  private port(i: number): string {
    return `cask${this.id}-v${i}`;
  }

  address(i: number): string {
    return `10.99.${this.id}.${i + 1}`;
  }

  /** Limits a host's link in both directions. Like a router, it drops the packets that would wait for over 200 ms. */
  limit(i: number, mbitPerSecond: number): void {
    const bucket = ["root", "tbf", "rate", `${mbitPerSecond}mbit`, "burst", "128kb", "latency", "200ms"];
    run("tc", ["qdisc", "replace", "dev", this.port(i), ...bucket]);
    run("tc", ["-n", this.names[i] as string, "qdisc", "replace", "dev", "eth0", ...bucket]);
  }

  receivedBytes(i: number): number {
    return Number(readFileSync(`/sys/class/net/${this.port(i)}/statistics/tx_bytes`, "utf8"));
  }

  /** Returns the prefix that runs a command on that host. */
  prefix(i: number): readonly string[] {
    return ["ip", "netns", "exec", this.names[i] as string];
  }

  /** Drops all packets between hosts of different groups. */
  partition(...groups: ReadonlyArray<readonly number[]>): void {
    for (const [g, group] of groups.entries()) {
      const others = groups.flatMap((other, h) => (h === g ? [] : other));
      for (const i of group) {
        for (const other of others) {
          run("ip", [
            "netns",
            "exec",
            this.names[i] as string,
            "iptables",
            "-w",
            "-A",
            "INPUT",
            "-s",
            this.address(other),
            "-j",
            "DROP",
          ]);
        }
      }
    }
  }

  heal(): void {
    for (const name of this.names) run("ip", ["netns", "exec", name, "iptables", "-w", "-F", "INPUT"]);
  }

  /** Also removes what an earlier run may have left. */
  remove(): void {
    // The links are deleted first. Those of a deleted namespace disappear with a delay, and would
    // conflict with new ones.
    for (const i of this.names.keys()) spawnSync("ip", ["link", "del", this.port(i)]);
    for (const name of this.names) spawnSync("ip", ["netns", "del", name]);
    spawnSync("ip", ["link", "del", this.bridge]);
    while (spawnSync("iptables", ["-w", "-D", ...this.forwardRule]).status === 0);
  }
}

function run(command: string, args: readonly string[]): void {
  const { status, stderr } = spawnSync(command, args, { encoding: "utf8" });
  if (status !== 0) throw new Error(`${command} ${args.join(" ")}: ${stderr}`);
}
