import { ANONYMOUS } from "../core/access-key.ts";
import { formatCount } from "../core/format.ts";
import { isLoopback } from "../core/system/addresses.ts";
import { ALL_NODES } from "../dht/peer/protocol.ts";
import type { Config } from "./config.ts";

interface Replication {
  readonly replication: number;
  readonly writeQuorum: number;
}

/** Says where a node's data is, how many replicas it keeps, and who may connect. */
export function summaryOf(config: Config, replication: Replication): string {
  return [describeData(config), describeReplicas(replication), describeAccess(config)].join(". ");
}

function describeData(config: Config): string {
  const { CASK_BACKEND: backend, CASK_STATE_DIR: state } = config;
  if (backend === "memory") return "the data is in memory, and is lost when the node stops";
  const place = backend === "s3" ? `the S3 bucket ${config.CASK_S3_BUCKET}` : config.CASK_DISK_BACKEND_ROOT;
  return `the data is in ${place}${state === place ? "" : `, and the metadata in ${state}`}`;
}

function describeReplicas({ replication, writeQuorum }: Replication): string {
  if (replication === 1) return "Each object has 1 replica";
  const replicas = replication === ALL_NODES ? "a replica on every node" : formatCount(replication, "replica");
  return `Each object has ${replicas}, and an upload needs ${writeQuorum >= replication ? "all" : writeQuorum} of them`;
}

function describeAccess(config: Config): string {
  const { CASK_HOST: host, CASK_S3_API_HOST: s3Host = host, CASK_ACCESS_KEYS: keys } = config;
  const hosts = config.CASK_S3_API_PORT === undefined ? [host] : [host, s3Host];
  const isLocal = hosts.every(isLoopback);
  const who = isLocal ? "Only this machine can connect" : "Other machines can connect";
  if (keys.length === 0) return `${who}, and everybody may read and write without an access key`;
  const anonymous = keys.find(({ name }) => name === ANONYMOUS);
  if (!anonymous) return `${who}, and clients need an access key unless a bucket is public`;
  const places = anonymous.only ?? anonymous.buckets?.join(", ") ?? "all buckets";
  return `${who}, and anonymous clients have the permission "${anonymous.right}" for ${places}`;
}
