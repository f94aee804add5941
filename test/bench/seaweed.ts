import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../support/processes/free-ports.ts";
import { until } from "../support/processes/processes.ts";
import { asOne, type Server, serverOf } from "./servers.ts";

/** SeaweedFS writes to several volumes at once. So many are its default for three copies. */
const VOLUME_COUNT = 3;

/** Two further copies in the same rack. */
const REPLICATION = "002";

export interface Seaweed extends Server {
  /** The volumes that the server at `url` holds. A client may choose the rest of a file's id itself. */
  readonly volumes: readonly number[];
}

export function hasSeaweed(): boolean {
  return spawnSync("weed", ["version"]).status === 0;
}

/** Starts a master and three volume servers, each of which holds all volumes. */
export async function startSeaweed(parent: string): Promise<Seaweed> {
  const ports = await freePorts(8);
  const start = (command: string, dirOption: string, ...args: string[]) => {
    const folder = mkdtempSync(join(parent, "weed-"));
    const [port, grpcPort] = ports.splice(0, 2);
    const common = [`${dirOption}=${folder}`, "-ip=127.0.0.1", `-port=${port}`, `-port.grpc=${grpcPort}`];
    const env = { PATH: process.env["PATH"], HOME: folder };
    const child = spawn("weed", [command, ...common, ...args], { env, stdio: "ignore" });
    const server = serverOf("SeaweedFS", `http://127.0.0.1:${port}`, child, "SIGKILL"); // its files are deleted anyway
    return { ...server, address: `127.0.0.1:${port}.${grpcPort}` };
  };
  const master = start("master", "-mdir", "-peers=none");
  const holders = [1, 2, 3].map(() => start("volume", "-dir", `-master=${master.address}`, `-max=${VOLUME_COUNT}`));
  const all = asOne("SeaweedFS, which syncs one of three", [...holders, master]);

  const grow = async () => (await fetch(`${master.url}/vol/grow?replication=${REPLICATION}&count=${VOLUME_COUNT}`)).ok;
  await until("SeaweedFS has made its volumes", grow).catch(async (error: unknown) => {
    await all.stop();
    throw error;
  });
  const { Volumes: volumes } = (await (await fetch(`${all.url}/status`)).json()) as { Volumes: { Id: number }[] };
  return { ...all, volumes: volumes.map(({ Id: id }) => id) };
}
