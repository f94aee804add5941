import type { GossipMember } from "../gossip/swim/types.ts";
import type { Member } from "./membership.ts";
import { parseMetadata } from "./metadata.ts";

/**
 * Whether a member that can't prove the cluster secret over HTTP runs at a base URL. Gossip vouches for it instead,
 * because only holders of the secret take part in that. A node that has just started needs HTTP to find the gossip
 * ports, so until gossip reports a member, its last known version and address count.
 */
export function isOlderMember(baseUrl: string, members: readonly Member[], gossiped: readonly GossipMember[]): boolean {
  const alive = gossiped.filter(({ state }) => state === "alive").flatMap(({ meta }) => parseMetadata(meta) ?? []);
  const unmet = members.filter(({ isMet }) => !isMet);
  return [...alive, ...unmet].some(({ nodeInfo }) => {
    const hasKnownVersion = /^\d/.test(nodeInfo.version);
    return nodeInfo.base_url === baseUrl && hasKnownVersion && !nodeInfo.gives_proof;
  });
}
