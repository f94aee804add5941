/**
 * `npm run campaign bench-blob-backup [-- --nodes 3 --every 1d]`: compares the nodes' CPU time for `POST /` with and without
 * CASK_BACKUP. Both clusters take uploads at the same time, so other load affects them alike. With `--every 1s`, the figure also
 * includes the downloads of the backup process, as far as it keeps up. Needs Linux and wrk.
 */

import { loadavg } from "node:os";
import { parseArgs } from "node:util";
import type { ContinuousBackupStatus } from "../../src/api/schemas/continuous-backup.ts";
import { type Server, startNodes } from "../bench/servers.ts";
import { runWrk } from "../bench/wrk.ts";
import { until } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const RUNS_COUNT = 5;

const { values } = parseArgs({
  options: { nodes: { type: "string", default: "3" }, every: { type: "string", default: "1d" } },
});
const folders = new TemporaryFolders();
const servers: Server[] = [];
try {
  const plain = await startCluster({});
  const saved = await startCluster({ CASK_BACKUP: `${await folders.make()} every=${values.every}` });
  await until("the first round has ended", async () => {
    const status = (await (await fetch(`${saved.url}/status/`)).json()) as {
      continuous_backup: ContinuousBackupStatus;
    };
    return status.continuous_backup.saved_until !== null;
  });
  for (let run = 0; run <= RUNS_COUNT; run++) {
    const [plainUs, savedUs] = await Promise.all([cpuUsOf(plain), cpuUsOf(saved)]);
    const figures = `${plainUs.toFixed(0)} µs without, ${savedUs.toFixed(0)} µs with a backup, ratio ${(savedUs / plainUs).toFixed(2)}`;
    console.log(`${run === 0 ? "warm-up" : "run"}: ${figures}; load ${loadavg()[0]?.toFixed(1)}`);
  }
} finally {
  await Promise.all(servers.map((server) => server.stop()));
  await folders.removeAll();
}

async function startCluster(settings: Record<`CASK_${string}`, string>): Promise<Pick<Server, "url" | "pids">> {
  const options = { name: "cask", main: "dist/main.js", folder: await folders.make(), settings };
  const nodes = await startNodes(options, Number(values.nodes));
  servers.push(...nodes);
  return { url: (nodes[0] as Server).url, pids: nodes.flatMap(({ pids }) => pids) };
}

async function cpuUsOf(cluster: Pick<Server, "url" | "pids">): Promise<number> {
  const load = { kind: "post", bytes: 4_096 } as const;
  return (await runWrk({ ...cluster, load, connections: 64, seconds: 6, folder: await folders.make() })).cpuUs;
}
