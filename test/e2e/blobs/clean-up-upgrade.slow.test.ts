import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildRelease, whyNoRelease } from "../../support/processes/old-release.ts";
import {
  eventually,
  fetchFile,
  INHERITED,
  type NodeProcess,
  ProcessCluster,
  post,
  SECRET,
} from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const FORCED = ["--older-than", "0s", "--up-to", "100%", "--yes"];

const folders = new TemporaryFolders();
let cluster: ProcessCluster;
afterEach(() => cluster?.stop());
afterAll(() => folders.removeAll());

const reason = whyNoRelease("0.11.0");
if (reason) console.log(`clean-ups during an upgrade from 0.11.0: skipped, ${reason}`);

/** Runs the command of the build whose node is `main`. */
function cask(main: string, node: NodeProcess, words: string[], input = "") {
  const env = { ...INHERITED, CASK_URL: node.url, CASK_CLUSTER_SECRET: SECRET };
  return new Promise<{ hasFailed: boolean; said: string }>((resolve) => {
    const args = [join(dirname(main), "cli/cask.js"), ...words];
    const child = execFile(process.execPath, args, { env }, (error, stdout, stderr) =>
      resolve({ hasFailed: error !== null, said: stderr + stdout }),
    );
    child.stdin?.end(input);
  });
}

async function statusesOf(key: string): Promise<number[]> {
  return Promise.all(cluster.nodes.map(async (node) => (await fetchFile(node, key)).status));
}

(reason ? test.skip : test)(
  "a cluster of 0.11.0 deletes nothing during its upgrade, and none of its tombstones counts as a mark",
  async () => {
    const built = await folders.make();
    const target = await folders.make();
    const list = join(await folders.make(), "used.txt");
    buildRelease("0.11.0", built);
    // With two replicas, one node keeps the tombstone of a blob that is stored again.
    cluster = await ProcessCluster.prepare(3, { CASK_REPLICATION: "2", CASK_WRITE_QUORUM: "2" });
    const [first, , last] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    const current = first.main;
    const old = join(built, "dist/main.js");
    for (const node of cluster.nodes) Object.assign(node, { main: old }).start();
    await cluster.untilFormed();

    const store = async (text: string) => (await post(first, Buffer.from(text))).key;
    const used = await Promise.all(["a", "b", "c"].map(store));
    const [deleted = "", again = ""] = await Promise.all(["deleted", "again"].map(store));
    const gc = (main: string, node: NodeProcess, flags: string[]) => {
      writeFileSync(list, used.join("\n"));
      return cask(main, node, ["gc", "--keep", list, ...flags]);
    };
    const oldFlags = ["--older-than", "0s", "--yes"];
    expect(await cask(old, first, ["backup", target])).toMatchObject({ hasFailed: false });
    await eventually(async () => {
      await gc(old, first, oldFlags);
      for (const key of [deleted, again]) expect(await statusesOf(key)).toEqual([404, 404, 404]);
    });
    await store("again");

    for (const node of cluster.nodes) {
      await node.stop();
      Object.assign(node, { main: current }).start();
      await cluster.untilFormed();
      await eventually(async () => expect(await statusesOf(again)).toEqual([200, 200, 200]));
      if (node !== first) continue;
      const refused = { hasFailed: true, said: expect.stringMatching(/upgrade|same version/i) };
      for (const coordinator of [first, last]) {
        expect(await gc(old, coordinator, oldFlags)).toEqual(refused);
        expect(await gc(current, coordinator, FORCED)).toEqual(refused);
      }
    }

    const backup = await cask(current, first, ["backup", target]);
    expect(backup).toEqual({ hasFailed: false, said: expect.not.stringContaining("WARNING") });
    expect((await cask(current, first, ["lost"])).said).toContain("no object is lost");
    expect((await gc(current, first, FORCED)).said).toMatch(/marked 1 blob .*\ndeleted 0 blobs/);

    // The mark is on all disks, and a list from a pipe deletes only once it has an age.
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    for (const node of cluster.nodes) node.start();
    await cluster.untilFormed();
    const piped = (...flags: string[]) =>
      cask(current, last, ["gc", "--keep", "-", ...FORCED, ...flags], used.join("\n"));
    expect(await piped()).toEqual({ hasFailed: true, said: expect.stringMatching(/--made-at now.*deleted 0 blobs/s) });
    await eventually(async () => expect((await piped("--made-at", "now")).said).toContain("deleted 1 blob"));

    writeFileSync(list, [deleted, again].join("\n"));
    expect((await cask(current, first, ["restore", target, "--list", list])).said).toContain("restored 2,");
  },
  600_000,
);
