import { setTimeout as sleep } from "node:timers/promises";
import { bytesOf } from "../storage/store-blob.ts";
import { fetchFile, type NodeProcess, type NodeSettings, ProcessCluster, post, until } from "./processes.ts";

export interface RollingOptions {
  readonly nodes: number;
  readonly replication: number;
  readonly requestsPerSecond: number;
  /** Each round restarts every node once with these additional settings. */
  readonly rounds: readonly NodeSettings[];
  readonly onProgress?: (message: string) => void;
}

export interface RollingReport {
  readonly gets: number;
  readonly puts: number;
  readonly restarts: number;
  readonly slowestMs: number;
  readonly failedGets: string[];
  readonly failedPuts: string[];
  /** Acknowledged blobs that a node did not return afterwards. */
  readonly lost: string[];
}

/** Clients that store and fetch blobs on all nodes that are not being restarted. */
export interface Load {
  readonly cluster: ProcessCluster;
  /** Nodes that get no requests. */
  readonly restarting: Set<NodeProcess>;
  readonly acknowledged: Map<string, Buffer>;
  readonly underWay: Set<Promise<void>>;
  readonly report: { gets: number; puts: number; slowestMs: number; failedGets: string[]; failedPuts: string[] };
  count: number;
  onlyReads: boolean;
  stopped: boolean;
}

/** Restarts all nodes one after the other, while clients use the other nodes. */
export async function rollingRestart(options: RollingOptions): Promise<RollingReport> {
  const more = { CASK_RECONCILE_INTERVAL: "1", CASK_REPLICATION: String(options.replication) };
  const cluster = await ProcessCluster.start(options.nodes, more);
  try {
    let restarts = 0;
    const report = await underLoad(cluster, options.requestsPerSecond, async (load) => {
      await untilServed(load, 2 * options.requestsPerSecond);
      for (const settings of options.rounds) {
        for (const node of cluster.nodes) {
          const ms = await restart(load, node, settings);
          restarts++;
          options.onProgress?.(`${node.name} restarted in ${ms} ms`);
          await untilServed(load, options.requestsPerSecond);
        }
      }
    });
    return { ...report, restarts };
  } finally {
    await cluster.stop();
  }
}

/**
 * Runs `change` while clients use the cluster, and checks afterwards that no acknowledged blob is
 * lost.
 */
export async function underLoad(
  cluster: ProcessCluster,
  requestsPerSecond: number,
  change: (load: Load) => Promise<void>,
): Promise<Omit<RollingReport, "restarts">> {
  const report: Load["report"] = { gets: 0, puts: 0, slowestMs: 0, failedGets: [], failedPuts: [] };
  const load: Load = {
    cluster,
    restarting: new Set(),
    acknowledged: new Map(),
    underWay: new Set(),
    report,
    count: 0,
    onlyReads: false,
    stopped: false,
  };
  const loading = putLoad(load, 1000 / requestsPerSecond);
  try {
    await change(load);
  } finally {
    load.stopped = true;
    await loading;
    await Promise.all(load.underWay);
  }
  return { ...report, lost: await findLost(load) };
}

/**
 * Runs `whileStopped` between stop and start. Resolves with the time that it took, when the node
 * has met the others again.
 */
export async function restart(
  load: Load,
  node: NodeProcess,
  settings: NodeSettings = {},
  whileStopped: () => Promise<void> = async () => undefined,
): Promise<number> {
  load.restarting.add(node);
  const begunMs = performance.now();
  const code = await node.stop();
  if (code !== 0) throw new Error(`${node.name} ended with ${code}: ${node.output.slice(-2_000)}`);
  await whileStopped();
  node.start(settings);
  await load.cluster.untilMet(load.cluster.nodes.filter((each) => each === node || !load.restarting.has(each)));
  load.restarting.delete(node);
  return Math.round(performance.now() - begunMs);
}

/** Resolves when `count` more requests have ended. */
export async function untilServed(load: Load, count: number): Promise<void> {
  const endedCount = () => load.count - load.underWay.size;
  const wanted = endedCount() + count;
  await until(`${count} more requests have ended`, async () => endedCount() >= wanted);
}

async function putLoad(load: Load, everyMs: number): Promise<void> {
  for (let nextMs = performance.now(); !load.stopped; nextMs += everyMs) {
    await sleep(Math.max(0, nextMs - performance.now()));
    const able = load.cluster.nodes.filter((node) => !load.restarting.has(node));
    const node = able[load.count++ % able.length] as NodeProcess;
    const stores = load.acknowledged.size === 0 || (load.count % 3 === 0 && !load.onlyReads);
    const work = (stores ? store(load, node) : read(load, node)).finally(() => load.underWay.delete(work));
    load.underWay.add(work);
  }
}

async function store({ acknowledged, report, count }: Load, node: NodeProcess): Promise<void> {
  const bytes = bytesOf(1_000 + (count % 50_000), count);
  const begunMs = performance.now();
  report.puts++;
  try {
    const { status, success, key, error } = await post(node, bytes);
    if (status === 200 && success) acknowledged.set(key, bytes);
    else report.failedPuts.push(`${node.name}: ${status} ${error?.message}`);
  } catch (error) {
    report.failedPuts.push(`${node.name}: ${describe(error)}`);
  }
  report.slowestMs = Math.max(report.slowestMs, performance.now() - begunMs);
}

async function read({ acknowledged, report, count }: Load, node: NodeProcess): Promise<void> {
  const keys = [...acknowledged.keys()];
  const key = keys[(count * 7919) % keys.length] as string;
  const begunMs = performance.now();
  report.gets++;
  try {
    const { status, bytes } = await fetchFile(node, key);
    if (status !== 200) report.failedGets.push(`${node.name}: ${status} ${bytes.toString().slice(0, 300)}`);
    else if (!bytes.equals(acknowledged.get(key) as Buffer)) report.failedGets.push(`${node.name}: wrong bytes`);
  } catch (error) {
    report.failedGets.push(`${node.name}: ${describe(error)}`);
  }
  report.slowestMs = Math.max(report.slowestMs, performance.now() - begunMs);
}

async function findLost({ cluster, acknowledged }: Load): Promise<string[]> {
  const lost: string[] = [];
  for (const [key, bytes] of acknowledged) {
    const node = cluster.node(lost.length % cluster.nodes.length);
    await until(`${key} from ${node.name}`, async () => (await fetchFile(node, key)).bytes.equals(bytes), 5_000).catch(
      () => lost.push(key),
    );
  }
  return lost;
}

function describe(error: unknown): string {
  const { message, cause } = error as Error;
  return cause instanceof Error ? `${message}: ${cause.message}` : message;
}
