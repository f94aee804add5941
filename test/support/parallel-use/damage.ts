/** Finds the damage that replicas hide from clients. */
import { readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Fleet } from "../machines/fleet.ts";
import { ROOT } from "../machines/machine.ts";
import { StoredReplicas } from "../storage/stored-replicas.ts";

const DAMAGE_IN_LOG = /"level":"(error|fatal)"|quarantine|corrupt|damaged|KEY_MISMATCH/i;

const DAMAGE_METRICS = [
  /^cask_(quarantined|quarantined_total|files_lost|unverified)\b/,
  /^cask_http_request_duration_seconds_count\{.*status="500"/,
  // A node answers 400 to a replica whose bytes do not match its hash.
  /^cask_http_request_duration_seconds_count\{.*route="local".*status="400"/,
];

export function expectCleanLogs({ machines }: Fleet): void {
  for (const machine of machines) {
    const lines = machine.log().split("\n");
    const line = lines.find((each) => DAMAGE_IN_LOG.test(each));
    if (line) throw new Error(`${machine.host} has logged: ${line.slice(0, 500)}`);
  }
}

/** The metrics include the requests between nodes. */
export async function expectCleanMetrics({ machines }: Fleet): Promise<void> {
  for (const machine of machines) {
    const response = await fetch(`${machine.url()}/metrics`, { headers: { authorization: `Bearer ${ROOT.secret}` } });
    if (!response.ok) throw new Error(`the metrics of ${machine.host} have the status ${response.status}`);
    const lines = (await response.text()).split("\n");
    const line = lines.find((each) => !each.endsWith(" 0") && DAMAGE_METRICS.some((metric) => metric.test(each)));
    if (line) throw new Error(`${machine.host} reports ${line}`);
  }
}

/** Hashes all replicas, since a download reads only one of each blob. The machines must have stopped. */
export async function expectIntactReplicas({ machines }: Fleet): Promise<void> {
  for (const drive of machines.flatMap((machine) => machine.drives.map((number) => machine.mountPoint(number)))) {
    const paths = readdirSync(drive, { recursive: true, encoding: "utf8" });
    const segments = paths.find((path) => path.endsWith("/segments"));
    if (!segments) throw new Error(`${drive} has no data folder`);
    const { copies, wrong } = await new StoredReplicas(join(drive, dirname(segments))).verify();
    if (copies === 0) throw new Error(`${drive} has no replicas`);
    if (wrong > 0) throw new Error(`${wrong} of ${copies} replicas in ${drive} are corrupt`);
  }
}
