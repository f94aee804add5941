import { setImmediate as turn } from "node:timers/promises";
import type { Version } from "../../../model/metadata/object-version.ts";
import type { ListQuery } from "../../../model/objects/lookup.ts";
import type { History } from "../../../model/objects/versions/history.ts";
import type { ListFilter } from "../../access/list-filter.ts";
import type { ChangeBurst } from "../buckets/past-page.ts";

/** Limits the versions that the page scans. They have no index by time, so it must read all in the folder. */
export const VERSIONS_MAX_COUNT = 20_000;
const STEP_COUNT = 500;
const MOMENTS_MAX_COUNT = 20;
const PAUSE_MS = 1_000;

interface ObjectChange {
  readonly atMs: number;
  readonly name: string;
}

/** Returns when objects below a folder have changed, the latest first. Null if it has too many versions. */
export async function momentsIn(
  history: Pick<History, "list">,
  visible: ListFilter,
  bucket: string,
  prefix: string,
  signal?: AbortSignal,
) {
  const changes: ObjectChange[] = [];
  let below: Version | undefined;
  const all = (some: ListQuery) => history.list(bucket, { ...some, below, signal, withEnded: true });
  for (let count = 0; count < VERSIONS_MAX_COUNT; count += STEP_COUNT) {
    const { files, next } = await visible.list(all, { prefix, from: below?.name ?? "", limit: STEP_COUNT });
    for (const object of files) {
      const times = [object.publication.clockReadingsMs[0], object.ending?.atMs];
      for (const atMs of times) if (atMs) changes.push({ atMs, name: object.name });
    }
    if (next === null) return grouped(changes).slice(-MOMENTS_MAX_COUNT).reverse();
    below = files.at(-1);
    await turn();
  }
  return null;
}

function grouped(changes: ObjectChange[]): ChangeBurst[] {
  const moments: ChangeBurst[] = [];
  let lastMs = Number.NEGATIVE_INFINITY;
  for (const { atMs, name } of changes.sort((a, b) => a.atMs - b.atMs)) {
    if (atMs - lastMs >= PAUSE_MS) moments.push({ atMs, names: new Set() });
    moments.at(-1)?.names.add(name);
    lastMs = atMs;
  }
  return moments;
}
