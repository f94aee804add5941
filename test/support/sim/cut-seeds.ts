/** `SIM_SEED=n npx jest power-cuts.slow` replays one seed. */
export const REPLAYED_SEED = process.env["SIM_SEED"];

export function seedsUpTo(count: number): number[] {
  return REPLAYED_SEED === undefined ? Array.from({ length: count }, (_, i) => i + 1) : [Number(REPLAYED_SEED)];
}
