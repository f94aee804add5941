import { type Destination, PROTOCOL_VERSION } from "../../../schemas/import.ts";
import type { OperatorContext } from "../../../serving/context.ts";
import { usableBytesOf } from "../../../status/capacity.ts";
import { takeSurvey } from "../../../status/survey.ts";
import { KEY_ENTRIES, POLICY_ENTRIES } from "./iam.ts";

export async function describeDestination(context: OperatorContext, source: string): Promise<Destination> {
  const { objects, storedKeys, targets } = context;
  const { importLedger, keyring } = objects;
  const keys = await storedKeys.list();
  const importedKeys = new Set(await importLedger.namesFrom(source, KEY_ENTRIES));
  const importedPolicies = await importLedger.namesFrom(source, POLICY_ENTRIES);
  // Service accounts must be removed before their parents.
  const accountsFirst = keys.toSorted((a, b) => Number(Boolean(b.account)) - Number(Boolean(a.account)));
  const unclaimed = await objects.importedBuckets.unclaimedNames();
  const claimedBuckets = await objects.importedBuckets.claimed();
  const ofSource = claimedBuckets.filter((bucket) => bucket.source === source && !bucket.isDeleted);
  const sharedKeys = new Set(await importLedger.namesSharedWith(source, KEY_ENTRIES));
  return {
    protocolVersion: PROTOCOL_VERSION,
    sharedKeys: keys.map(({ name }) => name).filter((name) => sharedKeys.has(name)),
    configuredKeys: keys.filter(({ createdMs }) => createdMs === null),
    masterKeys: keyring.ids.flatMap((id) => [id, keyring.nameOf(id)]),
    webhooks: targets.names,
    bucketCount: (await objects.bucketRequests.list()).length,
    otherBuckets: unclaimed.map((name) => ({ name, createdMs: objects.buckets.createdMs(name) })),
    claimedBuckets,
    isFromMinio: objects.buckets.minioOrigin.isSet,
    roomBytes: await roomBytesOf(context),
    imported: {
      buckets: ofSource.map(({ name }) => name),
      keys: accountsFirst.map(({ name }) => name).filter((name) => importedKeys.has(name)),
      policies: importedPolicies.filter((name) => storedKeys.policyTexts.has(name)),
    },
  };
}

async function roomBytesOf(context: OperatorContext): Promise<number | null> {
  const { nodes, reports, replication } = await takeSurvey(context);
  const rooms: number[] = [];
  for (const { uuid } of nodes.filter(({ isUp, isDraining }) => isUp && !isDraining)) {
    const roomBytes = reports.get(uuid)?.space?.roomBytes ?? null;
    if (roomBytes === null) return null;
    rooms.push(Math.max(0, roomBytes));
  }
  return usableBytesOf(rooms, replication);
}
