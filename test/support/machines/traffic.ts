import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../../src/core/random.ts";
import type { Fleet } from "./fleet.ts";
import type { Ledger } from "./ledger.ts";

const PAUSE_MS = 600;

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[Math.floor(random.next() * choices.length)] as T;
}

/** Sends light traffic to all running machines during `work`, whether they are ready or not. */
export async function withTraffic(
  fleet: Fleet,
  ledger: Ledger,
  random: Random,
  work: () => Promise<void>,
): Promise<void> {
  const anyMachine = () => pick(random, fleet.running);
  const anyObject = () => pick(random, [...ledger.acknowledged.keys()]);
  const race = (path: string) =>
    Promise.all([anyMachine(), anyMachine()].map((each) => ledger.putIfAbsent(each, path)));
  const requests = [
    () => ledger.put(anyMachine()),
    () => ledger.get(anyMachine(), anyObject()),
    () => (random.next() < 0.3 ? race(ledger.newPath()) : ledger.putIfAbsent(anyMachine(), anyObject())),
  ];
  let isDone = false;
  const clients = requests.map(async (send) => {
    for (; !isDone; await sleep(PAUSE_MS)) if (fleet.running.length > 0 && ledger.acknowledged.size > 0) await send();
  });
  try {
    await work();
  } finally {
    isDone = true;
    await Promise.all(clients);
  }
}
