import { hasCode } from "../../core/errors.ts";
import { KEY_BYTES, type Key, keyOfHex } from "../../core/key.ts";
import { FIRST_KEY } from "../../core/key-range.ts";
import { MIB } from "../../core/limits.ts";
import type { Random } from "../../core/random.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import { readFirstChunk, verify } from "../replica/verify.ts";
import type { Inventory } from "../storage/inventory.ts";
import { lacks } from "./repair-plan.ts";

/** A replica without fingerprints can only be verified as a whole. A spot check does that up to this size. */
const HASHED_MAX_BYTES = 8 * MIB;

export interface SpotCheckOptions {
  readonly backend: Pick<Inventory, "ready" | "keysIn">;
  readonly own: Pick<LocalPeer, "getForScrub" | "has">;
  readonly random: Random;
}

/** `unverified`: the replica is readable, but large and without valid fingerprints. */
export type SpotFinding = "sound" | "missing" | "damaged" | "unreadable" | "unverified";

/** Keys are hashes, so those that follow a random one are a random sample. */
export function randomKeys({ backend, random }: SpotCheckOptions, count: number): Key[] {
  if (!backend.ready) return [];
  const from = keyOfHex(random.hex(KEY_BYTES));
  const following = backend.keysIn({ from, to: undefined }, count);
  if (following.length === count) return following;
  return [...following, ...backend.keysIn({ from: FIRST_KEY, to: from }, count - following.length)];
}

/**
 * Checks one replica at little cost. That seldom finds bit rot, but storage that has failed, or was unmounted, emptied,
 * overwritten or archived, fails it whichever replica it takes.
 */
export async function verifyBeginning({ own }: SpotCheckOptions, key: Key): Promise<SpotFinding> {
  try {
    const body = await own.getForScrub(key);
    if (!body) return "sound"; // deleted in the meantime
    if (!body.isVerified && body.sizeBytes <= HASHED_MAX_BYTES) return (await verify(body, key)) ? "sound" : "damaged";
    await readFirstChunk(body);
    return body.isVerified ? "sound" : "unverified";
  } catch (error) {
    if (hasCode(error, "DONT_KNOW")) return "missing";
    return hasCode(error, "CORRUPT") ? "damaged" : "unreadable";
  }
}

/** Only finds out whether a replica is there, which costs no download. */
export async function lookFor({ own }: SpotCheckOptions, key: Key): Promise<SpotFinding> {
  const [status] = await own.has([key]);
  return lacks(status) ? "missing" : "sound";
}
