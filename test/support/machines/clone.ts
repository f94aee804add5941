import { cpSync } from "node:fs";
import type { NodeStatus } from "../../../src/api/schemas/status.ts";
import type { Fleet } from "./fleet.ts";
import { type Judge, lastingProblem } from "./judge.ts";
import type { Command, Machine } from "./machine.ts";

/** Time for a copy to get into the cluster. A node contacts its former members every five seconds. */
const INTRUSION_MS = 12_000;

interface Cloning {
  readonly fleet: Fleet;
  readonly judge: Judge;
  readonly original: Machine;
  /** Whether the copy's command names only staging hosts, or the rest of the fleet by mistake. */
  readonly peers: "staging" | "production";
  /** Returns the command of a machine in a cluster of these machines. */
  readonly commandOf: (machine: Machine, all: readonly Machine[]) => Command;
}

/** Runs a copy of a machine, with the same secrets, through a reboot of the original. The copy must never be a member. */
export async function cloneMachine({ fleet, judge, original, peers, commandOf }: Cloning): Promise<void> {
  const others = fleet.machines.filter((machine) => machine !== original);
  const copy = fleet.addOutsider(original.driveCount);
  const named = peers === "production" ? others : others.map(({ driveCount }) => fleet.addOutsider(driveCount));
  const startCopy = () => copy.start(commandOf(copy, [...named, copy]));
  const startOriginal = () => original.start(commandOf(original, fleet.machines));

  await judge.goAhead(original);
  await original.stop();
  cpSync(original.folder, copy.folder, { recursive: true });
  if (peers === "production") {
    // Only the running original tells such a copy from a machine that has moved.
    startOriginal();
    await judge.expectMembers();
    startCopy();
    await judge.waitFor("the refusal of the copy", async () =>
      copy.log().includes("UUID") ? null : "it is not refused",
    );
    await copy.stop();
    await judge.goAhead(original);
    await original.stop();
  }

  startCopy();
  const isStarting = async () => copy.isRunning && (await copy.probe("/minio/health/live")).status === 0;
  await judge.waitFor("the start of the copy", async () => ((await isStarting()) ? "its port is closed" : null));
  if (copy.isRunning && (await becomesMember(copy, others[0] as Machine))) {
    judge.ledger.report("wrong members", `the copy at ${copy.host} has replaced ${original.host}`);
    throw new Error("a copy has joined the cluster");
  }
  startOriginal();
  await judge.expectMembers();
  await copy.kill();
}

async function becomesMember(copy: Machine, witness: Machine): Promise<boolean> {
  const whyNot = async () => {
    const { members } = await witness.api<NodeStatus>("/status/");
    return members.some(({ base_url }) => new URL(base_url).hostname === copy.host) ? null : "it is not listed";
  };
  return (await lastingProblem(whyNot, INTRUSION_MS)) === null;
}
