/**
 * A node without CASK_UUID and CASK_S3_PREFIX names its prefix after a UUID that only its state folder remembers. In a
 * new working folder or container it looks like a new node, so only the bucket can show that it has run before.
 */

import { json } from "node:stream/consumers";
import type { Clock } from "../../../core/async/clock.ts";
import { CaskError } from "../../../core/errors.ts";
import type { Random } from "../../../core/random.ts";
import { S3_TIMING, S3Connection, type S3Location } from "./client.ts";
import { s3Failure } from "./errors.ts";
import { S3Layout } from "./layout.ts";
import { S3Objects } from "./objects.ts";
import type { OwnerRecord } from "./prefix-lease.ts";
import { reach } from "./s3.ts";
import { S3Traffic } from "./usage.ts";

/** In a prefix that has replicas, they come first in a listing. */
const REPLICA_OF_GENERATED_UUID = /^([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})\/blobs\/sha1\//;
/** Every generated UUID sorts before this name. */
const AFTER_ALL_UUIDS = "g";
const SEARCHED_MAX_COUNT = 10_000;

const RENEWAL_WAIT_MS = 2 * S3_TIMING.ownerRenewMs;
const RENEWAL_POLL_MS = 2_000;

const NEW_NODE_ADVICE = "If this is a new node, give it a name of its own in CASK_UUID";

export interface FormerNodeSearch {
  readonly place: S3Location;
  readonly stateDir: string;
  /** A node with neighbors may be a further member of a cluster whose nodes share the bucket. */
  readonly hasNeighbors: boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly onNotice: (message: string) => void;
}

/** Rejects with BAD_ROOT if the bucket has replicas that this node may have stored under another generated UUID. */
export async function assertNoFormerNode(search: FormerNodeSearch): Promise<void> {
  const { place, stateDir, clock, random } = search;
  const connection = new S3Connection({ place, timing: S3_TIMING, traffic: new S3Traffic(), clock, random });
  try {
    const objects = new S3Objects(connection);
    await reach(objects, new S3Layout(""), connection);
    const uuids = await generatedUuidsIn(objects, place.bucket);
    const [former] = search.hasNeighbors ? await withoutRunning(uuids, objects, search) : uuids;
    if (former === undefined) return;
    throw new CaskError(
      "BAD_ROOT",
      `${stateDir} has no node's state, but the bucket ${place.bucket} has the replicas of node ${former}. If this is ` +
        `that node, set CASK_STATE_DIR to its state folder, which has its metadata. If that folder is lost, set ` +
        `CASK_UUID=${former}. ${NEW_NODE_ADVICE}`,
    );
  } catch (error) {
    throw s3Failure(error, `looking for other nodes in the bucket ${place.bucket}`);
  } finally {
    connection.close();
  }
}

async function generatedUuidsIn(objects: S3Objects, bucket: string): Promise<string[]> {
  const uuids: string[] = [];
  let count = 0;
  for await (const name of firstOfEachPrefix(objects)) {
    if (name >= AFTER_ALL_UUIDS) break;
    if (++count > SEARCHED_MAX_COUNT) {
      const problem = `the bucket ${bucket} has too many other objects to tell whether this node has used it before`;
      throw new CaskError("BAD_ROOT", `${problem}. If it has, set CASK_STATE_DIR as before. ${NEW_NODE_ADVICE}`);
    }
    const uuid = REPLICA_OF_GENERATED_UUID.exec(name)?.[1];
    if (uuid !== undefined) uuids.push(uuid);
  }
  return uuids;
}

/** Yields the objects at the top of the bucket, and the first object below each of its prefixes. */
async function* firstOfEachPrefix(objects: S3Objects): AsyncGenerator<string> {
  let after: string | undefined;
  do {
    const listing = objects.listAll("", after);
    after = undefined;
    for await (const { name } of listing) {
      yield name;
      if (!name.includes("/")) continue;
      after = `${name.slice(0, name.indexOf("/"))}0`; // "0" is the character after "/"
      break;
    }
  } while (after !== undefined);
}

/** Only a renewal proves that a node runs, because a killed process leaves a lease that looks fresh for a while. */
async function withoutRunning(
  uuids: readonly string[],
  objects: S3Objects,
  { clock, onNotice }: FormerNodeSearch,
): Promise<string[]> {
  const awaited = new Map<string, string>();
  for (const uuid of uuids) {
    const lease = await leaseOf(uuid, objects);
    if (lease === null) return [uuid];
    awaited.set(uuid, lease);
  }
  if (awaited.size > 0) {
    onNotice(`waiting up to a minute to see that the other nodes in the bucket run. ${NEW_NODE_ADVICE} to skip this`);
  }
  const endMs = clock.nowMs() + RENEWAL_WAIT_MS;
  while (awaited.size > 0 && clock.nowMs() < endMs) {
    await clock.sleep(RENEWAL_POLL_MS);
    for (const [uuid, before] of awaited) {
      const lease = await leaseOf(uuid, objects);
      if (lease === null) return [uuid];
      if (lease !== before) awaited.delete(uuid);
    }
  }
  return [...awaited.keys()];
}

/** Returns a text that changes with each renewal, or null if no process holds the lease. */
async function leaseOf(uuid: string, objects: S3Objects): Promise<string | null> {
  const opened = await objects.open(new S3Layout(uuid).owner);
  if (!opened) return null;
  const { nonce } = (await json(opened.body)) as Partial<OwnerRecord>;
  return nonce ? opened.stat.generation : null;
}
