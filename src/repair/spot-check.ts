import { KEY_BYTES, type Key, keyOfHex } from "../core/key.ts";
import { WHOLE_RANGE } from "../core/key-range.ts";
import type { Random } from "../core/random.ts";
import type { LocalPeer } from "../replica/local-peer.ts";
import type { Inventory } from "../storage/inventory.ts";
import { lacks } from "./repair-plan.ts";
import type { ScrubSchedule } from "./scrub-schedule.ts";

export interface SpotCheckOptions {
  readonly backend: Pick<Inventory, "ready" | "keysIn">;
  readonly own: Pick<LocalPeer, "openReplica" | "has">;
  readonly schedule: Pick<ScrubSchedule, "spotCheckReads">;
  readonly random: Random;
}

type Fault = "missing" | "unreadable";

/**
 * Checks one random replica. That finds no bit rot, but storage that has failed, was unmounted or was emptied fails it whichever
 * replica it takes. Returns null if nothing is wrong.
 */
export async function spotCheck(options: SpotCheckOptions): Promise<{ key: Key; fault: Fault } | null> {
  const { backend, own, schedule, random } = options;
  if (!backend.ready) return null;
  const from = keyOfHex(random.hex(KEY_BYTES));
  const key = backend.keysIn({ from, to: undefined }, 1)[0] ?? backend.keysIn(WHOLE_RANGE, 1)[0];
  if (key === undefined) return null;
  const fault = await (schedule.spotCheckReads ? readFirstChunk(own, key) : lookFor(own, key));
  return fault && { key, fault };
}

async function readFirstChunk(own: SpotCheckOptions["own"], key: Key): Promise<Fault | null> {
  try {
    const replica = await own.openReplica(key);
    if (!replica) return "missing";
    try {
      for await (const _chunk of replica.body.chunks) break;
    } finally {
      replica.body.close();
    }
    return null;
  } catch (_readAgainByTheScrub) {
    return "unreadable";
  }
}

async function lookFor(own: SpotCheckOptions["own"], key: Key): Promise<Fault | null> {
  const [status] = await own.has([key]);
  return lacks(status) ? "missing" : null;
}
