import { cp } from "node:fs/promises";
import { backUp } from "../../../src/cli/backup/back-up.ts";
import { hasData, type Saved } from "../../../src/cli/backup/lines.ts";
import { restore } from "../../../src/cli/backup/restore.ts";
import { readSnapshot } from "../../../src/cli/backup/snapshot.ts";
import { listBackup } from "../../../src/cli/backup/snapshots/list.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import { Cask } from "../../../src/client/cask-on-node.ts";
import { startNode } from "../../../src/server/node/start-node.ts";
import { listOf } from "../../conformance/steps.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Leaves out the fields that get new values in a restore, or in the next backup. */
function factsOf(saved: Saved): object {
  if (saved.kind === "accessKey") return { ...saved.accessKey, id: null, sealed: Object.keys(saved.accessKey.sealed) };
  if (hasData(saved)) return { ...saved, id: null, contents: saved.contents.map(([, sizeBytes]) => sizeBytes) };
  return { ...saved, id: null };
}

test("a backup that version 0.2 made is listed, and restored whole", async () => {
  const target = new FolderTarget(await folders.make());
  await cp("test/fixtures/backup-0.2", target.name, { recursive: true });
  expect(await listBackup(target)).toMatchObject([{ files: 4, bytes: 26, blobs: 1 }]);
  const secrets = { CASK_CLUSTER_SECRET: "not-a-secret-change-me", CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" };
  const node = await startNode({ ...secrets });
  try {
    const cask = new Cask({ nodes: node.url, token: "secret-of-boss" });
    const options = { cask, target, bytesPerSecond: 1e9, onProblem: jest.fn() };
    const old = await restore({ ...options, keys: true });
    expect(old).toMatchObject({ restored: 6, problems: 0 });
    const again = { ...options, target: new FolderTarget(await folders.make()) };
    const now = await listOf(readSnapshot(again.target, (await backUp(again)).snapshot));
    expect(now.map(factsOf)).toMatchObject((await listOf(readSnapshot(target, old.snapshot))).map(factsOf));
  } finally {
    await node.stop();
  }
});
