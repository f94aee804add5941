/** Chooses an installation, and the order in which it goes through the procedures of the manual. */
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { pick } from "../traffic.ts";

export const STEPS = [
  "upgrade",
  "grow",
  "add-drive",
  "replace-drive",
  "rename",
  "root-password",
  "cluster-secret",
  "master-key",
  "backup-password",
  "certificates",
  "access-key",
  "replication",
  "weeks",
  "take-snapshot",
  "return-from-snapshot",
  "staging",
  "retire",
  "shrink",
  "lose-site",
] as const;

export type Step = (typeof STEPS)[number];

export interface Life {
  /** Chooses the machines that the procedures concern. */
  readonly seed: number;
  /** The drives of the first server. */
  readonly driveCount: number;
  /** Without CASK_CLUSTER_SECRET, a single server generates its secret, and a cluster derives it. */
  readonly setsClusterSecret: boolean;
  /**
   * With TLS, a server with several drives needed CASK_BASE_URL until 0.9, and many still have it. Growing includes
   * removing it, which an operator may overlook.
   */
  readonly baseUrl: "unset" | "removed" | "overlooked";
  readonly steps: readonly Step[];
}

const NEED_CLUSTER: readonly Step[] = [
  "replace-drive",
  "rename",
  "replication",
  "take-snapshot",
  "return-from-snapshot",
  "retire",
];

/** A snapshot is only of use while its machine and drives exist. */
const CHANGE_HARDWARE: readonly Step[] = ["add-drive", "replace-drive", "retire", "lose-site"];

/** The previous release is only the starting point. The other procedures describe this one. */
const BEFORE_UPGRADE: readonly Step[] = ["upgrade", "master-key", "access-key"];

/** Each life has every procedure once. */
export function planLife(seed: number): Life {
  const random = new SeededRandom(seed);
  const steps: Step[] = [];
  while (steps.length < STEPS.length) {
    const possible = STEPS.filter((step) => !steps.includes(step) && isPossible(step, steps));
    // Most procedures are more demanding in a cluster, so growth tends to come early.
    const isTimeToGrow = possible.includes("grow") && random.next() < 0.3;
    steps.push(isTimeToGrow ? "grow" : pick(random, possible));
  }
  return {
    seed,
    driveCount: pick(random, [1, 2]),
    setsClusterSecret: random.next() < 0.5,
    baseUrl: random.next() < 0.5 ? "overlooked" : "removed", // each life begins with an older release
    steps,
  };
}

function isPossible(step: Step, done: readonly Step[]): boolean {
  if (!done.includes("upgrade")) return BEFORE_UPGRADE.includes(step);
  if (step === "shrink") return NEED_CLUSTER.every((each) => done.includes(each));
  if (step === "return-from-snapshot") return done.includes("take-snapshot");
  const hasSnapshot = done.includes("take-snapshot") && !done.includes("return-from-snapshot");
  if (hasSnapshot && CHANGE_HARDWARE.includes(step)) return false;
  return done.includes("grow") || !NEED_CLUSTER.includes(step);
}

export function parseSteps(list: string): Step[] {
  return list.split(",").map((name) => {
    const step = STEPS.find((each) => each === name);
    if (!step) throw new Error(`--steps: expected some of ${STEPS.join()}`);
    return step;
  });
}
