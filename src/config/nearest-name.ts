import { closest, distance } from "fastest-levenshtein";

/** Returns the known name closest to a mistyped one, if any is close. */
export function nearestName(name: string, known: readonly string[]): string | undefined {
  const nearest: string | undefined = closest(name, known);
  return nearest && distance(name, nearest) <= Math.max(2, name.length / 4) ? nearest : undefined;
}
