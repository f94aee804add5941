import type { NodeStatus } from "../../../src/api/schemas/status.ts";
import type { Judge } from "./judge.ts";
import type { Machine } from "./machine.ts";

/** How an operator gives up a machine. `via` is one that stays. */
export interface Retirement {
  /** Resolves when cask says that the running machines can be switched off for good. */
  release(machines: readonly Machine[], via: Machine): Promise<void>;
  /** What is left to do after a released machine is switched off. */
  finish(machine: Machine, via: Machine): Promise<void>;
  removeDead(machine: Machine, via: Machine): Promise<void>;
}

export function byRetireCommand(judge: Judge): Retirement {
  const retire = async ({ host }: Machine, via: Machine) => {
    const { code, output } = await via.cask("retire", host);
    if (code !== 0) throw new Error(`cask retire ${host} ended with ${code}: ${output}`);
  };
  return {
    async release(machines, via) {
      for (const machine of machines) await retire(machine, via);
    },
    finish: () => Promise.resolve(),
    async removeDead(machine, via) {
      await untilDown(judge, machine, via);
      await retire(machine, via);
    },
  };
}

/** The requests of `cask drain --wait` and `cask remove`, for each node. */
export function byDrainAndRemove(judge: Judge): Retirement {
  const remove = async (machine: Machine, via: Machine) => {
    await untilDown(judge, machine, via);
    for (const { uuid } of await nodesOf(machine, via)) {
      await judge.waitFor(`the removal of ${uuid}`, () => via.api("/forget/", { form: { uuid } }).then(() => null));
    }
  };
  return {
    async release(machines) {
      const onAll = <T>(path: string, more = {}) =>
        Promise.all(machines.flatMap((each) => each.drives.map((drive) => each.api<T>(path, { drive, ...more }))));
      await onAll("/drain/", { form: {} });
      await judge.waitFor("the drains", async () => {
        const drains = (await onAll<NodeStatus>("/status/")).map(({ repair }) => repair.drain);
        return drains.find(({ state }) => state !== "done")?.text ?? null;
      });
    },
    finish: remove,
    removeDead: remove,
  };
}

/** The nodes of a machine, as another machine sees them. */
export async function nodesOf({ host }: Machine, via: Machine): Promise<NodeStatus["members"]> {
  const { members } = await via.api<NodeStatus>("/status/");
  return members.filter(({ base_url }) => new URL(base_url).hostname === host);
}

function untilDown(judge: Judge, machine: Machine, via: Machine): Promise<void> {
  return judge.waitFor(`${machine.host} to count as down`, async () => {
    const up = (await nodesOf(machine, via)).find(({ state }) => state === "alive" || state === "suspect");
    return up ? `${up.uuid} is ${up.state}` : null;
  });
}
