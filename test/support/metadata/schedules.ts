import {
  type ChangesEnd,
  covers,
  type Vector,
  type VersionRecord,
} from "../../../src/model/metadata/protocol/replication-protocol.ts";
import { type MetadataTable, openTable } from "../../../src/model/metadata/store/table.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { storeAsBacklog } from "./answers.ts";

/** A defect that `randomSchedule` must find. */
export type Mistake = "keep series" | "purge early" | "ignore purges" | "apply in parts";

const FOREVER_MS = 1_000_000;

/** One node: a directory, and what the others had seen when they asked last. */
class Node {
  table: MetadataTable;
  told = new Map<number, Vector>();
  /** The versions of which this node has a replica. */
  readonly replicas = new Set<string>();
  private readonly index: number;
  private starts = 0;

  constructor(index: number) {
    this.index = index;
    this.table = openTable(":memory:", this.series());
  }

  image(): Uint8Array {
    return this.table.serialize();
  }

  restore(image: Uint8Array, keepsSeries: boolean): void {
    this.table.close();
    this.table = openTable(":memory:", keepsSeries ? `${this.index} 0` : this.series(), image);
    this.told.clear();
  }

  private series(): string {
    return `${this.index} ${this.starts++}`;
  }
}

/**
 * Replaces, deletes, compares, purges and restores in a random order on a few nodes, then lets them
 * compare until nothing changes. Returns what is wrong, or null.
 */
export function randomSchedule(seed: number, mistake?: Mistake): string | null {
  const random = new SeededRandom(seed);
  const pick = <T>(list: readonly T[]) => list[Math.floor(random.next() * list.length)] as T;
  const nodes = Array.from({ length: 2 + Math.floor(random.next() * 3) }, (_, i) => new Node(i));
  const images = new Map<Node, Uint8Array>();
  const hasRestores = random.next() < 0.5;
  const hasDeletions = random.next() < 0.7;
  const aheadMax = random.next() < 0.3 ? 20 : 0;
  /** Unique, and not always in the order of the uploads: a clock may be ahead. */
  const newId = (step: number) => {
    const ahead = Math.floor(random.next() * aheadMax);
    return ((step + ahead) * 100 + step).toString(16).padStart(32, "0");
  };
  const made: VersionRecord[] = [];
  for (let step = 0, end = 20 + random.next() * 80; step < end; step++) {
    const node = pick(nodes);
    const what = random.next();
    if (what < 0.3) {
      made.push(...change(node, pick(["a", "b", "c"]), what < 0.2 || !hasDeletions ? newId(step) : null));
      for (const other of nodes) if (other !== node && random.next() < 0.6) fetchChanges(other, node, nodes, mistake);
    } else if (what < 0.45) purge(node, nodes, mistake);
    else if (hasRestores && what < 0.5) images.set(node, node.image());
    else if (hasRestores && what < 0.53 && images.has(node)) {
      node.restore(images.get(node) as Uint8Array, mistake === "keep series");
    } else {
      const other = pick(nodes);
      if (other !== node) fetchChanges(node, other, nodes, mistake);
    }
  }
  for (let round = 0; round < 3; round++) {
    for (const node of nodes) for (const other of nodes) if (node !== other) fetchChanges(node, other, nodes);
  }
  const problem = problemOf(made, (nodes[0] as Node).table, hasDeletions);
  const found = nodes.map(({ table }) => liveIn(table).map(({ id }) => id));
  const leftovers = hasRestores ? [] : nodes.flatMap(leftoversOf);
  if (leftovers.length > 0) return `seed ${seed}: nothing removes the bytes of ${leftovers.join(" ")}`;
  for (const { table } of nodes) table.close();
  if (new Set(found.map(String)).size > 1)
    return `seed ${seed}: the nodes show different versions: ${found.join("; ")}`;
  return problem && `seed ${seed}: ${problem}`;
}

/** Replaces or deletes a name, and returns all versions that changed. */
function change({ table, replicas }: Node, name: string, id: string | null): VersionRecord[] {
  const before = table.versionVector();
  table.transaction(() => {
    if (id === null) table.remove("bucket", name);
    else {
      table.nowMs = Number.parseInt(id, 16); // the clock of the node, which may be ahead
      table.begin({ id, bucket: "bucket", name, expiresMs: null, sizeBytes: 0, details: '{"parts":[]}' });
      table.publish(id);
    }
  });
  const changed = [...table.changes(before)];
  for (const { id, state } of changed) if (state === "live") replicas.add(id);
  return changed;
}

function fetchChanges(to: Node, from: Node, nodes: readonly Node[], mistake?: Mistake): void {
  const seen = to.table.versionVector();
  from.told.set(nodes.indexOf(to), seen);
  const isComplete = mistake !== "ignore purges" && !covers(seen, from.table.purged());
  const versions = [...from.table.changes(isComplete ? {} : seen)];
  const end: ChangesEnd = {
    seen: from.table.versionVector(),
    purged: from.table.purged(),
    isComplete,
    wallMs: 0,
    lacksNames: false,
  };
  const arrived = mistake === "apply in parts" ? versions.slice(0, 2) : versions;
  if (isComplete) storeAsBacklog(to.table, [{ versions: arrived, end }]);
  else to.table.transaction(() => to.table.apply(arrived, end));
  // Repair sends replicas of what is live.
  for (const { id, state } of versions) if (state === "live") to.replicas.add(id);
}

function purge(node: Node, nodes: readonly Node[], mistake?: Mistake): void {
  const { table } = node;
  const told = nodes.flatMap((other, i) => (other === node ? [] : [node.told.get(i) ?? {}]));
  const seenByAll = Object.fromEntries(
    Object.entries(table.versionVector()).map(([series, number]) => {
      return [series, mistake === "purge early" ? number : Math.min(...told.map((vector) => vector[series] ?? 0))];
    }),
  );
  removeBytes(node);
  table.transaction(() => table.purge(FOREVER_MS, seenByAll, 100));
}

function removeBytes({ table, replicas }: Node): void {
  table.transaction(() => {
    table.nowMs = FOREVER_MS;
    const gone = table.beginRemoval(FOREVER_MS, 100).map(({ id }) => id);
    for (const id of gone) replicas.delete(id);
    table.endRemoval(gone);
  });
}

/** The versions whose bytes stay on a node, although no name shows them any more. */
function leftoversOf(node: Node): string[] {
  removeBytes(node);
  const live = new Set(liveIn(node.table).map(({ id }) => id));
  return [...node.replicas].filter((id) => !live.has(id));
}

/**
 * Returns what is wrong with the live versions. Each name has at most one, which nobody has ended.
 * It has one if there were no deletions, or if nobody has ended the newest version that some node
 * knows.
 */
function problemOf(made: readonly VersionRecord[], table: MetadataTable, hasDeletions: boolean): string | null {
  const seen = table.versionVector();
  const known = made.filter(({ series, number }) => (seen[series] ?? 0) >= number);
  const gone = new Set(known.filter(({ state }) => state === "gone").map(({ id }) => id));
  for (const name of new Set(known.map((version) => version.name))) {
    const ids = known.filter((version) => version.name === name).map(({ id }) => id);
    const newest = ids.sort().at(-1) as string;
    const live = liveIn(table).filter((version) => version.name === name);
    if (live.length > 1) return `${name} has ${live.length} live versions`;
    if (live.some(({ id }) => gone.has(id))) return `${name} shows a version that was ended`;
    if (!hasDeletions && live.length === 0) return `${name} has lost its file`;
    if (!gone.has(newest) && live[0]?.id !== newest) return `${name} does not show its newest version`;
  }
  return null;
}

function liveIn(table: MetadataTable): VersionRecord[] {
  return [...table.changes({})].filter(({ state }) => state === "live").sort((a, b) => (a.id < b.id ? -1 : 1));
}
