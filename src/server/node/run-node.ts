import { environment, type GivenSettings, loadConfig, setDiskThreads } from "../../config/config.ts";
import { rememberMount, useUpMarker } from "../../config/expected-mounts.ts";
import { withLocalSecret } from "../../config/local-secret.ts";
import { logBudget } from "../../config/memory-setting.ts";
import { assertSafeFolders, foldersOf } from "../../config/node-folders.ts";
import { resolveSettings } from "../../config/resolve.ts";
import { hasSettingFiles, readSettingFiles } from "../../config/setting-files.ts";
import { establishTrust, serversIn } from "../../config/trust.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { createLogger, LogRing } from "../../core/log.ts";
import { withSourceLines } from "../../core/runtime/stack-traces.ts";
import { shareWarnings } from "../../core/system/network-share.ts";
import { RefusedAsDuplicate } from "../../dht/cluster/duplicate-marker.ts";
import { thisMachine } from "../../dht/node/machine.ts";
import { siblingThreadCount } from "../../dht/storage/disk/sibling-calls.ts";
import { FolderGone } from "../../dht/storage/fs/pinned-folders.ts";
import { EXIT, exitCodeOfRefusal } from "./exit-codes.ts";
import type { Machine } from "./machine.ts";
import { fitHeap, fitProcess } from "./memory.ts";
import { createNode } from "./node.ts";
import { serveSupervisor } from "./supervised.ts";

export interface RunOptions extends Pick<Machine, "drive" | "address" | "siblingDrives" | "startCommands"> {
  /** Returns the settings. May throw BAD_CONFIG. */
  readonly read?: () => GivenSettings;
  /** Whether a `Supervisor` has started this process. */
  readonly isSupervised?: boolean;
  /** See `CaskNode.start`. */
  readonly onListening?: () => Promise<void>;
  /** Called once the node serves. */
  readonly onStart?: (ports: { port: number; s3ApiPort: number | undefined }) => void;
}

const fromEnvironment = (): GivenSettings => ({ env: withLocalSecret(environment()), warnings: [] });

async function loadOrExit(read: () => GivenSettings, siblingCount: number) {
  try {
    const resolved = resolveSettings(read());
    setDiskThreads(resolved.config, siblingThreadCount(siblingCount));
    if (!resolved.isServer) await assertSafeFolders(resolved.config);
    return resolved;
  } catch (error) {
    if (!(error instanceof CaskError)) throw error;
    console.error(error.message);
    process.exit(exitCodeOfRefusal(error));
  }
}

async function main({
  read = fromEnvironment,
  isSupervised,
  drive,
  address,
  siblingDrives,
  startCommands,
  onListening,
  onStart,
}: RunOptions): Promise<void> {
  const { env, config, warnings } = await loadOrExit(read, siblingDrives?.size ?? 0);
  establishTrust(config.CASK_SSL_CA, serversIn(readSettingFiles(env).env));
  fitProcess(config);
  const logRing = new LogRing();
  const log = createLogger({ level: config.CASK_LOG_LEVEL, ring: logRing });
  for (const warning of [...warnings, ...shareWarnings(config.CASK_STATE_DIR)]) log.warn({}, warning);
  if (!address) logBudget(config, log); // with several drives, the supervisor logs the budget of the whole machine
  for (const folder of foldersOf(config)) {
    await useUpMarker(folder).catch((error: unknown) =>
      log.warn({}, `${folder} is not checked for a missing drive while its marker stays: ${messageOf(error)}`),
    );
    await rememberMount(folder);
  }
  const stopper = new AbortController();
  const stopAndExit = async (code: number) => {
    if (stopper.signal.aborted) return;
    stopper.abort();
    await node.stop();
    process.exit(code);
  };
  const node = await createNode({
    config,
    machine: { ...thisMachine, drive, address, siblingDrives, startCommands },
    log,
    logRing,
    onFatal: (error) => {
      log.fatal({}, error.message);
      void stopAndExit(error instanceof FolderGone ? EXIT.failed : EXIT.refused);
    },
  });
  for (const signal of ["SIGTERM", "SIGINT"] as const) {
    process.on(signal, () => {
      log.info({}, `${signal}: waiting for active requests`);
      void stopAndExit(EXIT.stopped);
    });
  }
  const again = hasSettingFiles(env) ? () => loadConfig(env).config : undefined;
  process.on("SIGHUP", () => void node.renew(again));
  const { port, s3ApiPort } = await node.start(onListening);
  fitHeap();
  onStart?.({ port, s3ApiPort });
  if (isSupervised) serveSupervisor(node, port, stopper.signal, () => void stopAndExit(EXIT.stopped));
}

/** Makes this process a node, until a signal ends it. */
export function runNode(options: RunOptions = {}): Promise<void> {
  return main(options).catch((error: unknown) => {
    const message = error instanceof CaskError ? error.message : String(error instanceof Error ? error.stack : error);
    console.error(`cask cannot start: ${withSourceLines(message)}`);
    process.exit(error instanceof RefusedAsDuplicate ? EXIT.refused : EXIT.failed);
  });
}
