import HashRing from "hashring";
import { isKey } from "../core/key.ts";
import { Ring } from "../dht/placement/ring.ts";
import { Cask } from "./cask.ts";
import { anyPortFetch, undecodedFetch } from "./fetch-on-node.ts";
import type { NodesOptions } from "./node-requests.ts";

/** How long a list of members is used. */
const MEMBERS_FOR_MS = 30_000;
const OWNERS_COUNT = 2;

interface Member {
  readonly uuid: string;
  readonly base_url: string;
  readonly points: number;
  readonly zone: string | null;
}

interface Status {
  readonly node: Member;
  readonly members: ReadonlyArray<Member & { readonly state: string }>;
}

/**
 * Spreads the requests over all given nodes.
 *
 * - A blob is fetched from a node that has a replica, so that no other has to forward it. With
 *   CASK_PLACEMENT=table it can't compute which one has it, and any node answers. Uses only given
 *   nodes whose address is their `CASK_BASE_URL`: another program may listen at others.
 * - An object always has the same node, whose cache then has its bytes.
 */
class CaskOnNode extends Cask {
  protected override readonly undecodedFetch = undecodedFetch;
  private ring = new Ring([]);
  private urls: ReadonlyMap<string, string> = new Map();
  private learntMs = Number.NEGATIVE_INFINITY;
  private readonly names = new HashRing(this.requests.nodes);

  constructor(options: string | NodesOptions) {
    super(options);
    this.requests.defaultFetch = anyPortFetch;
  }

  protected override async ownersOf(key: string): Promise<readonly string[]> {
    if (this.requests.nodes.length === 1) return []; // there is no choice
    const nowMs = this.requests.clock.nowMs();
    if (nowMs - this.learntMs > MEMBERS_FOR_MS) {
      this.learntMs = nowMs;
      await this.learn().catch(() => undefined); // any node can answer
    }
    const order = isKey(key) ? this.ring.order(key) : [];
    return order.slice(0, OWNERS_COUNT).map((uuid) => this.urls.get(uuid) as string);
  }

  protected override nodesOf(path: string): readonly string[] {
    return this.names.range(path, this.requests.nodes.length, true);
  }

  private async learn(): Promise<void> {
    const { node, members } = await this.requests.json<Status>("/status/");
    const live = members.filter(({ state }) => state === "alive" || state === "suspect");
    const nodes = [node, ...live].map((member) => ({ ...member, zone: member.zone ?? undefined }));
    this.urls = new Map(nodes.map(({ uuid, base_url: url }) => [uuid, url]));
    this.ring = new Ring(nodes);
  }
}

// biome-ignore lint/performance/noBarrelFile: applications import only this file
export { CaskError } from "../core/errors.ts";
export type {
  BlobEntry,
  BlobLink,
  BlobListOptions,
  Bucket,
  ChangeEntry,
  CleanUp,
  CleanUpOptions,
  CleanUpResult,
  DownloadOptions,
  DownloadRange,
  FileEntry,
  FileOptions,
  KeptBlob,
  ListOptions,
  ShareOptions,
  StoredBlob,
  StoredFile,
  VersionEntry,
} from "./cask.ts";
export { CaskOnNode as Cask };
