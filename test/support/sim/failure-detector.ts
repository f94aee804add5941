import type { Random } from "../../../src/core/random.ts";
import { INTRODUCTION_RETRY_MS } from "../../../src/dht/cluster/gossip-members.ts";
import type { NodeInfo } from "../../../src/dht/peer/protocol.ts";
import type { NodeRun } from "./node-run.ts";
import type { SimCluster } from "./sim-cluster.ts";

export interface Detector {
  /** Call this twice per second. */
  tick(): void;
}

interface Generation {
  heardMs: number;
  state: "alive" | "suspect" | "dead";
  told: string;
  /** True after the node responded to a handshake over HTTP. */
  introduced: boolean;
  askedMs: number;
  nodeInfo: NodeInfo;
}

/** What a node reports about itself. `told` is the part whose changes are reported. */
interface Told {
  readonly nodeInfo: NodeInfo;
  readonly told: string;
}

/**
 * Replaces gossip, and is worse: each node decides separately, and at different times, whether
 * messages between it and each other node arrive, and shares nothing. So views differ for longer
 * than with gossip, which has its own simulator.
 */
export function watchEachOther(cluster: SimCluster, random: Random): Detector {
  const views = new WeakMap<NodeRun, Map<string, Generation>>();
  const seenBy = (run: NodeRun) => {
    const known = views.get(run) ?? new Map<string, Generation>();
    views.set(run, known);
    return known;
  };
  const observe = (run: NodeRun, nodeInfo: NodeInfo, state: Generation["state"]) => {
    cluster.say(`${run.uuid} sees ${nodeInfo.uuid} ${state}`);
    run.cluster.observed(nodeInfo, state).catch(() => undefined);
  };

  function pull(run: NodeRun, other: NodeRun, { nodeInfo, told }: Told): void {
    const seen = seenBy(run);
    const before = seen.get(other.url);
    if (before && before.state === "alive" && before.told === told) {
      before.heardMs = cluster.time.nowMs;
      introduce(run, other, before);
      return;
    }
    const isSame = before?.nodeInfo.start_nonce === nodeInfo.start_nonce;
    const known = isSame ? before : { introduced: false, askedMs: Number.NEGATIVE_INFINITY };
    const { introduced, askedMs } = known;
    const now: Generation = { heardMs: cluster.time.nowMs, state: "alive", told, nodeInfo, introduced, askedMs };
    seen.set(other.url, now);
    observe(run, nodeInfo, "alive");
    introduce(run, other, now);
  }

  /** Repeats the handshake with a new member until it responds, as the production code does. */
  function introduce(run: NodeRun, other: NodeRun, seen: Generation): void {
    if (seen.introduced || cluster.time.nowMs - seen.askedMs < INTRODUCTION_RETRY_MS) return;
    seen.askedMs = cluster.time.nowMs;
    void run.meet(other.url).then((answered) => {
      seen.introduced ||= answered;
    });
  }

  function miss(run: NodeRun, url: string): void {
    const seen = seenBy(run).get(url);
    if (!seen || seen.state === "dead") return;
    const silentMs = cluster.time.nowMs - seen.heardMs;
    const state = silentMs > 5_000 && random.next() < 0.2 ? "dead" : silentMs > 2_000 ? "suspect" : seen.state;
    if (state === seen.state) return;
    seen.state = state;
    cluster.count(`seen ${state}`);
    observe(run, seen.nodeInfo, state);
  }

  /**
   * Gossip notifies a node repeatedly while another process uses its name, and the two resolve the
   * conflict (see `twice` in gossip-members.ts).
   */
  function hearOfTwins(): void {
    for (const twin of cluster.livingTwins()) {
      const other = cluster.hosts.find(({ uuid }) => uuid === twin.uuid)?.run;
      if (!other?.ready || other.clock.isFrozen || random.next() > 0.2) continue;
      other.heartbeat.meet(twin.url).catch(() => undefined); // it throws the conflict that it found
    }
  }

  return {
    tick() {
      const { network } = cluster;
      hearOfTwins();
      const telling = new Map<NodeRun, Told>();
      for (const { run } of cluster.hosts) {
        if (!run?.ready || run.clock.isFrozen) continue;
        for (const other of cluster.hosts) {
          if (other.run === run) continue;
          const target = other.run;
          const hasGossip = !cluster.withoutGossip.has(run.uuid) && !cluster.withoutGossip.has(other.uuid);
          const passes = hasGossip && network.isOpen(run.url, other.url) && network.isOpen(other.url, run.url);
          const answers = target?.ready && !target.clock.isFrozen && random.next() >= network.faults.loss;
          if (passes && answers) {
            if (random.next() >= 0.8) continue;
            const told = telling.get(target) ?? toldBy(target);
            telling.set(target, told);
            pull(run, target, told);
          } else miss(run, other.url);
        }
      }
    },
  };
}

function toldBy(run: NodeRun): Told {
  const nodeInfo = run.cluster.nodeInfo();
  return { nodeInfo, told: JSON.stringify({ ...nodeInfo, neighbors: [], free_bytes: null }) };
}
