import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Upload } from "@aws-sdk/lib-storage";
import { forEachOf } from "../../src/core/async/concurrently.ts";
import { startImport } from "../support/import/command.ts";
import { INHERITED } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { noise } from "../support/takeover/sample.ts";
import { CASK, MINIO, ROOT, Server } from "../support/takeover/server.ts";

/**
 * `npm run campaign bench-import [-- --count 100000 --kib 4 --rounds 1]`: times a first and a second `cask import` beside
 * `rclone sync`, with their peak memory. It needs `minio` and `rclone` in the PATH, and Linux.
 */

const { values } = parseArgs({
  options: {
    count: { type: "string", default: "100000" },
    kib: { type: "string", default: "4" },
    rounds: { type: "string", default: "1" },
  },
});
const folders = new TemporaryFolders(tmpdir());
const top = await folders.make();

async function measure(child: ChildProcess): Promise<{ seconds: number; peakMib: number }> {
  const beginMs = performance.now();
  let peakKib = 0;
  const sampling = setInterval(async () => {
    const status = await readFile(`/proc/${child.pid}/status`, "utf8").catch(() => "");
    peakKib = Number(/VmHWM:\s*(\d+)/.exec(status)?.[1] ?? peakKib);
  }, 50);
  const [exitCode] = await once(child, "close").finally(() => clearInterval(sampling));
  if (exitCode !== 0) throw new Error(`${child.spawnargs.join(" ")} exited with ${exitCode}`);
  return { seconds: Math.round((performance.now() - beginMs) / 100) / 10, peakMib: Math.round(peakKib / 1_024) };
}

function startRclone(minio: Server, cask: Server): ChildProcess {
  const remote = ({ url }: Server, provider: string) => `:s3,provider=${provider},endpoint='${url}':bench`;
  const keys = { RCLONE_S3_ACCESS_KEY_ID: ROOT.name, RCLONE_S3_SECRET_ACCESS_KEY: ROOT.secret };
  const env = { ...INHERITED, ...keys, HOME: top, AWS_EC2_METADATA_DISABLED: "true" };
  return spawn("rclone", ["sync", "--quiet", "--metadata", remote(minio, "Minio"), remote(cask, "Other")], {
    env,
    stdio: "inherit",
  });
}

try {
  const minio = await Server.start(MINIO, join(top, "minio"));
  const Body = noise(1_024 * Number(values.kib));
  await minio.s3.createBucket({ Bucket: "bench" });
  await forEachOf([...Array(Number(values.count)).keys()], 8, async (i) => {
    const params = { Bucket: "bench", Key: `${i % 100}/${i}`, Body };
    await new Upload({ client: minio.s3, params, partSize: 16 * 2 ** 20, queueSize: 1 }).done();
  });

  const tools = {
    "cask import": (cask: Server) => startImport(minio, cask, "--delete").child,
    "rclone sync": (cask: Server) => startRclone(minio, cask),
  };
  const results: object[] = [];
  const turns = Array.from({ length: Number(values.rounds) }, () => Object.entries(tools)).flat();
  for (const [name, start] of turns) {
    const cask = await Server.start(CASK, join(top, "cask"));
    for (const run of ["first", "second"]) results.push({ name, run, ...(await measure(start(cask))) });
    await cask.stop();
    await rm(join(top, "cask"), { recursive: true });
  }
  console.log(`${values.count} objects of ${values.kib} KiB`);
  console.table(results);
} finally {
  await Server.stopAll();
  await folders.removeAll();
}
