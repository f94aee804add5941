import { writeFile } from "node:fs/promises";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { Inventory } from "../../../src/dht/storage/inventory.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { unwired } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { openDisk } from "../../support/storage/disk-under-test.ts";
import { openTiers } from "../../support/storage/real-tiers.ts";
import { tiersUnderTest } from "../../support/storage/tiers-under-test.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll(), 60_000); // each data folder has hundreds of folders

// tiered.test.ts checks the same rules with the default settings.
for (const [name, settings] of [
  ["disk", {}],
  ["disk, without direct I/O", { directIo: false }],
  ["disk, without memory for staged writes", { stageBudget: new ByteBudget(0) }],
] as const) {
  backendConformance(name, async () => {
    const root = await folders.make();
    const layout = new Layout(root);
    const options = { random: new SystemRandom(), onNotice: () => undefined };
    const backend = await openTiers(root, "files", { ...options, ...settings });
    return { backend, damage: (key, bytes) => writeFile(layout.blob(key), bytes) };
  });
}

backendConformance("inventory over disk", async () => {
  const { backend: inner, layout } = await openDisk(await folders.make());
  const backend = new Inventory({ ...unwired().inventory, inner });
  await backend.load();
  return { backend, damage: (key, bytes) => writeFile(layout.blob(key), bytes) };
});

backendConformance("segments and files", async () => tiersUnderTest(await folders.make(), { isInInventory: false }));
