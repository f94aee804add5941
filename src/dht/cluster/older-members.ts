import { isSupported } from "../../core/supported-versions.ts";
import type { GossipMember } from "../gossip/swim/types.ts";
import type { Member } from "./membership.ts";
import { parseMetadata } from "./metadata.ts";

/**
 * Whether a member that can't prove the cluster secret over HTTP runs at a base URL. Gossip vouches for it instead,
 * because only holders of the secret take part in that. A node that has just started needs HTTP to find the gossip
 * ports, so until gossip reports a member, its last known version and address count.
 *
 * Nobody vouches for a release that is too old, so this node never completes a connection to one, and asks it nothing.
 */
export function isOlderMember(baseUrl: string, members: readonly Member[], gossiped: readonly GossipMember[]): boolean {
  const alive = gossiped.filter(({ state }) => state === "alive").flatMap(({ meta }) => parseMetadata(meta) ?? []);
  const unmet = members.filter(({ isMet }) => !isMet);
  return [...alive, ...unmet].some(
    ({ nodeInfo }) => nodeInfo.base_url === baseUrl && isSupported(nodeInfo.version) && !nodeInfo.gives_proof,
  );
}
