/** Starts cask as the README says, and compares what others can then do with the table in SECURITY.md. */
import { type ChildProcess, spawn } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { request } from "node:http";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { previewStart } from "../../../src/server/launch/preview.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { INHERITED, until } from "../../support/processes/processes.ts";
import { inFolder, TemporaryFolders } from "../../support/processes/temporary-folder.ts";

type Variables = Record<string, string>;

const CLI = resolve("dist/cli/cask.js");
const MAIN = resolve("dist/main.js");
const README = readFileSync("README.md", "utf8");
const FOREIGN_PAGE = {
  origin: "https://news.example.org",
  "sec-fetch-site": "cross-site",
  "user-agent": "Mozilla/5.0",
};

/** The variables that the README puts before a command. */
function variablesBefore(command: RegExp): Variables {
  const [, words = ""] = new RegExp(String.raw`((?:[A-Z_]+=\S+[\s\\]+)+)${command.source}`).exec(README) ?? [];
  return Object.fromEntries([...words.matchAll(/([A-Z_]+)=(\S+)/g)].map(([, name, value]) => [name, value]));
}

const ENV_FILES = ["env/node0", "env/node1", "env/node2"].map((file) => resolve(file));
/** The README's node, without the other two of its cluster. */
const PLAIN = {
  ...variablesBefore(/node_modules\S+ dist\/main.js/),
  CASK_DISK_BACKEND_ROOT: "data/node0",
  CASK_REPLICATION: "1",
  CASK_WRITE_QUORUM: "1",
};

const WAYS = [
  { name: "`npm start`", args: [CLI, "start", ...ENV_FILES], as: `start ${ENV_FILES.join(" ")}`, env: {} },
  { name: "`cask server`", args: [CLI, "server", "data"], as: "server", env: variablesBefore(/cask server/) },
  { name: "A plain node", args: [MAIN], as: "node", env: PLAIN },
  {
    name: "A plain node with access keys",
    args: [MAIN],
    as: "node",
    env: { ...PLAIN, CASK_ACCESS_KEYS: "boss:choose-a-secret:admin" },
  },
];

const folders = new TemporaryFolders();
let child: ChildProcess | undefined;
afterEach(async () => {
  if (child?.kill()) await once(child, "exit");
});
afterAll(() => folders.removeAll());

/** Only the addresses differ from the README's, because a test must stay on the loopback interface. */
async function start(args: readonly string[], variables: Variables, cwd: string): Promise<string> {
  const [CASK_PORT, CASK_S3_API_PORT, CASK_GOSSIP_PORT] = (await freePorts(3)).map(String);
  const { CASK_BASE_URL: _elsewhere, CASK_NEIGHBORS: _alsoElsewhere, ...others } = variables;
  const env = { ...INHERITED, ...others, CASK_HOST: "127.0.0.1", CASK_PORT, CASK_S3_API_PORT, CASK_GOSSIP_PORT };
  child = spawn(process.execPath, args, { cwd, env, stdio: "ignore" });
  const url = `http://127.0.0.1:${CASK_PORT}`;
  await until("cask answers", async () => (await fetch(`${url}/healthz`).catch(() => null))?.ok === true, 60_000);
  return url;
}

/** `fetch` would replace the headers of a browser. */
async function ask(
  method: string,
  url: string,
  headers: Variables,
): Promise<Record<"isAdmitted" | "isVisible", boolean>> {
  const [response] = await once(request(url, { method, headers, agent: false }).end(), "response");
  response.resume();
  if (response.statusCode === 503) {
    await sleep(100); // the node does not know yet
    return ask(method, url, headers);
  }
  const isAdmitted = response.statusCode !== 401 && response.statusCode !== 403;
  // A browser shows a response to another site's page only with this header.
  const isVisible = !headers["origin"] || response.headers["access-control-allow-origin"] !== undefined;
  return { isAdmitted, isVisible };
}

/** What a client can do without a secret, or with one of those that anybody can guess. */
async function abilitiesAt(url: string, guesses: readonly string[], base: Variables = {}): Promise<string[]> {
  const credentials = guesses.flatMap((guess): Variables[] => [
    { authorization: `Bearer ${guess}` },
    { "x-cask-cluster-secret": guess },
  ]);
  const probes = [
    { ability: "read", method: "GET", path: "/files/docs/a" },
    { ability: "write", method: "POST", path: "/" },
    { ability: "write", method: "PUT", path: "/files/docs/b" },
    { ability: "see metrics", method: "GET", path: "/metrics" },
    { ability: "operate", method: "POST", path: "/forget/" },
  ];
  const abilities = new Set<string>();
  for (const { ability, method, path } of probes) {
    for (const headers of [{}, ...credentials]) {
      const { isAdmitted, isVisible } = await ask(method, url + path, { ...base, ...headers });
      if (isAdmitted && (isVisible || method !== "GET")) abilities.add(ability);
    }
  }
  return [...abilities];
}

function isReadableByOthers(path: string): boolean {
  const stats = statSync(path);
  if (!stats.isDirectory()) return (stats.mode & 0o004) !== 0 && !path.endsWith(".pid");
  return (stats.mode & 0o001) !== 0 && readdirSync(path).some((name) => isReadableByOthers(join(path, name)));
}

test.each(WAYS)(
  "$name exposes what SECURITY.md says",
  async ({ name, args, as, env }) => {
    const cwd = realpathSync(await folders.make());
    const { config } = await inFolder(cwd, () => previewStart(as, { ...env, HOME: cwd }));
    const url = await start(args, env, cwd);
    const fromPath = `local-${hash("sha1", join(cwd, "data/node0")).slice(0, 8)}`;
    const guesses = ["minioadmin", "only-for-this-machine", fromPath];
    const overHttp = await abilitiesAt(url, guesses);
    const stranger = config.CASK_HOST === "127.0.0.1" ? [] : overHttp;
    const page = await abilitiesAt(url, guesses, FOREIGN_PAGE);
    const localUser = isReadableByOthers(join(cwd, "data")) ? [...overHttp, "read the files"] : overHttp;

    const cells = [stranger, page, localUser].map((abilities) => abilities.join(", ") || "nothing");
    const row = readFileSync("SECURITY.md", "utf8")
      .split("\n")
      .find((line) => line.startsWith(`| ${name} |`));
    expect(`| ${[name, ...cells].join(" | ")} |`).toBe(row);
  },
  90_000,
);
