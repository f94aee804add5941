import { rmSync } from "node:fs";
import { join } from "node:path";
import { type Environment, setDiskThreads } from "../../config/config.ts";
import { borrowableFractionOf, budgetOf, logBudget, memorySettingFor } from "../../config/memory-setting.ts";
import { OWN_FOLDER } from "../../config/minio/folder.ts";
import { serverSettings } from "../../config/minio/translation.ts";
import { cannotStart } from "../../config/minio/variables.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { SharedRun } from "../../core/async/shared-run.ts";
import { messageOf } from "../../core/errors.ts";
import type { Logger } from "../../core/log.ts";
import { affordableServingCount, type MemorySizes, nodeBudgets, sizesFor } from "../../core/memory/budget.ts";
import { TRANSFERS } from "../../core/memory/transfers.ts";
import { keepYoungGenerationSmall } from "../../core/memory/young-generation.ts";
import { SystemRandom } from "../../core/random.ts";
import type { Services } from "../../core/services.ts";
import { type DriveAttributes, OwnDrive } from "../../dht/node/own-drive.ts";
import { type DriveSockets, isPrivateFolder } from "../../dht/peer/drive-sockets.ts";
import { openSiblingDrives } from "../../dht/storage/disk/sibling-drive.ts";
import { systemFiles } from "../../dht/storage/fs/file-system.ts";
import { EXIT } from "../node/exit-codes.ts";
import { MachineAddress, type MachineAddressOptions } from "../node/machine-address.ts";
import { runNode } from "../node/run-node.ts";
import { SUPERVISED, send } from "../node/supervised.ts";
import { logBanner } from "./banner.ts";
import { Gateway, SERVING_MAX_COUNT } from "./gateway.ts";
import { gatherMetrics } from "./machine-metrics.ts";
import { type OpenMachine, openMachine } from "./open-machine.ts";
import { FEW_ARENAS, FRUGAL_MALLOC } from "./small-container.ts";
import { becomesUnsafe, makeSocketFolder } from "./socket-folder.ts";
import { type PlannedNode, Supervisor } from "./supervisor.ts";

/** The variable in which a node's process gets its `DriveAssignment`. Arguments would show the secrets to all users. */
const ASSIGNMENT = "SUPERVISED_BY_CASK";

interface DriveAssignment {
  readonly drive: DriveAttributes;
  readonly address: MachineAddressOptions;
  readonly borrowableFraction: number;
  /** The data folders of the other drives, by the base URL of their nodes. */
  readonly siblingFolders?: Readonly<Record<string, string>>;
}

/**
 * By default, each node would size its heap as if it had the machine to itself. A node that serves S3 makes the most
 * garbage, and sets its own growth, which it lowers as its index grows. A flag would prevent that.
 */
export function smallHeapFlags(isServing: boolean, { heapGrowthPercent, isScarce }: MemorySizes): string[] {
  const growth = isServing ? [] : [`--heap-growing-percent=${Math.min(heapGrowthPercent, 30)}`];
  const size =
    isScarce && !isServing ? ["--optimize-for-size", "--max-semi-space-size=1"] : ["--max-semi-space-size=4"];
  return [...size, ...growth, "--v8-pool-size=1"];
}

const STOP_SIGNALS = ["SIGTERM", "SIGINT"] as const;

/** Runs `cask server` until a signal ends it. `args`: the arguments after `server`. Rejects with BAD_CONFIG. */
export async function runServer(args: readonly string[], env: Environment, log: Logger): Promise<void> {
  setDiskThreads({ CASK_MAX_PROCS: Number(env["CASK_MAX_PROCS"]) || undefined });
  const services = { clock: new SystemClock(), log };
  const stopper = new AbortController();
  const { signal } = stopper;
  const stop = () => stopper.abort();
  for (const name of STOP_SIGNALS) process.on(name, stop);
  process.on("SIGHUP", () => undefined); // a reload must not end a machine that waits for its cluster
  const machine = await openMachine(args, env, { ...services, random: new SystemRandom(), signal }).catch(
    (error: unknown) => {
      if (!signal.aborted) throw error;
    },
  );
  for (const name of STOP_SIGNALS) process.off(name, stop);
  if (!machine || signal.aborted) return;
  process.on("SIGHUP", () =>
    machine.reloadKeys().catch((error: unknown) => {
      log.error({ err: error }, `the secrets on the drives keep their former master keys: ${messageOf(error)}`);
    }),
  );
  const isJson = args.includes("--json");
  if (machine.folders.length > 1) return supervise(machine, services, isJson);
  // The only node runs in this process, which saves the memory and the start of a second one.
  const only = await machine.prepare(0);
  const drive = new OwnDrive(only.drive, (id) => void machine.noteClusterId(id));
  return runNode({
    read: () => serverSettings(only.args, only.env),
    drive,
    onListening: machine.confirmStart,
    onStart({ port, s3ApiPort }) {
      logBanner({ ...machine.config, CASK_PORT: port, CASK_S3_API_PORT: s3ApiPort }, log, isJson);
    },
  });
}

/** Runs the node of one drive, in a process that `runServer` has started. */
export function runDrive(args: readonly string[], env: Environment): Promise<void> {
  const assignment = JSON.parse(env[ASSIGNMENT] as string) as DriveAssignment;
  const { drive, address, borrowableFraction, siblingFolders: folders = {} } = assignment;
  const clock = new SystemClock();
  TRANSFERS.borrowableFraction = borrowableFraction;
  return runNode({
    read: () => serverSettings(args, env),
    isSupervised: true,
    drive: new OwnDrive(drive, (id) => send(process, { kind: "cluster id", id })),
    address: new MachineAddress(address, clock),
    siblingDrives: openSiblingDrives({ folders, files: systemFiles, clock }),
  });
}

async function supervise(machine: OpenMachine, services: Services, isJson: boolean): Promise<void> {
  keepYoungGenerationSmall();
  const {
    CASK_HOST: host,
    CASK_PORT: port,
    CASK_S3_API_HOST: s3Host = host,
    CASK_S3_API_PORT: s3Port = 0,
  } = machine.config;
  logBudget(machine.config, services.log);
  const nodeCount = machine.folders.length;
  const servingCount = affordableServingCount(budgetOf(machine.config), { nodeCount, servingCount: SERVING_MAX_COUNT });
  const driveSockets = await openDriveSockets(machine, services.log);
  const nodes = planProcesses(machine, servingCount, driveSockets);
  const supervisor: Supervisor = new Supervisor(nodes, {
    ...services,
    restarts: true,
    onEnd: () => gateway.reassign(),
    async onMessage({ process: sender }, message) {
      gateway.onMessage(sender, message);
      if (message.kind === "cluster id") await machine.noteClusterId(message.id);
      if (message.kind === "ask metrics" && sender) send(sender, { kind: "metrics", text: await gathering.run() });
    },
  });
  const gateway = new Gateway(supervisor, services, servingCount);
  const gathering = new SharedRun(() => gatherMetrics(supervisor, services.clock));
  for (const name of STOP_SIGNALS) process.on(name, () => supervisor.stop());
  process.on("SIGHUP", () => supervisor.signal("SIGHUP"));
  const serve = async () => {
    await gateway.open({ main: { host, port }, s3: { host: s3Host, port: s3Port } }, machine.confirmStart);
    if (!supervisor.stopping.aborted) logBanner(machine.config, services.log, isJson);
  };
  try {
    const watching = driveSockets && stopIfUnsafe(driveSockets, supervisor, services);
    const [exitCode, wasUnsafe] = await Promise.all([supervisor.run(), watching, serve()]);
    process.exitCode = wasUnsafe ? EXIT.failed : exitCode;
  } finally {
    supervisor.stop();
  }
}

async function stopIfUnsafe({ folder }: DriveSockets, supervisor: Supervisor, services: Services): Promise<boolean> {
  if (!(await becomesUnsafe(folder, services.clock, supervisor.stopping))) return false;
  const reason = `other users have got access to ${folder}, through which the drives reach each other`;
  services.log.fatal({}, `the server stops, because ${reason}. Start it again, and it makes a new folder`);
  supervisor.stop();
  return true;
}

function planProcesses(
  machine: OpenMachine,
  servingCount: number,
  driveSockets: DriveSockets | undefined,
): PlannedNode[] {
  const { CASK_PORT: port } = machine.config;
  const budgets = nodeBudgets(budgetOf(machine.config), { nodeCount: machine.folders.length, servingCount });
  const borrowableFraction = borrowableFractionOf(machine.config, servingCount);
  const dataFolders = machine.folders.map((folder, index) => [machine.urls[index], join(folder, OWN_FOLDER)]);
  return machine.folders.map(
    (folder, index): PlannedNode => ({
      folder,
      async command() {
        const { args, env, drive } = await machine.prepare(index);
        const address = { port, driveIndex: index, driveSockets };
        const siblingFolders = Object.fromEntries(dataFolders.toSpliced(index, 1));
        const assignment: DriveAssignment = { drive, address, borrowableFraction, siblingFolders };
        const sizes = sizesFor(budgets[index] as number);
        const nodeArgs = [
          ...smallHeapFlags(index < servingCount, sizes),
          ...process.execArgv,
          process.argv[1] as string,
          "server",
          SUPERVISED,
          ...args,
        ];
        const own = {
          CASK_MEMORY: memorySettingFor(sizes.budgetBytes, machine.config),
          [ASSIGNMENT]: JSON.stringify(assignment),
        };
        const malloc = sizes.isAmple ? FEW_ARENAS : FRUGAL_MALLOC;
        return { args: nodeArgs, env: { ...malloc, ...env, ...own } };
      },
    }),
  );
}

/** Returns undefined without TLS, or if there is no place for the sockets. Throws BAD_CONFIG if the nodes need them. */
async function openDriveSockets(
  { config, urls, isNamed }: OpenMachine,
  log: Logger,
): Promise<DriveSockets | undefined> {
  if (!config.CASK_SSL_KEY) return undefined;
  const folder = await makeSocketFolder();
  if (folder) {
    process.once("exit", () => isPrivateFolder(folder) && rmSync(folder, { recursive: true, force: true }));
    return { folder, urls };
  }
  const problem =
    "neither /dev/shm nor /tmp can hold the sockets between the drives: " +
    "allow Unix sockets (AF_UNIX in RestrictAddressFamilies of systemd), " +
    "or set TMPDIR to a short path to which only this user can write";
  if (!isNamed) throw cannotStart(problem);
  log.warn({}, `${problem}. Until then, the drives connect with TLS, which is slower`);
  return undefined;
}
