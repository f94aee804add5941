/** `.ci/nightly` sets LONG_RUN=1, with which the slow tests try more seeds and variants. */
export const IS_LONG_RUN = process.env["LONG_RUN"] === "1";

/** The first `shortCount` cases, or all of them in a long run. */
export function firstOrAll<T>(shortCount: number, cases: readonly T[]): T[] {
  return IS_LONG_RUN ? [...cases] : cases.slice(0, shortCount);
}

const defineNothing = Object.assign(() => undefined, { each: () => () => undefined });

/**
 * Leaves a test or a group to the long run, as in `nightly(test)("name", …)` or `nightly(describe).each(…)`.
 * A short run does not define it at all, because CI takes a skipped test for the sign of a missing tool.
 */
export function nightly<Define>(define: Define): Define {
  return IS_LONG_RUN ? define : (defineNothing as Define);
}
