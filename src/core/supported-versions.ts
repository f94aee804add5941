/** The oldest release whose nodes can be members beside this one, and can serve its commands. */
const OLDEST = { major: 0, minor: 11 };

export const OLDEST_SUPPORTED_VERSION = `${OLDEST.major}.${OLDEST.minor}.0`;

/** Whether a version is a release before the oldest supported one. Go nodes report "unknown", which is no release. */
export function isTooOld(version: string): boolean {
  const release = releaseOf(version);
  if (!release) return false;
  return release.major === OLDEST.major ? release.minor < OLDEST.minor : release.major < OLDEST.major;
}

/** Whether a version is the oldest supported release or a later one. A missing version is not. */
export function isSupported(version: string): boolean {
  return releaseOf(version) !== null && !isTooOld(version);
}

function releaseOf(version: string): { readonly major: number; readonly minor: number } | null {
  const match = /^(\d+)\.(\d+)\./.exec(version);
  return match && { major: Number(match[1]), minor: Number(match[2]) };
}

export const UPGRADE_ADVICE =
  "Stop all nodes, upgrade them, and start them again. " +
  `To upgrade one node at a time, go to ${OLDEST_SUPPORTED_VERSION} first`;

/** Says why a node is refused, and what to do. */
export function describeTooOld(baseUrl: string, version: string): string {
  return `${baseUrl} runs cask ${version}, which is too old to work with this version. ${UPGRADE_ADVICE}`;
}
