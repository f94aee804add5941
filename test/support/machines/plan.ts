import type { Random } from "../../../src/core/random.ts";
import { SeededRandom } from "../fakes/seeded-random.ts";
import { pick } from "./traffic.ts";

const ACTION_COUNT = 2;
const DRIVES_MAX_COUNT = 3;
/** Each drive is a process, and a few cores must run several seeds at once. */
const NODES_MAX_COUNT = 8;
/** With fewer zones, cask gives no go-ahead. */
const ZONES_MIN_COUNT = 3;

export interface PlannedMachine {
  readonly name: string;
  readonly drives: number;
  /** Without one, the machine is its own zone. */
  readonly zone?: string;
}

const DRIVE_WORK = ["add drive", "replace drive", "swap drives", "move drive", "unmount drive"] as const;
const MACHINE_WORK = ["rename machine", "replace machine"] as const;
const DEPARTURES = ["retire machines", "lose machine"] as const;
const CLONES = ["clone for staging", "clone beside production"] as const;
/** Departures count twice, because they put the most data at risk. */
const KINDS = [...DEPARTURES, ...DEPARTURES, ...DRIVE_WORK, ...MACHINE_WORK, "add machines", ...CLONES] as const;

/** Work on a machine that is switched off for it. */
export interface Maintenance {
  readonly kind: (typeof DRIVE_WORK | typeof MACHINE_WORK)[number];
  readonly name: string;
  readonly drive?: number;
  readonly end: "stop" | "kill";
}

export type Action =
  | Maintenance
  /** The first machines, or those that join a lone server. `late` starts after all others. */
  | { readonly kind: "start"; readonly machines: readonly PlannedMachine[]; readonly late?: string }
  | { readonly kind: "add machines"; readonly machines: readonly PlannedMachine[] }
  | { readonly kind: "retire machines"; readonly names: readonly string[] }
  | { readonly kind: "clone machine"; readonly name: string; readonly peers: "staging" | "production" }
  | { readonly kind: "lose machine"; readonly name: string };

export interface Plan {
  readonly form: "urls" | "variables";
  /** Whether the operator sets the quorums, instead of relying on the defaults. */
  readonly setsQuorums: boolean;
  readonly actions: readonly Action[];
}

/** A seed fixes the actions, but not the timing of the processes. Any 14 seeds in a row have every kind of action. */
export function planOf(seed: number): Plan {
  const random = new SeededRandom(seed);
  const form = pick(random, ["urls", "variables"] as const);
  const hasRacks = random.next() < 0.4;
  const setsQuorums = hasRacks && random.next() < 0.5;
  const grows = random.next() < 0.3;
  const kinds = Array.from({ length: ACTION_COUNT }, (_, i) =>
    i === 0 ? (KINDS[seed % KINDS.length] as Kind) : pick(random, KINDS),
  );
  for (;;) {
    const draft = new Draft(random, hasRacks);
    draft.start(grows);
    for (const kind of kinds) draft.add(kind);
    if (draft.isPossible) return { form, setsQuorums, actions: draft.actions };
  }
}

type Kind = (typeof KINDS)[number];

/** Random actions, and the machines that they leave. */
class Draft {
  readonly actions: Action[] = [];
  isPossible = true;
  private readonly random: Random;
  private readonly hasRacks: boolean;
  private machines: { name: string; drives: number; zone?: string }[] = [];
  private machineCount = 0;

  constructor(random: Random, hasRacks: boolean) {
    this.random = random;
    this.hasRacks = hasRacks;
  }

  start(grows: boolean): void {
    if (grows) this.actions.push({ kind: "start", machines: [this.newMachine()] });
    const machines = this.missingZones();
    if (this.hasRacks && this.random.next() < 0.3) machines.push(this.newMachine(this.anyMachine().zone));
    const late = grows && this.random.next() < 0.6 ? "a" : this.anyMachine().name;
    this.actions.push({ kind: "start", machines, late });
  }

  add(kind: Kind): void {
    this.addMachines(this.missingZones());
    if (kind === "add machines") this.addMachines([this.newMachine(this.anyMachine().zone)]);
    else if (kind === "lose machine") this.actions.push({ kind, name: this.takeMachine() });
    else if (kind === "retire machines") this.retire();
    else if (kind === "clone for staging") this.clone("staging");
    else if (kind === "clone beside production") this.clone("production");
    else this.maintain(kind);
  }

  private clone(peers: "staging" | "production"): void {
    this.actions.push({ kind: "clone machine", name: this.anyMachine().name, peers });
  }

  /** The successors come first, because the replicas need somewhere to go. */
  private retire(): void {
    const before = this.machines;
    const names = Array.from({ length: pick(this.random, [1, 2, 3]) }, () => this.takeMachine());
    const successors = this.missingZones();
    this.checkSize([...before, ...successors]);
    this.addMachines(successors);
    this.actions.push({ kind: "retire machines", names });
  }

  private maintain(kind: Maintenance["kind"]): void {
    const machine = this.anyMachine();
    const drive = 1 + Math.floor(this.random.next() * machine.drives);
    if (kind === "add drive" || kind === "move drive") machine.drives++;
    if (kind === "swap drives" && machine.drives === 1) this.isPossible = false;
    this.checkSize(this.machines);
    const hasDrive = kind.includes("drive") && kind !== "add drive";
    const end = pick(this.random, ["stop", "kill"] as const);
    this.actions.push({ kind, name: machine.name, ...(hasDrive && { drive }), end });
  }

  private addMachines(machines: readonly PlannedMachine[]): void {
    if (machines.length > 0) this.actions.push({ kind: "add machines", machines });
  }

  private missingZones(): PlannedMachine[] {
    const zones = new Set(this.machines.map(({ name, zone }) => zone ?? name));
    return Array.from({ length: ZONES_MIN_COUNT - zones.size }, () => this.newMachine());
  }

  private newMachine(zone?: string): PlannedMachine {
    const name = String.fromCharCode("a".charCodeAt(0) + this.machineCount++);
    const drives = pick(this.random, [1, 1, 2, 3]);
    const machine = { name, drives, ...(this.hasRacks && { zone: zone ?? `rack-${name}` }) };
    this.machines.push({ ...machine });
    this.checkSize(this.machines);
    return machine;
  }

  /** Prefers machines with more drives, because more depends on them. */
  private anyMachine() {
    return pick(
      this.random,
      this.machines.flatMap((machine) => Array.from({ length: machine.drives }, () => machine)),
    );
  }

  private takeMachine(): string {
    const taken = this.anyMachine();
    this.machines = this.machines.filter((machine) => machine !== taken);
    return taken.name;
  }

  private checkSize(machines: readonly PlannedMachine[]): void {
    const counts = machines.map(({ drives }) => drives);
    if (Math.max(...counts) > DRIVES_MAX_COUNT || counts.reduce((a, b) => a + b) > NODES_MAX_COUNT)
      this.isPossible = false;
  }
}

export function describeAction(action: Action): string {
  if ("names" in action) return `${action.kind} ${action.names.join(", ")}`;
  if ("end" in action) return `${action.end} ${action.name}, ${action.kind} ${action.drive ?? ""}`.trim();
  if ("peers" in action) return `${action.kind} ${action.name}, naming ${action.peers} hosts`;
  if ("name" in action) return `${action.kind} ${action.name}`;
  const machines = action.machines.map(({ name, drives, zone }) => `${name} (${drives}${zone ? `, ${zone}` : ""})`);
  return `${action.kind} ${machines.join(", ")}${"late" in action ? `, with ${action.late} last` : ""}`;
}
