import { execFile } from "node:child_process";
import { mkdir, readFile, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { inOrder } from "../../src/core/async/concurrently.ts";
import { INHERITED } from "../support/processes/processes.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";
import { noise, Writer } from "../support/takeover/sample.ts";
import { CASK, MINIO, ROOT, Server } from "../support/takeover/server.ts";

/**
 * `npm run campaign bench-takeover [-- --count 10000 --kib 4]`: times the takeover of a MinIO volume beside `rclone sync`,
 * and later starts with and without MinIO's files. It needs `minio` and `rclone` in the PATH, and Linux.
 */

const { values } = parseArgs({
  options: { count: { type: "string", default: "10000" }, kib: { type: "string", default: "4" } },
});
const folders = new TemporaryFolders(tmpdir());
const top = await folders.make();
const volume = join(top, "volume");
const other = join(top, "other");

async function timed<T>(work: () => Promise<T>): Promise<[seconds: number, result: T]> {
  const beginMs = performance.now();
  const result = await work();
  return [Math.round(performance.now() - beginMs) / 1_000, result];
}

async function medianStart(folder: string): Promise<number | undefined> {
  const all = [];
  for (let i = 0; i < 7; i++) {
    const cask = await Server.launch(CASK, folder);
    const serves = (done: (value: unknown) => void) =>
      cask.child.stdout?.on("data", () => cask.output.includes(" serves ") && done(0));
    all.push((await timed(() => new Promise(serves)))[0]);
    await cask.stop();
  }
  return all.sort((a, b) => a - b)[3];
}

try {
  const minio = await Server.start(MINIO, volume);
  const writer = new Writer(minio);
  const body = noise(1_024 * Number(values.kib));
  await writer.send("PUT /bench");
  const put = (i: number) => writer.send(`PUT /bench/${i % 100}/${i}`, body);
  for await (const _ of inOrder(Array(Number(values.count)).keys(), 8, put));

  const remote = ({ url }: Server, provider: string) => `:s3,provider=${provider},endpoint='${url}':bench`;
  const env = { ...INHERITED, HOME: top, RCLONE_S3_ACCESS_KEY_ID: ROOT.name, RCLONE_S3_SECRET_ACCESS_KEY: ROOT.secret };
  const line = ["sync", "--metadata", remote(minio, "Minio"), remote(await Server.start(CASK, other), "Other")];
  const [rcloneSeconds] = await timed(() => promisify(execFile)("rclone", line, { env }));
  await Server.stopAll();
  await rm(other, { recursive: true });

  const [takeoverSeconds, cask] = await timed(() => Server.start(CASK, volume));
  const peakKib = /VmHWM:\s*(\d+)/.exec(await readFile(`/proc/${cask.child.pid}/status`, "utf8"))?.[1];
  await cask.stop();
  const startSeconds = await medianStart(volume);
  await mkdir(other);
  for (const name of ["bench", ".minio.sys"]) await rename(join(volume, name), join(other, name));
  const figures = { rcloneSeconds, takeoverSeconds, peakMib: Math.round(Number(peakKib) / 1_024), startSeconds };
  console.log({ ...values, ...figures, startWithoutMinioSeconds: await medianStart(volume) });
} finally {
  await Server.stopAll();
  await folders.removeAll();
}
