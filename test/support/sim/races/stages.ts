import type { Site } from "../lagging/site.ts";
import type { Host } from "../sim-cluster.ts";
import type { Pair } from "./pairs.ts";
import type { Side } from "./subject.ts";

/** Where two operations overlap, and what makes them slow enough for that. */
export interface Stage {
  readonly name: "one node" | "cluster";
  readonly description: string;
  readonly hosts: Readonly<Record<Side, Host>>;
  /** The node that builds the starting state. */
  readonly builder: Host;
  /** The nodes that get neither operation. */
  readonly bystanders: readonly Host[];
  readonly bodyDelayMs: Readonly<Record<Side, number>>;
  /** Returns the function that restores the usual speed. */
  slowDown(): () => void;
}

/** A node whose links are slow throughout a run, so that its peers stop waiting for it. */
export interface DistantNode {
  readonly host: Host;
  readonly latencyMs: number;
}

export function singleNodeStage(site: Site): Stage {
  const host = site.reference;
  const commitMs = site.pick([2, 10, 30]);
  const diskMs = site.pick([0, 2, 10]);
  return {
    name: "one node",
    description: `one node, ${commitMs} ms per transaction, ${diskMs} ms per disk call`,
    hosts: { a: host, b: host },
    builder: host,
    bystanders: [],
    bodyDelayMs: pickBodyDelays(site, 4 * commitMs),
    slowDown() {
      site.setCommitTime(host, commitMs);
      host.diskTrouble = () => (diskMs > 0 ? site.clock.sleep(diskMs).then(() => undefined) : undefined);
      return () => {
        site.setCommitTime(host, 0);
        host.diskTrouble = () => undefined;
      };
    },
  };
}

export function clusterStage(site: Site, pair: Pair, distant: DistantNode | undefined): Stage {
  const hosts = pickHosts(site, pair, distant);
  const bystanders = site.listening.filter((host) => host !== hosts.a && host !== hosts.b);
  const latencyMs = distant?.latencyMs ?? site.pick([10, 40, 100]);
  const slow = distant?.host ?? site.pick([hosts.a, hosts.b, undefined]);
  // A slow transaction lets a peer's changes come between a check and the write, or makes several of them arrive at once.
  const commitMs = site.pick([undefined, latencyMs / 2]);
  const transactions = commitMs ? `, ${commitMs} ms per transaction` : "";
  const links = slow ? `the links of ${slow.uuid}` : "all links";
  return {
    name: "cluster",
    description: `${hosts.a.uuid} and ${hosts.b.uuid}, ${latencyMs} ms on ${links}${distant ? " throughout" : ""}${transactions}`,
    hosts,
    builder: site.pick(site.listening.filter((host) => host !== distant?.host)),
    bystanders,
    bodyDelayMs: pickBodyDelays(site, 2 * latencyMs),
    slowDown() {
      const { network } = site.cluster;
      const usual = network.latencyMs;
      setLatency(site, slow, latencyMs);
      for (const host of Object.values(hosts)) site.setCommitTime(host, commitMs);
      return () => {
        for (const host of Object.values(hosts)) site.setCommitTime(host);
        network.latencyMs = usual;
      };
    },
  };
}

/** Slows down the links of one node, or all links. */
export function setLatency(site: Site, host: Host | undefined, latencyMs: number): void {
  site.cluster.network.latencyMs = (from, to) => (!host || from === host.url || to === host.url ? latencyMs : 0);
}

/** Returns two different nodes. Only the first node does background work, and a distant node always takes part. */
function pickHosts(site: Site, pair: Pair, distant: DistantNode | undefined): Record<Side, Host> {
  const first = site.listening[0] as Host;
  const otherThan = (host: Host) =>
    distant && distant.host !== host ? distant.host : site.pick(site.listening.filter((other) => other !== host));
  if ("worker" in pair.a) return { a: first, b: otherThan(first) };
  if ("worker" in pair.b) return { a: otherThan(first), b: first };
  const a = site.pick(site.listening);
  return { a, b: otherThan(a) };
}

function pickBodyDelays(site: Site, delayMs: number): Record<Side, number> {
  return { a: site.chance(0.25) ? delayMs : 0, b: site.chance(0.25) ? delayMs : 0 };
}
