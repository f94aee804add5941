/** The smallest Ceph cluster on which its S3 gateway runs: one monitor, and one storage daemon that keeps its data in memory. */

import { execFile, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePorts } from "../processes/free-ports.ts";

const COMMAND_MS = 120_000;

export async function startCephCluster(folder: string) {
  const [port] = await freePorts(1);
  const clusterId = randomUUID();
  const monitor = `[v2:127.0.0.1:${port}]`;
  const options = ["--conf", join(folder, "ceph.conf")];
  await writeFile(join(folder, "ceph.conf"), configurationOf(folder, clusterId, monitor));
  await Promise.all([mkdir(join(folder, "monitor")), mkdir(join(folder, "storage"))]);

  const stops: Array<() => Promise<unknown>> = [];
  const stop = async () => void (await Promise.all(stops.map((each) => each())));
  const run = (program: string, ...args: string[]) =>
    promisify(execFile)(program, [...options, ...args], { timeout: COMMAND_MS });
  const startDaemon = (program: string, id: string) => {
    const daemon = spawn(program, [...options, "-f", "--id", id], { stdio: "ignore" });
    const closed = once(daemon, "close");
    stops.push(() => {
      daemon.kill("SIGKILL");
      return closed;
    });
  };

  try {
    const map = join(folder, "monitor-map");
    await run("monmaptool", "--create", "--fsid", clusterId, "--addv", "only", monitor, map);
    await run("ceph-mon", "--mkfs", "--id", "only", "--monmap", map);
    startDaemon("ceph-mon", "only");
    const storageId = randomUUID();
    await run("ceph", "osd", "new", storageId);
    await run("ceph-osd", "--mkfs", "--id", "0", "--osd-uuid", storageId);
    startDaemon("ceph-osd", "0");
  } catch (error) {
    await stop();
    throw error;
  }
  return { options, run, stop };
}

function configurationOf(folder: string, clusterId: string, monitor: string): string {
  return `[global]
    fsid = ${clusterId}
    mon_host = ${monitor}
    public_addr = 127.0.0.1
    cluster_addr = 127.0.0.1

    # Only the gateway checks credentials.
    auth_cluster_required = none
    auth_service_required = none
    auth_client_required = none
    ms_mon_client_mode = crc

    # Nothing is written outside the folder.
    run_dir = ${folder}
    crash_dir = ${folder}
    admin_socket =
    log_file = ${folder}/$name.log
    mon_cluster_log_file = ${folder}/cluster.log
    mon_data = ${folder}/monitor
    mon_data_avail_crit = 0
    osd_data = ${folder}/storage
    osd_objectstore = memstore
    memstore_device_bytes = ${4 * 2 ** 30}

    # Each pool has one placement group with one replica.
    mon_allow_pool_size_one = true
    osd_crush_chooseleaf_type = 0
    osd_pool_default_size = 1
    osd_pool_default_min_size = 1
    osd_pool_default_pg_num = 1
    osd_pool_default_pgp_num = 1
    osd_pool_default_pg_autoscale_mode = off
    rgw_thread_pool_size = 16
`.replaceAll(/^ +/gm, "");
}
