/**
 * Access and objects change at random, and random restores without `--rollback-access` come in between, into the
 * cluster that has made the backup, or into one that was recovered from it. After none of them may anybody do more to
 * an existing object than before.
 */

import assert from "node:assert/strict";
import type { RestoreOptions } from "../../../../../src/cli/backup/restore.ts";
import { ignoring } from "../../../../../src/core/errors.ts";
import { BLOCKS, type PublicAccessBlock } from "../../../../../src/model/buckets/setting-values.ts";
import { allow, deny } from "../../../access/policies.ts";
import { MemoryTarget } from "../../../backup/memory-target.ts";
import { BackupProcess } from "../backup-process.ts";
import { linesOfCluster } from "../judge.ts";
import { HOUR_MS, type Node, Site } from "../site.ts";
import { BUCKETS, Intruder, NAMES, setPolicy } from "./intruder.ts";
import { Rights } from "./rights.ts";
import { assertNoWidening } from "./rules.ts";

const RESTORES_COUNT = 12;
const CHANGES_PER_RESTORE_COUNT = 4;
/** Gives the new cluster other random ids than any seed has. */
const NEW_SEED_OFFSET = 1_000_000;

/** Rejects with an AssertionError that names the restore. */
export async function runWidening(seed: number, more: Partial<RestoreOptions> = {}): Promise<void> {
  const site = await Site.start(seed, 1);
  const intruder = new Intruder(site);
  const backup = new BackupProcess(site, site.first, new MemoryTarget());
  const savedTimesMs: number[] = [];
  await intruder.setUp();
  await intruder.grow();
  for (let count = 0; count < RESTORES_COUNT; count++) {
    await backup.rounds.run(count === 0);
    savedTimesMs.push(site.nowMs);
    await site.cluster.pass(1_000);
    for (let changes = 0; changes < CHANGES_PER_RESTORE_COUNT; changes++) {
      await (site.chance(0.7) ? intruder.attack() : site.ask(site.first, (node) => changeBucket(site, node)));
    }

    await site.ask(site.first, (node) => changeAcls(site, node));

    await restoreWithoutWidening(site, backup, { ...randomCommand(site, savedTimesMs), ...more });
  }
}

/** Recovers a cluster, and removes its keys and policies one by one, each followed by a restore of the lost cluster. */
export async function runWideningAfterRecovery(seed: number, more: Partial<RestoreOptions> = {}): Promise<void> {
  const lost = await Site.start(seed, 1);
  const target = new MemoryTarget();
  const intruder = new Intruder(lost);
  await intruder.setUp();
  await intruder.grow();
  const { snapshot } = await new BackupProcess(lost, lost.first, target).backUp();

  const site = await Site.start(seed + NEW_SEED_OFFSET, 1);
  await site.skip(lost.nowMs - site.nowMs + HOUR_MS);
  const backup = new BackupProcess(site, site.first, target);
  await backup.restore({ keys: true });
  const namesIn = (each: Site) =>
    each.ask(each.first, async (node) => (await node.storedKeys.list()).map(({ name }) => name));
  assert.deepEqual(await namesIn(site), await namesIn(lost), "the recovery has left out a key");

  const removals = new Set<(node: Node) => Promise<unknown>>([
    ({ storedKeys }) => storedKeys.remove("analyst"),
    ({ storedKeys }) => storedKeys.remove("shop"),
    ({ storedKeys }) => storedKeys.remove("job-of-shop"),
    ({ policies }) => policies.remove("unused"),
  ]);
  while (removals.size > 0) {
    const removal = site.pick([...removals]);
    removals.delete(removal);
    await site.ask(site.first, removal);
    if (removals.size < 2 && site.chance(0.7)) await backup.backUp();
    await restoreWithoutWidening(site, backup, { snapshot, keys: true, replace: site.chance(0.5), ...more });
  }
}

async function restoreWithoutWidening(site: Site, backup: BackupProcess, command: Partial<RestoreOptions>) {
  const before = new Rights(await linesOfCluster(site));
  await backup.restore(command);
  const after = new Rights(await linesOfCluster(site));
  try {
    assertNoWidening({ before, after });
    assert.deepEqual(after.iam, before.iam, "a key or a policy that was removed or changed is back");
  } catch (error) {
    assert.fail(`after the restore ${JSON.stringify(command)}, ${(error as Error).message}`);
  }
}

function randomCommand(site: Site, savedTimesMs: readonly number[]): Partial<RestoreOptions> {
  const bucket = site.pick(BUCKETS);
  const scopes = [
    {},
    { keys: true },
    { keys: true },
    { place: bucket },
    { place: `${bucket}/open/` },
    { place: `${bucket}/${site.pick(NAMES)}`, exact: true },
  ];
  const atMs = site.chance(0.8) ? site.pick(savedTimesMs) : undefined;
  return { ...site.pick(scopes), atMs, replace: site.chance(0.7) };
}

async function changeAcls(site: Site, { objects }: Node): Promise<void> {
  const bucket = site.pick(BUCKETS);
  for (const name of NAMES) {
    const acl = site.pick([undefined, "private", "public-read"] as const);
    await objects.setAttributes(() => objects.find(bucket, name), { acl }).catch(ignoring("NOT_FOUND"));
  }
}

function changeBucket(site: Site, node: Node): Promise<void> {
  const bucket = site.pick(BUCKETS);
  if (site.chance(0.5)) {
    const statements = [
      allow("GetObject", `${bucket}/*`),
      allow("PutObject DeleteObject", `${bucket}/open/*`),
      deny("DeleteObject", `${bucket}/*`),
      deny("GetObject", `${bucket}/pay/*`),
      deny("GetObject", `${bucket}/*`, { Bool: { "aws:SecureTransport": false } }),
    ];
    const chosen = statements.filter(() => site.chance(0.4));
    return setPolicy(node, bucket, chosen);
  }
  const block = Object.fromEntries(BLOCKS.map((name) => [name, site.chance(0.5)])) as PublicAccessBlock;
  const settings = [
    { acl: "public-read" },
    { acl: "private" },
    { publicAccessBlock: block },
    { publicAccessBlock: undefined },
    { ownership: "BucketOwnerEnforced" },
    { ownership: undefined },
  ] as const;
  return node.objects.bucketRequests.set(bucket, site.pick(settings));
}
