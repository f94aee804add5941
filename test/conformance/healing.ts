import { randomBytes } from "node:crypto";
import { type Key, keyOfBytes } from "../../src/core/key.ts";
import { PUT_HEDGE_MS } from "../../src/dht/blobs/replicate.ts";
import { whilePaused } from "../support/processes/paused-workers.ts";
import { fetchFile, type NodeProcess, type ProcessCluster, post, until } from "../support/processes/processes.ts";
import { DAMAGES_OF_REPLICAS, type Damage } from "../support/storage/damages.ts";
import type { ReplicaPlace } from "../support/storage/replica-places.ts";

/**
 * A scrub pass over a few hundred small blobs, and the pause after it, are shorter, even on a busy
 * machine.
 */
export const HEAL_MS = 60_000;
const COPIES = 3;
const UPLOAD_ATTEMPTS_COUNT = 10;

/** A cluster with three replicas of each blob that scrubs and reconciles continuously. */
export interface HealingCluster {
  readonly cluster: ProcessCluster;
  /** Returns where the node stores its replica of a key, if it has one. */
  copyOf(node: NodeProcess, key: Key): ReplicaPlace;
  isQuarantined(node: NodeProcess, key: Key): Promise<boolean>;
  /** Returns all replicas with the keys in their names. */
  replicasOn(node: NodeProcess): Promise<ReadonlyArray<readonly [Key, ReplicaPlace]>>;
}

export async function holdersOf({ cluster, copyOf }: HealingCluster, key: Key): Promise<NodeProcess[]> {
  const whole = await Promise.all(cluster.nodes.map((node) => isWhole(copyOf(node, key), key)));
  return cluster.nodes.filter((_, i) => whole[i]);
}

/**
 * Stores a blob with exactly three replicas. It waits while a node is suspected, because an upload would pass over that
 * owner, and the trim would then move a replica. A slow upload can leave a fourth on a spare node, so its blob is not used.
 */
export async function storeRandom(cluster: ProcessCluster, size: number): Promise<Key> {
  const hasSpareNode = cluster.nodes.length > COPIES;
  for (let attempt = 0; attempt < UPLOAD_ATTEMPTS_COUNT; attempt++) {
    await until("no node is suspected", async () => {
      const { members } = await cluster.node(0).status();
      return members.every(({ state }) => state === "alive");
    });
    const startedMs = performance.now();
    const stored = await post(cluster.node(0), randomBytes(size));
    if (!stored.success) throw new Error(`an upload returned status ${stored.status}: ${stored.error?.message}`);
    const mayBeHedged = hasSpareNode && performance.now() - startedMs >= PUT_HEDGE_MS;
    if (!mayBeHedged) return stored.key as Key;
  }
  throw new Error(`${UPLOAD_ATTEMPTS_COUNT} uploads in a row took more than ${PUT_HEDGE_MS} ms`);
}

function stepsOn(made: () => HealingCluster) {
  const holders = (key: Key) => holdersOf(made(), key);
  const store = (size: number) => storeRandom(made().cluster, size);
  const damageAt = (node: NodeProcess, key: Key, damage: Damage | undefined, other = key) =>
    damage?.(made().copyOf(node, key), made().copyOf(node, other));
  return { holders, store, damageAt };
}

/** `healsDamage` includes this test for two damaged replicas. */
export function scrubHealsDamage(made: () => HealingCluster, damagedCount: number): void {
  const { holders, store, damageAt } = stepsOn(made);

  test(`the scrub repairs every kind of damage on ${damagedCount} of three replicas, and moves corrupt ones to quarantine`, async () => {
    const damaged: Array<{ kind: string; key: Key; nodes: NodeProcess[]; vanished: boolean }> = [];
    for (const [kind, damage] of Object.entries(DAMAGES_OF_REPLICAS)) {
      for (const size of [700, 1_500_000]) {
        const key = await store(size);
        const other = await store(size);
        const nodes = rotated(await holders(key), damaged.length).slice(0, damagedCount);
        for (const node of nodes) {
          const hasOther = await isWhole(made().copyOf(node, other), other);
          await damageAt(node, key, damage, hasOther ? other : key);
        }
        damaged.push({ kind, key, nodes, vanished: kind === "removed" || kind.startsWith("swapped") });
      }
    }
    const lacking = async () => {
      const found = await Promise.all(damaged.map(({ key }) => holders(key)));
      return damaged.filter((_, i) => found[i]?.length !== COPIES);
    };
    await until(
      "all blobs have three intact replicas again",
      async () => (await lacking()).length === 0,
      HEAL_MS,
    ).catch(async (late: Error) => {
      const names = (await lacking()).map(
        ({ kind, key, nodes }) => `${kind} ${key} at ${nodes.map(({ name }) => name)}`,
      );
      throw new Error(`${late.message}; still under-replicated: ${names.join("; ")}`);
    });
    for (const { key, nodes, vanished } of damaged) {
      if (!vanished) for (const node of nodes) expect(await made().isQuarantined(node, key)).toBe(true);
    }
    await expectNoGarbage(made());
  }, 120_000);
}

/** Tests that a cluster of real nodes repairs damaged replicas, whatever backend it uses. */
export function healsDamage(made: () => HealingCluster): void {
  const { holders, store, damageAt } = stepsOn(made);

  scrubHealsDamage(made, 2);

  test.each(["flipped in the middle", "cut"])(
    "a replica that was %s is repaired within 10 s after a GET",
    async (damage) => {
      for (let i = 0; i < COPIES; i++) {
        const key = await store(2_000);
        const node = (await holders(key))[i] as NodeProcess;
        await damageAt(node, key, DAMAGES_OF_REPLICAS[damage]);
        await fetchFile(node, key);
        await until("the replica is intact again", async () => (await holders(key)).length === COPIES, 10_000);
        expect(await made().isQuarantined(node, key)).toBe(true);
      }
    },
    60_000,
  );

  test("a blob without an intact replica is answered with a 5xx status and its key, and other blobs stay available", async () => {
    const { cluster, isQuarantined } = made();
    const key = await store(900);
    const other = await store(900);
    // Repair could restore the first replica before the last one is damaged.
    await whilePaused("repair", cluster.nodes, async () => {
      for (const node of await holders(key)) await damageAt(node, key, DAMAGES_OF_REPLICAS["cut"]);
    });
    const quarantined = async () =>
      (await Promise.all(cluster.nodes.map((node) => isQuarantined(node, key)))).filter(Boolean);
    await until("all replicas are in quarantine", async () => (await quarantined()).length === COPIES, HEAL_MS);
    const last = cluster.nodes.at(-1) as NodeProcess;
    const answer = await fetch(`${last.url}/file/${key}/`);
    expect(answer.status).toBeGreaterThanOrEqual(500);
    expect(await answer.text()).toContain(key);
    expect((await fetchFile(last, other)).status).toBe(200);
    await expectNoGarbage(made());
  }, 90_000);
}

/** Distributes the damage over the nodes. */
function rotated<T>(items: readonly T[], by: number): T[] {
  const at = by % Math.max(1, items.length);
  return [...items.slice(at), ...items.slice(0, at)];
}

async function isWhole(place: ReplicaPlace, key: Key): Promise<boolean> {
  const bytes = await place.read();
  return bytes !== null && keyOfBytes(bytes) === key;
}

/** Expects that no replica is stored under another blob's key. */
async function expectNoGarbage({ cluster, replicasOn }: HealingCluster): Promise<void> {
  const isClean = async () => {
    for (const node of cluster.nodes) {
      for (const [key, place] of await replicasOn(node)) {
        const bytes = await place.read();
        if (bytes && keyOfBytes(bytes) !== key) return false;
      }
    }
    return true;
  };
  await until("every replica matches its key", isClean, HEAL_MS);
}
