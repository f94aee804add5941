import type { Observations, Outcome } from "./trial.ts";

/** How much of the text before and after the first differing character a report shows. */
const CONTEXT_BEFORE = 30;
const CONTEXT_AFTER = 80;
const DETAILED_COUNT = 2;

/** The outcome of running the operations in turn on a single node. */
export interface SerialOutcome {
  /** Such as "a, then b". */
  readonly order: string;
  readonly answers: Observations;
  readonly view: Observations;
}

export interface Difference {
  readonly aspect: string;
  /** The node through which it was seen. An answer has none. */
  readonly node?: string;
  readonly actual: string | undefined;
  readonly expected: string | undefined;
}

/** Compares the definite answers, and the view through each node. */
export function differencesBetween(actual: Outcome, serial: SerialOutcome): Difference[] {
  const differences: Difference[] = [];
  for (const [aspect, answer] of Object.entries(actual.answers))
    differences.push({ aspect, actual: answer, expected: serial.answers[aspect] });
  for (const [node, view] of actual.views) {
    for (const aspect of Object.keys({ ...view, ...serial.view }))
      differences.push({ aspect, node, actual: view[aspect], expected: serial.view[aspect] });
  }
  return differences.filter((each) => each.actual !== each.expected);
}

/** Returns a line for each of the first aspects, with the nodes through which it differs, and one that names the rest. */
export function describeDifferences(differences: readonly Difference[]): string[] {
  const groups = Map.groupBy(differences, ({ aspect, actual }) => `${aspect} ${actual}`);
  const all = [...groups.values()];
  const rest = all.slice(DETAILED_COUNT).map(([first]) => first?.aspect);
  const lines = all.slice(0, DETAILED_COUNT).map((group) => {
    const { aspect, node, actual = "nothing", expected = "nothing" } = group[0] as Difference;
    const where = node === undefined ? "" : ` through ${group.map((each) => each.node).join(", ")}`;
    const position = [...actual].findIndex((character, index) => character !== expected[index]);
    const excerpt = (text: string) => text.slice(Math.max(0, position - CONTEXT_BEFORE), position + CONTEXT_AFTER);
    return `${aspect}${where}: ${excerpt(actual)}  INSTEAD OF  ${excerpt(expected)}`;
  });
  return rest.length > 0 ? [...lines, `also: ${rest.join(", ")}`] : lines;
}
