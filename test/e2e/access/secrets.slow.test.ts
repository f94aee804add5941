import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { StatusOfAll } from "../../../src/api/schemas/status.ts";
import { eventually, type NodeProcess, ProcessCluster, post, until } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const FIRST = "the first secret";
const SECOND = "the second secret";

function expectNamedAsDiffering(cluster: ProcessCluster, differing: readonly NodeProcess[]): Promise<void> {
  return eventually(async () => {
    const { notices } = await cluster.node(0).json<StatusOfAll>("/status/?notices");
    const text = notices.find(({ code }) => code === "secrets_differ")?.text ?? "";
    expect(text.match(/http:[\w/.:]+\d/g) ?? []).toEqual(differing.map(({ url }) => url).sort());
  });
}

test("the cluster secret can be changed in a running cluster without a failed upload, and the status follows it", async () => {
  const folder = await folders.make();
  const file = join(folder, "secret");
  const old = join(folder, "secret-old");
  writeFileSync(file, FIRST);
  const cluster = await ProcessCluster.start(3, {
    CASK_CLUSTER_SECRET: "",
    CASK_CLUSTER_SECRET_FILE: file,
    CASK_CLUSTER_SECRET_OLD_FILE: old,
  });
  try {
    const reloads = () => cluster.nodes.map(({ output }) => output.split("reloaded the secrets").length);
    const statuses: number[] = [];
    const upload = async () => {
      for (const node of cluster.nodes)
        statuses.push((await post(node, Buffer.from(`blob ${statuses.length}`))).status);
    };
    /** One node after the other, as an operator would do it. */
    const change = async (secret: string, oldSecret: string) => {
      writeFileSync(file, `${secret}\n`);
      writeFileSync(old, oldSecret);
      for (const [i, node] of cluster.nodes.entries()) {
        const before = reloads()[i] as number;
        node.signal("SIGHUP");
        await until("the node has read the secrets", async () => (reloads()[i] as number) > before);
        await upload();
        await expectNamedAsDiffering(cluster, cluster.nodes.slice(i + 1));
      }
    };
    await change(FIRST, SECOND);
    await change(SECOND, FIRST);
    await change(SECOND, "");
    expect(statuses).toEqual(Array(27).fill(200));
    const accepts = async (secret: string) => {
      const headers = { "x-cask-cluster-secret": secret };
      return (await fetch(`${cluster.node(1).url}/workers/space/resume/`, { method: "POST", headers })).status;
    };
    expect(await accepts(FIRST)).toBe(403);
    expect(await accepts(SECOND)).toBe(200);
    // Gossip uses the new secret, too: a node that starts now joins with it.
    await cluster.node(2).stop();
    cluster.node(2).start();
    await cluster.untilMet();
  } finally {
    await cluster.stop();
  }
}, 90_000);
