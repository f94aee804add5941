/** Starts Garage and SeaweedFS on the loopback interface. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { S3 } from "@aws-sdk/client-s3";
import { freePorts } from "../processes/free-ports.ts";
import { eventually, INHERITED } from "../processes/processes.ts";

/** Garage accepts only this form. */
const KEY = { name: `GK${"1".repeat(24)}`, secret: "2".repeat(64) };

export type OtherServer = ReturnType<typeof launch>;

function launch(program: string, args: string[], folder: string, url: string, region: string) {
  const child = spawn(program, args, { cwd: folder, env: { ...INHERITED, HOME: folder }, stdio: "ignore" });
  const exited = once(child, "close");
  const credentials = { accessKeyId: KEY.name, secretAccessKey: KEY.secret };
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
  return { url, key: KEY, s3, stop };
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

export async function startGarage(folder: string): Promise<OtherServer> {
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
    launch("garage", ["-c", config, "server"], folder, `http://127.0.0.1:${s3Port}`, "garage"),
    async () => {
      await eventually(async () => void (await garage("status")));
      await garage(`layout assign -z one -c 1G ${(await garage("node id -q")).slice(0, 16)}`);
      await garage("layout apply --version 1");
      await garage(`key import --yes ${KEY.name} ${KEY.secret}`);
      await garage(`key allow --create-bucket ${KEY.name}`);
    },
  );
}

export async function startSeaweedFs(folder: string): Promise<OtherServer> {
  const names = ["s3", "master", "volume", "filer"].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);
  const ports = await freePorts(names.length);
  const identity = { name: "admin", credentials: [{ accessKey: KEY.name, secretKey: KEY.secret }], actions: ["Admin"] };
  await writeFile(join(folder, "s3.json"), JSON.stringify({ identities: [identity] }));
  const args = [
    ...["server", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"],
    ...["-master.telemetry=false", "-master.volumeSizeLimitMB=32", "-volume.max=50"],
    ...names.map((name, i) => `-${name}=${ports[i]}`),
  ];
  const server = launch("weed", args, folder, `http://127.0.0.1:${ports[0]}`, "us-east-1");
  return prepared(server, () => eventually(async () => void (await server.s3.listBuckets()), 120_000));
}
