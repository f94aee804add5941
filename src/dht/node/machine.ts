import { setImmediate } from "node:timers/promises";
import type { Clock } from "../../core/async/clock.ts";
import type { Random } from "../../core/random.ts";
import { hostOfNeighbor } from "../cluster/neighbor-address.ts";
import { NetTransport } from "../gossip/net-transport.ts";
import { betterEndpoint, ownEndpoint } from "../gossip/own-endpoint.ts";
import type { Endpoint } from "../gossip/wire/messages.ts";
import type { DriveSockets } from "../peer/drive-sockets.ts";
import { GoPeer } from "../peer/go-peer.ts";
import { HttpPeer } from "../peer/http-peer.ts";
import { NodeClient } from "../peer/node-client.ts";
import type { RemotePeer } from "../peer/peer.ts";
import { isGoNode, type NodeInfo } from "../peer/protocol.ts";
import { makeTablesInThread } from "../placement/table-thread.ts";
import type { SiblingDrives } from "../storage/disk/sibling-drive.ts";
import { type FileSystem, systemFiles } from "../storage/fs/file-system.ts";
import type { OwnDrive } from "./own-drive.ts";
import type { DhtSettings } from "./settings.ts";

/** The disk, the network and the threads of a node. The simulator has its own. */
export interface DhtMachine {
  readonly fileSystem: FileSystem;
  /** Resolves when other work had its turn. */
  readonly pause: () => Promise<unknown>;
  readonly makeTables: typeof makeTablesInThread;
  /** Null: gossip is off, or the caller reports to the cluster which members are alive. */
  readonly bindGossipPort: (config: DhtSettings) => Promise<GossipPort | null>;
  readonly makeClient: (parts: PeerDependencies) => Pick<NodeClient, "exchange" | "forget" | "close">;
  readonly makePeer: (info: NodeInfo, parts: PeerDependencies) => RemotePeer;
  /** The node's drive, if `cask server` has started it. */
  readonly drive?: OwnDrive | undefined;
  /** The sockets between the nodes of a machine, if `cask server` runs several drives with TLS. */
  readonly address?: { readonly driveSockets?: DriveSockets | undefined } | undefined;
  /** The other drives, if `cask server` runs several. */
  readonly siblingDrives?: SiblingDrives | undefined;
}

interface PeerDependencies {
  readonly nodeSecret: () => string;
  readonly machine?: Pick<DhtMachine, "address">;
  readonly config: DhtSettings;
  readonly authorities: string[] | undefined;
  readonly clock: Clock;
  readonly random: Random;
}

/** The gossip port, bound before the cluster exists, because other nodes are told its address. */
export type GossipPort = NonNullable<Awaited<ReturnType<typeof bindGossipPort>>>;

export const thisMachine = {
  fileSystem: systemFiles,
  pause: () => setImmediate(),
  makeTables: makeTablesInThread,
  bindGossipPort,
  makeClient: (parts) => new NodeClient({ ...parts, driveSockets: parts.machine?.address?.driveSockets }),
  makePeer,
} satisfies DhtMachine;

async function bindGossipPort(config: DhtSettings) {
  if (config.CASK_GOSSIP_PORT === "off") return null;
  const { CASK_HOST: host, CASK_BASE_URL: baseUrl, CASK_GOSSIP_ADVERTISE: advertise } = config;
  const transport = new NetTransport({ host, port: config.CASK_GOSSIP_PORT });
  const bound = await transport.start();
  try {
    const own = { advertise, host, port: bound, baseUrl, neighborHosts: config.CASK_NEIGHBORS.map(hostOfNeighbor) };
    const endpoint = await ownEndpoint(own);
    return { transport, endpoint, betterEndpoint: (announced: Endpoint) => betterEndpoint(own, announced) };
  } catch (error) {
    await transport.stop();
    throw error;
  }
}

function makePeer(info: NodeInfo, parts: PeerDependencies): RemotePeer {
  const { config, nodeSecret, authorities, clock, random } = parts;
  const { uuid, base_url: baseUrl } = info;
  const driveSockets = parts.machine?.address?.driveSockets;
  if (!isGoNode(info)) return new HttpPeer({ uuid, baseUrl, nodeSecret, authorities, driveSockets, clock });
  // Go nodes need the secret itself. It is sent only with plaintext gossip, where each member has shown it already.
  const secret = config.CASK_GOSSIP_ENCRYPTION === "false" ? config.CASK_CLUSTER_SECRET : undefined;
  return new GoPeer({ uuid, baseUrl, secret, authorities, clock, random });
}
