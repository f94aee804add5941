/**
 * `npm run campaign builds-under-faults`: runs Bazel and Nx with a cache of three nodes that is too small, has a
 * frozen node, or a dead one. Shows the time of each build, and fails if one does.
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Build, bazelProject, nxProject } from "../support/clients/build-caches.ts";
import { type ClientRun, pathOf } from "../support/clients/client-run.ts";
import { ProcessCluster } from "../support/processes/processes.ts";

/** Nodes shrink full buckets about once a minute. */
const SHRINK_MS = 80_000;

const TOOLS = [
  { name: "bazel", project: bazelProject, maxBytes: 500_000 },
  { name: "nx", project: nxProject, maxBytes: 1 },
];

for (const tool of TOOLS) {
  if (pathOf(tool.name) === null) console.log(`${tool.name}: skipped, because it is not installed`);
  else await check(tool);
}

async function check({ name, project, maxBytes }: (typeof TOOLS)[number]): Promise<void> {
  const cluster = await ProcessCluster.start(3, { CASK_GOSSIP_PROFILE: "lan" });
  const root = await mkdtemp(join(tmpdir(), "cask-builds-"));
  const caches = cluster.nodes.map(({ url }) => `${url}/cache`);
  const newProject = async () =>
    project({
      caches,
      key: "any",
      secret: "any",
      folder: await mkdtemp(join(root, "project-")),
    } as unknown as ClientRun);
  const timed = async (what: string, build: Build, node: number) => {
    const begun = performance.now();
    const { isHit } = await build(node);
    const seconds = ((performance.now() - begun) / 1_000).toFixed(1);
    console.log(`${name}, ${what}: exit code 0 after ${seconds} s, ${isHit ? "all from the cache" : "built"}`);
  };
  const twice = async (what: string, fault: () => unknown) => {
    const build = await newProject();
    await fault();
    for (const node of [0, 1]) await timed(what, build, node);
    return build;
  };
  try {
    await twice("a node is frozen", () => cluster.node(2).signal("SIGSTOP"));
    await twice("a node is down", () => cluster.node(2).kill());
    cluster.node(2).start();
    const build = await twice("all nodes run", () => cluster.untilMet());
    const limit = {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ max_bytes: maxBytes }),
    };
    const response = await fetch(`${cluster.node(0).url}/files/cache/`, limit);
    if (!response.ok) throw new Error(await response.text());
    await sleep(SHRINK_MS);
    await timed(`max_bytes is ${maxBytes}`, build, 2);
  } finally {
    await cluster.stop();
    await rm(root, { recursive: true });
  }
}
