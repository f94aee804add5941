import { type CaskError, messageOf } from "../../core/errors.ts";
import { VERSION } from "../../core/version.ts";
import { Cluster } from "../cluster/cluster.ts";
import { Coordinator } from "../cluster/coordinator.ts";
import { Departures } from "../cluster/departures.ts";
import { assertNotDuplicate, markAsDuplicate } from "../cluster/duplicate-marker.ts";
import { Forget } from "../cluster/forget.ts";
import { hasMoved, withoutFormerAddresses } from "../cluster/former-addresses.ts";
import { GossipMembers } from "../cluster/gossip-members.ts";
import { Heartbeat } from "../cluster/heartbeat.ts";
import { EpochFile } from "../cluster/homes/epoch-file.ts";
import { Epochs } from "../cluster/homes/epochs.ts";
import { Join, nameOf, portOf } from "../cluster/join.ts";
import { ownDigestsOf } from "../cluster/key-comparison.ts";
import type { KnownCluster, KnownMembers } from "../cluster/known-members.ts";
import { encodeMetadata } from "../cluster/metadata.ts";
import { Placements } from "../cluster/placements.ts";
import { resolveHost } from "../gossip/own-endpoint.ts";
import { formatEndpoint } from "../gossip/wire/endpoint.ts";
import { ALL_NODES, deriveNodeSecret } from "../peer/protocol.ts";
import type { Building } from "./dependencies.ts";
import type { GossipPort } from "./machine.ts";
import type { Replicas } from "./replicas.ts";
import { type DhtSettings, type Secrets, secretsOf } from "./settings.ts";

export interface MembersInput {
  readonly replicas: Replicas;
  readonly knownMembers: KnownMembers;
  readonly known: KnownCluster;
}

/** The cluster as this node knows it, and the parts that keep it up to date. */
export type Members = Awaited<ReturnType<typeof buildMembers>>;

export async function buildMembers(dependencies: Building, input: MembersInput) {
  const { config, machine, clock, random, log } = dependencies;
  const { identity, writes } = input.replicas;
  assertNotDuplicate(config.CASK_STATE_DIR, identity.uuid);
  const isMoved = hasMoved(input.known.ownUrl, config.CASK_BASE_URL);
  const known = isMoved ? { ...membersAfterMove(dependencies, input.known), movedMs: clock.wallMs() } : input.known;
  const port = config.CASK_CLUSTER_SECRET === undefined ? null : await machine.bindGossipPort(config);
  try {
    // Without a secret, a random one ensures that no other node is accepted.
    let nodeSecrets = (config.CASK_CLUSTER_SECRET ? secretsOf(config) : [random.hex(32)]).map(deriveNodeSecret);
    const nodeSecret = () => nodeSecrets[0] as string;
    const keyDigests = digestsOf(config);
    const placements = await Placements.load(
      config.CASK_STATE_DIR,
      config.CASK_PLACEMENT === "table",
      machine.fileSystem,
    );
    const epochFile = await EpochFile.load(config.CASK_STATE_DIR, known.keepsEpochs === true, machine.fileSystem);
    const ofCluster = { nodeSecret, keyDigests, port, placements, epochFile };
    const cluster = buildCluster(dependencies, { ...input, known }, ofCluster);
    const epochs = new Epochs({ ...dependencies.wiring.epochs, cluster, placements, file: epochFile, clock, log });
    const client = machine.makeClient({ ...dependencies, nodeSecret });
    const onRefused = (error: CaskError) => void stopAsDuplicate(dependencies, identity.uuid, error);
    const onConflict = () => writes.noteConflict();
    const onClusterId = (id: string) => machine.drive?.noteClusterId(id);
    const heartbeat = new Heartbeat({ cluster, client, identity, epochs, onRefused, onConflict, onClusterId, log });
    const gossip = port && (await buildGossip(dependencies, { cluster, heartbeat, port }));
    const forget = new Forget({ cluster, client, log });
    return {
      cluster,
      placements,
      epochs,
      epochFile,
      coordinator: new Coordinator({
        cluster,
        placements,
        graceMs: config.CASK_TRIM_GRACE,
        makeTables: machine.makeTables,
        clock,
        log,
      }),
      heartbeat,
      forget,
      departures: new Departures({ cluster, heartbeat, forget, identity, clock, log }),
      /** Null without CASK_CLUSTER_SECRET, or if CASK_GOSSIP_PORT is off: the node is on its own. */
      gossip,
      /** What this node accepts from other nodes in place of the cluster secrets. */
      nodeSecrets: () => nodeSecrets,
      /** Switches to the cluster secrets and access keys of the reloaded settings, and announces that by gossip. */
      renewSecrets(now: Secrets) {
        if (now.CASK_CLUSTER_SECRET !== undefined) nodeSecrets = secretsOf(now).map(deriveNodeSecret);
        keyDigests.splice(0, keyDigests.length, ...digestsOf(now));
        gossip?.gossip.renewSecrets(secretsOf(now));
        gossip?.gossipMembers.announce();
      },
      async close() {
        await cluster.stop();
        await client.close();
      },
    };
  } catch (error) {
    await port?.transport.stop();
    throw error;
  }
}

function membersAfterMove({ config, machine, log }: Building, known: KnownCluster): KnownCluster {
  // A plain node may be set up without neighbors, and then has no other way back into its cluster.
  if (config.CASK_NEIGHBORS.length === 0 && !machine.drive) return known;
  if (known.members.length > 0) {
    log.info({}, "this node has a new address, so it looks for its cluster only at the neighbors that it was given");
  }
  return { ...known, members: withoutFormerAddresses(known.members, config.CASK_NEIGHBORS.map(nameOf)) };
}

async function stopAsDuplicate(dependencies: Building, uuid: string, refusal: CaskError) {
  const { config, machine, log, onFatal } = dependencies;
  try {
    await markAsDuplicate(machine.fileSystem, config.CASK_STATE_DIR, uuid);
  } catch (error) {
    log.error(
      { err: error },
      `could not record that this node is a duplicate. Do not start it again: ${messageOf(error)}`,
    );
  }
  onFatal(refusal);
}

interface ClusterDependencies {
  readonly nodeSecret: () => string;
  /** Updated in place. */
  readonly keyDigests: readonly string[];
  readonly port: GossipPort | null;
  readonly placements: Placements;
  readonly epochFile: EpochFile;
}

function buildCluster(
  dependencies: Building,
  { replicas, knownMembers, known }: MembersInput,
  { nodeSecret, keyDigests, port, placements, epochFile }: ClusterDependencies,
): Cluster {
  const { config, upper, counters, clock, random, log } = dependencies;
  const { backend, identity, writes, localPeer } = replicas;
  const { drive } = dependencies.machine;
  return new Cluster({
    ...dependencies.wiring.cluster,
    self: {
      uuid: identity.uuid,
      base_url: config.CASK_BASE_URL,
      store: localPeer.store,
      version: VERSION,
      gives_proof: true,
      start_nonce: random.hex(8),
      started_ms: clock.wallMs(),
      points: config.CASK_VNODES,
      zone: config.CASK_ZONE ?? "",
      gossip_address: port ? formatEndpoint(port.endpoint) : "",
      machine: drive?.attributes.machine,
      mount_depth: drive?.attributes.mountDepth,
      bind_depth: drive?.attributes.bindDepth,
      moved_ms: known.movedMs,
    },
    accessKeys: keyDigests,
    state: () => ({
      writeable: writes.isWriteable,
      incomplete: identity.incomplete,
      draining: writes.isDraining,
      drained: identity.isDrained || undefined,
      free_bytes: writes.freeBytes,
      shortage: writes.shortage,
      layout: drive?.layout,
      epoch: epochFile.announced,
    }),
    hasData: () => (backend.ready && backend.count > 0) || upper.hasData(),
    placements,
    settings: {
      replication: config.CASK_REPLICATION,
      maxReplication: config.CASK_MAX_REPLICATION,
      writeQuorum: config.CASK_WRITE_QUORUM,
    },
    hasNeighbors: config.CASK_NEIGHBORS.length > 0,
    awaitsPeers: drive === undefined && port !== null && needsPeers(config) && hasNoPast(known),
    seeds: config.CASK_NEIGHBORS.map(nameOf),
    ownPeer: localPeer,
    repairGraceMs: config.CASK_REPAIR_GRACE,
    makePeer: (info) => dependencies.machine.makePeer(info, { ...dependencies, nodeSecret }),
    known,
    isNew: identity.isNew,
    save: (changed) =>
      knownMembers.save({
        ...changed,
        keepsEpochs: epochFile.isCurrent,
        ownUrl: config.CASK_BASE_URL,
        movedMs: known.movedMs,
      }),
    onChange: (change) => counters.memberChanged(change),
    clock,
    log,
  });
}

/**
 * Whether the settings ask for more replicas than a node alone can store. The first node of a cluster may have no
 * neighbors, and then only this tells it, after the loss of its disk, from a single new node.
 */
function needsPeers({ CASK_WRITE_QUORUM: quorum, CASK_REPLICATION: replication }: DhtSettings): boolean {
  const fixedReplication = replication === ALL_NODES ? undefined : replication;
  return (quorum ?? fixedReplication ?? 1) > 1;
}

/** Whether a node has neither met another one, nor been able to acknowledge uploads alone. */
function hasNoPast({ members, forgotten, leastReplicas }: KnownCluster): boolean {
  return members.length === 0 && forgotten.length === 0 && leastReplicas !== 1;
}

async function buildGossip(
  { config, clock, random, log }: Building,
  { cluster, heartbeat, port }: { cluster: Cluster; heartbeat: Heartbeat; port: GossipPort },
) {
  const { CASK_GOSSIP_ENCRYPTION: encryption, CASK_GOSSIP_PROFILE: profile } = config;
  const secretInClear = encryption === "true" ? undefined : config.CASK_CLUSTER_SECRET;
  const metadata = () => encodeMetadata(cluster.nodeInfo(), secretInClear);
  const { Gossip } = await import("../gossip/gossip.ts"); // a lone node never loads it
  const gossip = new Gossip({
    name: cluster.uuid,
    transport: port.transport,
    endpoint: port.endpoint,
    profile,
    encryption,
    secrets: secretsOf(config),
    metadata,
    clock,
    random,
    log,
  });
  const wantsSecretInClear = encryption === "false";
  const gossipMembers = new GossipMembers({
    cluster,
    heartbeat,
    gossip,
    metadata,
    secretInClear,
    wantsSecretInClear,
    clock,
    log,
  });
  const join = new Join({
    seeds: config.CASK_NEIGHBORS,
    cluster,
    heartbeat,
    gossip,
    gossipMembers,
    // Without encryption, gossip would show the secret to whoever is at a guessed port.
    gossipPortOffset: encryption === "true" ? port.endpoint.port - portOf(config.CASK_BASE_URL) : undefined,
    resolve: resolveHost,
    betterEndpoint: port.betterEndpoint,
    clock,
    log,
  });
  return { gossip, gossipMembers, join };
}

function digestsOf(config: Secrets): string[] {
  return ownDigestsOf(config.CASK_ACCESS_KEYS, secretsOf(config));
}
