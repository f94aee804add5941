/**
 * Charges what a request holds to the memory budget, until its response has been sent and its work has ended. Large
 * uploads and downloads are charged in `core/memory/transfers.ts` instead. Decision 126 has the reasons.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { setImmediate as turn } from "node:timers/promises";
import { SystemClock } from "../../../core/async/clock.ts";
import { WAIT_MAX_MS } from "../../../core/async/request-limit.ts";
import { CaskError } from "../../../core/errors.ts";
import { KIB, MIB, WHOLE_BLOB_MAX_BYTES } from "../../../core/limits.ts";
import { Allowance, type Claim, noMemory, type Release } from "../../../core/memory/allowance.ts";
import { memorySizes, WAITING_UPLOAD_BYTES } from "../../../core/memory/budget.ts";
import { containerRoomBytes } from "../../../core/memory/container.ts";
import { MEASURE_EVERY_MS } from "../../../core/memory/transfers.ts";

/** A stranger has not been authenticated, or not yet. On a server without access keys, everybody is a client. */
export type Sender = "client" | "stranger" | "node";

/** The size of each sender's allowances, as a fraction of `MemorySizes.requestBytes`. */
const FRACTIONS: Readonly<Record<Sender, number>> = { client: 1, stranger: 0.25, node: 1 };

/**
 * Each use has its own allowance, so that a flood of one kind of request delays no other kind. A request claims them in
 * this order, and never waits for one that it already holds, so no two requests can wait for each other.
 *
 * Up to `freeBytes`, a claim costs nothing. The objects of the request itself are as large, and a small response goes
 * straight into the socket's buffer.
 */
const USES = {
  /** The body of a small upload, or of a request from another node. */
  upload: { freeBytes: 4 * KIB },
  /** The buffers of a replica that another node sends. */
  replica: { freeBytes: 64 * KIB },
  /** The same for a large one, which may keep them for minutes on a narrow link. */
  largeReplica: { freeBytes: 0 },
  /** The bytes of a document, such as a list of objects to delete. */
  body: { freeBytes: 4 * KIB },
  /** A document once it is parsed, with the work on its items. */
  document: { freeBytes: 64 * KIB },
  /** The rows of a listing, while they are collected. */
  page: { freeBytes: 64 * KIB },
  /** The batch that an operator's pass over all objects or replicas works on. It may run for hours. */
  pass: { freeBytes: 0 },
  /** Any other rendered response, until the client has read it. */
  response: { freeBytes: 64 * KIB },
} as const;

type Use = keyof typeof USES;

/** A client's upload is held as it has arrived, and as a copy: with its footer, or in a request to another node. */
const UPLOAD_COPIES_COUNT = 2;

/** A row of a listing with a key of usual length, and its part of the response. */
const ROW_BYTES = 2 * KIB;

/** A pass has little in use at a time, but reads without a pause, so its garbage counts too. */
const PASS_BYTES = 4 * MIB;

/** What a large replica holds on its way to the disk. */
const REPLICA_BYTES = 512 * KIB;

/** A link may be narrow and congested, so a sender loses its turn only after it has sent nothing for this long. */
const REPLICA_STALL_MS = 5_000;

/** The objects of a request and its response. */
const REQUEST_BYTES = 8 * KIB;

const clock = new SystemClock();

/** Like the memory itself, they are shared by the whole process. */
const allowances = new Map<`${Sender} ${Use}`, Allowance>();

function allowanceFor(sender: Sender, use: Use): Allowance {
  const known = allowances.get(`${sender} ${use}`);
  if (known) return known;
  const allowance = new Allowance({
    maxBytes: () => FRACTIONS[sender] * memorySizes().requestBytes,
    isShort: isEstimate(use) ? isContainerShort : () => false,
    clock,
  });
  allowances.set(`${sender} ${use}`, allowance);
  return allowance;
}

/** What a page or a document really takes depends on its content, and may be several times its claim. */
function isEstimate(use: Use): boolean {
  return use === "document" || use === "page";
}

/** With less free memory than this, the container could not absorb a wrong estimate of several claims. */
const SHORT_BELOW_BYTES = 64 * MIB;

/** With less free memory than this, the container could not absorb a burst of some hundred replicas. */
const REPLICAS_TAKE_TURNS_BELOW_BYTES = 192 * MIB;

let measured = { atMs: Number.NEGATIVE_INFINITY, roomBytes: 0 };

function roomBytes(): number {
  const atMs = clock.nowMs();
  if (atMs >= measured.atMs + MEASURE_EVERY_MS) measured = { atMs, roomBytes: containerRoomBytes() };
  return measured.roomBytes;
}

function isContainerShort(): boolean {
  return roomBytes() < SHORT_BELOW_BYTES;
}

/** The reading of a body, for which memory is claimed. */
export interface BodyReading {
  /** Called if the client sends too slowly. */
  cancel(error: CaskError): void;
  /** When a chunk last arrived, if one has since the claim was granted. */
  lastSentMs?(): number | undefined;
  /** If this is given, the request is canceled only while it holds. */
  isStalled?(): boolean;
}

const ACCOUNT = Symbol("account");

type Request = IncomingMessage & { [ACCOUNT]?: Account };

/** The memory of one request. Most requests never claim any, so this does nothing until the first claim. */
class Account {
  /** Called at each claim, so that small requests don't pay for the answer. */
  senderOf: () => Sender;
  /**
   * The handler's promise. A handler goes on after its client has left, and clients that give up and try again would
   * otherwise pile up work that is not charged.
   */
  work: Promise<unknown> | undefined;
  private readonly req: IncomingMessage;
  private readonly res: ServerResponse;
  private releases: Release[] | undefined;
  private workAllowance: Allowance | undefined;

  constructor(req: IncomingMessage, res: ServerResponse, senderOf: () => Sender) {
    this.req = req;
    this.res = res;
    this.senderOf = senderOf;
  }

  /** Resolves with the function that releases the memory early. */
  async hold(use: Use, bytes: number, reading?: BodyReading): Promise<Release> {
    const { req, res } = this;
    if (res.closed) throw new CaskError("BAD_REQUEST", "the client closed the connection");
    const isReading = () => reading !== undefined && !req.complete && (reading.isStalled?.() ?? true);
    const sender = this.senderOf();
    const isClientUpload = use === "upload" && sender !== "node";
    const claim: Claim = {
      bytes: isClientUpload ? UPLOAD_COPIES_COUNT * bytes : bytes,
      waitsForClient: () => (res.headersSent ? res.writableLength > 0 : isReading()),
      lastSentMs: () => reading?.lastSentMs?.(),
      cancel: () => (res.headersSent ? res.destroy() : reading?.cancel(tooSlow())),
    };
    const allowance = allowanceFor(sender, use);
    if (isEstimate(use)) this.workAllowance = allowance;
    const taken = allowance.tryTake(claim);
    const release = this.track(taken ?? (await this.waitFor(allowance, claim)));
    // Work that needs no I/O would hand its memory from one request to the next, and all others would wait for the
    // last.
    if (isEstimate(use)) await turn();
    return release;
  }

  private waitFor(allowance: Allowance, claim: Claim): Promise<Release> {
    const { granted, leave } = allowance.wait(claim, unreadBytesOf(this.req));
    this.res.once("close", leave);
    return granted.finally(() => this.res.off("close", leave));
  }

  /**
   * The response replaces all that the request has held. It can't wait, because its memory is already in use. So a
   * request that has had its turn for a page or a document keeps that turn, and the next ones wait before they do any
   * work. Any other request is refused if there is no room.
   */
  holdResponse(bytes: number): void {
    if (bytes <= USES.response.freeBytes) {
      this.releaseAll();
      return;
    }
    const claim: Claim = { bytes, waitsForClient: () => true, cancel: () => this.res.destroy() };
    const taken = this.workAllowance?.grant(claim) ?? allowanceFor(this.senderOf(), "response").tryTake(claim);
    this.releaseAll();
    if (!taken) throw noMemory();
    this.track(taken);
  }

  private track(release: Release): Release {
    if (!this.releases) {
      this.releases = [];
      if (this.res.closed) queueMicrotask(() => this.end());
      else this.res.once("close", () => this.end());
    }
    this.releases.push(release);
    return release;
  }

  private end(): void {
    const close = () => {
      this.releaseAll();
      this.releases = undefined;
    };
    if (this.work && !this.res.writableEnded) this.work.then(close, close);
    else close();
  }

  releaseAll(): void {
    for (const release of this.releases?.splice(0) ?? []) release();
  }
}

/** What a request holds while it waits. Node.js reads the beginning of a body before anybody asks for it. */
export function unreadBytesOf({ url = "", rawHeaders, headers, readableEnded }: IncomingMessage): number {
  const headChars = rawHeaders.reduce((sum, text) => sum + text.length, url.length);
  const declaredBytes = headers["transfer-encoding"]
    ? Number.POSITIVE_INFINITY
    : Number(headers["content-length"] ?? 0);
  return REQUEST_BYTES + headChars + (readableEnded ? 0 : Math.min(declaredBytes, WAITING_UPLOAD_BYTES));
}

function tooSlow(): CaskError {
  return new CaskError("OVERLOADED", "the request arrived slowly, and others needed its memory: try again");
}

/** Must be called for each request of a public port. The requests of other ports are not charged. */
export function openAccount(req: Request, res: ServerResponse, senderOf: () => Sender): void {
  req[ACCOUNT] = new Account(req, res, senderOf);
}

/** Charges further claims of the request to the allowances of clients. */
export function noteAuthenticated(req: Request): void {
  if (req[ACCOUNT]) req[ACCOUNT].senderOf = () => "client";
}

/** That includes a request which no handler has seen yet. */
export function isStranger(req: Request): boolean {
  return (req[ACCOUNT]?.senderOf() ?? "stranger") === "stranger";
}

/** Keeps the request's memory charged until `work` has ended, even if the client leaves earlier. */
export function noteWork(req: Request, work: Promise<unknown>): void {
  if (req[ACCOUNT]) req[ACCOUNT].work = work;
}

/**
 * Waits for memory, and rejects with OVERLOADED if there is none in time. Returns undefined if the claim is free. A
 * caller that goes on to read the body passes `reading`.
 */
export function holdMemory(
  req: Request,
  use: Exclude<Use, "response">,
  bytes: number,
  reading?: BodyReading,
): Promise<Release> | undefined {
  return bytes <= USES[use].freeBytes ? undefined : req[ACCOUNT]?.hold(use, bytes, reading);
}

/** Must be awaited before a listing with up to so many rows is read. */
export function holdPage(req: Request, rowCount: number): Promise<Release> | undefined {
  return holdMemory(req, "page", rowCount * ROW_BYTES);
}

/** Must be awaited before a pass over all objects or replicas begins. */
export function holdPass(req: Request): Promise<Release> | undefined {
  return holdMemory(req, "pass", PASS_BYTES);
}

/**
 * Must be awaited before a replica from another node is read. Its sender has admitted the upload already, and limits
 * what it sends at once. But many senders add up, so they take turns while this node's container has little room.
 */
export function holdReplica(req: Request, sizeBytes = Number.POSITIVE_INFINITY): Promise<Release> | undefined {
  if (roomBytes() >= REPLICAS_TAKE_TURNS_BELOW_BYTES) return undefined;
  let last = { bytesRead: -1, atMs: 0 };
  const isStalled = () => {
    const { bytesRead } = req.socket;
    // While the disk is slow, the socket is paused, which is not the sender's fault.
    if (bytesRead !== last.bytesRead || req.readableLength > 0) last = { bytesRead, atMs: clock.nowMs() };
    return clock.nowMs() >= last.atMs + REPLICA_STALL_MS;
  };
  const use = sizeBytes <= WHOLE_BLOB_MAX_BYTES ? "replica" : "largeReplica";
  const begunMs = clock.nowMs();
  const turn = holdMemory(req, use, Math.min(sizeBytes, REPLICA_BYTES), { isStalled, cancel: () => req.destroy() });
  return turn?.catch((error: unknown) => {
    // Slow transfers are no burst. They go on uncharged, one queue for each wait, until the container is short.
    const hasWaitedInVain = clock.nowMs() - begunMs >= WAIT_MAX_MS;
    if (!hasWaitedInVain || isContainerShort()) throw error;
    return () => undefined;
  });
}

/** For a request that goes on for a long time, under a limit of its own. */
export function releaseMemory(req: Request): void {
  req[ACCOUNT]?.releaseAll();
}

/** Must be called before the status of a rendered response is sent. Throws OVERLOADED if there is no room for it. */
export function holdResponse(res: ServerResponse, bytes: number): void {
  (res.req as Request)[ACCOUNT]?.holdResponse(bytes);
}
