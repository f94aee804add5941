/**
 * No acknowledged blob may be lost with the shipped timeouts, however a node reacts to a delay.
 * @real-timeouts
 */
import { SystemRandom } from "../../../src/core/random.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { killDuringUploads } from "../../support/processes/kill-uploads.ts";

const KILLS = 3;

test("nodes that are killed during uploads lose no acknowledged blob, return no wrong byte, and show no partial blob", async () => {
  const seed = Math.floor(new SystemRandom().next() * 2 ** 32);
  const result = await killDuringUploads(KILLS, new SeededRandom(seed));
  console.log(
    `seed ${seed}: ${KILLS} kills, ${result.acknowledged} uploads acknowledged, ${result.unacknowledged} not`,
  );
  expect({ seed, faults: result.faults }).toEqual({ seed, faults: [] });
  expect(result.acknowledged).toBeGreaterThan(0);
}, 120_000);
