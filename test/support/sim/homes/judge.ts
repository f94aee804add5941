import { hasCode } from "../../../../src/core/errors.ts";
import { type Key, keyOfHex } from "../../../../src/core/key.ts";
import type { NodeRun } from "../node-run.ts";
import { isGood, type KnownBlob } from "../oracle.ts";
import type { Host, SimCluster } from "../sim-cluster.ts";
import type { Site } from "./site.ts";

/** Reports violations to the cluster's oracle. */
export class Judge {
  private readonly site: Site;
  private readonly cluster: SimCluster;
  /** The last epoch that each host has saved, which it keeps while it is down. */
  private readonly epochs = new Map<Host, number>();

  constructor(site: Site) {
    this.site = site;
    this.cluster = site.cluster;
  }

  get acknowledged(): KnownBlob[] {
    return [...this.cluster.oracle.blobs.values()].filter((blob) => blob.acknowledged > 0);
  }

  /** No node may deny an acknowledged blob that it would not have denied after asking all members. */
  async ask(run: NodeRun, blob: KnownBlob, method: "GET" | "HEAD"): Promise<void> {
    const wasExcused = this.isExcused(run, blob);
    const answer = await answerFor(run, blob.key, method);
    this.cluster.count(`${answer} for a stored blob`);
    if (answer !== 404 || wasExcused || this.isExcused(run, blob)) return;
    this.cluster.oracle.breach(`${run.uuid} returned 404 for ${blob.key}, which was acknowledged`);
  }

  /**
   * A false 404 needs the right nodes to fail at the right moment, so this looks for the possibility: a node that trusts
   * the home of a blob, although too few nodes there would contradict it.
   */
  checkWitnesses(): void {
    const { cluster } = this;
    for (const host of cluster.hosts) if (host.run?.ready) this.noteEpoch(host, host.run);
    const trusted = new Map(
      cluster.running().flatMap(({ uuid, parts }) => {
        const { trusted } = parts.members.epochs;
        return trusted ? [[trusted.epoch, { ...trusted, uuid }] as const] : [];
      }),
    );
    // Until the others have heard of a node of 0.11, it can store a blob anywhere.
    if (this.site.members.some(({ settings }) => settings.isRelease011)) return;
    for (const { epoch, homes, uuid } of trusted.values()) {
      for (const blob of this.acknowledged) {
        const uuids = homes.homeOf(blob.key);
        const home = cluster.hosts.filter((host) => uuids.includes(host.uuid));
        const witnesses = home.filter((host) => host.retired || isGood(host.disk, blob) || this.hasLeft(host, epoch));
        if (witnesses.length >= 2) continue;
        cluster.oracle.breach(`${uuid} trusts epoch ${epoch}, in which ${blob.key} has ${witnesses.length} witnesses`);
        return;
      }
    }
  }

  /** Returns the answers for blobs that were never stored, each with the requests that it took. */
  async miss(run: NodeRun, count: number): Promise<Array<{ answer: number; requestsCount: number }>> {
    const { cluster, site } = this;
    const results = [];
    for (let i = 0; i < count; i++) {
      let requestsCount = 0;
      cluster.onPoint = ({ uuid }, point) => {
        if (uuid === run.uuid && /^before peer\.(has|get)$/.test(point)) requestsCount++;
        return false;
      };
      let answer = 0;
      void answerFor(run, keyOfHex(site.random.hex(20)), i % 2 ? "GET" : "HEAD").then((status) => {
        answer = status;
      });
      while (answer === 0) await cluster.time.runUntil(cluster.time.nowMs + 20);
      results.push({ answer, requestsCount });
    }
    cluster.onPoint = () => false;
    return results;
  }

  private noteEpoch(host: Host, run: NodeRun): void {
    this.epochs.set(host, Math.max(this.epochs.get(host) ?? 0, run.parts.members.epochFile.saved.epoch));
  }

  private hasLeft(host: Host, epoch: number): boolean {
    return (this.epochs.get(host) ?? 0) > epoch;
  }

  /** Only members that the node has never heard of can hide a blob from a search that asks everybody. */
  private isExcused(run: NodeRun, blob: KnownBlob): boolean {
    const { network, hosts } = this.cluster;
    const known = hosts.filter(({ uuid }) => uuid === run.uuid || run.cluster.member(uuid));
    const reached = known.filter(({ url, run: other }) => other?.ready && network.isOpen(run.url, url));
    const isHidden = !reached.some(({ disk }) => isGood(disk, blob));
    const hasUnknownHolder = hosts.some((host) => !known.includes(host) && isGood(host.disk, blob));
    return isHidden && hasUnknownHolder && known.length - reached.length < run.cluster.view().leastReplicas;
  }
}

async function answerFor({ blobs: { get } }: NodeRun, key: Key, method: "GET" | "HEAD"): Promise<number> {
  try {
    await (method === "GET" ? get.open(key) : get.size(key));
    return 200;
  } catch (error) {
    if (hasCode(error, "NOT_FOUND")) return 404;
    if (hasCode(error, "DONT_KNOW")) return 503;
    throw error;
  }
}
