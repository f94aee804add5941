import { setImmediate } from "node:timers/promises";
import type { StartCommands } from "../../api/schemas/status.ts";
import type { Config } from "../../config/config.ts";
import type { Clock } from "../../core/async/clock.ts";
import type { Random } from "../../core/random.ts";
import { hostOfNeighbor } from "../../dht/cluster/neighbor-address.ts";
import { NetTransport } from "../../dht/gossip/net-transport.ts";
import { betterEndpoint, ownEndpoint } from "../../dht/gossip/own-endpoint.ts";
import type { Endpoint } from "../../dht/gossip/wire/messages.ts";
import { GoPeer } from "../../dht/peer/go-peer.ts";
import { HttpPeer } from "../../dht/peer/http-peer.ts";
import { NodeClient } from "../../dht/peer/node-client.ts";
import type { RemotePeer } from "../../dht/peer/peer.ts";
import type { PeerTrust } from "../../dht/peer/proof.ts";
import { isGoNode, type NodeInfo } from "../../dht/peer/protocol.ts";
import { makeTablesInThread } from "../../dht/placement/table-thread.ts";
import type { SiblingDrives } from "../../dht/storage/disk/sibling-drive.ts";
import { type FileSystem, systemFiles } from "../../dht/storage/fs/file-system.ts";
import type { MachineAddress } from "./machine-address.ts";
import type { OwnDrive } from "./own-drive.ts";

/** The disk, the network and the threads of a node. The simulator has its own. */
export interface Machine {
  readonly fileSystem: FileSystem;
  /** Resolves when other work had its turn. */
  readonly pause: () => Promise<unknown>;
  readonly makeTables: typeof makeTablesInThread;
  /** Null: gossip is off, or the caller reports to the cluster which members are alive. */
  readonly bindGossipPort: (config: Config) => Promise<GossipPort | null>;
  readonly makeClient: (parts: PeerDependencies) => Pick<NodeClient, "exchange" | "forget" | "close">;
  readonly makePeer: (info: NodeInfo, parts: PeerDependencies) => RemotePeer;
  /** The node's drive, if `cask server` has started it. */
  readonly drive?: OwnDrive | undefined;
  /** The address that the machine's nodes share, if `cask server` runs several drives. */
  readonly address?: MachineAddress | undefined;
  /** The other drives, if `cask server` runs several. */
  readonly siblingDrives?: SiblingDrives | undefined;
  /** The MinIO volume that the node has taken over. */
  readonly minioVolume?: string | undefined;
  /** How to start the other nodes again, if `cask start` has started this one. */
  readonly startCommands?: StartCommands | undefined;
}

interface PeerDependencies extends PeerTrust {
  readonly machine?: Pick<Machine, "address">;
  readonly config: Config;
  readonly authorities: string[] | undefined;
  readonly clock: Clock;
  readonly random: Random;
}

/** The gossip port, bound before the cluster exists, because other nodes are told its address. */
export type GossipPort = NonNullable<Awaited<ReturnType<typeof bindGossipPort>>>;

export const thisMachine: Machine = {
  fileSystem: systemFiles,
  pause: () => setImmediate(),
  makeTables: makeTablesInThread,
  bindGossipPort,
  makeClient: (parts) => new NodeClient({ ...parts, driveSockets: parts.machine?.address?.driveSockets }),
  makePeer,
};

async function bindGossipPort(config: Config) {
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
  const { config, nodeSecret, isOlderMember, authorities, clock, random } = parts;
  const { uuid, base_url: baseUrl } = info;
  const driveSockets = parts.machine?.address?.driveSockets;
  if (!isGoNode(info))
    return new HttpPeer({ uuid, baseUrl, nodeSecret, isOlderMember, authorities, driveSockets, clock });
  // Go nodes need the secret itself. It is sent only with plaintext gossip, where each member has shown it already.
  const secret = config.CASK_GOSSIP_ENCRYPTION === "false" ? config.CASK_CLUSTER_SECRET : undefined;
  return new GoPeer({ uuid, baseUrl, secret, authorities, clock, random });
}
