/** Starts Garage, SeaweedFS, versitygw, MinIO and Ceph on the loopback interface. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { S3 } from "@aws-sdk/client-s3";
import { freePorts } from "../processes/free-ports.ts";
import { eventually, INHERITED } from "../processes/processes.ts";
import { startCephCluster } from "./ceph-cluster.ts";
import type { Credentials } from "./signed-request.ts";

/** Garage accepts only this form. */
export const keyWithDigit = (digit: number) => ({ name: `GK${String(digit).repeat(24)}`, secret: "2".repeat(64) });

const KEY = keyWithDigit(1);

export type OtherServer = ReturnType<typeof launch>;

function launch(
  program: string,
  args: string[],
  folder: string,
  url: string,
  region: string,
  key: Credentials,
  variables = {},
) {
  const child = spawn(program, args, {
    cwd: folder,
    env: { ...INHERITED, HOME: folder, ...variables },
    stdio: "ignore",
  });
  const exited = once(child, "close");
  const credentials = { accessKeyId: key.name, secretAccessKey: key.secret };
  const s3 = new S3({
    endpoint: url,
    region,
    forcePathStyle: true,
    credentials,
    requestChecksumCalculation: "WHEN_REQUIRED",
  });
  const stop = async () => {
    s3.destroy();
    child.kill("SIGKILL");
    await exited;
  };
  return { url, region, key, s3, stop };
}

async function prepared(server: OtherServer, prepare: () => Promise<unknown>): Promise<OtherServer> {
  try {
    await prepare();
    return server;
  } catch (error) {
    await server.stop();
    throw error;
  }
}

export async function startGarage(folder: string, key = KEY): Promise<OtherServer> {
  const [s3Port, rpcPort] = await freePorts(2);
  const config = join(folder, "garage.toml");
  await writeFile(
    config,
    `metadata_dir = "${folder}/meta"
    data_dir = "${folder}/data"
    db_engine = "sqlite"
    replication_factor = 1
    rpc_bind_addr = "127.0.0.1:${rpcPort}"
    rpc_public_addr = "127.0.0.1:${rpcPort}"
    rpc_secret = "${"3".repeat(64)}"
    [s3_api]
    s3_region = "garage"
    api_bind_addr = "127.0.0.1:${s3Port}"`,
  );
  const garage = async (line: string) =>
    (await promisify(execFile)("garage", ["-c", config, ...line.split(" ")])).stdout;
  return prepared(
    launch("garage", ["-c", config, "server"], folder, `http://127.0.0.1:${s3Port}`, "garage", key),
    async () => {
      await eventually(async () => void (await garage("status")));
      await garage(`layout assign -z one -c 1G ${(await garage("node id -q")).slice(0, 16)}`);
      await garage("layout apply --version 1");
      await garage(`key import --yes ${key.name} ${key.secret}`);
      await garage(`key allow --create-bucket ${key.name}`);
    },
  );
}

export async function startSeaweedFs(folder: string, key = KEY): Promise<OtherServer> {
  const names = ["s3", "master", "volume", "filer"].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);
  const ports = await freePorts(names.length);
  const identity = { name: "admin", credentials: [{ accessKey: key.name, secretKey: key.secret }], actions: ["Admin"] };
  await writeFile(join(folder, "s3.json"), JSON.stringify({ identities: [identity] }));
  const args = [
    ...["server", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"],
    ...["-master.telemetry=false", "-master.volumeSizeLimitMB=32", "-volume.max=50"],
    ...names.map((name, i) => `-${name}=${ports[i]}`),
  ];
  const server = launch("weed", args, folder, `http://127.0.0.1:${ports[0]}`, "us-east-1", key);
  return prepared(server, () => eventually(async () => void (await server.s3.listBuckets()), 120_000));
}

export async function startVersitygw(folder: string, key = KEY): Promise<OtherServer> {
  const [port] = await freePorts(1);
  const data = join(folder, "data");
  const versions = join(folder, "versions");
  await Promise.all([mkdir(data), mkdir(versions)]);
  const args = ["--port", `127.0.0.1:${port}`, "--access", key.name, "--secret", key.secret, "--quiet"];
  args.push("posix", "--versioning-dir", versions, data);
  const server = launch("versitygw", args, folder, `http://127.0.0.1:${port}`, "us-east-1", key);
  return prepared(server, () => eventually(async () => void (await server.s3.listBuckets())));
}

export async function startMinio(folder: string, key = KEY): Promise<OtherServer> {
  const [port] = await freePorts(1);
  const args = ["server", join(folder, "data"), `--address=127.0.0.1:${port}`];
  const variables = {
    MINIO_ROOT_USER: key.name,
    MINIO_ROOT_PASSWORD: key.secret,
    MINIO_BROWSER: "off",
    MINIO_UPDATE: "off",
  };
  const server = launch("minio", args, folder, `http://127.0.0.1:${port}`, "us-east-1", key, variables);
  return prepared(server, () => eventually(async () => void (await server.s3.listBuckets())));
}

export async function startCeph(folder: string, key = KEY): Promise<OtherServer> {
  const [port] = await freePorts(1);
  const cluster = await startCephCluster(folder);
  const args = [...cluster.options, "-f", `--rgw-data=${folder}`, `--rgw-frontends=beast endpoint=127.0.0.1:${port}`];
  const gateway = launch("radosgw", args, folder, `http://127.0.0.1:${port}`, "us-east-1", key);
  const server = { ...gateway, stop: () => gateway.stop().then(cluster.stop) };
  return prepared(server, async () => {
    // The gateway creates the pools that a user needs.
    await eventually(async () => void (await fetch(server.url)), 180_000);
    const user = ["--uid=tests", "--display-name=tests", `--access-key=${key.name}`, `--secret=${key.secret}`];
    await cluster.run("radosgw-admin", "user", "create", ...user);
  });
}
