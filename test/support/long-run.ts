/** `.ci/nightly` sets LONG_RUN=1, with which the slow tests try more seeds and variants. */
export const IS_LONG_RUN = process.env["LONG_RUN"] === "1";

/** The first `shortCount` cases, or all of them in a long run. */
export function firstOrAll<T>(shortCount: number, cases: readonly T[]): T[] {
  return IS_LONG_RUN ? [...cases] : cases.slice(0, shortCount);
}
