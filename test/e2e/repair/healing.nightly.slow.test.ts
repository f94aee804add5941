import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import path from "node:path";
import { HEAL_MS, holdersOf, scrubHealsDamage, storeRandom } from "../../conformance/healing.ts";
import { type NodeProcess, until } from "../../support/processes/processes.ts";
import { cluster, fileOf, made, useClusterWithFiles } from "../../support/storage/healing-files.ts";

useClusterWithFiles();
scrubHealsDamage(made, 1);

test("an unreadable folder does not end a pass of the scrub, but is reported, and its blobs get replicas elsewhere", async () => {
  const key = await storeRandom(cluster, 800);
  const [node] = (await holdersOf(made(), key)) as [NodeProcess];
  const folder = path.dirname(fileOf(node, key));
  await rename(folder, `${folder}-away`);
  await writeFile(folder, "a file in place of the folder");
  try {
    const before = await scrubPasses(node);
    await until(
      "the other nodes have three replicas",
      async () => (await holdersOf(made(), key)).length === 3,
      HEAL_MS,
    );
    await until("the scrub continues", async () => (await scrubPasses(node)) > before + 1, HEAL_MS);
    expect(
      (await node.json<{ repair: { scrub: { lastUnreadable: string | null } } }>("/status/")).repair.scrub
        .lastUnreadable,
    ).toContain(path.basename(folder));
  } finally {
    await rename(folder, `${folder}-file`);
    await rename(`${folder}-away`, folder);
  }
}, 180_000);

test("unrecognised files are not changed and cause no errors", async () => {
  const strange = path.join(cluster.node(0).root, "sha1", "ab", "not a blob");
  await mkdir(path.dirname(strange), { recursive: true });
  await writeFile(strange, "mine");
  const before = await scrubPasses(cluster.node(0));
  await until("a pass of the scrub has ended", async () => (await scrubPasses(cluster.node(0))) > before + 1, HEAL_MS);
  expect(await readFile(strange, "utf8")).toBe("mine");
}, 60_000);

async function scrubPasses(node: NodeProcess): Promise<number> {
  return (await node.json<{ repair: { scrub: { passes: number } } }>("/status/")).repair.scrub.passes;
}
