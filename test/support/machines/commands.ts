import { type Command, drivePath, type Machine, PORTS } from "./machine.ts";

const GOSSIP = { CASK_GOSSIP_PORT: String(PORTS.gossip) };

export function alone(machine: Machine): Command {
  return { words: machine.drives.map(drivePath) };
}

/** Each machine names its own drives, its address and its neighbors. */
export function withVariables(machine: Machine, all: readonly Machine[], secret = "a secret for tests"): Command {
  const neighbors = all.filter((other) => other !== machine).map((other) => other.url());
  const env = { CASK_BASE_URL: machine.url(), CASK_NEIGHBORS: neighbors.join(), CASK_CLUSTER_SECRET: secret };
  return { ...alone(machine), env: { ...GOSSIP, ...env } };
}

/** MinIO's distributed command line, which is the same on every machine. A host may be a range. */
export function withUrls(all: readonly Pick<Machine, "host" | "driveCount">[]): Command {
  const words = all.map(
    ({ host, driveCount }) => `http://${host}:${PORTS.s3}${drivePath(driveCount > 1 ? `{1...${driveCount}}` : 1)}`,
  );
  return { words, env: GOSSIP };
}
