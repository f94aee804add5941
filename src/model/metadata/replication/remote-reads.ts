import { withTimeout } from "../../../core/async/deadlines.ts";
import { CaskError } from "../../../core/errors.ts";
import { spreadReplicas } from "../../../dht/placement/failure-domains.ts";
import { QUERY_METADATA } from "../protocol/messages.ts";
import { ANSWER_TIMEOUT_MS, type MetadataAnswer, type MetadataQuery } from "../protocol/metadata-protocol.ts";
import { decodeObject, liveColumnsOf } from "../store/format/codec.ts";
import type { Listing } from "../store/lists.ts";
import type { MembersOptions } from "./members.ts";

const NODES_MAX_COUNT = 3;

export type Question = Omit<MetadataQuery, "member" | "seen" | "lacksNames">;

/** Sends a query to a peer, for use while the local metadata is incomplete or behind. Null if no peer can answer. */
export async function askPeers(options: MembersOptions, asked: Question): Promise<Listing | null> {
  const { metastore, view, clock, random } = options;
  const { nodes, self } = view();
  const query = { ...asked, member: self, seen: metastore.table.versionVector(), lacksNames: !metastore.isComplete };
  const others = nodes.filter(({ uuid, live, peer }) => uuid !== self && live && peer.member);
  const first = Math.floor(random.next() * others.length);
  const inTurn = [...others.slice(first), ...others.slice(0, first)];
  // The drives of one machine stop and fall behind together, so each attempt goes to another one.
  for (const node of spreadReplicas(inTurn, () => true, NODES_MAX_COUNT).chosen) {
    const late = () => new CaskError("PEER_SLOW", `${node.baseUrl} did not respond in time`);
    const answer = node.peer.member?.ask(QUERY_METADATA, query) as Promise<MetadataAnswer>;
    const given = await withTimeout(clock, ANSWER_TIMEOUT_MS, answer, late).catch(() => null);
    if (given) return { ...given, files: given.files.map((row) => decodeObject(liveColumnsOf(row, row.changedMs))) };
  }
  return null;
}
