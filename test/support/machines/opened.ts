import { type Environment, loadConfig } from "../../../src/config/config.ts";
import { serverSettings } from "../../../src/config/minio/translation.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { createLogger, LogRing } from "../../../src/core/log.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { type LaunchServices, openMachine } from "../../../src/server/launch/open-machine.ts";

export const ROOT_VARIABLES = { MINIO_ROOT_USER: "admin", MINIO_ROOT_PASSWORD: "a-long-password" };

/** Returns services whose log lines are added to `lines`. */
export function launchServices(lines: string[] = [], signal = new AbortController().signal): LaunchServices {
  const output = { write: (line: string) => lines.push(JSON.parse(line).msg) > 0 };
  const log = createLogger({ level: "info", ring: new LogRing(), output });
  return { clock: new SystemClock(), random: new SystemRandom(), log, signal };
}

/** Does what `cask server` does before it starts nodes. Returns the settings of each, or why it does not start. */
export async function opened(args: readonly string[], env: Environment = {}, around = launchServices()) {
  const machine = await openMachine(args, { ...ROOT_VARIABLES, ...env }, around);
  const settingsOf = async (index: number) => {
    const { args, env, drive } = await machine.prepare(index);
    return { ...loadConfig(serverSettings(args, env).env).config, ...drive, problem: "" };
  };
  type Node = Partial<Awaited<ReturnType<typeof settingsOf>>>;
  const prepare = (index: number): Promise<Node> =>
    settingsOf(index).catch((error: Error) => ({ problem: error.message }));
  const nodes = await Promise.all(machine.folders.map((_, index) => prepare(index)));
  await machine.confirmStart();
  return { machine, prepare, nodes, names: nodes.map((node) => node.CASK_UUID) };
}
