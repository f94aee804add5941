import { setTimeout as sleep } from "node:timers/promises";
import { VOTERS_MAX_COUNT } from "../../../src/model/metadata/replication/voters.ts";
import type { MeteredCluster } from "./metered-cluster.ts";

const GROUP_COUNT = 5;

/** Time for a new epoch to spread. It is only checked in a comparison that begins afterwards. */
const EPOCH_MS_PER_NODE = 300;

const WAIT_MAX_MS = 1_800_000;

/** The parts of `/status/` that show whether a node is at rest. */
interface Status {
  readonly members: readonly { readonly state: string }[];
  readonly names: { readonly complete: boolean; readonly learners?: readonly string[] };
  readonly repair: { readonly reconcile: { readonly passes: number } };
}

/** Asks seldom, because the nodes are short of CPU time. */
async function until(what: string, isDone: () => Promise<boolean>, everyMs = 250): Promise<void> {
  const deadlineMs = Date.now() + WAIT_MAX_MS;
  while (!(await isDone().catch(() => false))) {
    if (Date.now() > deadlineMs) throw new Error(`waited too long until ${what}`);
    await sleep(everyMs);
  }
}

async function statusAt(url: string): Promise<Status> {
  return (await (await fetch(`${url}/status/`)).json()) as Status;
}

export async function switchWorker(
  cluster: MeteredCluster,
  name: string,
  action: "pause" | "resume",
  urls = cluster.urls,
) {
  const body = new URLSearchParams({ secret: cluster.secret });
  for (const url of urls) {
    const send = async () => (await fetch(`${url}/workers/${name}/${action}/`, { method: "POST", body })).ok;
    await until(`${url} has taken the order to ${action} ${name}`, send);
  }
}

async function inGroups(urls: readonly string[], work: (url: string) => Promise<void>): Promise<void> {
  for (let i = 0; i < urls.length; i += GROUP_COUNT) await Promise.all(urls.slice(i, i + GROUP_COUNT).map(work));
}

/** Lets each of these nodes compare its blobs with the others once. If all did so at the same time, they would time out. */
export function compareAt(cluster: MeteredCluster, urls: readonly string[]): Promise<void> {
  return inGroups(urls, async (url) => {
    const before = (await statusAt(url)).repair.reconcile.passes;
    await switchWorker(cluster, "reconcile", "resume", [url]);
    const hasCompared = async () => (await statusAt(url)).repair.reconcile.passes > before;
    await until(`${url} has compared its blobs`, hasCompared);
    await switchWorker(cluster, "reconcile", "pause", [url]);
  });
}

/**
 * After each join, all nodes compare their blobs and begin an epoch. With fifty nodes on a core, they would time out
 * before they are done. So these workers wait until all nodes have met, and `reconcile` stays paused.
 */
export async function growTo(cluster: MeteredCluster, count: number, say: (what: string) => void): Promise<void> {
  const pause = async (urls: string[]) => {
    for (const name of ["reconcile", "placement"]) await switchWorker(cluster, name, "pause", urls);
  };
  const isSettled = async (url: string) => {
    const { members, names } = await statusAt(url);
    const aliveCount = members.filter(({ state }) => state === "alive").length;
    const voterCount = cluster.urls.length - (names.learners?.length ?? 0);
    return aliveCount === cluster.urls.length - 1 && names.complete && voterCount <= VOTERS_MAX_COUNT;
  };
  const settle = (url: string) => until(`${url} knows all nodes`, () => isSettled(url), 1_000);
  await pause(cluster.urls);
  while (cluster.urls.length < count) {
    const added = await cluster.add(Math.min(GROUP_COUNT, count - cluster.urls.length));
    await pause(added);
    for (const url of added) await settle(url);
    say(`${cluster.urls.length} nodes have joined`);
  }
  await inGroups(cluster.urls, settle);
  await switchWorker(cluster, "placement", "resume");
  await sleep(EPOCH_MS_PER_NODE * count);
  const inStage = (stage: string) => cluster.urls.filter((url) => cluster.stageAt(url) === stage);
  await until("all have checked their blobs", async () => {
    await compareAt(cluster, inStage("entered"));
    say(`${inStage("entered").length} nodes have yet to check their blobs`);
    return inStage("entered").length === 0;
  });
  await until("the epoch is confirmed", async () => inStage("confirmed").length === count);
}
