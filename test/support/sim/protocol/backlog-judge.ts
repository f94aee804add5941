/** Watches each transaction of a node for the rules about backlogs. */
import { isDeepStrictEqual } from "node:util";
import { hasCode } from "../../../../src/core/errors.ts";
import type { MetadataTable } from "../../../../src/model/metadata/store/table.ts";
import type { NamesNode } from "./names-node.ts";
import type { World } from "./world.ts";

export const TINY_BACKLOGS = { partCount: 1, stepCount: 2, atOnceCount: 6 };

/** The format that keeps older releases away. */
export function isHalfApplied(table: MetadataTable): boolean {
  return table.get("PRAGMA user_version")?.["user_version"] === 5;
}

export function judgeWrite<T>(world: World, node: NamesNode, name: string, write: () => T): T {
  if (!world.options.hasBacklogs) return write();
  const before = stateOf(node);
  const result = write();
  const after = stateOf(node);
  const forbid = (isBroken: boolean, what: string) => {
    if (isBroken) world.breach ??= `${name} on node ${node.host.uuid} ${what}`;
  };
  const isOfAnswer = /apply|backlog/i.test(name);
  const addedCount = after.objectRowCount - before.objectRowCount;
  forbid(isOfAnswer && addedCount > TINY_BACKLOGS.atOnceCount, `stores ${addedCount} rows in one transaction`);
  if (isHalfApplied(node.table)) {
    forbid(!isDeepStrictEqual(after.vectors, before.vectors), "advances a vector with half a backlog");
    forbid(after.settings !== before.settings, "changes settings with half a backlog");
    forbid(canRead(node), "leaves half a backlog readable");
  }
  return result;
}

function stateOf({ table }: NamesNode) {
  return table.despiteBacklog(() => ({
    objectRowCount: table.getColumns<[number]>("SELECT count(*) FROM versions WHERE bucket <> ''")?.[0] ?? 0,
    settings: table.getColumns("SELECT group_concat(id || state || number) FROM versions WHERE bucket = ''")?.[0],
    vectors: table.all("SELECT name, seen, purged FROM series WHERE seen > 0 AND name <> ?", table.series),
  }));
}

function canRead({ metastore }: NamesNode): boolean {
  try {
    metastore.table.buckets();
    return true;
  } catch (error) {
    if (hasCode(error, "DONT_KNOW")) return false;
    throw error;
  }
}

/** Returns a node that claims the same changes as the first one, but has other versions. */
export function divergenceIn({ hosts }: World): string | null {
  const nodes = hosts.flatMap(({ node }) => (node?.replicator.provides("barrierReads") ? node : []));
  const versionsOf = ({ table }: NamesNode) => table.all("SELECT id FROM versions WHERE state IN (1, 7) ORDER BY id");
  const [first, ...others] = nodes as [NamesNode, ...NamesNode[]];
  const diverging = others
    .filter(({ table }) => isDeepStrictEqual(table.versionVector(), first.table.versionVector()))
    .find((node) => !isDeepStrictEqual(versionsOf(node), versionsOf(first)));
  return diverging ? `nodes ${first.host.uuid} and ${diverging.host.uuid} have one vector, but other versions` : null;
}
