import { CaskError } from "../../../../src/core/errors.ts";
import { etagOf } from "../../../../src/model/metadata/object-version.ts";
import type { ChangedObject } from "../../../../src/model/metadata/store/versions/point-in-time.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host } from "../protocol/world.ts";
import type { Clients } from "./clients.ts";
import { ALL, type Judge } from "./judge.ts";
import { type Machines, timeOf } from "./machines.ts";
import { Breach, type Bucket, DAY_MS, MINUTE_MS, type Name, type Truth } from "./truth.ts";

export interface Parts {
  readonly machines: Machines;
  readonly truth: Truth;
  readonly clients: Clients;
  readonly judge: Judge;
}

/** Rolls a bucket back, and undoes that with a rollback to the time that `cask rollback` prints. */
export async function rollBackAndUndo(parts: Parts, bucket: Bucket, toMs: number): Promise<void> {
  const { machines } = parts;
  await machines.skip(2 * MINUTE_MS);
  const host = machines.pick(machines.running);
  const beforeMs = machines.nowMs;
  const printedMs = (host.node as NamesNode).objects.backups.wallMs();
  await machines.world.pass(10);
  const changed = (await rollBack(parts, host, bucket, toMs))?.changed;
  if (!changed?.length) return;
  machines.events.note("rollback changed a file");
  if (machines.chance(0.3)) return;
  await machines.skip(machines.duration(2 * MINUTE_MS, 3 * DAY_MS));
  const undoing = machines.pick(machines.running);
  const undone = await rollBack(parts, undoing, bucket, printedMs);
  if (!undone || !parts.judge.isKept(undoing, bucket, beforeMs)) return;
  for (const name of changed.filter((each) => !each.expiresNear(beforeMs) && !undone.skipped.includes(each))) {
    const before = name.valueAt(beforeMs);
    const now = name.valueAt(machines.nowMs);
    if (now !== before) throw new Breach(`the undo of a rollback leaves ${now} in ${name}, instead of ${before}`);
    machines.events.note("undo changed a file");
  }
}

interface RolledBack {
  readonly changed: readonly Name[];
  /** The simulator has sent no request for these, because an expiry was too near to judge their step. */
  readonly skipped: readonly Name[];
}

/** Returns null if a request failed. */
async function rollBack(parts: Parts, host: Host, bucket: Bucket, toMs: number): Promise<RolledBack | null> {
  const { machines, truth, judge } = parts;
  const listing = await machines.ask(host, ({ objects }) => objects.history.listChanges(bucket, ALL, toMs));
  const listed =
    listing instanceof CaskError ? listing.code : listing.files.map((file) => `${file.name} ${file.change}`);
  machines.say(`at ${host.uuid}: roll ${bucket} back to ${timeOf(toMs)} -> ${listed}`);
  if (listing instanceof CaskError) {
    judge.mayFail("a rollback", listing);
    return null;
  }
  const isKept = judge.isKept(host, bucket, toMs);
  const changed: Name[] = [];
  const skipped: Name[] = [];
  for (const name of truth.judged(bucket)) {
    if (name.expiresNear(toMs) || name.expiresNear(machines.nowMs)) {
      skipped.push(name);
      continue;
    }
    const entry = listing.files.find((file) => file.name === name.name);
    const then = name.valueAt(toMs);
    const now = name.valueAt(machines.nowMs);
    const what = `a rollback to ${timeOf(toMs)} on node ${host.uuid}`;
    if (entry?.change === "unknown") {
      if (isKept) judge.mayBeUnknown(host, name, toMs);
      continue;
    }
    const result = entry ? (entry.change === "added" ? null : etagOf(entry)) : now;
    if (entry && name.isUnchanged(toMs, machines.nowMs)) throw new Breach(`${what} changes ${name}, as nobody did`);
    if (entry?.change === "added" && (then !== null || !isKept)) throw new Breach(`${what} deletes ${name}`);
    if (isKept ? result !== then : entry && result !== null && !name.hadShown(result, toMs))
      throw new Breach(`${what} leaves ${result} in ${name}, which showed ${then}`);
    if (!entry && now !== null) machines.events.note("rollback spared a file");
    if (!entry) continue;
    if (!(await undo(parts, host, name, entry, isKept))) return null;
    changed.push(name);
  }
  return { changed, skipped };
}

/** As `undo` of the library, and the request that it sends. Returns whether the name has changed. */
async function undo({ machines, clients }: Parts, host: Host, name: Name, entry: ChangedObject, isKept: boolean) {
  const expected = entry.etag ?? "absent";
  if (entry.change === "added") return clients.remove(host, name, expected);
  const source = await machines.ask(host, ({ objects }) => objects.history.findKept(entry));
  if (!(source instanceof CaskError)) {
    return clients.put(host, name, { expected, copyOf: source.details.copyOf ?? source.id }, etagOf(source));
  }
  if (source.code === "NOT_FOUND" && isKept) throw new Breach(`a rollback lacks the bytes of ${name}`);
  return false;
}
