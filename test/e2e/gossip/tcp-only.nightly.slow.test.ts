import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually, type NodeProcess, ProcessCluster, until } from "../../support/processes/processes.ts";

const POLL_MS = 200;

/** Makes the kernel drop UDP between gossip ports on loopback, until it is removed. */
class UdpBlock {
  private readonly ports: readonly string[];

  constructor(ports: readonly string[]) {
    this.ports = ports;
    this.change("-I");
  }

  lift(): void {
    this.change("-D");
  }

  private change(how: "-I" | "-D"): void {
    for (const port of this.ports) {
      const rule = ["-w", how, "INPUT", "-i", "lo", "-p", "udp", "--dport", port, "-j", "DROP"];
      const { status, stderr } = spawnSync("iptables", rule, { encoding: "utf8" });
      if (status !== 0) throw new Error(`iptables: ${stderr}`);
    }
  }
}

const probe = process.getuid?.() === 0 ? spawnSync("iptables", ["-w", "-L", "INPUT", "-n"]).status === 0 : false;
if (!probe) console.log("tcp-only.test: skipped, needs root and iptables to drop UDP");
const withIptables = probe ? test : test.skip;

// test/dht/gossip/simulation.slow.test.ts checks how long each of these may take.
withIptables(
  "with UDP blocked, all nodes stay alive, and learn of joins, leaves and deaths",
  async () => {
    const cluster = await ProcessCluster.prepare(4, { CASK_GOSSIP_PROFILE: "lan", CASK_REPLICATION: "2" });
    const nodes = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess, NodeProcess];
    const block = new UdpBlock(nodes.map((node) => node.settings["CASK_GOSSIP_PORT"] as string));
    const seenBy = async (watchers: readonly NodeProcess[], uuid: string, state: string) => {
      const isSeen = async (node: NodeProcess) =>
        (await node.status()).members.some((member) => member.uuid === uuid && member.state === state);
      await until(`${uuid} is ${state} for all nodes`, async () =>
        (await Promise.all(watchers.map(isSeen))).every(Boolean),
      );
    };
    const staysAlive = async (watched: readonly NodeProcess[], ms: number) => {
      const untilMs = performance.now() + ms;
      while (performance.now() < untilMs) {
        for (const node of watched) {
          const { members } = await node.status();
          expect(members).toHaveLength(watched.length - 1);
          // On a busy machine, a member can miss one probe, and is suspect until it refutes that.
          expect(members.filter(({ state }) => state !== "alive" && state !== "suspect")).toEqual([]);
        }
        await sleep(POLL_MS);
      }
      await eventually(async () => {
        for (const node of watched) {
          const { members } = await node.status();
          expect(members.map(({ state }) => state)).toEqual(watched.slice(1).map(() => "alive"));
        }
      }, 10_000);
    };
    try {
      const [first, second, third, fourth] = nodes;
      for (const node of [first, second, third]) node.start();
      await cluster.untilMet([first, second, third]);
      // Longer than the minimum suspicion timeout: a member that is only reachable over TCP stays
      // alive.
      await staysAlive([first, second, third], 12_000);
      fourth.start();
      await until("the node listens", async () => (await fetch(`${fourth.url}/healthz`)).ok);
      await seenBy([first, second, third], "node3", "alive");
      await cluster.untilMet();
      await staysAlive(nodes, 4_000);
      await fourth.kill();
      await seenBy([first, second, third], "node3", "dead");
      fourth.start();
      await until("the node listens", async () => (await fetch(`${fourth.url}/healthz`)).ok);
      await seenBy([first, second, third], "node3", "alive");
      await fourth.kill(); // before any node could find out how to reach it
      await seenBy([first, second, third], "node3", "dead");
      const leaving = third.stop();
      await seenBy([first, second], "node2", "left");
      expect(await leaving).toBe(0);
    } finally {
      block.lift();
      await cluster.stop();
    }
  },
  180_000,
);
