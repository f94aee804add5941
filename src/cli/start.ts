import { Cask } from "../client/cask-on-node.ts";
import type { Environment } from "../config/config.ts";
import { CaskError } from "../core/errors.ts";
import { formatCount } from "../core/format.ts";
import { planLocalNodes } from "../launch/start-plan.ts";
import { LocalCluster, type LocalNode, lastLines } from "./local-cluster.ts";
import type { Terminal } from "./terminal.ts";

const SAMPLE = "Hello from cask\n";
const KEYS = ["CASK_ACCESS_KEYS", "CASK_ADMIN_KEY"];

export interface StartOptions {
  readonly nodes?: number;
  /** Store a sample on one node, and fetch it from another. */
  readonly sample?: boolean;
}

/** Starts nodes on this machine, one for each folder or file with settings. Resolves after Ctrl-C. */
export async function start(
  terminal: Terminal,
  given: readonly string[],
  { nodes: count = 1, sample }: StartOptions,
  env: Environment,
): Promise<void> {
  const folders = given.length > 0 ? given : Array.from({ length: count }, (_, i) => `data/node${i}`);
  const settings = await planLocalNodes(folders, env);
  terminal.note(`Starting ${formatCount(folders.length, "node")}:`);
  const cluster = new LocalCluster(settings, env, (node) => reportEnd(terminal, cluster, node));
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
    if (!hasKeys && Object.keys(env).some((name) => name.startsWith("MINIO_ROOT_"))) {
      terminal.note("warning: MINIO_ROOT_… is ignored, and these nodes are open to everybody: use `cask server DIR`");
    }
    if (sample) await storeSample(terminal, cluster.nodes);
    const addresses = cluster.nodes.map(({ url, s3Url }) => ({ url, s3_url: s3Url }));
    // Only a generated secret is shown, never that of an operator.
    const secret = env["CASK_CLUSTER_SECRET"] === undefined ? settings[0]?.["CASK_CLUSTER_SECRET"] : undefined;
    await terminal.result({ nodes: addresses }, instructions(cluster.nodes, hasKeys, secret));
    await stopped;
  } finally {
    await cluster.stop();
  }
}

function reportEnd(terminal: Terminal, { running }: LocalCluster, node: LocalNode): void {
  const urls = running.map(({ url }) => url).join(" and ");
  terminal.note(`\nThe node at ${node.url} ended. The last lines of its log:\n${lastLines(node)}`);
  terminal.note(
    `${urls ? `Still running: ${urls}` : "No node is left"}. To start the node again, press Ctrl-C and repeat the command.`,
  );
}

async function storeSample(terminal: Terminal, nodes: readonly LocalNode[]): Promise<void> {
  const [first, other = first] = nodes as [LocalNode, LocalNode?];
  const { key, copies } = await new Cask(first.url).store(SAMPLE);
  const fetched = await (await new Cask(other.url).fetch(key))?.text();
  if (fetched !== SAMPLE) throw new CaskError("INTERNAL", `${other.url} returned different bytes than were stored`);
  terminal.note(`\nStored a sample at ${first.url}: ${formatCount(copies, "replica")}, key ${key}`);
  terminal.note(`Fetched it from ${other.url}: ${JSON.stringify(fetched)}`);
}

function instructions(nodes: readonly LocalNode[], hasKeys: boolean, secret: string | undefined): string {
  const [first] = nodes as [LocalNode];
  const last = nodes.at(-1) as LocalNode;
  const isCluster = nodes.length > 1;
  const id = hasKeys ? "NAME" : "any";
  const key = hasKeys ? "SECRET" : "any";
  const curl = hasKeys ? "curl -u NAME:SECRET" : "curl";
  return `
Store an object${isCluster ? " on one node, and fetch it from another" : ", and fetch it"}:
  ${curl} -T README.md ${first.url}/files/docs/
  ${curl} ${last.url}/files/docs/README.md
The same with any S3 client and ${hasKeys ? "an access key" : "any credentials"}:
  export AWS_ACCESS_KEY_ID=${id} AWS_SECRET_ACCESS_KEY=${key} AWS_DEFAULT_REGION=us-east-1
  aws --endpoint-url ${first.s3Url} s3 mb s3://photos
  aws --endpoint-url ${first.s3Url} s3 cp README.md s3://photos/
  aws --endpoint-url ${last.s3Url} s3 ls s3://photos/
In a browser: ${first.url}/${secret === undefined ? "" : ` (the secret for changes is ${secret})`}
Press Ctrl-C to stop. The data stays.`;
}
