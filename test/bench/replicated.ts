/**
 * `npm run bench -- --only three4k,three1m,drawn [--seed 7]`: uploads forms to the first of three nodes, which keep three
 * replicas. SeaweedFS takes part if `weed` is installed. It needs no request for an id, and `?fsync=true` makes it sync
 * the first of its three copies. `drawn` draws one size between each two powers of four, from 1 KiB to 8 MiB, so that a
 * gap between two size classes can't hide.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KIB, MIB } from "../../src/core/limits.ts";
import { SeededRandom } from "../support/fakes/seeded-random.ts";
import { hasSeaweed, startSeaweed } from "./seaweed.ts";
import { asOne, type NodeOptions, type Server, startNodes } from "./servers.ts";
import { buildsIn, isChosen, type Row, SEED, takeTurns } from "./turns.ts";
import { type Load, runWrk } from "./wrk.ts";

interface Work extends Row {
  readonly bytes: number;
}

/** V8 has optimised a node after so many uploads, which large ones would take minutes to reach. */
const WARM_UP_COUNT = 30_000;
const WARM_UP_ROUND = { bytes: KIB, connections: 64, seconds: 2 };

const DRAWN_MAX_BYTES = 8 * MIB;

function work(name: string, bytes: number, connections: number): Work {
  const what = `POST ${Math.round((10 * bytes) / KIB) / 10} KiB as a form, three replicas on three nodes`;
  return { name, what, bytes, connections };
}

function drawnWorks(): Work[] {
  const random = new SeededRandom(SEED);
  const works: Work[] = [];
  for (let least = KIB; least < DRAWN_MAX_BYTES; least *= 4) {
    const bytes = Math.round(least * Math.min(4, DRAWN_MAX_BYTES / least) ** random.next());
    const connections = Math.max(8, Math.min(64, Math.round((2 * MIB) / bytes)));
    const drawn = work("drawn", bytes, connections);
    works.push({ ...drawn, what: `${drawn.what}, seed ${SEED}` });
  }
  return works;
}

const WORKS: readonly Work[] = [
  work("three4k", 4 * KIB, 64),
  work("three40k", 40 * KIB, 64),
  work("three64k", 64 * KIB, 32),
  work("three300k", 300 * KIB, 8),
  work("three1m", MIB, 8),
  work("three4kalone", 4 * KIB, 1),
  work("three300kalone", 300 * KIB, 1),
  ...drawnWorks(),
];

type Cluster = Server & { readonly volumes?: readonly number[] };

async function startCask(build: NodeOptions): Promise<Cluster> {
  return asOne(build.name, await startNodes({ ...build, settings: { CASK_REPLICATION: "3" } }, 3));
}

/** Each row has new servers, because all rows together would fill the disk. */
async function measure(row: Work): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "cask-bench-"));
  const clusters: Cluster[] = [];
  const upload = (cluster: Cluster, { bytes, connections, seconds }: typeof WARM_UP_ROUND) => {
    execFileSync("sync"); // what one server has left in the page cache must not be written in the turn of another
    const load: Load = { kind: "form", bytes, volumes: cluster.volumes };
    return runWrk({ ...cluster, load, connections, seconds, folder });
  };
  try {
    for (const build of buildsIn(folder)) clusters.push(await startCask(build));
    for (const cluster of clusters) {
      for (let count = 0; count < WARM_UP_COUNT;) {
        count += (await upload(cluster, WARM_UP_ROUND)).perSecond * WARM_UP_ROUND.seconds;
      }
    }
    if (hasSeaweed()) clusters.push(await startSeaweed(folder));
    const lanes = clusters.map((cluster) => ({
      name: cluster.name,
      turn: (seconds: number) => upload(cluster, { ...row, seconds }),
    }));
    await takeTurns(row, lanes);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
    rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
  }
}

for (const row of WORKS.filter(isChosen)) await measure(row);
