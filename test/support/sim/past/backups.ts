import { Readable } from "node:stream";
import { savedVersionOf } from "../../../../src/cli/backup/restoring/listed-objects.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { etagOf, isDeleteMarker } from "../../../../src/model/metadata/object-version.ts";
import { storedFormOf } from "../../../../src/model/metadata/store/format/codec.ts";
import type { SavedVersion } from "../../../../src/model/metadata/store/lists.ts";
import { stemOf } from "../../../../src/model/metadata/store/order.ts";
import {
  type RestoreOptions,
  restoreMarker,
  restoreObject,
  restoreVersion,
} from "../../../../src/model/objects/restore.ts";
import { versionsIn } from "../../metadata/listed-versions.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import type { Host } from "../protocol/world.ts";
import { versionOf } from "./clients.ts";
import { ALL } from "./judge.ts";
import type { Parts } from "./rollbacks.ts";
import { Breach, type Name } from "./truth.ts";

/** Nodes of the simulator store no bytes. */
const NO_BODY = { take: () => Readable.from([]), end: async () => undefined };

/** Of each name, the latest version comes first. */
export type Backup = readonly SavedVersion[];

export async function backUp({ machines }: Parts, host: Host): Promise<Backup | undefined> {
  const saved = await machines.ask(host, async ({ objects }) =>
    versionsIn(await objects.listForBackup({ withNoncurrent: true })),
  );
  machines.say(`at ${host.uuid}: backup -> ${saved instanceof CaskError ? saved.code : "done"}`);
  return saved instanceof CaskError ? undefined : saved;
}

/** Adds what the cluster lacks: versions at their former places, and files without versioning if their name is free. */
export async function restore(parts: Parts, host: Host, backup: Backup): Promise<void> {
  const { machines, truth } = parts;
  for (const name of truth.judged().filter(({ isBrief }) => !isBrief)) {
    for (const saved of backup.filter((each) => each.bucket === name.bucket && each.name === name.name)) {
      const isThere =
        name.bucket === "plain"
          ? name.valueAt(machines.nowMs) !== null
          : listOf(host, name).some(({ id }) => stemOf(id) === stemOf(saved.id));
      if (!isThere && name.isJudged) await restoreOne(parts, host, name, saved);
    }
  }
}

async function restoreOne({ machines, clients }: Parts, host: Host, name: Name, saved: SavedVersion): Promise<void> {
  const { retention, legalHold, ...placement } = savedVersionOf(storedFormOf(saved));
  const version = { id: saved.id, ...placement };
  const { sha1, type, modifiedMs, headers, metadata, etag } = storedFormOf(saved).details;
  const place = { bucket: saved.bucket, name: saved.name };
  const kept = { sha1, type, modifiedMs, headers, metadata, etag, retention, legalHold };
  const file = { ...place, ...kept, expiresMs: null, partBytes: [1] };
  const result = await clients.change(host, name, `restore ${etag ?? "a marker"}`, ({ objects }) => {
    const restoring = { objects, expected: "absent" } as RestoreOptions;
    if (name.bucket === "plain") return restoreObject(file, NO_BODY, restoring);
    return isDeleteMarker(saved)
      ? restoreMarker(place, version, objects)
      : restoreVersion(file, version, NO_BODY, restoring);
  });
  if (result instanceof CaskError) return;
  await machines.exchange();
  const listed = listOf(host, name);
  const row = name.bucket === "plain" ? listed[0] : listed.find(({ id }) => stemOf(id) === stemOf(saved.id));
  if (!row || etagOf(storedFormOf(row)) !== etagOf(storedFormOf(saved)))
    throw new Breach(`${name} lacks ${etag} after its restore`);
  if (name.bucket === "plain") return name.add(versionOf(row), machines.moment);
  // The cluster chooses the place. The truth follows it.
  const live = [...name.live, versionOf(row)];
  const arranged = listed.toReversed().map((each) => live.find(({ id }) => id === each.id) ?? versionOf(each));
  name.versions = [...name.versions.filter(({ ended }) => ended), ...arranged];
  const lost = live.find((each) => each.value !== null && !arranged.includes(each));
  if (lost) throw new Breach(`${lost.value} of ${name} is lost after a restore`);
  name.rearranged(machines.moment);
  machines.events.note("version restored");
}

function listOf({ node }: Host, { bucket, name }: Name) {
  const { files } = (node as NamesNode).table.listVersions(bucket, { ...ALL, prefix: name, withParts: true });
  return files.filter((file) => file.name === name);
}
