import { mkdir } from "node:fs/promises";
import path from "node:path";
import type { Config, Environment } from "../../config/config.ts";
import { assertMounted } from "../../config/expected-mounts.ts";
import { flagArgs } from "../../config/minio/command-line.ts";
import { OWN_FOLDER, PRIVATE_FOLDER } from "../../config/minio/folder.ts";
import { isSet, type LocalCommand, readLine, readStart, serverSettings } from "../../config/minio/translation.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { type ResolvedSettings, resolveSettings, withDefaults } from "../../config/resolve.ts";
import { masterKeysIn } from "../../config/setting-files.ts";
import { cannotStartYet } from "../../config/transient-refusal.ts";
import type { Random } from "../../core/random.ts";
import { shareWarnings } from "../../core/system/network-share.ts";
import { RefusedAsDuplicate } from "../../dht/cluster/duplicate-marker.ts";
import { nameOf } from "../../dht/cluster/join.ts";
import type { DriveAttributes } from "../../dht/node/own-drive.ts";
import { baseUrlOf } from "../../dht/peer/protocol.ts";
import { chooseSecrets } from "./cluster-secret.ts";
import { isDistributed, type Network, ownPartOf } from "./distributed-line.ts";
import type { FoundCluster } from "./founding/decision.ts";
import { checkNewAddress, lookForCluster, waitForCluster } from "./founding/find-cluster.ts";
import { assertStaysItsHost } from "./founding/own-address.ts";
import type { Founder } from "./founding/survey.ts";
import { type DriveVerdict, foreignDriveMessage } from "./layout/arrange.ts";
import type { Drive, DriveLocation } from "./layout/drive.ts";
import { MachineLayout } from "./layout/machine-layout.ts";
import type { Layout } from "./layout/record.ts";
import { MinioVolumes } from "./minio-volumes.ts";
import { nameFrom, planAddresses, replicationDefaults } from "./server-plan.ts";
import { sharedDiskWarnings } from "./shared-disks.ts";

export interface LaunchServices extends Network {
  readonly random: Random;
}

/** How to start the node of one drive: as `cask server` with these arguments and variables. */
export interface DriveStart {
  readonly args: readonly string[];
  readonly env: Environment;
  readonly drive: DriveAttributes;
}

export interface OpenMachine {
  readonly folders: readonly string[];
  /** The base URL of each drive's node. */
  readonly urls: readonly string[];
  /** Whether the machine has a host name or address of its own, from its command line or CASK_BASE_URL. */
  readonly isNamed: boolean;
  /** The settings that all nodes share, with the ports of the first. */
  readonly config: Config;
  /** Rejects with the reason while the drive can't be used. */
  prepare(index: number): Promise<DriveStart>;
  noteClusterId(id: string): Promise<void>;
  /**
   * Call it once nothing can refuse the start any more. Until then, the secrets on the drives keep the master keys of
   * the last start.
   */
  confirmStart(): Promise<void>;
  /** Reads the master keys again, and encrypts the secrets on the drives with them. Rejects with BAD_CONFIG. */
  reloadKeys(): Promise<void>;
}

/** What the steps of `openMachine` share. */
interface InspectedMachine extends LaunchServices {
  readonly start: LocalCommand;
  readonly config: Config;
  /** See `Layout`. */
  readonly address: string;
  readonly layout: MachineLayout;
  /** The operator's variables, and those of each drive's node. */
  readonly env: Environment;
  readonly nodes: readonly Environment[];
  /** See `chooseSecrets`. */
  readonly isDistributedLine: boolean;
  /** The URLs of the main ports of the other hosts in a distributed command line. */
  readonly otherHostUrls: readonly string[];
}

/**
 * Does all that `cask server` must do before its first node starts: reads the drives, finds the cluster, records
 * the layout, and takes over a MinIO volume. `args`: the arguments after `server`.
 * Rejects with BAD_CONFIG, ROOT_IN_USE or UUID_IN_USE, or with the reason of the signal.
 */
export async function openMachine(
  args: readonly string[],
  env: Environment,
  services: LaunchServices,
): Promise<OpenMachine> {
  const inspected = await inspect(args, env, services);
  const volumes = new MinioVolumes(services);
  try {
    const isInPod = Boolean(env["KUBERNETES_SERVICE_HOST"]);
    const mustCopy = await volumes.begin(inspected.layout.drives, inspected.config, { isInPod });
    if (mustCopy) await inspected.layout.inspect(); // an outdated copy may have been discarded
    const machine = await enroll(inspected);
    for (const warning of diskWarnings(inspected)) services.log.warn({}, warning);
    if (mustCopy) await machine.prepare(0).then((only) => volumes.copy(only.args, only.env));
    return machine;
  } finally {
    await volumes.close();
  }
}

/**
 * Takes the steps of `openMachine` that only read this machine, and rejects as they do. Returns the settings of the
 * first node that would start.
 */
export async function previewMachine(
  args: readonly string[],
  env: Environment,
  services: LaunchServices,
): Promise<ResolvedSettings> {
  const inspected = await inspect(args, env, { ...services, isPreview: true });
  const { secrets, enrollment } = await planEnrollment(inspected);
  const { verdicts, layout } = inspected.layout.preview(enrollment);
  assertAnyUsable(verdicts);
  const first = nodeCommand(
    inspected,
    verdicts.findIndex(({ problem }) => !problem),
    layout,
    secrets.current,
  );
  const resolved = resolveSettings(serverSettings(first.args, first.env));
  const takeovers = inspected.layout.drives
    .filter(({ takeover }) => takeover)
    .map(({ folder }) => `${folder} is a MinIO volume: check its takeover with \`cask server --dry-run\``);
  return {
    ...resolved,
    warnings: [
      ...resolved.warnings,
      ...verdicts.flatMap(({ problem }) => problem ?? []),
      ...diskWarnings(inspected),
      ...takeovers,
      ...shareWarnings(resolved.config.CASK_STATE_DIR),
    ],
  };
}

async function inspect(args: readonly string[], env: Environment, services: LaunchServices): Promise<InspectedMachine> {
  const line = readLine(args, env);
  const ownPart = isDistributed(line) ? await ownPartOf(line, services) : null;
  const start = ownPart ? readStart([...flagArgs(line.flags), ...ownPart.folders], ownPart.env) : readStart(args, env);
  const nodes = await planAddresses(start);
  const found = await inspectMachine(start, nodes, services);
  if (ownPart?.isUnconfirmed) {
    const formerUrls = found.layout.own.flatMap(({ record }) => record?.layout.address ?? []);
    assertStaysItsHost(found.address, formerUrls, ownPart.otherUrls);
  }
  return {
    ...services,
    ...found,
    start,
    env,
    nodes,
    isDistributedLine: ownPart !== null,
    otherHostUrls: ownPart?.otherUrls ?? [],
  };
}

/** A drive with a problem may be an empty mount point, which says nothing about its disk. */
function diskWarnings({ layout }: InspectedMachine): string[] {
  return sharedDiskWarnings(layout.drives.filter(({ problem }) => !problem).map(({ folder }) => folder));
}

function assertAnyUsable(verdicts: readonly DriveVerdict[]): void {
  if (verdicts.every(({ problem }) => problem)) throw cannotStartYet(verdicts.map(({ problem }) => problem).join("\n"));
}

/** The arguments and variables of one drive's node. */
function nodeCommand({ start, nodes }: InspectedMachine, index: number, layout: Layout, secret: string) {
  const defaults = { ...replicationDefaults(layout, start.folders.length), CASK_CLUSTER_SECRET: secret };
  return {
    args: [...flagArgs(start.flags), start.folders[index] as string],
    env: withDefaults(nodes[index] as Environment, defaults),
  };
}

async function planEnrollment(inspected: InspectedMachine) {
  const { start, env } = inspected;
  const secrets = await chooseSecrets(inspected);
  const config = { ...inspected.config, CASK_CLUSTER_SECRET: secrets.current };
  const machineState = { ...inspected, config };
  const { founder, newName } = generateIdentities(machineState);
  const found = await findCluster(machineState, founder);
  const fresh = {
    machine: founder.machine,
    cluster: found?.cluster ?? founder.cluster,
    quorums: found?.quorums ?? "majority",
    isSecretGiven: isSet(env, "CASK_CLUSTER_SECRET"),
  };
  const fixedName = start.folders.length === 1 ? config.CASK_UUID : undefined;
  return {
    config,
    secrets,
    enrollment: { fresh, newName, fixedName, cluster: found?.known, saveSecrets: secrets.save },
  };
}

async function enroll(inspected: InspectedMachine): Promise<OpenMachine> {
  const { start, layout, env } = inspected;
  const { folders } = start;
  const { config, secrets, enrollment } = await planEnrollment(inspected);
  assertAnyUsable(await layout.enroll(enrollment));
  // A setting may put the blobs of a single drive outside its state folder. The node reports why that can't be created.
  if (folders.length === 1 && layout.own.length === 0 && config.CASK_BACKEND === "disk")
    await mkdir(config.CASK_DISK_BACKEND_ROOT, PRIVATE_FOLDER).catch(() => undefined);
  return {
    folders,
    urls: layout.drives.map(({ url }) => url),
    isNamed: inspected.address !== "",
    config,
    noteClusterId: (id) => layout.noteClusterId(id),
    async confirmStart() {
      secrets.keys.areConfirmed = true;
      if (!secrets.keys.keyring.isEmpty) await layout.refresh();
    },
    async reloadKeys() {
      secrets.keys.renew(masterKeysIn(env));
      if (!secrets.keys.keyring.isEmpty) await layout.refresh();
    },
    async prepare(index) {
      const { node, layout: recorded, mount } = await layout.prepare(index);
      if (layout.drives[index]?.takeover === "due" && (folders.length > 1 || config.CASK_NEIGHBORS.length > 0))
        throw cannotStart(`a MinIO volume was mounted at ${folders[index]}. Start cask on that folder alone`);
      const { machine, cluster, quorums } = recorded;
      const command = nodeCommand(inspected, index, recorded, secrets.current);
      const announced = { cluster, quorums, may_merge: isSet(env, "CASK_NEIGHBORS") };
      return {
        args: command.args,
        env: { ...command.env, CASK_UUID: node },
        drive: {
          machine,
          mountDepth: mount?.depth ?? 0,
          bindDepth: mount?.bindDepth,
          layout: announced,
          formerSecrets: secrets.former,
          isSecretGenerated: secrets.isGenerated,
        },
      };
    },
  };
}

/** Reads the drives and checks the settings, so that a mistake is reported before anything is written. */
async function inspectMachine(start: LocalCommand, nodes: readonly Environment[], services: LaunchServices) {
  const { env, flags, folders } = start;
  const address = baseUrlOf(env["CASK_BASE_URL"]?.trim() ?? "") ?? "";
  const defaults = {
    ...replicationDefaults({ address, quorums: "majority" }, folders.length),
    CASK_CLUSTER_SECRET: "not chosen yet",
  };
  const configAt = (folder: string) => {
    const given = serverSettings([...flagArgs(flags), folder], withDefaults(nodes[0] as Environment, defaults));
    return resolveSettings(given).config;
  };
  const only = folders.length === 1 ? configAt(folders[0]) : null;
  // A setting may put the blobs of a single drive into a folder that the inspection of the drive does not cover.
  if (only?.CASK_BACKEND === "disk" && only.CASK_DISK_BACKEND_ROOT !== path.join(folders[0], OWN_FOLDER))
    await assertMounted(only.CASK_DISK_BACKEND_ROOT);
  const locations = folders.map(
    (folder, i): DriveLocation => ({
      folder,
      stateFolder: only?.CASK_STATE_DIR ?? path.join(folder, OWN_FOLDER),
      url: only?.CASK_BASE_URL ?? (baseUrlOf(nodes[i]?.["CASK_BASE_URL"] as string) as string),
    }),
  );
  const layout = new MachineLayout(locations, address, services);
  await layout.inspect();
  if (!services.isPreview) await layout.assertUnused();
  const { drives, own } = layout;
  // The other drives of a copied machine may have been let in, because their originals were down.
  const duplicate = own.find(({ isDuplicate, node }) => isDuplicate && (only?.CASK_UUID ?? node) === node);
  if (duplicate) throw new RefusedAsDuplicate(duplicate.stateFolder, duplicate.node as string);
  const usable = own[0] ?? drives.find(({ problem }) => !problem);
  if (!usable) {
    const problems = drives.map(({ problem }) => problem).join("\n");
    throw drives.every(({ isFinal }) => isFinal) ? cannotStart(problems) : cannotStartYet(problems);
  }
  // With as many drives of one server as of another, neither is obviously the mistake.
  const foreign = drives.filter((drive) => drive.state === "used" && !own.includes(drive));
  const isAtHome = ({ record }: Drive) => record?.layout.address === address;
  const isClear = foreign.length < own.length || (own.some(isAtHome) && !foreign.some(isAtHome));
  if (foreign[0] && !isClear) throw cannotStartYet(foreignDriveMessage(foreign[0], own));
  return { config: only ?? configAt(usable.folder), address, layout };
}

/** Makes the ids and names for whatever turns out to be new. */
function generateIdentities({ start, config, address, layout, clock, random }: InspectedMachine) {
  const machine = random.hex(6);
  const prefix = config.CASK_UUID ?? URL.parse(address)?.hostname ?? "";
  // Host and folder are only there for people. The random part makes the name unique.
  const newName = (folder: string) =>
    nameFrom(`${prefix.slice(0, 30)}-${path.basename(folder).slice(0, 20)}-${random.hex(4)}`);
  const nodes = layout.drives
    .filter(({ state }) => state === "empty")
    .map(({ folder, url }) => {
      const uuid = (start.folders.length === 1 && config.CASK_UUID) || newName(folder);
      return { uuid, base_url: url, store: "", replication: config.CASK_WRITE_QUORUM ?? 1, machine };
    });
  // It begins with the time, so that the older cluster keeps its id when two are merged.
  const cluster = clock.wallMs().toString(16).padStart(12, "0") + random.hex(10);
  const isOwn = (name: string) => layout.drives.some(({ url }) => url === name);
  const neighbors = config.CASK_NEIGHBORS.map(nameOf).filter((name) => !isOwn(name));
  return { newName, founder: { machine, cluster, neighbors, nodes } };
}

/** Returns null if the drives know all that is needed, or if nobody else can say more. */
async function findCluster(machineState: InspectedMachine, founder: Founder): Promise<FoundCluster | null> {
  const { start, address, layout } = machineState;
  const isForced = start.flags["new-cluster"] === true;
  const hasPeers = founder.neighbors.length > 0;
  if (hasPeers && machineState.isPreview) return null;
  if (layout.own.length > 0) {
    const hasMoved = layout.own.some(({ record }) => record && record.layout.address !== address);
    if (hasPeers && hasMoved) await checkNewAddress({ ...machineState, founder });
    const hasChanged = layout.drives.some(({ record }) => record?.layout.address !== address);
    // Only other machines can tell a single drive that its name is taken.
    const found =
      hasPeers && (hasChanged || layout.own.length === 1) ? await lookForCluster({ ...machineState, founder }) : null;
    // A wrong address may lead to another cluster with the same secret.
    const volumes = layout.own.flatMap(({ store, known }) => [
      store,
      ...(known?.members.map((member) => member.store) ?? []),
    ]);
    return found?.known.members.some(({ store }) => store !== "" && volumes.includes(store)) ? found : null;
  }
  const unreadable = layout.drives.filter(({ state }) => state === "unreadable");
  if (hasPeers) {
    const found = await waitForCluster({
      ...machineState,
      founder,
      isForced,
      unreadable: unreadable.map(({ folder }) => folder),
    });
    await layout.inspect(); // a drive may have been mounted meanwhile
    return found;
  }
  if (!unreadable[0] || isForced) return null;
  throw cannotStartYet(
    `${unreadable[0].problem}. The other drives are empty. If this one has no data either, start once with --new-cluster`,
  );
}
