import type { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { openTiers } from "../storage/real-tiers.ts";
import { SimDisk } from "./sim-disk.ts";
import { SIM_LAYOUT, SIM_ROOT } from "./sim-root.ts";

export function simDiskConformance(name: string, budget?: ByteBudget): void {
  backendConformance(name, async () => {
    const disk = new SimDisk();
    const { files, takeLock } = disk.start();
    const options = { random: new SeededRandom(1), onNotice: () => undefined, files, takeLock };
    const backend = await openTiers(SIM_ROOT, "files", budget ? { ...options, stageBudget: budget } : options);
    return { backend, damage: async (key, bytes) => disk.put(SIM_LAYOUT.blob(key), bytes) };
  });
}
