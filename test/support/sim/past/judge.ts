import { CaskError } from "../../../../src/core/errors.ts";
import { etagOf } from "../../../../src/model/metadata/object-version.ts";
import { blobsOf, storedFormOf } from "../../../../src/model/metadata/store/format/codec.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host } from "../protocol/world.ts";
import { type Machines, timeOf } from "./machines.ts";
import { Breach, BUCKETS, type Bucket, isLocked, MARGIN_MS, type Name, type Truth, type Version } from "./truth.ts";

export const ALL = { limit: 1_000 };

/** Compares what nodes answer and keep with the truth. Each method throws a `Breach`. */
export class Judge {
  private readonly machines: Machines;
  private readonly truth: Truth;

  constructor(machines: Machines, truth: Truth) {
    this.machines = machines;
    this.truth = truth;
  }

  /** A name shows its latest file, or the node says that it doesn't know. */
  async present(host: Host, name: Name): Promise<void> {
    const { machines } = this;
    const found = await machines.ask(host, ({ objects }) => objects.find(name.bucket, name.name));
    if (found instanceof CaskError && found.code !== "NOT_FOUND") return this.mayFail(`a read of ${name}`, found);
    const shown = found instanceof CaskError ? null : etagOf(found);
    const value = name.valueAt(machines.nowMs);
    const hasExpired = value === null && name.live.at(-1)?.value;
    if (name.expiresNear(machines.nowMs)) return;
    // A file expires only when most clocks certainly say so.
    if (hasExpired && shown === hasExpired && machines.wrong.length > 0) return;
    if (shown !== value) throw new Breach(`node ${host.uuid} shows ${shown} for ${name}, instead of ${value}`);
    if (hasExpired) machines.events.note("file expired");
  }

  /** All requests must be answered while all nodes run with complete lists and right clocks. */
  mayFail(what: string, error: CaskError): void {
    const { hosts, wrong, hasOldCopy } = this.machines;
    if (wrong.length > 0 || hasOldCopy || !hosts.every(({ node }) => node?.replicator.provides("completeCopy"))) return;
    throw new Breach(`${what} fails without a fault: ${error.code} ${error.message}`);
  }

  /** Judges `as_of` for a bucket, and for one of its names. */
  async past(host: Host, bucket: Bucket, atMs: number): Promise<void> {
    const { machines } = this;
    const listing = await machines.ask(host, ({ objects }) => objects.history.listAt(bucket, ALL, atMs));
    if (listing instanceof CaskError) return this.mayFail(`as_of in ${bucket}`, listing);
    const names = this.truth.judged(bucket);
    for (const name of names) {
      const file = listing.files.find((each) => each.name === name.name);
      this.answer(host, name, atMs, file?.isUncertain ? undefined : file ? etagOf(file) : null);
    }
    const name = machines.pick(names);
    const found = await machines.ask(host, ({ objects }) => objects.history.findAt(bucket, name.name, atMs));
    if (!(found instanceof CaskError)) this.answer(host, name, atMs, etagOf(found));
    else if (found.code === "NOT_FOUND") this.answer(host, name, atMs, null);
    else if (machines.hasQuorum) this.answer(host, name, atMs, undefined);
  }

  /** `shown` is undefined if the node doesn't know. */
  private answer(host: Host, name: Name, atMs: number, shown: string | null | undefined): void {
    const { events } = this.machines;
    if (name.expiresNear(atMs)) return;
    const what = `node ${host.uuid} says that ${name} showed ${shown} at ${timeOf(atMs)}`;
    if (!this.isKept(host, name.bucket, atMs)) {
      if (shown && !name.hadShown(shown, atMs)) throw new Breach(`${what}, which was stored later`);
      events.note("answer before kept_since");
    } else if (shown === undefined) {
      this.mayBeUnknown(host, name, atMs);
      events.note("uncertain answer");
    } else {
      if (shown !== name.valueAt(atMs)) throw new Breach(`${what}, but it showed ${name.valueAt(atMs)}`);
      if (shown !== null) events.note(name.isClearSince(0) ? "known answer" : "known answer after a wrong clock");
    }
  }

  /** For a time after `kept_since`. */
  mayBeUnknown(host: Host, name: Name, atMs: number): void {
    if (this.machines.wrong.length > 0 || !name.isClearSince(atMs)) return;
    throw new Breach(`node ${host.uuid} doesn't know ${name} at ${timeOf(atMs)}, although all clocks were right`);
  }

  /** Whether a time is after `kept_since`, which must not be later than it has a reason to be. */
  isKept(host: Host, bucket: Bucket, atMs: number): boolean {
    const { machines, truth } = this;
    const sinceMs = (host.node as NamesNode).objects.history.keptSinceMs(bucket);
    const keepMs = truth.keepMs.get(bucket) ?? machines.longestKeepMs;
    const latestMs = Math.max(truth.bornMs, truth.releasedMs[bucket], machines.nowMs - keepMs);
    if (machines.wrong.length === 0 && sinceMs > latestMs + MARGIN_MS) {
      throw new Breach(`node ${host.uuid} keeps ${bucket} since ${timeOf(sinceMs)}, instead of ${timeOf(latestMs)}`);
    }
    return atMs >= sinceMs;
  }

  /** No node removes the bytes of a version that lasts, or that has ended within the period for keeping. */
  bytes(): void {
    const { nowMs, running, events } = this.machines;
    for (const name of this.truth.names) {
      for (const version of name.versions) {
        const { key, value, ended, expiresMs, isInDoubt } = version;
        const isProtected = !ended && isLocked(version, nowMs);
        if (!key || isInDoubt || !(name.isJudged || isProtected)) continue;
        const endMs = Math.min(ended?.atMs ?? Infinity, (name.bucket === "plain" && expiresMs) || Infinity);
        if (endMs < this.truth.releasedMs[name.bucket] + MARGIN_MS) continue;
        const host = running.find(({ node }) => node?.table.isDeleted(key));
        const state = isProtected ? "is locked" : ended ? `ended at ${timeOf(endMs)}` : "has not ended";
        if (host) throw new Breach(`node ${host.uuid} has removed ${value} of ${name}, which ${state}`);
        if (isProtected || ended) events.note(isProtected ? "locked version kept" : "ended version kept");
      }
    }
  }

  /** After all faults have ended, and all nodes have run their removal. */
  replicator(): void {
    const { hosts, nowMs, events } = this.machines;
    const nodes = hosts.map(({ node }) => node as NamesNode);
    for (const bucket of BUCKETS) {
      const lists = nodes.map(({ table }) =>
        table
          .listVersions(bucket, ALL)
          .files.map(storedFormOf)
          .map(({ name, id, details }) => `${name} ${id} ${details.legalHold}`),
      );
      if (new Set(lists.map(String)).size > 1)
        throw new Breach(`the nodes disagree on ${bucket}:\n${lists.join("\n")}`);
    }
    for (const name of this.truth.names) {
      for (const version of name.versions.filter(({ key }) => key)) {
        const kept = nodes.map((node) => isKeptBy(node, version));
        const what = `${version.value} of ${name}`;
        if (new Set(kept).size > 1) throw new Breach(`only some nodes keep ${what}: ${kept}`);
        const { ended, isInDoubt } = version;
        const mustLast = name.isJudged ? name.bucket !== "plain" || !name.isBrief : isLocked(version, nowMs);
        if (
          !ended &&
          !isInDoubt &&
          mustLast &&
          !nodes.every(({ table }) => table.version(version.id)?.state === "live")
        )
          throw new Breach(`${what} is lost`);
        if (!ended || !name.isJudged) continue;
        const keepMs = this.truth.keepMs.get(name.bucket) ?? this.machines.longestKeepMs;
        const isDue = !ended.isBlurred && ended.atMs < nowMs - keepMs - MARGIN_MS;
        if (isDue && kept[0]) throw new Breach(`${what} is still kept, although it ended at ${timeOf(ended.atMs)}`);
        if (isDue) events.note("ended version removed");
      }
    }
  }
}

/** A restore may have given the id to a version with other bytes. */
function isKeptBy({ table }: NamesNode, { id, key }: Version): boolean {
  const row = table.version(id);
  return key !== undefined && row !== null && blobsOf(row)[0]?.key === key && !table.isDeleted(key);
}
