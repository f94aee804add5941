import { execFile, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Namespaces } from "../support/processes/namespaces.ts";
import { until } from "../support/processes/processes.ts";

/** In the form that Garage demands. */
export const KEY = { accessKeyId: `GK${"1".repeat(24)}`, secretAccessKey: "2".repeat(64) };

export const S3_PORT = 9_000;

const ENV = {
  PATH: process.env["PATH"],
  MINIO_ROOT_USER: KEY.accessKeyId,
  MINIO_ROOT_PASSWORD: KEY.secretAccessKey,
  MINIO_UPDATE: "off",
  MINIO_CI_CD: "1", // allows data on the root drive
  GARAGE_CONFIG_FILE: "garage.toml",
};

/** A cluster of cask, MinIO or Garage with one drive on each host. */
export class ThreeMachines {
  private readonly hosts: Namespaces;
  private readonly folder: string;
  private readonly program: readonly string[];
  private readonly running = new AbortController();

  constructor(hosts: Namespaces, folder: string, program: readonly string[]) {
    this.hosts = hosts;
    this.folder = folder;
    this.program = program;
  }

  async start(): Promise<void> {
    const isGarage = this.program[0] === "garage";
    const drives = isGarage ? [] : [`http://${this.hosts.address(0).replace(/1$/, "{1...3}")}/proc/self/cwd/data`];
    for (const i of this.hosts.names.keys()) {
      const { command, args, options } = this.callAt(i, ["server", ...drives]);
      mkdirSync(join(options.cwd, "data"), { recursive: true });
      if (isGarage) writeFileSync(join(options.cwd, ENV.GARAGE_CONFIG_FILE), garageSettings(this.hosts.address(i)));
      const child = spawn(command, args, {
        ...options,
        stdio: "ignore",
        signal: this.running.signal,
        killSignal: "SIGKILL",
      });
      child.on("error", () => undefined); // the abort
    }
    if (isGarage) await this.formGarage();
  }

  stop(): void {
    this.running.abort();
  }

  private callAt(i: number, words: readonly string[]) {
    const [command = "", ...args] = [...this.hosts.prefix(i), ...this.program, ...words];
    const cwd = join(this.folder, String(i));
    return { command, args, options: { cwd, env: { ...ENV, HOME: cwd } } };
  }

  private async formGarage(): Promise<void> {
    const garage = async (line: string, i = 0) => {
      const { command, args, options } = this.callAt(i, line.split(" "));
      return (await promisify(execFile)(command, args, options)).stdout.trim();
    };
    for (const i of this.hosts.names.keys()) {
      await until("Garage has started", async () => (await garage("status", i)) !== "");
      const id = await garage("node id -q", i);
      if (i > 0) await garage(`node connect ${id}`);
      await garage(`layout assign -z zone${i} -c 10G ${id.slice(0, 16)}`);
    }
    await garage("layout apply --version 1");
    await garage(`key import --yes ${KEY.accessKeyId} ${KEY.secretAccessKey}`);
    await garage(`key allow --create-bucket ${KEY.accessKeyId}`);
  }
}

function garageSettings(address: string): string {
  return `metadata_dir = "meta"
data_dir = "data"
metadata_fsync = true
data_fsync = true
replication_factor = 3
rpc_bind_addr = "${address}:3901"
rpc_public_addr = "${address}:3901"
rpc_secret = "${KEY.secretAccessKey}"

[s3_api]
s3_region = "us-east-1"
api_bind_addr = "${address}:${S3_PORT}"
`;
}
