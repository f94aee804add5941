import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "../processes/free-ports.ts";
import { INHERITED, until } from "../processes/processes.ts";
import { sendSigned } from "../s3/signed-request.ts";

export const ROOT = { name: "root", secret: "secret-of-root" };

const VARIABLES = {
  MINIO_ROOT_USER: ROOT.name,
  MINIO_ROOT_PASSWORD: ROOT.secret,
  MINIO_BROWSER: "off",
  MINIO_UPDATE: "off",
  CASK_MINIO_COMPAT: "true",
};

/** Starts MinIO or cask on loopback, with the same command line and variables. */
export function startServer(program: string, ...first: string[]) {
  return startServerWith({}, program, ...first);
}

export async function startServerWith(more: Record<string, string>, program: string, ...first: string[]) {
  const folder = await mkdtemp(join(tmpdir(), "cask-differential-"));
  const [address, pages] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const line = [...first, "server", join(folder, "data"), `--address=${address}`, `--console-address=${pages}`];
  const child = spawn(program, line, { env: { ...INHERITED, ...VARIABLES, ...more, HOME: folder }, stdio: "ignore" });
  const exited = once(child, "exit");
  const url = `http://${address}`;
  const stop = async () => {
    child.kill();
    await exited;
    await rm(folder, { recursive: true, force: true });
  };
  const answers = async (operation: string) =>
    (await sendSigned(url, { method: "GET", path: `/minio/admin/v3/${operation}` }, ROOT)).status === 200;
  // MinIO's first load of users and policies can undo changes made meanwhile. The second request waits for it.
  const isReady = async () => (await answers("list-canned-policies")) && answers("list-users");
  await until(`${program} answers`, isReady).catch(async (error) => {
    await stop();
    throw error;
  });
  return { url, stop };
}
