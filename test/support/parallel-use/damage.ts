/** Finds the damage that replicas hide from clients. */
import { readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Fleet } from "../machines/fleet.ts";
import { ROOT } from "../machines/machine.ts";
import { StoredReplicas } from "../storage/stored-replicas.ts";

const DAMAGE_IN_LOG = /"level":"(error|fatal)"|quarantine|corrupt|damaged|KEY_MISMATCH/i;

const SERVER_ERRORS = /^cask_http_request_duration_seconds_count\{.*status="5\d\d"/;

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

/** Returns the lines that match and are not zero. The metrics include the requests between nodes. */
async function metricsMatching({ machines }: Fleet, patterns: readonly RegExp[]): Promise<string[]> {
  const found: string[] = [];
  for (const machine of machines) {
    const response = await fetch(`${machine.url()}/metrics`, { headers: { authorization: `Bearer ${ROOT.secret}` } });
    if (!response.ok) throw new Error(`the metrics of ${machine.host} have the status ${response.status}`);
    const lines = (await response.text()).split("\n");
    const matching = lines.filter((line) => !line.endsWith(" 0") && patterns.some((pattern) => pattern.test(line)));
    found.push(...matching.map((line) => `${machine.host} reports ${line}`));
  }
  return found;
}

export async function expectCleanMetrics(fleet: Fleet): Promise<void> {
  const [line] = await metricsMatching(fleet, DAMAGE_METRICS);
  if (line) throw new Error(line);
}

/** Finds the 5xx that a node or the backup hides by a retry. Earlier ones don't count: a starting node answers 503. */
export async function expectNoServerErrors(fleet: Fleet, work: () => Promise<void>): Promise<void> {
  const before = await metricsMatching(fleet, [SERVER_ERRORS]);
  await work();
  const after = await metricsMatching(fleet, [SERVER_ERRORS]);
  const line = after.find((each) => !before.includes(each));
  if (line) throw new Error(line);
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
