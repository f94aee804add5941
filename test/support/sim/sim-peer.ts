import { type NodeOverview, type OverviewRequest, parseOverview } from "../../../src/api/schemas/overview.ts";
import type { StatusContext } from "../../../src/api/serving/context.ts";
import { answerOverview } from "../../../src/api/status/snapshot.ts";
import { CaskError } from "../../../src/core/errors.ts";
import type { Key } from "../../../src/core/key.ts";
import type { KeyDigest, KeyRange } from "../../../src/core/key-range.ts";
import { GET_HEDGE_MS, TINY_BLOB_MAX_BYTES, VOUCH_TIMEOUT_MS } from "../../../src/core/limits.ts";
import type { ReplicaPurpose } from "../../../src/core/space-policy.ts";
import type { UploadJournal } from "../../../src/dht/blobs/upload-journal.ts";
import type { Cluster } from "../../../src/dht/cluster/cluster.ts";
import type { Placements } from "../../../src/dht/cluster/placements.ts";
import type { CleanUpAnswer, CleanUpRequest } from "../../../src/dht/peer/clean-up-protocol.ts";
import type { JournalCursor, JournalPage } from "../../../src/dht/peer/journal-protocol.ts";
import type {
  BlobBody,
  BlobSource,
  ByteRange,
  HasOptions,
  KeysPage,
  OnAbsent,
  PutReceipt,
  RemotePeer,
  ReplicaDescription,
  ReplicaStatus,
  Vouch,
  VouchRequest,
} from "../../../src/dht/peer/peer.ts";
import type { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { isSmall, readVerified, verifiedChunks } from "../../../src/dht/replica/verify.ts";
import type { VouchServer } from "../../../src/dht/replica/vouch-server.ts";
import type {
  MetadataAnswer,
  MetadataComparison,
  MetadataQuery,
} from "../../../src/model/metadata/protocol/metadata-protocol.ts";
import type {
  Announcement,
  ChangesPart,
  ChangesRequest,
  ConditionalChange,
  Confirmation,
  VersionRecord,
} from "../../../src/model/metadata/protocol/replication-protocol.ts";
import type { MetadataAntiEntropy } from "../../../src/model/metadata/replication/anti-entropy.ts";
import type { Decider } from "../../../src/model/metadata/replication/decider.ts";
import type { Exchange } from "../../../src/model/metadata/replication/exchange.ts";
import type { Objects } from "../../../src/model/objects/objects.ts";
import type { CleanUp } from "../../../src/server/node/clean-up.ts";
import { type Handlers, messengerOf } from "../fakes/messenger.ts";
import type { Reached, SimNetwork } from "./sim-network.ts";

/** What a peer needs of the target process. */
export interface ServingNode extends Reached {
  readonly localPeer: LocalPeer;
  readonly blobs: { readonly journal: UploadJournal; readonly lookUp: RemotePeer["has"] };
  readonly vouchServer: VouchServer;
  readonly parts: { readonly cleanUp: CleanUp };
  readonly cluster: Cluster;
  readonly objects: Objects;
  readonly namesExchange: Exchange;
  readonly decider: Decider;
  readonly comparison: MetadataAntiEntropy;
  readonly placements: Placements;
  readonly status: StatusContext;
}

export interface SimPeerOptions {
  readonly uuid: string;
  readonly baseUrl: string;
  readonly from: string;
  readonly caller: Reached;
  readonly network: SimNetwork;
  /** Returns the process that currently has that UUID, or null. */
  readonly target: () => ServingNode | null;
}

const NOBODY: Reached = { isAlive: () => false, whenAwake: () => undefined };

/**
 * Another node on the simulated network. Replaces the client in `peer/` and the routes in `http/`.
 */
export class SimPeer implements RemotePeer, Omit<Handlers, "askAboutAction"> {
  readonly uuid: string;
  readonly baseUrl: string;
  readonly isGo = false;
  readonly member = messengerOf(this);
  private readonly options: SimPeerOptions;

  constructor(options: SimPeerOptions) {
    this.options = options;
    this.uuid = options.uuid;
    this.baseUrl = options.baseUrl;
  }

  async put(key: Key, source: BlobSource, signal?: AbortSignal, purpose?: ReplicaPurpose): Promise<PutReceipt> {
    const parts: Uint8Array[] = [];
    for await (const chunk of source.read()) parts.push(Buffer.from(chunk));
    const bytes = this.options.network.arrived(Buffer.concat(parts));
    const cutAt = this.options.network.cuts() ? Math.floor(bytes.length / 2) : null;
    const { network, from, caller } = this.options;
    network.onReplica(key, this.baseUrl);
    const transferMs = network.replicaMs(from, this.baseUrl);
    if (transferMs > 0) await network.transfer(caller, transferMs);
    return this.call(async (node) => {
      node.localPeer.checkDeleted(key, purpose ?? "upload");
      return node.localPeer.put(
        key,
        { sizeBytes: bytes.length, read: () => inPieces(bytes, cutAt) },
        undefined,
        purpose,
      );
    }, signal);
  }

  async get(key: Key, range?: ByteRange, signal?: AbortSignal, onAbsent?: OnAbsent): Promise<BlobBody | null> {
    const answer = await this.call(async (node) => {
      const body = await node.localPeer.get(key, range);
      if (!body) return (await node.blobs.lookUp([key], undefined, { trustsInventory: true }))[0] as ReplicaStatus;
      if (range) return { sizeBytes: body.sizeBytes, bytes: await gather(body.chunks) };
      if (isSmall(body.sizeBytes)) return { sizeBytes: body.sizeBytes, bytes: await readVerified(body, key) };
      return { sizeBytes: body.sizeBytes, bytes: await gather(verifiedChunks(body, key)) };
    }, signal);
    if ("state" in answer) {
      if (answer.state === "absent") onAbsent?.(answer);
      return null;
    }
    const cutAt = this.options.network.cuts() ? Math.floor(answer.bytes.length / 2) : null;
    return {
      sizeBytes: answer.sizeBytes,
      chunks: inPieces(this.options.network.arrived(answer.bytes), cutAt),
      close: () => undefined,
      hashed: async () => undefined,
    };
  }

  /** A fetch is batched only if there are others. Half of the keys simulate this. */
  getTogether(key: Key): Promise<Buffer | null> | null {
    if (Number.parseInt(key.slice(-1), 16) % 2 === 1) return null;
    const { network } = this.options;
    return this.call((node) => node.localPeer.tryReadSmall(key, GET_HEDGE_MS, TINY_BLOB_MAX_BYTES)).then(
      (bytes) => bytes && network.arrived(bytes),
      () => null,
    );
  }

  has(keys: readonly Key[], signal?: AbortSignal, options?: HasOptions): Promise<ReplicaStatus[]> {
    return this.call((node) => node.blobs.lookUp(keys, undefined, options), signal);
  }

  vouch(request: VouchRequest, _sizeBytes: number, signal?: AbortSignal): Promise<Vouch[]> {
    return this.call((node) => node.vouchServer.vouch(request), signal, VOUCH_TIMEOUT_MS);
  }

  digests(ranges: readonly KeyRange[], signal?: AbortSignal): Promise<KeyDigest[]> {
    return this.call((node) => node.localPeer.digests(ranges), signal);
  }

  readJournal(after: JournalCursor | undefined, signal?: AbortSignal): Promise<JournalPage> {
    return this.call(async (node) => node.blobs.journal.read(after), signal);
  }

  cleanUp(request: CleanUpRequest, signal?: AbortSignal): Promise<CleanUpAnswer> {
    return this.call((node) => node.parts.cleanUp.participant.answer(request), signal);
  }

  describe(keys: readonly Key[], signal?: AbortSignal): Promise<(ReplicaDescription | null)[]> {
    return this.call((node) => node.localPeer.describe(keys), signal);
  }

  keysIn(range: KeyRange, signal?: AbortSignal): Promise<KeysPage> {
    return this.call((node) => node.localPeer.keysIn(range), signal);
  }

  async fetchChanges<T>(request: ChangesRequest, use: (parts: AsyncIterable<ChangesPart>) => Promise<T>): Promise<T> {
    const parts = await this.call(async (node) => [...(await node.namesExchange.answerFetch(request))]);
    const { network, caller } = this.options;
    const cutAt = network.cuts() ? parts.length - 1 : null;
    const ms = network.faults.versionMs * parts.reduce((sum, { versions }) => sum + versions.length, 0);
    if (ms > 0) await network.transfer(caller, ms);
    return use(this.arriving(parts, cutAt));
  }

  private async *arriving(parts: readonly ChangesPart[], cutAt: number | null): AsyncGenerator<ChangesPart> {
    const { network, from, caller, target } = this.options;
    const sender = target();
    for (const part of parts.slice(0, cutAt ?? parts.length)) {
      const transferMs = network.rowMs(this.baseUrl, from) * part.versions.length;
      if (transferMs > 0) {
        await network.transfer(caller, transferMs);
        if (!sender?.isAlive()) throw new CaskError("PEER_FAILED", "the connection was closed");
      }
      yield part;
    }
    if (cutAt !== null) throw new CaskError("PEER_FAILED", "the list ended early");
  }

  announceChanges(announcement: Announcement, signal?: AbortSignal): Promise<Confirmation> {
    return this.call((node) => node.namesExchange.answerAnnouncement(announcement), signal);
  }

  changeFile(change: ConditionalChange, signal?: AbortSignal): Promise<number> {
    return this.call((node) => node.decider.decide(change), signal);
  }

  askEncryption(_request: unknown, signal?: AbortSignal) {
    return this.call(async (node) => node.objects.keySelector.report(), signal);
  }

  queryMetadata(query: MetadataQuery, signal?: AbortSignal): Promise<MetadataAnswer> {
    return this.call((node) => node.objects.lookup.answer(query), signal);
  }

  compareMetadata(compared: MetadataComparison, signal?: AbortSignal): Promise<readonly VersionRecord[] | null> {
    return this.call(async (node) => node.comparison.answer(compared), signal);
  }

  async overview(request: OverviewRequest, signal?: AbortSignal): Promise<NodeOverview> {
    const overview = await this.call((node) => answerOverview(node.status, request), signal);
    return parseOverview(JSON.parse(JSON.stringify(overview)));
  }

  async fetchTable(signal?: AbortSignal): Promise<unknown> {
    const text = await this.call(async (node) => JSON.stringify(node.placements.table), signal);
    const arrived = this.options.network.arrived(Buffer.from(text)).toString();
    try {
      return JSON.parse(arrived);
    } catch (error) {
      throw new CaskError("PEER_FAILED", "the table is not JSON", error);
    }
  }

  async close(): Promise<void> {
    await Promise.resolve();
  }

  private call<T>(serve: (node: ServingNode) => Promise<T>, signal?: AbortSignal, patienceMs?: number): Promise<T> {
    const { network, from, baseUrl, caller, target } = this.options;
    const node = target();
    const ends = {
      from,
      to: baseUrl,
      caller,
      target: node ?? NOBODY,
      ...(patienceMs === undefined ? {} : { patienceMs }),
    };
    return network.call(ends, () => serve(node as ServingNode), signal);
  }
}

async function gather(chunks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const chunk of chunks) parts.push(Buffer.from(chunk));
  return Buffer.concat(parts);
}

async function* inPieces(bytes: Buffer, cutAt: number | null): AsyncGenerator<Uint8Array> {
  const end = cutAt ?? bytes.length;
  for (let at = 0; at < end; at += 65_536) yield bytes.subarray(at, Math.min(end, at + 65_536));
  if (cutAt !== null) throw new CaskError("PEER_FAILED", "the body ended early");
}
