import { execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../support/processes/free-ports.ts";
import { until } from "../support/processes/processes.ts";
import { type Server, serverOf } from "./servers.ts";

interface Key {
  readonly name: string;
  readonly secret: string;
}

interface Setup {
  readonly folder: string;
  readonly port: number;
  /** Returns another free port. */
  readonly other: () => number;
  readonly key: Key;
  /** False leaves Garage at its default, with which it syncs nothing. */
  readonly syncs?: boolean;
}

interface Program {
  readonly name: string;
  readonly command: string;
  readonly version: readonly string[];
  readonly start: (setup: Setup) => { readonly args: readonly string[]; readonly env?: Record<string, string> };
  /** Called after the start. */
  readonly prepare?: (setup: Setup) => Promise<void>;
}

/** Other S3 servers, with the settings that they start with. */
export const PROGRAMS: readonly Program[] = [
  {
    name: "MinIO",
    command: "minio",
    version: ["--version"],
    start: ({ folder, port, other, key }) => ({
      args: ["server", "--quiet", "--address", at(port), "--console-address", at(other()), folder],
      env: { MINIO_ROOT_USER: key.name, MINIO_ROOT_PASSWORD: key.secret, MINIO_UPDATE: "off", MINIO_BROWSER: "off" },
    }),
  },
  {
    name: "Garage",
    command: "garage",
    version: ["--version"],
    start: ({ folder, port, other, key, syncs = true }) => {
      const rpc = at(other());
      writeFileSync(
        join(folder, "garage.toml"),
        `metadata_dir = "${folder}/meta"\ndata_dir = "${folder}/data"\nmetadata_fsync = ${syncs}\ndata_fsync = ${syncs}
         replication_factor = 1\nrpc_bind_addr = "${rpc}"\nrpc_public_addr = "${rpc}"\nrpc_secret = "${key.secret}"
         [s3_api]\ns3_region = "us-east-1"\napi_bind_addr = "${at(port)}"`,
      );
      return { args: ["-c", join(folder, "garage.toml"), "server"], env: { RUST_LOG: "error" } };
    },
    async prepare({ folder, key }) {
      const garage = (...args: string[]) =>
        execFileSync("garage", ["-c", join(folder, "garage.toml"), ...args], { encoding: "utf8", stdio: "pipe" });
      await until("Garage has started", async () => garage("status") !== "");
      garage("layout", "assign", "-z", "here", "-c", "10G", garage("node", "id", "-q").slice(0, 16));
      garage("layout", "apply", "--version", "1");
      garage("key", "import", "--yes", key.name, key.secret);
      garage("key", "allow", "--create-bucket", key.name);
    },
  },
  {
    name: "SeaweedFS, which syncs nothing",
    command: "weed",
    version: ["version"],
    start: ({ folder, port, other, key }) => {
      const credentials = [{ accessKey: key.name, secretKey: key.secret }];
      const config = join(folder, "s3.json");
      writeFileSync(config, JSON.stringify({ identities: [{ name: "bench", credentials, actions: ["Admin"] }] }));
      const parts = ["master", "volume", "filer"].flatMap((part) => [
        `-${part}.port=${other()}`,
        `-${part}.port.grpc=${other()}`,
      ]);
      const s3 = ["-filer", "-s3", `-s3.port=${port}`, `-s3.port.grpc=${other()}`, `-s3.config=${config}`];
      return { args: ["server", `-dir=${folder}`, "-ip=127.0.0.1", "-volume.max=50", ...parts, ...s3] };
    },
  },
  {
    name: "versitygw, which syncs nothing",
    command: "versitygw",
    version: ["--version"],
    start: ({ folder, port, key }) => ({
      args: ["--port", at(port), "--quiet", "posix", folder],
      env: { ROOT_ACCESS_KEY: key.name, ROOT_SECRET_KEY: key.secret },
    }),
  },
];

const at = (port: number) => `127.0.0.1:${port}`;

/** Starts those that are installed. They may need some seconds until they accept files. */
export async function startS3Servers(parent: string, key: Key, only?: readonly string[]): Promise<Server[]> {
  const wanted = PROGRAMS.filter(({ command }) => only?.includes(command) ?? true);
  const installed = wanted.filter(({ command, version }) => spawnSync(command, version).status === 0);
  return Promise.all(
    installed.map(async ({ name, command, start, prepare }) => {
      const folder = join(parent, command);
      mkdirSync(folder);
      const [port = 0, ...others] = await freePorts(10);
      const setup = { folder, port, other: () => others.pop() as number, key };
      const { args, env } = start(setup);
      const options = { env: { PATH: process.env["PATH"], HOME: folder, ...env }, stdio: "ignore" } as const;
      const child = spawn(command, args, options);
      const server = serverOf(name, `http://${at(port)}`, child, "SIGKILL"); // their files are deleted anyway
      process.once("exit", server.stop);
      await prepare?.(setup);
      return server;
    }),
  );
}
