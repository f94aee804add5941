import type { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { SimDisk } from "./sim-disk.ts";
import { damageInTiers, openSimTiers } from "./sim-tiers.ts";

export function simTiersConformance(
  name: string,
  options: { maxSegmentBytes?: number; stageBudget?: ByteBudget } = {},
): void {
  backendConformance(name, async () => {
    const disk = new SimDisk();
    const backend = await openSimTiers(disk, { random: new SeededRandom(1), ...options });
    return { backend, damage: (key, bytes) => damageInTiers(disk, backend, key, bytes), damageIsHidden: true };
  });
}
