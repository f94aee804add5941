import { parseArgs } from "node:util";
import { report } from "./report.ts";
import type { NodeOptions } from "./servers.ts";
import type { Round } from "./wrk.ts";

const { values: options } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "2" },
    /** V8 compiles code for some seconds in each thread. */
    "warm-up": { type: "string", default: "5" },
    seed: { type: "string", default: String(Date.now() % 1_000) },
    main: { type: "string", default: "dist/main.js" },
    against: { type: "string", multiple: true, default: [] },
  },
});

/** For rows that draw their sizes. */
export const SEED = Number(options.seed);

export interface Row {
  readonly name: string;
  readonly what: string;
  readonly connections: number;
}

/** One of the servers that are compared in a row. */
export interface Turn {
  readonly name: string;
  turn(seconds: number): Promise<Round>;
}

export function isNamed({ name }: Row): boolean {
  return options.only?.split(",").includes(name) ?? false;
}

export function isChosen(row: Row): boolean {
  return !options.only || isNamed(row);
}

export function buildsIn(folder: string): NodeOptions[] {
  const others = options.against.map((main, i) => ({ name: `other build ${i + 1}`, main, folder }));
  return [{ name: "cask", main: options.main, folder }, ...others];
}

/** Measures the servers one after the other in each round, and prints a table. */
export async function takeTurns({ name, what, connections }: Row, lanes: readonly Turn[]): Promise<Round[][]> {
  const measured = lanes.map((lane) => ({ ...lane, rounds: [] as Round[] }));
  for (const lane of lanes) await lane.turn(Number(options["warm-up"]));
  for (let round = 0; round < Number(options.rounds); round++) {
    // In a fixed order, the first server comes out up to a tenth slower, whichever one it is.
    const inOrder = round % 2 === 0 ? measured : measured.toReversed();
    for (const lane of inOrder) lane.rounds.push(await lane.turn(Number(options.seconds)));
  }
  const heading = `${name}: ${what}, ${connections} connections, ${options.rounds} rounds of ${options.seconds} s`;
  console.log(report(heading, measured));
  return measured.map(({ rounds }) => rounds);
}
