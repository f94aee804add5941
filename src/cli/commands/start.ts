import type { Environment } from "../../config/config.ts";
import { withLocalSecret } from "../../config/local-secret.ts";
import { CaskError } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { quoted } from "../../core/printable.ts";
import { startCommandsOf } from "../../server/launch/start-commands.ts";
import { planLocalNodes } from "../../server/launch/start-plan.ts";
import { LocalCluster, type LocalNode, lastLines, MAIN } from "./local-cluster.ts";
import type { Terminal } from "./terminal.ts";

const KEYS = ["CASK_ACCESS_KEYS", "CASK_ADMIN_KEY"];
const PROXY_VARIABLES = ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"];

export interface StartOptions {
  readonly nodes?: number;
  /** Store a sample on one node, and fetch it from another. */
  readonly sample?: boolean;
}

/**
 * Starts nodes on this machine, one for each folder or file with settings. Resolves after Ctrl-C, and rejects if all
 * nodes end before that.
 */
export async function start(
  terminal: Terminal,
  given: readonly string[],
  { nodes: count = 1, sample }: StartOptions,
  env: Environment,
): Promise<void> {
  const folders = given.length > 0 ? given : Array.from({ length: count }, (_, i) => `data/node${i}`);
  const takenPorts = new Set<number>();
  const planned = await planLocalNodes(folders, env, (name, port) => {
    if (name !== "CASK_GOSSIP_PORT") takenPorts.add(port); // no client uses that one
  });
  const firstFolder = planned[0]?.["CASK_DISK_BACKEND_ROOT"];
  const settings = planned.map((node) => withLocalSecret(node, firstFolder));
  terminal.note(`Starting ${formatCount(folders.length, "node")}:`);
  const startCommands = startCommandsOf({ places: folders, planned, env, program: MAIN });
  const onEnd = (node: LocalNode) => reportEnd(terminal, cluster, node, startCommands[node.url]);
  const cluster: LocalCluster = new LocalCluster(settings, env, onEnd, startCommands);
  const stopped = new Promise<void>((resolve) => {
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, resolve);
  });
  try {
    for (const { url, folder } of cluster.nodes) terminal.note(`  ${url}  (data in ${folder}, log in ${folder}.log)`);
    const ready = cluster.ready(({ url, log }) =>
      terminal.note(`Still waiting for ${url}: see ${log}, or press Ctrl-C.`),
    );
    if (await Promise.race([ready.then(() => false), stopped.then(() => true)])) return;
    const hasKeys = [env, ...settings].some((each) => KEYS.some((name) => each[name] || each[`${name}_FILE`]));
    if (sample) {
      const { trySample } = await import("./sample.ts");
      const urls = cluster.nodes.map(({ url }) => url);
      await trySample(terminal, urls);
    }
    warnOfMove(terminal, cluster.nodes, takenPorts);
    warnOfProxy(terminal, cluster.nodes, env);
    const addresses = cluster.nodes.map(({ url, s3Url }) => ({ url, s3_url: s3Url }));
    const secretFile = settings[0]?.["CASK_CLUSTER_SECRET_FILE"];
    await terminal.result({ nodes: addresses }, instructions(cluster.nodes, hasKeys, secretFile).split("\n"));
    const wasStopped = await Promise.race([stopped.then(() => true), cluster.ended.then(() => false)]);
    if (!wasStopped) throw new CaskError("INTERNAL", "no node is left. To start again, repeat the command");
  } finally {
    await cluster.stop();
  }
}

function reportEnd(terminal: Terminal, { running }: LocalCluster, node: LocalNode, command: string | undefined): void {
  const urls = running.map(({ url }) => url).join(" and ");
  terminal.note(["", `The node at ${node.url} ended. The last lines of its log:`, ...lastLines(node).split("\n")]);
  if (urls === "") return;
  if (command) {
    terminal.note([`Still running: ${urls}. To start the node again, run this in another terminal:`, `  ${command}`]);
    return;
  }
  terminal.note(`Still running: ${urls}. To start the node again, press Ctrl-C and repeat the command.`);
}

/** The examples of the manual would reach the other program, or another node than they mean. */
function warnOfMove(terminal: Terminal, nodes: readonly LocalNode[], takenPorts: ReadonlySet<number>): void {
  if (takenPorts.size === 0) return;
  const ports = [...takenPorts].sort((a, b) => a - b).join(", ");
  const subject = takenPorts.size === 1 ? `port ${ports} is` : `ports ${ports} are`;
  terminal.note([
    "",
    `warning: ${subject} taken, so the nodes have moved. In the README's examples, use these addresses:`,
  ]);
  for (const { url, s3Url } of nodes) terminal.note(`  ${url}  (S3 at ${s3Url})`);
}

/** curl and most S3 clients send even requests for a loopback address to the proxy. */
function warnOfProxy(terminal: Terminal, [first]: readonly LocalNode[], env: Environment): void {
  const variable = PROXY_VARIABLES.find((name) => env[name]);
  if (!variable || !first) return;
  const { hostname } = new URL(first.url);
  const exempt = (env["no_proxy"] || env["NO_PROXY"] || "").split(/[\s,]+/).filter(Boolean);
  if (exempt.includes("*") || exempt.includes(hostname)) return;
  terminal.note([
    "",
    `warning: ${variable} names a proxy, which may not reach the nodes. Before you use a client, run:`,
  ]);
  terminal.note(`  export no_proxy=${quoted([...exempt, hostname].join())}`);
}

function instructions(nodes: readonly LocalNode[], hasKeys: boolean, secretFile: string | undefined): string {
  const [first] = nodes as [LocalNode];
  const last = nodes.at(-1) as LocalNode;
  const isCluster = nodes.length > 1;
  const id = hasKeys ? "NAME" : "any";
  const key = hasKeys ? "SECRET" : "any";
  const curl = hasKeys ? "curl -u NAME:SECRET" : "curl";
  return `
Store an object${isCluster ? " on one node, and fetch it from another" : ", and fetch it"}:
  ${curl} -T README.md ${quoted(`${first.url}/files/docs/`)}
  ${curl} ${quoted(`${last.url}/files/docs/README.md`)}
The same with any S3 client and ${hasKeys ? "an access key" : "any credentials"}:
  export AWS_ACCESS_KEY_ID=${id} AWS_SECRET_ACCESS_KEY=${key} AWS_DEFAULT_REGION=us-east-1
  aws --endpoint-url ${quoted(first.s3Url)} s3 mb s3://photos
  aws --endpoint-url ${quoted(first.s3Url)} s3 cp README.md s3://photos/
  aws --endpoint-url ${quoted(last.s3Url)} s3 ls s3://photos/
In a browser: ${first.url}/${secretFile === undefined ? "" : ` (the secret for changes is in ${secretFile})`}
Press Ctrl-C to stop. The data stays.`;
}
