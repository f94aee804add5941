import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { resolveSettings } from "../../config/resolve.ts";
import { START_DEFAULTS } from "../../config/start-defaults.ts";
import { type Clock, SystemClock } from "../../core/async/clock.ts";
import { type Logger, LogRing, silentLogger } from "../../core/log.ts";
import { createNode } from "./node.ts";

export interface StartedNode {
  readonly url: string;
  /** The URL of the S3 API. Empty unless `buckets` or `CASK_S3_API_PORT` is set. */
  readonly s3Url: string;
  stop(): Promise<void>;
}

export interface StartSettings {
  /** Settings, named like the environment variables of a node process. */
  readonly [name: `CASK_${string}`]: string;
  /** Created at the start. Also turns the S3 API on. */
  readonly buckets?: readonly string[];
}

export interface StartOptions {
  /** Default: nothing is logged. */
  readonly log?: Logger;
  readonly clock?: Clock;
}

/**
 * Starts a node in this process, for tests of applications. Without settings it keeps everything in
 * memory and listens at free ports of the loopback interface.
 */
export async function startNode(
  given: StartSettings | Readonly<Record<string, string>> = {},
  { log = silentLogger(), clock = new SystemClock() }: StartOptions = {},
): Promise<StartedNode> {
  const { buckets, ...settings } = given as StartSettings;
  const folder = await mkdtemp(join(tmpdir(), "cask-"));
  const removeFolder = () => rm(folder, { recursive: true, force: true });
  const defaults = { ...START_DEFAULTS.embedded, CASK_STATE_DIR: folder };
  try {
    const env = { ...defaults, ...(buckets && { CASK_S3_API_PORT: "0" }), ...settings };
    const { config, warnings } = resolveSettings({ env, warnings: [] });
    for (const warning of warnings) log.warn({}, warning);
    const onFatal = (error: Error) => log.fatal({ err: error }, error.message);
    const node = await createNode({ config, log, logRing: new LogRing(), clock, onFatal });
    const start = async () => {
      const ports = await node.start();
      for (const bucket of buckets ?? []) await node.createBucket(bucket);
      return ports;
    };
    const { port, s3ApiPort } = await start().catch(async (error: unknown) => {
      await node.stop();
      throw error;
    });
    const scheme = config.CASK_SSL_CERT ? "https" : "http";
    return {
      url: `${scheme}://127.0.0.1:${port}`,
      s3Url: s3ApiPort === undefined ? "" : `${scheme}://127.0.0.1:${s3ApiPort}`,
      async stop() {
        await node.stop();
        await removeFolder();
      },
    };
  } catch (error) {
    await removeFolder();
    throw error;
  }
}
