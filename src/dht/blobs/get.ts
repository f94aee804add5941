import { LRUCache } from "lru-cache";
import { abortable, withTimeout } from "../../core/async/deadlines.ts";
import { type HedgeOptions, hedge } from "../../core/async/hedge.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { type Key, keyOfBytes } from "../../core/key.ts";
import { GET_HEDGE_MS, KIB } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import type { ClusterView, ViewNode } from "../cluster/cluster-view.ts";
import type { BlobBody, ByteRange, Peer } from "../peer/peer.ts";
import { FileChunks } from "../replica/file-chunks.ts";
import {
  closeOpened,
  type Opened,
  type OpenedStream,
  type OpenedWhole,
  openStream,
  sharedWhole,
} from "../replica/opened.ts";
import { isSmall, readVerified } from "../replica/verify.ts";
import type { BlobCache } from "../storage/blob-cache.ts";
import { continuedBody, continuedRead, type OpenRest } from "./continued-body.ts";
import type { LookupAnswer } from "./lookup.ts";
import { Search, type SearchOptions } from "./search.ts";
import type { SiblingReplicas } from "./sibling-replicas.ts";
import { getVerifiedRange } from "./verified-range.ts";

/** Time for the owners to answer a GET before the search begins. */
const GET_FIRST_PHASE_MS = 750;

/** Each time this much of a replica has arrived, the GET counts as making progress. */
const GET_PROGRESS_BYTES = 16 * KIB;

export interface GetOptions extends Services, Omit<SearchOptions, "silent"> {
  readonly cache: Pick<BlobCache, "get" | "put">;
  /** Returns a small local replica if one disk read is enough, else null. Never rejects. */
  readonly readOwn: (key: Key, ms: number, fingerprint?: string) => Promise<Buffer | null>;
  /** Whether this node probably has a replica. If not, the disk is checked later. */
  readonly mayBeHere: (key: Key) => boolean;
  /** Only saves time. */
  readonly siblings?: Pick<SiblingReplicas, "sourceOf"> | undefined;
  /** `isMissing`: another node had to send the blob, although this one should have a replica. */
  readonly onFetched: (key: Key, isMissing?: boolean) => void;
}

/** Callers of `tryOpenSmall` may leave before they call `open`. */
const TRIED_MAX_COUNT = 1_000;

type Attempt<Result = Opened> = HedgeOptions<ViewNode, Result>["attempt"];

/** The rest of a download, and the node that sends it. */
interface Rest extends OpenedStream {
  readonly sender: string;
}

/** The quick attempt failed. `slow`: the node that did not respond in time, to be asked last. */
interface Tried {
  readonly slow: string | null;
}

interface SharedFetch {
  readonly key: Key;
  readonly result: Promise<Opened>;
  readonly controller: AbortController;
  readers: number;
  settled: boolean;
  streamTaken: boolean;
}

/** Reads blobs from any node. NOT_FOUND: certainly no member has the blob. DONT_KNOW: uncertain. */
export class Get {
  private readonly options: GetOptions & SearchOptions;
  private readonly inFlight = new Map<Key, SharedFetch>();
  /** For each running quick read, the callers that have joined it. */
  private readonly quickReads = new Map<Key, Array<(result: OpenedWhole | Tried) => void>>();
  private readonly tried = new LRUCache<Key, Tried>({ max: TRIED_MAX_COUNT });

  constructor(options: GetOptions) {
    this.options = { ...options, silent: new WeakMap() };
  }

  /** Returns the blob if its verified bytes are in memory. Does not wait. */
  getCached(key: Key): OpenedWhole | null {
    const bytes = this.options.cache.get(key);
    if (!bytes) return null;
    this.options.onFetched(key);
    return { kind: "whole", sizeBytes: bytes.length, bytes };
  }

  /** Returns a small blob if one step is enough, else null: then call `open`. Never rejects. */
  async tryOpenSmall(key: Key): Promise<OpenedWhole | null> {
    const result = await this.tryQuickRead(key);
    if ("bytes" in result) return result;
    this.tried.set(key, result);
    return null;
  }

  /** Concurrent readers of a small blob share one read, which continues if some of them leave. */
  async open(key: Key, signal?: AbortSignal, fingerprint?: string): Promise<Opened> {
    const tried = this.tried.get(key) ?? (await this.tryQuickRead(key, fingerprint));
    this.tried.delete(key);
    if ("bytes" in tried) return tried;
    signal?.throwIfAborted();
    const shared = this.inFlight.get(key) ?? this.startFetch(key, tried.slow);
    shared.readers++;
    try {
      const opened = await abortable(shared.result, signal);
      this.options.onFetched(key);
      if (opened.kind === "whole") return sharedWhole(opened);
      if (!shared.streamTaken) {
        shared.streamTaken = true;
        return opened;
      }
    } finally {
      this.leave(shared);
    }
    return this.fetch(key, signal); // large blobs are not shared
  }

  /** Opens the bytes `start` to `end` (inclusive). The size is needed to resolve `range`. */
  async openRange(key: Key, sizeBytes: number, range: ByteRange, signal?: AbortSignal): Promise<Opened> {
    if (isSmall(sizeBytes)) {
      const opened = this.getCached(key) ?? (await this.open(key, signal));
      if (opened.kind !== "whole") throw new CaskError("INTERNAL", `the size of ${key} has changed`);
      return { kind: "whole", sizeBytes, bytes: opened.bytes.subarray(range.start, range.end + 1) };
    }
    const attempt: Attempt = async (node, attemptSignal) => {
      const body = await getVerifiedRange(this.sourceOf(node), key, range, attemptSignal);
      return body && this.streamOf(node, body, key, range);
    };
    const opened = await this.fromAny(new Search(key, this.options, signal), attempt);
    this.options.onFetched(key);
    return opened;
  }

  /** If the sender of `body` fails on the way, another node sends the rest. */
  private async streamOf(sender: ViewNode, body: BlobBody, key: Key, range: ByteRange): Promise<OpenedStream> {
    const stream = await openStream(continuedBody(body, range.start, this.restOpener(sender, key, range.end)), key);
    const { file } = body;
    if (!file) return stream;
    const read = (part: ByteRange, failoverEnd: number) =>
      continuedRead(file.read(part), part.start, this.restOpener(sender, key, failoverEnd));
    return { ...stream, chunks: new FileChunks(stream.chunks, { file, range, read, closeStream: stream.close }) };
  }

  /**
   * The nodes that have failed during this download are asked last. A replica with a bad sector still opens at once,
   * and may return the bytes before that sector. It would win against the others, only to hang again.
   */
  private restOpener(firstSender: ViewNode, key: Key, end: number): OpenRest {
    const senders = new Set([firstSender.uuid]);
    return async (from, error) => {
      if (hasCode(error, "CORRUPT")) this.options.log.warn({ key, err: error }, "could not read the rest of a replica");
      const attempt: Attempt<Rest> = async (node, signal) => {
        const rest = await getVerifiedRange(this.sourceOf(node), key, { start: from, end }, signal);
        return rest && { ...(await openStream(rest, key)), sender: node.uuid };
      };
      const opened = await this.fromAny(new Search(key, this.options), attempt, [...senders]);
      senders.add(opened.sender);
      return opened;
    };
  }

  async size(key: Key, signal?: AbortSignal): Promise<number> {
    for (const { status } of await new Search(key, this.options, signal).nearest()) {
      if (status.state === "present" && status.sizeBytes !== null) return status.sizeBytes;
    }
    // Go nodes don't report sizes, so the blob is opened.
    const opened = await this.fetch(key, signal);
    closeOpened(opened);
    return opened.sizeBytes;
  }

  /** Concurrent callers share one read. Otherwise they would queue up on a slow disk, each for the same bytes. */
  private async tryQuickRead(key: Key, fingerprint?: string): Promise<OpenedWhole | Tried> {
    const running = this.quickReads.get(key);
    if (running) return new Promise((resolve) => running.push(resolve));
    const joined: Array<(result: OpenedWhole | Tried) => void> = [];
    this.quickReads.set(key, joined);
    let result: OpenedWhole | Tried = { slow: null };
    try {
      result = await this.readQuickly(key, fingerprint);
      return result;
    } finally {
      this.quickReads.delete(key);
      // The others get their references first, because this caller may release the bytes at once.
      for (const resolve of joined) resolve("bytes" in result ? sharedWhole(result) : result);
    }
  }

  private async readQuickly(key: Key, fingerprint?: string): Promise<OpenedWhole | Tried> {
    const { mayBeHere, readOwn, cache, onFetched } = this.options;
    const bytes = mayBeHere(key) ? await readOwn(key, GET_HEDGE_MS, fingerprint) : await this.readTogether(key);
    if (!Buffer.isBuffer(bytes)) return bytes ?? { slow: null };
    cache.put(key, bytes);
    onFetched(key);
    return { kind: "whole", sizeBytes: bytes.length, bytes };
  }

  private async readTogether(key: Key): Promise<Buffer | Tried | null> {
    const view = this.options.view();
    const [first] = view.order(key);
    if (!first || first.suspect || view.isOwner(key)) return null;
    const asked = first.peer.getTogether?.(key);
    if (!asked) return null;
    try {
      const late = () => new Error("slow");
      const bytes = await withTimeout(this.options.clock, GET_HEDGE_MS, asked, late, () => first.peer.lastHeardMs ?? 0);
      return bytes && keyOfBytes(bytes) === key ? bytes : null; // `get` reads it again and reports the error
    } catch (_slow) {
      return { slow: first.uuid };
    }
  }

  private startFetch(key: Key, slow: string | null): SharedFetch {
    const controller = new AbortController();
    const result = this.fetch(key, controller.signal, slow);
    const shared: SharedFetch = { key, result, controller, readers: 0, settled: false, streamTaken: false };
    this.inFlight.set(key, shared);
    const settled = () => {
      shared.settled = true;
      if (this.inFlight.get(key) === shared) this.inFlight.delete(key);
    };
    result.then(settled, settled);
    return shared;
  }

  private leave(shared: SharedFetch): void {
    shared.readers--;
    if (shared.readers > 0 || shared.streamTaken) return;
    if (this.inFlight.get(shared.key) === shared) this.inFlight.delete(shared.key);
    if (!shared.settled) shared.controller.abort(new Error("all readers have left"));
    shared.result.then(closeOpened, () => undefined);
  }

  private fetch(key: Key, signal?: AbortSignal, slow: string | null = null): Promise<Opened> {
    const search = new Search(key, this.options, signal);
    const attempt: Attempt = (node, attemptSignal, onProgress) => this.openAt(node, search, attemptSignal, onProgress);
    return this.fromAny(search, attempt, slow === null ? [] : [slow]);
  }

  /** Asks the likely holders, and if none of them sends the blob in time, searches for it. `askedLast`: UUIDs. */
  private async fromAny<Result extends Opened>(
    search: Search,
    attempt: Attempt<Result>,
    askedLast: readonly string[] = [],
  ): Promise<Result> {
    const { key, view, signal } = search;
    const isAskedLast = ({ uuid }: ViewNode) => askedLast.includes(uuid);
    const likely = movedToEnd(this.firstCandidates(key, view), isAskedLast);
    const timeoutMs = likely.length === 1 ? undefined : GET_FIRST_PHASE_MS;
    const first = await this.hedged({ candidates: likely, attempt, signal, timeoutMs });
    if (first) return first;
    const tried = new Set<string>();
    // no overall time limit: each of these nodes has the blob, and its own deadline
    const from = (holders: readonly LookupAnswer[]) => {
      const untried = holders.map(({ node }) => node).filter(({ uuid }) => !tried.has(uuid));
      for (const { uuid } of untried) tried.add(uuid);
      return untried.length === 0
        ? null
        : this.hedged({ candidates: movedToEnd(untried, isAskedLast), attempt, signal });
    };
    const opened = (await from(await search.atHome())) ?? (await from(await search.everywhere()));
    if (opened) return opened;
    throw new CaskError("DONT_KNOW", `${tried.size} nodes have ${key}, but none of them sent a valid replica`);
  }

  /** This node first if it may have the blob. Suspect owners come after the others. */
  private firstCandidates(key: Key, view: ClusterView): ViewNode[] {
    const others = view.order(key).filter((node) => node.uuid !== view.self);
    const owners = others.slice(0, view.replication);
    const inTurn = movedToEnd(owners, ({ suspect }) => suspect);
    return this.options.mayBeHere(key) ? [view.ownNode, ...inTurn] : [...inTurn, view.ownNode];
  }

  private async hedged<Result extends Opened>(
    asking: Pick<HedgeOptions<ViewNode, Result>, "candidates" | "attempt" | "signal" | "timeoutMs">,
  ): Promise<Result | null> {
    const { clock, log, view } = this.options;
    const { result, failed } = await hedge<ViewNode, Result>({
      ...asking,
      delayMs: GET_HEDGE_MS,
      discard: closeOpened,
      clock,
    });
    for (const { candidate, error } of failed) {
      const level = candidate.uuid === view().self || hasCode(error, "CORRUPT") ? "warn" : "debug";
      log[level]({ node: candidate.uuid, err: error }, "could not read a replica");
    }
    return result;
  }

  private sourceOf(node: ViewNode): Pick<Peer, "get"> {
    return this.options.siblings?.sourceOf(node) ?? node.peer;
  }

  private async openAt(
    node: ViewNode,
    search: Search,
    signal: AbortSignal,
    onProgress: () => void,
  ): Promise<Opened | null> {
    const { key } = search;
    const body = await this.sourceOf(node).get(key, undefined, signal, (status) => search.noteStatus(node, status));
    if (!body) return null;
    onProgress();
    const view = this.options.view();
    const isRemote = node.uuid !== view.self;
    if (isRemote && view.isOwner(key)) this.options.onFetched(key, true);
    if (!isSmall(body.sizeBytes)) return this.streamOf(node, body, key, { start: 0, end: body.sizeBytes - 1 });
    const chunks = isRemote ? reporting(body.chunks, onProgress) : body.chunks;
    const bytes = await readVerified({ ...body, chunks }, key);
    this.options.cache.put(key, bytes);
    return { kind: "whole", sizeBytes: bytes.length, bytes };
  }
}

function movedToEnd(nodes: readonly ViewNode[], isMoved: (node: ViewNode) => boolean): ViewNode[] {
  return [...nodes.filter((node) => !isMoved(node)), ...nodes.filter(isMoved)];
}

async function* reporting(chunks: AsyncIterable<Uint8Array>, onProgress: () => void): AsyncGenerator<Uint8Array> {
  let receivedBytes = 0;
  for await (const chunk of chunks) {
    receivedBytes += chunk.length;
    if (receivedBytes >= GET_PROGRESS_BYTES) {
      receivedBytes = 0;
      onProgress();
    }
    yield chunk;
  }
}
