import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import * as fc from "fast-check";
import { checkConfig } from "../../../src/cli/commands/check-config.ts";
import type { Terminal } from "../../../src/cli/commands/terminal.ts";
import { stub } from "../fakes/stub.ts";
import { freePorts } from "./free-ports.ts";
import { until } from "./processes.ts";
import { TemporaryFolders } from "./temporary-folder.ts";

type Variables = Record<string, string>;
type Outcome = { refusal: string } | { settings: Variables };

const PASSWORD = "a-long-password";
const MASTER_KEY = Buffer.alloc(32, 7).toString("base64");

/** Some are always invalid, and some only with others, with several drives, or for a server. */
const SETTINGS: readonly Variables[] = [
  { CASK_FILES_KEEP: "1h30m" },
  { CASK_FILES_KEEP: "long" },
  { CASK_REPLICATION: "1" },
  { CASK_REPLICATION: "2" },
  { CASK_WRITE_QUORUM: "3" },
  { CASK_MAX_REPLICATION: "2" },
  { CASK_KEEP_FREE: "20MB" },
  { CASK_HISTORY_GIVES_WAY: "false" },
  { CASK_ENCRYPT_ALL: "true" },
  { CASK_ENCRYPTION_KEYS: MASTER_KEY },
  { CASK_CLUSTER_SECRET: "the-cluster-secret" },
  { CASK_CLUSTER_SECRET_OLD: "the-former-secret" },
  { CASK_ACCESS_KEYS: `boss:${PASSWORD}:admin` },
  { CASK_GOSSIP_PORT: "off" },
  { CASK_STATE_DIR: "FOLDER/.state" },
  { CASK_S3_API_PORT: "MAIN_PORT" },
  { CASK_ZONE: "rack-1" },
  { MINIO_ROOT_PASSWORD: "short" },
  { MINIO_KMS_SECRET_KEY: `main:${MASTER_KEY}` },
  { MINIO_KMS_SECRET_KEY: "main:AAAA" },
  { MINIO_KMS_SECRET_KEY_FILE: "FOLDER/missing" },
  { MINIO_KMS_AUTO_ENCRYPTION: "on" },
  { MINIO_STORAGE_CLASS_STANDARD: "EC:2" },
  { MINIO_REGION: "eu-central-1" },
  { MINIO_DOMAIN: "s3.example.test" },
  { MINIO_PROMETHEUS_AUTH_TYPE: "public" },
  { MINIO_BROWSER: "off" },
];

/** These get a generated name, a free port or a share of the memory only at the start. */
const CHOSEN_AT_START = /^CASK_(UUID|NEIGHBORS|GOSSIP_PORT|MEMORY)$/;

export const folders = new TemporaryFolders();

function comparable(settings: Variables): Variables {
  const entries = Object.entries(settings);
  return Object.fromEntries(
    entries.filter(([name, value]) => !CHOSEN_AT_START.test(name) && !value.endsWith("(default)")),
  );
}

async function check(command: string[], env: Variables): Promise<Outcome> {
  const result = jest.fn();
  try {
    await checkConfig(stub<Terminal>({ note: () => undefined, result }), { as: command.join(" ") }, env);
    return { settings: comparable(result.mock.lastCall[0].settings) };
  } catch (error) {
    return { refusal: (error as Error).message };
  }
}

async function start(command: string[], env: Variables): Promise<Outcome> {
  const args = command[0] === "node" ? ["dist/main.js"] : ["dist/cli/cask.js", ...command];
  const child = spawn(process.execPath, args, { env });
  const closed = once(child, "close");
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const) {
    child[name].on("data", (chunk) => {
      output[name] += chunk;
    });
  }
  const baseUrl = `http://127.0.0.1:${env["CASK_PORT"]}`;
  const readyLine = command[0] === "server" ? /Root user/ : / serves http|Press Ctrl-C/;
  try {
    await until("it serves or has ended", async () => child.exitCode !== null || readyLine.test(output.stdout));
    if (child.exitCode !== null)
      return await closed.then(() => ({ refusal: output.stderr.replace(/^cask: /, "").trim() }));
    let settings: Variables = {};
    await until("the first node answers, and no other in its place", async () => {
      const response = await fetch(`${baseUrl}/config/`, { headers: { authorization: `Bearer ${PASSWORD}` } });
      ({ settings } = (await response.json()) as { settings: Variables });
      return !settings["CASK_DISK_BACKEND_ROOT"]?.includes("/drive2");
    });
    expect(await check(command, env)).toHaveProperty("settings"); // also beside the running process
    return { settings: comparable(settings) };
  } finally {
    child.kill();
    await closed;
  }
}

export function testPredictions(lines: readonly string[], runs: { numRuns: number; seed?: number }): void {
  test.each(lines)(
    "`cask config check` predicts the settings or the refusal of: %s",
    async (line) => {
      const agrees = async (chosen: Variables[]) => {
        const folder = await folders.make();
        const [s3Port, mainPort] = await freePorts(2);
        const fill = (text: string) => text.replace("FOLDER", folder).replace("MAIN_PORT", String(mainPort));
        const usual = {
          CASK_HOST: "127.0.0.1",
          CASK_PORT: "MAIN_PORT",
          CASK_S3_API_PORT: String(s3Port),
          CASK_GOSSIP_PORT: "0",
          MINIO_ROOT_USER: "admin",
          MINIO_ROOT_PASSWORD: PASSWORD,
          ...(line === "node" && { CASK_DISK_BACKEND_ROOT: "FOLDER/drive1" }),
        };
        // The other commands would move on to the next port, which this test does not own.
        const mayShare = line === "node" || line === "server FOLDER/drive1";
        const entries = [usual, ...chosen.filter((each) => mayShare || !each["CASK_S3_API_PORT"])].flatMap(
          Object.entries,
        );
        const env = Object.fromEntries(entries.map(([name, value]) => [name, fill(value)]));
        const command = line.split(" ").map(fill);
        const predicted = await check(command, env);
        expect(readdirSync(folder)).toEqual([]);
        expect(await start(command, env)).toEqual(predicted);
      };
      const property = fc.property(fc.shuffledSubarray([...SETTINGS], { minLength: 1, maxLength: 4 }), agrees);
      await fc.assert(property, { endOnFailure: true, ...runs });
    },
    600_000,
  );
}
