import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join, resolve } from "node:path";
import { isDeepStrictEqual, promisify } from "node:util";
import { forEachOf } from "../../src/core/async/concurrently.ts";
import { ROOT, startServerWith } from "../support/differential/servers.ts";
import { visibleState } from "../support/mc/visible-state.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

/**
 * `npm run campaign mc-scripts`: runs set-up scripts twice with MinIO's client against MinIO and with `cask mc` against
 * cask, and fails on any difference. It compares each exit code, what a script sends to descriptor 3, and the visible
 * state. It needs `mc` and `minio` in the PATH.
 */

const SCRIPTS = resolve("test/support/mc/scripts");
const SEED = ["index.html", ".gitkeep", "css/main.css", "css/grüße + 1.txt"];
const RECORDER = `exec 3>&1 >&2
  mc() { command "$MC" "$@"; code=$?; echo "mc $1: $code" >>codes; return $code; }
  . "$0"; cat codes >&3; rm codes`;

for (const program of ["minio", "mc"]) {
  if (spawnSync(program, ["--version"]).error) throw new Error(`${program} is not installed`);
}

const names = await readdir(SCRIPTS);
const folders = new TemporaryFolders();
const hook = createServer((_request, response) => response.end())
  .listen(0, "127.0.0.1")
  .unref();
await once(hook, "listening");
const variables = {
  MINIO_NOTIFY_WEBHOOK_ENABLE_HOOK: "on",
  MINIO_NOTIFY_WEBHOOK_ENDPOINT_HOOK: `http://127.0.0.1:${(hook.address() as AddressInfo).port}`,
};

async function outcomeOf(MC: string, ...server: [string, ...string[]]) {
  const outcome = {} as Record<string, unknown>;
  const root = await folders.make();
  for (const name of names) {
    await mkdir(join(root, name, "seed/css"), { recursive: true });
    for (const file of SEED) await writeFile(join(root, name, "seed", file), `${file}\n`);
  }
  const { url, stop } = await startServerWith(variables, ...server);
  const access = {
    URL: url,
    KEY: ROOT.name,
    SECRET: ROOT.secret,
    MC_HOST_it: url.replace("//", `//${ROOT.name}:${ROOT.secret}@`),
  };
  try {
    for (const run of [1, 2]) {
      await forEachOf(names, 2, async (name) => {
        const cwd = join(root, name);
        const env = { PATH: process.env["PATH"], HOME: cwd, MC, ...access };
        const { stdout } = await promisify(execFile)("sh", ["-c", RECORDER, join(SCRIPTS, name)], {
          cwd,
          env,
          timeout: 120_000,
        });
        outcome[`${name}, run ${run}`] = stdout;
      });
      for (const [place, state] of Object.entries(await visibleState(url)))
        outcome[`${place} after run ${run}`] = state;
    }
    return outcome;
  } finally {
    await stop();
  }
}

try {
  const minio = await outcomeOf("mc", "minio");
  const cask = await outcomeOf(resolve("deploy/image/bin/mc"), process.execPath, "dist/cli/cask.js");
  const all = Object.keys({ ...minio, ...cask });
  const different = all.filter((what) => !isDeepStrictEqual(minio[what], cask[what]));
  for (const what of different)
    console.log(`${what}\n  MinIO: ${JSON.stringify(minio[what])}\n  cask:  ${JSON.stringify(cask[what])}`);
  console.log(`${names.length} scripts, ${all.length} comparisons, ${different.length} differences`);
  assert.equal(different.length, 0);
} finally {
  await folders.removeAll();
}
