/**
 * A data folder that starts at a new address has either moved or been copied, and can't tell which. A copy must never
 * contact the original's cluster. So it keeps the members that it knew, but forgets where they were.
 */

/**
 * No host has a name in this domain (RFC 6761). The address itself must be made unusable, because nodes pass their
 * members' addresses on.
 */
const FORMER_DOMAIN = ".invalid";

/** Whether a node is known to have run at another host or port. `lastUrl`: see `KnownCluster.ownUrl`. */
export function hasMoved(lastUrl: string | undefined, baseUrl: string): boolean {
  return lastUrl !== undefined && URL.parse(lastUrl)?.host !== new URL(baseUrl).host;
}

/** Invalidates the addresses of all members, except for those that the operator has given. */
export function withoutFormerAddresses<T extends { readonly baseUrl: string }>(
  members: readonly T[],
  givenUrls: readonly string[],
): T[] {
  return members.map((member) => {
    const stays = givenUrls.includes(member.baseUrl) || isFormerAddress(member.baseUrl);
    return stays ? member : { ...member, baseUrl: asFormerAddress(member.baseUrl) };
  });
}

export function isFormerAddress(baseUrl: string): boolean {
  return URL.parse(baseUrl)?.hostname.endsWith(FORMER_DOMAIN) === true;
}

/** Keeps the host recognizable, because operators retire a machine by its name. */
function asFormerAddress(baseUrl: string): string {
  const { protocol, hostname, port } = new URL(baseUrl);
  const name = hostname.replaceAll(/[[\]]/g, "").replaceAll(":", "-");
  return new URL(`${protocol}//${name}${FORMER_DOMAIN}:${port}`).origin;
}
