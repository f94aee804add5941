/** Runs `cask import` as an operator does. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import type { Totals } from "../../../src/cli/import/run.ts";
import { INHERITED } from "../processes/processes.ts";
import type { Credentials } from "../s3/signed-request.ts";
import { CASK, ROOT } from "../takeover/server.ts";

export interface From {
  readonly url: string;
  readonly key?: Credentials;
}

export interface To {
  readonly consoleUrl: string;
}

export function startImport({ url, key = ROOT }: From, { consoleUrl }: To, ...args: string[]) {
  const env = {
    ...INHERITED,
    CASK_URL: consoleUrl,
    CASK_TOKEN: ROOT.secret,
    AWS_ACCESS_KEY_ID: key.name,
    AWS_SECRET_ACCESS_KEY: key.secret,
    AWS_EC2_METADATA_DISABLED: "true",
  };
  const child = spawn(process.execPath, [...CASK.slice(1), "--json", "import", url, ...args], { env });
  const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]).then(([json, output]) => ({
    exitCode: child.exitCode,
    output,
    totals: JSON.parse(json || "{}") as Totals & { readonly problems: number },
  }));
  return { child, ended };
}

/** Rejects unless nothing was left out. */
export async function importFully(...given: Parameters<typeof startImport>) {
  const result = await startImport(...given).ended;
  assert.equal(result.exitCode, 0, result.output);
  return result;
}

/** Rejects unless the exit code says that something was left out. */
export async function importPartly(...given: Parameters<typeof startImport>) {
  const result = await startImport(...given).ended;
  assert.equal(result.exitCode, 1, result.output);
  return result;
}
