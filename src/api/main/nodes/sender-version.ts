import { CaskError } from "../../../core/errors.ts";
import { isSupported, OLDEST_SUPPORTED_VERSION } from "../../../core/supported-versions.ts";
import type { Member } from "../../../dht/cluster/membership.ts";
import { isGoNode } from "../../../dht/peer/protocol.ts";

export interface Sender {
  /** The header `X-Cask-Version` of its request. */
  readonly version: unknown;
  /** Undefined if the request does not name its sender. */
  readonly uuid: unknown;
}

/**
 * Throws DONT_KNOW unless a request for metadata comes from a supported release. An older one would misread rows: it
 * might serve ciphertext, ignore a Deny, or delete noncurrent versions. Its requests for blobs are harmless.
 *
 * A node of 0.10 sends no version, and its requests look like those of 0.9. So the member's version decides then, and
 * if the request could be from any member, that of each one. A saved version is not enough, because the member may have
 * been downgraded while this node was off. Nor is that of a later release, whose own requests would name it.
 */
export function assertSupportedSender({ version, uuid }: Sender, members: readonly Member[]): void {
  if (typeof version === "string" ? isSupported(version) : isSupportedMember(uuid, members)) return;
  throw new CaskError(
    "DONT_KNOW",
    `this node shares metadata only with members that are known to run cask ${OLDEST_SUPPORTED_VERSION} or later`,
  );
}

function isSupportedMember(uuid: unknown, members: readonly Member[]): boolean {
  const candidates = members.filter(({ nodeInfo }) => uuid === undefined || nodeInfo.uuid === uuid);
  const senders = candidates.filter(({ nodeInfo }) => !isGoNode(nodeInfo));
  const hasMetPrevious = senders.some(({ isMet, nodeInfo }) => isMet && !nodeInfo.gives_proof);
  return hasMetPrevious && senders.every(({ nodeInfo }) => isSupported(nodeInfo.version));
}
