/** What a name shows: an ETag, or null. No two uploads have the same ETag. */
export type Shown = string | null;

/** One request for one name, as its client saw it. */
export interface Operation {
  /** For people. */
  readonly text: string;
  readonly kind: "read" | "change";
  /** What a read returned, or what the name shows after a change. */
  readonly value: Shown;
  /** The condition of a change: `absent`, `present`, or an ETag. */
  readonly expected?: string | undefined;
  /** `refused`: the condition did not hold. `unknown`: the change may take effect at any later time, or never. */
  readonly outcome: "done" | "refused" | "unknown";
  /** Only the order of these numbers counts. */
  readonly begin: number;
  readonly end: number;
}

/** A history that needs more is too long to judge, which must never count as correct. */
const STEPS_MAX_COUNT = 2_000_000;

function holds(expected: string | undefined, shown: Shown): boolean {
  if (expected === undefined) return true;
  return expected === "absent" ? shown === null : shown !== null && (expected === "present" || expected === shown);
}

/** Returns what the name shows after an operation, or undefined if a name that shows `shown` answers otherwise. */
export function after({ kind, value, expected, outcome }: Operation, shown: Shown): Shown | undefined {
  if (kind === "read") return value === shown ? shown : undefined;
  if (outcome === "refused") return holds(expected, shown) ? undefined : shown;
  return holds(expected, shown) ? value : undefined;
}

/**
 * Whether one name that begins empty can give these answers, if each operation takes effect at one
 * moment between its begin and its end.
 */
export function isLinearizable(history: readonly Operation[]): boolean {
  const answered = history.filter(({ outcome }) => outcome !== "unknown").toSorted((a, b) => a.end - b.end);
  const unknown = history.filter(({ kind, outcome }) => kind === "change" && outcome === "unknown");
  const bitOf = new Map([...answered, ...unknown].map((operation, i) => [operation, 1n << BigInt(i)]));
  const bit = (operation: Operation) => bitOf.get(operation) as bigint;
  /** For each point of the search that led nowhere, the unknown changes that had been used up. */
  const deadEnds = new Map<string, bigint[]>();
  let steps = 0;

  function search(placed: bigint, used: bigint, shown: Shown): boolean {
    const left = answered.filter((operation) => (placed & bit(operation)) === 0n);
    const [first] = left;
    if (!first) return true;
    if (++steps > STEPS_MAX_COUNT) throw new Error(`${history.length} operations are too many to judge`);
    const point = `${placed} ${shown}`;
    const earlier = deadEnds.get(point) ?? [];
    if (earlier.some((theirs) => (theirs & used) === theirs)) return false;
    const mayBeNext = ({ begin }: Operation) => begin < first.end;
    const possible = left.filter((operation) => mayBeNext(operation) && after(operation, shown) !== undefined);
    // What changes nothing loses nothing by coming first.
    const looking = possible.find(({ kind, outcome }) => kind === "read" || outcome === "refused");
    const isFound = looking
      ? search(placed | bit(looking), used, shown)
      : possible.some((change) => search(placed | bit(change), used, change.value)) ||
        unknown
          .filter((change) => (used & bit(change)) === 0n && mayBeNext(change) && holds(change.expected, shown))
          .some((change) => search(placed, used | bit(change), change.value));
    if (!isFound) deadEnds.set(point, [...earlier, used]);
    return isFound;
  }

  return search(0n, 0n, null);
}

/**
 * Returns the shortest beginning of a history that is not linearizable, without the reads and refusals that
 * it does not need for that. Returns null if the history is linearizable.
 */
export function contradictionIn(history: readonly Operation[]): Operation[] | null {
  if (isLinearizable(history)) return null;
  const ends = history.flatMap(({ outcome, end }) => (outcome === "unknown" ? [] : [end])).sort((a, b) => a - b);
  let kept = until(history, ends.find((end) => !isLinearizable(until(history, end))) as number);
  for (const operation of kept.filter(({ kind, outcome }) => kind === "read" || outcome === "refused")) {
    const others = kept.filter((each) => each !== operation);
    if (!isLinearizable(others)) kept = others;
  }
  return kept.toSorted((a, b) => a.begin - b.begin);
}

/** What the clients knew at one moment. */
function until(history: readonly Operation[], moment: number): Operation[] {
  return history.flatMap((each): Operation[] => {
    if (each.end <= moment) return [each];
    return each.begin < moment && each.kind === "change" ? [{ ...each, outcome: "unknown" }] : [];
  });
}
