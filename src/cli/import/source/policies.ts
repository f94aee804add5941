/** MinIO lists the actions and resources of a policy in another order each time, which must not look like a change. */
export function withSortedLists(policy: string): string {
  const isTexts = (value: unknown): value is string[] =>
    Array.isArray(value) && value.every((each) => typeof each === "string");
  return JSON.stringify(JSON.parse(policy), (_name, value) => (isTexts(value) ? value.toSorted() : value));
}
