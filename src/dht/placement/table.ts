import { hash } from "node:crypto";
import { CaskError } from "../../core/errors.ts";
import { hexOf, type Key, keyOfHex } from "../../core/key.ts";
import { evenOut, type Partitions } from "./even-out.ts";
import type { PlacedNode } from "./placement.ts";
import { Ring } from "./ring.ts";

/** Tables without a format have the first one. */
const FORMAT = 1;

/** Keys with the same first digits are in one partition. */
const PREFIX_DIGITS = 3;
export const PARTITIONS_COUNT = 16 ** PREFIX_DIGITS;
const KEY_DIGITS = 40;
const COPIES_MAX_COUNT = 100;
const NODES_MAX_COUNT = 1_000;

/** Which nodes should have the blobs of each partition. The later of two tables applies. */
export interface PlacementTable {
  readonly version: number;
  /** CASK_REPLICATION when it was made. */
  readonly copies: number;
  /** All nodes for which the table was made. */
  readonly nodes: readonly PlacedNode[];
  /** Positions in `nodes`, in order of preference. */
  readonly partitions: ReadonlyArray<readonly number[]>;
}

/** Names a table: its version and a part of its hash. */
export function idOf(table: PlacementTable): string {
  return `${table.version}.${hash("sha1", JSON.stringify(table)).slice(0, 8)}`;
}

/** Compares the ids of two tables. The digest decides between tables of two coordinators. */
export function isLater(id: string, other: string): boolean {
  const [version, digest = ""] = id.split(".");
  const [otherVersion, otherDigest = ""] = other.split(".");
  if (Number(version) !== Number(otherVersion)) return Number(version) > Number(otherVersion);
  return digest > otherDigest;
}

/** The nodes that may have copies, and how many copies each partition should have. */
export type Wanted = Pick<PlacementTable, "nodes" | "copies">;

export interface Tables {
  /** Without a table, the one that is nearest to the ring. */
  readonly current: PlacementTable;
  readonly next: PlacementTable;
}

/** `current`: null if there is no table yet. */
export function makeTables(current: PlacementTable | null, wanted: Wanted): Tables {
  const before = current ?? ringTable(wanted);
  return { current: before, next: nextTable(before, wanted) };
}

/** Returns the table after `before`, with as few moves as possible. */
function nextTable(before: PlacementTable, { nodes, copies }: Wanted): PlacementTable {
  return tableOf(before.version + 1, { nodes, copies }, evenOut(uuidsIn(before), nodes, copies));
}

/** Returns the table nearest to the ring. The first table is made from it, to move few blobs. */
function ringTable({ nodes, copies }: Wanted): PlacementTable {
  const ring = new Ring(nodes);
  const owners = Array.from({ length: PARTITIONS_COUNT }, (_, i) => ring.order(firstKey(i)).slice(0, copies));
  return tableOf(0, { nodes, copies }, owners);
}

/** Returns an operator's table as if it was made for these nodes, so that it stays in use. */
export function givenTable(given: PlacementTable, version: number, wanted: Wanted): PlacementTable {
  return tableOf(version, wanted, uuidsIn(given));
}

/** Leaves out UUIDs that are not among the nodes. */
function tableOf(version: number, { nodes, copies }: Wanted, owners: Partitions): PlacementTable {
  const sorted = [...nodes].sort((a, b) => (a.uuid < b.uuid ? -1 : 1));
  const indexes = new Map(sorted.map(({ uuid }, i) => [uuid, i]));
  const partitions = owners.map((uuids) => uuids.flatMap((uuid) => indexes.get(uuid) ?? []));
  return { version, copies, nodes: sorted, partitions };
}

export function uuidsIn({ nodes, partitions }: PlacementTable): Partitions {
  return partitions.map((owners) => owners.map((i) => (nodes[i] as PlacedNode).uuid));
}

/** Returns how many copies `after` has on nodes that have none in `before`. */
export function movesBetween(before: PlacementTable, after: PlacementTable): number {
  const old = uuidsIn(before);
  return uuidsIn(after).reduce((sum, uuids, i) => sum + uuids.filter((uuid) => !old[i]?.includes(uuid)).length, 0);
}

/** Returns whether a table was made for these nodes. */
export function isFor(table: PlacementTable, { nodes, copies }: Wanted): boolean {
  const lines = (all: readonly PlacedNode[]) => all.map(({ uuid, points, zone = "" }) => `${uuid} ${points} ${zone}`);
  return table.copies === copies && lines(table.nodes).sort().join("\n") === lines(nodes).sort().join("\n");
}

/** Parses a table from a disk, another node or an operator. Throws BAD_REQUEST. */
export function parseTable(json: unknown): PlacementTable {
  const { format = FORMAT, version, copies, nodes, partitions } = (json ?? {}) as PlacementTable & { format?: unknown };
  if (Number(format) > FORMAT)
    throw new CaskError("BAD_REQUEST", `this placement table has format ${format}: it needs a newer version of cask`);
  const isCount = (value: unknown, max: number, min = 1) =>
    Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max;
  const isNode = (node: PlacedNode | null) =>
    typeof node?.uuid === "string" &&
    isCount(node.points, 4_096) &&
    (node.zone === undefined || typeof node.zone === "string");
  const isPartition = (owners: unknown) =>
    Array.isArray(owners) &&
    owners.length <= COPIES_MAX_COUNT &&
    new Set(owners).size === owners.length &&
    owners.every((i) => Number.isInteger(i) && nodes[i] !== undefined);
  const isValid =
    isCount(version, Number.MAX_SAFE_INTEGER, 0) &&
    isCount(copies, COPIES_MAX_COUNT) &&
    Array.isArray(nodes) &&
    nodes.length <= NODES_MAX_COUNT &&
    nodes.every(isNode) &&
    Array.isArray(partitions) &&
    partitions.length === PARTITIONS_COUNT &&
    partitions.every(isPartition);
  if (!isValid)
    throw new CaskError(
      "BAD_REQUEST",
      "this is not a placement table: send the whole JSON that GET /placement/ returns",
    );
  const placed = nodes.map(({ uuid, points, zone }) => ({ uuid, points, ...(zone ? { zone } : {}) }));
  return { version, copies, nodes: placed, partitions };
}

export function partitionOf(key: Key): number {
  return Number.parseInt(hexOf(key).slice(0, PREFIX_DIGITS), 16);
}

export function firstKey(partition: number): Key {
  return keyOfHex(firstHex(partition));
}

export function firstHex(partition: number): string {
  const prefix = (partition % PARTITIONS_COUNT).toString(16).padStart(PREFIX_DIGITS, "0");
  return prefix.padEnd(KEY_DIGITS, "0");
}
