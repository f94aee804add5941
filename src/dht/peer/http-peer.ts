import { setImmediate } from "node:timers/promises";
import type { IdleTimeout } from "../../core/async/clock.ts";
import { CaskError, type ErrorCode, PeerRefusal } from "../../core/errors.ts";
import type { Key } from "../../core/key.ts";
import type { KeyDigest, KeyRange } from "../../core/key-range.ts";
import {
  MIB,
  PACKED_BLOB_MAX_BYTES,
  PEER_ASK_TIMEOUT_MS,
  PEER_STALL_TIMEOUT_MS,
  PEER_SYNC_MIN_BYTES_PER_MS,
  SMALL_BODY_MAX_BYTES,
  TINY_BLOB_MAX_BYTES,
  VOUCH_MIN_BYTES_PER_MS,
  VOUCH_TIMEOUT_MS,
} from "../../core/limits.ts";
import { forSocket, freedWhenAccepted, releasedWhenSent } from "../../core/memory/sent-chunks.ts";
import type { ReplicaPurpose } from "../../core/space-policy.ts";
import { VERSION } from "../../core/version.ts";
import {
  type BatchItem,
  COPIES_MAX_BYTES,
  decodeReplicas,
  encodeAsked,
  encodeBatch,
  parseOutcomes,
} from "./batch-protocol.ts";
import { type Batch, Batches } from "./batches.ts";
import { type CleanUpAnswer, type CleanUpRequest, parseCleanUpAnswer } from "./clean-up-protocol.ts";
import { decodeFrames, FRAMES_TYPE } from "./frames.ts";
import { type JournalCursor, type JournalPage, parseJournalPage } from "./journal-protocol.ts";
import { linesOf } from "./lines.ts";
import type { AnswerPart, Message, Messenger } from "./messages.ts";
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
} from "./peer.ts";
import {
  type Answer,
  destroyQuietly,
  header,
  PeerConnection,
  type PeerConnectionOptions,
  type PeerRequest,
  progressing,
  type RequestSlot,
  type RunOptions,
  wholeNumber,
} from "./peer-connection.ts";
import { errorIn, HEADER, type Json, PATH, parseJsonObject } from "./protocol.ts";
import {
  parseDescriptions,
  parseDigests,
  parseKeysPage,
  parseStatus,
  parseStatuses,
  parseVouches,
  rangeJson,
  rangesJson,
  vouchJson,
} from "./repair-protocol.ts";
import {
  type BlobShare,
  parseSample,
  parseShare,
  SAMPLE_RESPONSE_MAX_BYTES,
  type SampleAnswer,
} from "./sample-protocol.ts";
import type { WholeAnswer } from "./whole-response.ts";
import { Wire } from "./wire.ts";

/** With at least this many concurrent reads from a node, further ones are batched. */
export const GETS_ALONE_COUNT = 4;

/** With this many reads queued for a batch, further ones get a request of their own. */
export const GETS_WAITING_MAX_COUNT = 1_024;

/**
 * While batches of replicas have at most this many items, up to this many are sent at once instead of waiting for each
 * other. That halves the latency when there are only a few clients.
 */
export const PUTS_ALONE_COUNT = 4;

/** Otherwise a batch of replicas waits for the running one, but not for a round trip to a distant node. */
export const PUT_WAIT_MAX_MS = 30;

/** The batches of one queue that may run at once. A distant link needs many full ones, which the wire lets on. */
const BATCHES_CONCURRENCY = 32;
export const TINY_BATCHES_CONCURRENCY = 4;

type ReplicaBatches = Batches<BatchItem, PutReceipt>;

/**
 * Larger uploads are sent, even to a node that could read their file. While it copies, only its interim responses show
 * progress, and they end after 15 minutes.
 */
const SHARED_FILE_MAX_BYTES = 8_192 * MIB;

export interface HttpPeerOptions extends Omit<PeerConnectionOptions, "headers" | "nodeSecret"> {
  readonly nodeSecret: () => string;
}

/** Another node, accessed over HTTP. A node with another UUID responds with WRONG_NODE. */
export class HttpPeer extends PeerConnection implements RemotePeer {
  readonly isGo = false;
  readonly member: Messenger = {
    ask: (message, request, signal) => this.send(message, request, signal),
    askInParts: (message, request, use) => this.sendForParts(message, request, use),
  };
  private readonly tinyPuts = new Map<ReplicaPurpose, ReplicaBatches>();
  private readonly puts = new Map<ReplicaPurpose, ReplicaBatches>();
  private readonly gets = new Batches<Key, Buffer | null>({
    send: ({ take }) => this.sendGets(take()),
    bytesOf: () => 0, // a batch of reads is limited only by the number of keys
    fewCount: 0, // under light load, reads bypass batching, so small batches need not run in parallel
    concurrency: TINY_BATCHES_CONCURRENCY,
    isSilent: () => this.isSilent,
  });
  private readonly wire = new Wire(this.clock, () => this.signOfLifeMs);
  private unbatchedGetCount = 0;

  constructor({ nodeSecret, ...options }: HttpPeerOptions) {
    super({
      ...options,
      nodeSecret,
      headers: () => ({
        accept: "application/json",
        [HEADER.secret]: nodeSecret(),
        [HEADER.node]: options.uuid,
        [HEADER.version]: VERSION,
      }),
    });
  }

  get isLinkBusy(): boolean {
    return this.wire.isBusy;
  }

  put(key: Key, source: BlobSource, signal?: AbortSignal, purpose: ReplicaPurpose = "upload"): Promise<PutReceipt> {
    const bytes = source.sizeBytes <= PACKED_BLOB_MAX_BYTES ? source.inMemory?.() : undefined;
    if (!bytes) return this.putAlone(key, source, purpose, signal);
    return this.putsFor(purpose, bytes.length <= TINY_BLOB_MAX_BYTES).add({ key, bytes }, signal);
  }

  /** A batch names its purpose in a single header. And on a narrow link, tiny replicas must not wait for others. */
  private putsFor(purpose: ReplicaPurpose, areTiny: boolean): ReplicaBatches {
    const queues = areTiny ? this.tinyPuts : this.puts;
    const known = queues.get(purpose);
    if (known) return known;
    const batches: ReplicaBatches = new Batches({
      send: (batch) => this.sendPuts(batch, purpose, areTiny),
      bytesOf: ({ bytes }) => bytes.length,
      fewCount: PUTS_ALONE_COUNT,
      concurrency: areTiny ? TINY_BATCHES_CONCURRENCY : BATCHES_CONCURRENCY,
      isSilent: () => this.isSilent,
      waitsForTurn: true,
      waitLimit: { clock: this.clock, ms: PUT_WAIT_MAX_MS },
    });
    queues.set(purpose, batches);
    return batches;
  }

  private get isSilent(): boolean {
    return this.clock.nowMs() - this.signOfLifeMs >= PEER_ASK_TIMEOUT_MS;
  }

  private putAlone(key: Key, source: BlobSource, purpose: ReplicaPurpose, signal?: AbortSignal): Promise<PutReceipt> {
    const { sizeBytes } = source;
    return this.run(`PUT ${key}`, { stallMs: PEER_STALL_TIMEOUT_MS, signal, sizeBytes }, async (stall) => {
      const headers = { "content-type": "application/octet", [HEADER.purpose]: purpose };
      const asked = { method: "PUT", path: PATH.localBlob(key), headers } as const;
      const answer = (await this.offerFile(asked, source, stall)) ?? (await this.sendBytes(asked, source, stall));
      if (answer.statusCode !== 200 && answer.statusCode !== 201) throw this.errorOfAnswer(answer);
      const outcome = header(answer, HEADER.outcome);
      return {
        store: header(answer, HEADER.store),
        outcome: outcome === "known" || outcome === "replaced" ? outcome : "stored",
      };
    });
  }

  /** Lets the node of another drive read the staged file. Returns null if it needs the bytes. */
  private async offerFile(asked: PeerRequest, source: BlobSource, stall: IdleTimeout): Promise<WholeAnswer | null> {
    const { sharedFile, sizeBytes } = source;
    if (!sharedFile || sizeBytes > SHARED_FILE_MAX_BYTES) return null;
    const headers = {
      ...asked.headers,
      [HEADER.stagedBy]: sharedFile.stagedBy,
      [HEADER.stagedName]: sharedFile.name,
      [HEADER.blobSize]: String(sizeBytes),
    };
    const answer = await this.ask({ ...asked, headers, onHeaders: sharedFile.onProgress }, stall);
    return answer.statusCode === 412 ? null : answer;
  }

  private async sendBytes(asked: PeerRequest, source: BlobSource, stall: IdleTimeout): Promise<WholeAnswer> {
    const { sizeBytes } = source;
    const headers = { ...asked.headers, "content-length": String(sizeBytes) };
    const { onHeaders, counting, end } =
      sizeBytes <= TINY_BLOB_MAX_BYTES ? this.wire.pass() : await this.wire.takeTurn(sizeBytes, stall);
    const bytes = source.inMemory?.();
    const body = bytes ? forSocket(bytes) : progressing(counting(releasedWhenSent(source.read())), sizeBytes, stall);
    return this.ask({ ...asked, headers, body, onHeaders }, stall).finally(end);
  }

  withdraw(key: Key): Promise<void> {
    return this.run(`DELETE ${key}`, { stallMs: PEER_STALL_TIMEOUT_MS, signal: undefined }, async (stall) => {
      const answer = await this.ask({ method: "DELETE", path: PATH.localBlob(key) }, stall);
      if (answer.statusCode !== 200) throw this.errorOfAnswer(answer);
    });
  }

  async get(key: Key, range?: ByteRange, signal?: AbortSignal, onAbsent?: OnAbsent): Promise<BlobBody | null> {
    this.unbatchedGetCount++;
    try {
      return await this.open(`GET ${key}`, signal, async (slot) => {
        const headers: Record<string, string> = { accept: `${FRAMES_TYPE}, application/json` };
        if (range) headers["range"] = `bytes=${range.start}-${range.end}`;
        const answer = await this.request({ method: "GET", path: PATH.localBlob(key), headers }, slot.stall);
        if (answer.statusCode === (range ? 206 : 200)) {
          const isOfFile = async () => header(answer, HEADER.ofFile) === "true";
          return { ...this.replicaIn(answer, key, range, slot), isOfFile };
        }
        const text = await this.readSmall(answer, slot.stall);
        if (answer.statusCode !== 404) throw this.errorOf(answer.statusCode, text);
        const holding = header(answer, HEADER.holding);
        if (holding !== "") onAbsent?.(parseStatus(this.jsonOf(PATH.local, holding)));
        return null;
      });
    } finally {
      this.unbatchedGetCount--;
    }
  }

  /** Small replicas arrive as plain bytes that the caller must verify. */
  private replicaIn(answer: Answer, key: Key, range: ByteRange | undefined, slot: RequestSlot): BlobBody {
    const sizeBytes = wholeNumber(header(answer, HEADER.blobSize));
    if (header(answer, "content-type") !== FRAMES_TYPE || sizeBytes === null) {
      return this.bodyOf(answer, this.sizeIn(answer, range), slot);
    }
    const body = this.bodyOf(answer, sizeBytes, slot);
    const chunks = decodeFrames(body.chunks, { key, sizeBytes }, range ?? { start: 0, end: sizeBytes - 1 });
    return { ...body, chunks, isVerified: true };
  }

  /** Reads a small replica as part of a batch. If it returns or resolves with null, the caller must use `get`. */
  getTogether(key: Key): Promise<Buffer | null> | null {
    const { gets } = this;
    // Batch only under load: a few reads are faster with a request each.
    const isCrowded = gets.isBusy || this.unbatchedGetCount >= GETS_ALONE_COUNT;
    if (!isCrowded || gets.waitingCount >= GETS_WAITING_MAX_COUNT) return null;
    return gets.add(key).catch(() => null);
  }

  /** Tiny replicas wait for no others, and soon arrive, so it does not pay to announce or to abort them. */
  private sendPuts(batch: Batch<BatchItem>, purpose: ReplicaPurpose, areTiny: boolean) {
    const { sizeBytes } = batch;
    const stallMs = PEER_STALL_TIMEOUT_MS + sizeBytes / PEER_SYNC_MIN_BYTES_PER_MS;
    const signal = areTiny ? undefined : batch.signal;
    return this.run(PATH.batch, { stallMs, signal, sizeBytes, isUrgent: areTiny }, async (stall) => {
      const { onHeaders, end } = areTiny ? this.wire.pass() : await this.wire.takeTurn(sizeBytes, stall);
      try {
        const items = batch.take();
        if (items.length === 0) return [];
        const headers = {
          "content-type": "application/octet-stream",
          [HEADER.purpose]: purpose,
          ...(!areTiny && { [HEADER.keys]: items.map(({ key }) => key).join(",") }),
        };
        return await freedWhenAccepted(encodeBatch(items), async (body) => {
          const answer = await this.ask({ method: "POST", path: PATH.batch, headers, body, onHeaders }, stall);
          return this.receiptsIn(answer, items.length);
        });
      } finally {
        end();
      }
    });
  }

  private receiptsIn(answer: WholeAnswer, count: number): Array<PutReceipt | CaskError> {
    if (answer.statusCode !== 200) throw this.errorOfAnswer(answer);
    const outcomes = parseOutcomes(this.jsonOf(PATH.batch, answer.body.toString("utf8")), count);
    return outcomes.map((outcome) => ("error" in outcome ? this.refusal(outcome.error) : outcome));
  }

  private sendGets(keys: readonly Key[]): Promise<ReadonlyArray<Buffer | null>> {
    return this.run(PATH.fetch, { stallMs: PEER_STALL_TIMEOUT_MS, signal: undefined }, async (stall) => {
      const headers = { "content-type": "application/octet-stream" };
      const asked = { method: "POST", path: PATH.fetch, headers, body: encodeAsked(keys) } as const;
      const answer = await this.ask(asked, stall, COPIES_MAX_BYTES);
      if (answer.statusCode !== 200) throw this.errorOfAnswer(answer);
      return decodeReplicas(answer.body, keys.length);
    });
  }

  async has(keys: readonly Key[], signal?: AbortSignal, options: HasOptions = {}): Promise<ReplicaStatus[]> {
    const answer = await this.post(PATH.has, { keys, ...options }, { stallMs: PEER_ASK_TIMEOUT_MS, signal });
    return parseStatuses(answer, keys.length);
  }

  async describe(keys: readonly Key[], signal?: AbortSignal): Promise<(ReplicaDescription | null)[]> {
    return parseDescriptions(await this.post(PATH.describe, { keys }, { signal }), keys.length);
  }

  async sample(signal?: AbortSignal): Promise<SampleAnswer> {
    const options = { maxBytes: SAMPLE_RESPONSE_MAX_BYTES, signal };
    return parseSample(await this.post(PATH.describe, { keys: [], sample: true }, options));
  }

  async share(signal?: AbortSignal): Promise<BlobShare | null> {
    return parseShare(await this.post(PATH.describe, { keys: [], share: true }, { signal }));
  }

  async readJournal(after: JournalCursor | undefined, signal?: AbortSignal): Promise<JournalPage> {
    return parseJournalPage(await this.post(PATH.uploads, { after }, { stallMs: PEER_ASK_TIMEOUT_MS, signal }));
  }

  async cleanUp(request: CleanUpRequest, signal?: AbortSignal): Promise<CleanUpAnswer> {
    return parseCleanUpAnswer(await this.post(PATH.cleanUp, request, { signal }));
  }

  async vouch(request: VouchRequest, sizeBytes: number, signal?: AbortSignal): Promise<Vouch[]> {
    const stallMs = VOUCH_TIMEOUT_MS + sizeBytes / VOUCH_MIN_BYTES_PER_MS;
    return parseVouches(await this.post(PATH.vouch, vouchJson(request), { stallMs, signal }), request);
  }

  async digests(ranges: readonly KeyRange[], signal?: AbortSignal): Promise<KeyDigest[]> {
    return parseDigests(await this.post(PATH.digests, rangesJson(ranges), { signal }), ranges.length);
  }

  async keysIn(range: KeyRange, signal?: AbortSignal): Promise<KeysPage> {
    return parseKeysPage(await this.post(PATH.keys, rangeJson(range), { signal }), range);
  }

  async fetchTable(signal?: AbortSignal): Promise<unknown> {
    return (await this.post(PATH.table, {}, { signal }))["table"];
  }

  /** Sends a message of a higher layer. */
  private async send<Request, Reply>(
    { path, parseAnswer, maxBytes = SMALL_BODY_MAX_BYTES, stallMs = PEER_STALL_TIMEOUT_MS }: Message<Request, Reply>,
    request: Request,
    signal?: AbortSignal,
  ): Promise<Reply> {
    return parseAnswer(await this.post(path, request, { maxBytes, stallMs, signal }));
  }

  private sendForParts<Request, Part extends AnswerPart, T>(
    message: Message<Request, Part>,
    request: Request,
    use: (parts: AsyncIterable<Part>) => Promise<T>,
  ): Promise<T> {
    const { path, stallMs = PEER_STALL_TIMEOUT_MS } = message;
    return this.run(path, { stallMs, signal: undefined }, async (stall) => {
      const headers = { "content-type": "application/json" };
      const answer = await this.request({ method: "POST", path, headers, body: JSON.stringify(request) }, stall);
      if (answer.statusCode !== 200) throw this.errorOf(answer.statusCode, await this.readSmall(answer, stall));
      return use(this.partsIn(message, answer, stall));
    });
  }

  /**
   * Yields the last part only when the response has ended. Readers stop at that part, and leaving a response unfinished
   * closes its connection. The next request would then wait several round trips for a new one.
   */
  private async *partsIn<Part extends AnswerPart>(
    { path, parseAnswer, maxBytes = SMALL_BODY_MAX_BYTES }: Message<unknown, Part>,
    answer: Answer,
    stall: IdleTimeout,
  ): AsyncGenerator<Part> {
    try {
      let last: Part | undefined;
      for await (const line of linesOf(answer.body, maxBytes)) {
        if (last) throw new CaskError("PEER_FAILED", `${this.baseUrl}${path} went on after its last part`);
        const part = parseAnswer(this.jsonOf(path, line));
        if (part.end) {
          last = part;
          stall.progress();
          continue;
        }
        stall.pause(); // the time that this node takes to store a part is no stall of the peer
        yield part;
        // Yield to the event loop: megabytes may be buffered, and other requests would wait until all are processed.
        await setImmediate();
        stall.progress();
      }
      stall.pause();
      if (last) yield last;
    } finally {
      destroyQuietly(answer); // has no effect at the end of the body
    }
  }

  /** Sends JSON and resolves with the JSON of the response. */
  private post(path: string, value: unknown, options: Partial<RunOptions> & { maxBytes?: number }): Promise<Json> {
    const { stallMs = PEER_STALL_TIMEOUT_MS, maxBytes, signal } = options;
    return this.run(path, { stallMs, signal }, async (stall) => {
      const headers = { "content-type": "application/json" };
      const answer = await this.ask({ method: "POST", path, headers, body: JSON.stringify(value) }, stall, maxBytes);
      if (answer.statusCode !== 200) throw this.errorOfAnswer(answer);
      return this.jsonOf(path, answer.body.toString("utf8"));
    });
  }

  private jsonOf(path: string, text: string): Json {
    try {
      return parseJsonObject(text);
    } catch (error) {
      throw new CaskError("PEER_FAILED", `the response of ${this.baseUrl}${path} is not JSON`, error);
    }
  }

  /** Returns the size of the whole blob from the response. */
  private sizeIn(answer: Answer, range: ByteRange | undefined): number {
    const length = wholeNumber(header(answer, "content-length"));
    const total = range ? totalOf(range, header(answer, "content-range")) : length;
    if (length !== null && total !== null && (!range || length === range.end - range.start + 1)) return total;
    destroyQuietly(answer);
    throw new CaskError("PEER_FAILED", `${this.baseUrl} responded without a length, or with another range`);
  }

  private errorOf(statusCode: number, body: string): CaskError {
    const { code, message } = errorIn(body);
    return this.refusal({ code, message: `${statusCode}: ${message}` });
  }

  private errorOfAnswer({ statusCode, body }: WholeAnswer): CaskError {
    return this.errorOf(statusCode, body.toString("utf8"));
  }

  /** Errors that concern the blob or the node keep their code. All others become PEER_FAILED. */
  private refusal({ code, message }: { code: string; message: string }): CaskError {
    const keptCodes: ErrorCode[] = [
      "PRECONDITION_FAILED",
      "DELETED",
      "KEY_MISMATCH",
      "KEY_COLLISION",
      "READ_ONLY",
      "NO_SPACE",
      "WRONG_NODE",
      "FORBIDDEN",
    ];
    const known = keptCodes.find((candidate) => candidate === code);
    return new PeerRefusal(known ?? "PEER_FAILED", `${this.baseUrl} answered ${message}`, code);
  }
}

/** The size in a `Content-Range` header, or null if it is for another range. */
function totalOf({ start, end }: ByteRange, contentRange: string): number | null {
  const [range, total] = contentRange.split("/");
  return range === `bytes ${start}-${end}` ? wholeNumber(total) : null;
}
