import { KEY_BYTES, type Key, keyOfHex } from "../core/key.ts";
import { WHOLE_RANGE } from "../core/key-range.ts";
import type { Random } from "../core/random.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { Inventory } from "../storage/inventory.ts";

export interface SpotCheckOptions {
  readonly backend: Pick<Inventory, "ready" | "keysIn">;
  readonly own: Pick<LocalPeer, "openReplica">;
  readonly random: Random;
}

export interface SpotFinding {
  readonly key: Key;
  readonly fault: "missing" | "unreadable";
}

/**
 * Reads the first chunk of a random replica. That finds no bit rot, but a disk that has failed or was unmounted fails it
 * whichever replica it takes. Returns null if nothing is wrong.
 */
export async function spotCheck({ backend, own, random }: SpotCheckOptions): Promise<SpotFinding | null> {
  if (!backend.ready) return null;
  const from = keyOfHex(random.hex(KEY_BYTES));
  const key = backend.keysIn({ from, to: undefined }, 1)[0] ?? backend.keysIn(WHOLE_RANGE, 1)[0];
  if (key === undefined) return null;
  try {
    const replica = await own.openReplica(key);
    if (!replica) return { key, fault: "missing" };
    try {
      for await (const _chunk of replica.body.chunks) break;
    } finally {
      replica.body.close();
    }
    return null;
  } catch (_readAgainByTheScrub) {
    return { key, fault: "unreadable" };
  }
}
