import { execFileSync } from "node:child_process";
import { openSync, read, writeSync } from "node:fs";
import type { Namespaces } from "../support/processes/namespaces.ts";

/** TUNSETIFF with IFF_TUN and IFF_NO_PI, on standard input. Node.js has no ioctl. */
const NAME_DEVICE =
  "import fcntl, struct, sys; fcntl.ioctl(0, 0x400454CA, struct.pack('16sH22x', sys.argv[1].encode(), 0x1001))";

const MTU_BYTES = 9_000;

/** The last byte of the destination in an IPv4 header. */
const DESTINATION_AT = 19;

/**
 * Routes the packets between three hosts through this process, which delays them, because not every kernel has netem.
 * Clients still reach each host directly. It ends when the namespaces are removed.
 */
export class DistantLinks {
  /** For each host. A packet takes the longer time of its two hosts. */
  roundTripsMs: readonly number[] = [];
  private readonly devices: readonly number[];

  constructor(hosts: Namespaces) {
    this.devices = hosts.names.map((name, i) => {
      const device = openSync("/dev/net/tun", "r+");
      execFileSync("python3", ["-c", NAME_DEVICE, name], { stdio: [device] });
      execFileSync("ip", ["link", "set", name, "netns", name]);
      const ip = (line: string) => execFileSync("ip", ["-n", name, ...line.split(" ")]);
      ip(`link set ${name} mtu ${MTU_BYTES} txqueuelen 5000 up`);
      for (const other of hosts.names.keys()) {
        if (other !== i) ip(`route add ${hosts.address(other)} dev ${name} src ${hosts.address(i)}`);
      }
      return device;
    });
    for (const source of this.devices.keys()) this.receive(source);
  }

  private receive(source: number): void {
    read(this.devices[source] as number, Buffer.allocUnsafe(MTU_BYTES), (error, length, buffer) => {
      if (error) return;
      this.forward(source, buffer.subarray(0, length));
      this.receive(source);
    });
  }

  private forward(source: number, packet: Buffer): void {
    const target = packet.readUInt8(DESTINATION_AT) - 1;
    const device = this.devices[target];
    if (device === undefined) return;
    const delayMs = Math.max(this.roundTripsMs[source] ?? 0, this.roundTripsMs[target] ?? 0) / 2;
    if (delayMs > 0) setTimeout(() => writeSync(device, packet), delayMs);
    else writeSync(device, packet);
  }
}
