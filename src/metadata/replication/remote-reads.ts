import type { ClusterView } from "../../cluster/cluster-view.ts";
import type { Clock } from "../../core/async/clock.ts";
import { withTimeout } from "../../core/async/deadlines.ts";
import { CaskError } from "../../core/errors.ts";
import type { Random } from "../../core/random.ts";
import type { MetadataAnswer, MetadataQuery } from "../../peer/metadata-protocol.ts";
import type { ObjectVersion } from "../object-version.ts";
import type { Listing } from "../store/lists.ts";
import type { MetadataStore } from "../store/metadata-store.ts";

const ANSWER_TIMEOUT_MS = 2_000;
const NODES_MAX_COUNT = 3;

export type Question = Omit<MetadataQuery, "member" | "seen" | "lacksNames">;

/** Lets other nodes answer while the list of this node is incomplete or out of date. */
export class RemoteReads {
  private readonly options: {
    readonly metastore: Pick<MetadataStore, "table" | "isComplete">;
    readonly view: () => ClusterView;
    readonly clock: Clock;
    readonly random: Random;
  };

  constructor(options: RemoteReads["options"]) {
    this.options = options;
  }

  /** Returns null if no node can answer. */
  async ask(asked: Question): Promise<Listing | null> {
    const { metastore, view, clock, random } = this.options;
    const { nodes, self } = view();
    const query = { ...asked, member: self, seen: metastore.table.versionVector(), lacksNames: !metastore.isComplete };
    const others = nodes.filter(({ uuid, live, peer }) => uuid !== self && live && peer.member);
    const first = Math.floor(random.next() * others.length);
    for (const node of [...others.slice(first), ...others.slice(0, first)].slice(0, NODES_MAX_COUNT)) {
      const late = () => new CaskError("PEER_SLOW", `${node.baseUrl} did not respond in time`);
      const answer = node.peer.member?.queryMetadata(query) as Promise<MetadataAnswer>;
      const given = await withTimeout(clock, ANSWER_TIMEOUT_MS, answer, late).catch(() => null);
      if (given) return { ...given, files: given.files.map(versionOf) };
    }
    return null;
  }
}

function versionOf({ details, ...object }: MetadataAnswer["files"][number]): ObjectVersion {
  return { ...object, state: "live", details: JSON.parse(details) };
}
