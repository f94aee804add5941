import { CaskError } from "../../../../src/core/errors.ts";
import { etagOf, type StaleReads } from "../../../../src/model/metadata/object-version.ts";
import type { ChangesPart } from "../../../../src/model/metadata/protocol/replication-protocol.ts";
import { SeededRandom } from "../../fakes/seeded-random.ts";
import { contradictionIn, type Operation, type Shown } from "../consistency/linearizable.ts";
import { SimTime } from "../sim-clock.ts";
import { NamesNode } from "./names-node.ts";

export const BUCKET = "docs";

const GOSSIP_EVERY_MS = 100;
const DEAD_AFTER_MS = 4_000;

/** A machine. Its disk and what it knows of other nodes survive a restart. */
export interface Host {
  readonly uuid: string;
  node: NamesNode | null;
  disk: Uint8Array | undefined;
  quorum: number;
  needsMajority: boolean;
  /** CASK_FILES_KEEP. */
  keepMs: number;
  /** Of its monotonic clock. */
  rate: number;
  wallErrorMs: number;
  isFull: boolean;
  /** Added to each message from or to it, and to each write of its disk. */
  delayMs: number;
  diskMs: number;
  hasJoined: boolean;
  /** Grows when `known`, `dead` or `hasJoined` may have changed. */
  gossipCount: number;
  readonly known: Set<string>;
  readonly dead: Set<string>;
  readonly removed: Set<string>;
  /** The nodes of whose drain it has heard. */
  readonly draining: Set<string>;
}

export type Method = "fetch" | "announce" | "decide" | "ask" | "gossip";

/** What happens to a message on a connection: it is lost, or arrives at that time. Undefined: it passes. */
export type Fate = "lost" | number | undefined;

export interface WorldOptions {
  readonly seed?: number;
  readonly nodes: number;
  readonly quorum: number;
  /** CASK_NAMES_QUORUM=majority. */
  readonly needsMajority?: boolean;
  /** The zone of each node, in the order of their ids. It repeats for nodes that join. */
  readonly zones?: string;
  /** Default: never. */
  readonly staleReads?: StaleReads;
  /** Default: the removal runs only when it is called. */
  readonly removeEveryMs?: number;
  /** Default of both: half a second. */
  readonly keepMs?: number;
  readonly purgeAfterMs?: number;
  readonly spareSeriesCount?: number | undefined;
  /** Shrinks the parts of answers and the steps of backlogs, so that a node which has missed a few changes has one. */
  readonly hasBacklogs?: boolean;
  /** Lets the link or the disk of one node after another be slow for some seconds. */
  readonly hasSlowNodes?: boolean;
}

export interface Request {
  readonly name: string;
  /** Undefined: a read. Null: a deletion. */
  readonly value?: Shown;
  readonly expected?: string | undefined;
  readonly isList?: boolean;
}

/** `answer`: what a read showed, `done`, `refused`, or the code of an error. Undefined while the request runs. */
export interface Sent {
  answer?: Shown;
  isStale?: boolean;
  ms?: number;
}

/** Nodes that have only names, a network whose messages can be chosen one by one, and clients that write all down. */
export class World {
  readonly time = new SimTime();
  readonly random: SeededRandom;
  readonly options: WorldOptions;
  readonly hosts: Host[] = [];
  readonly log: string[] = [];
  /** `from` has opened the connection. */
  fateOf: (from: string, to: string, method: Method, isAnswer: boolean) => Fate = () => undefined;
  afterWrite: (host: Host, call: string) => void = () => undefined;
  /** The shares of messages that are lost, and late. */
  trouble = { loss: 0, lateness: 0 };
  requestsCount = 0;
  /** The announcements that asked a slow peer for its lease. */
  recalledLeaseCount = 0;
  /** The rows that arrived in answers, the answers that were resumed, and the starts with a half-applied backlog. */
  readonly backlogs = { rowCount: 0, resumedCount: 0, restartedCount: 0 };
  /** The first rule that a node has broken. */
  breach: string | null = null;
  private readonly histories = new Map<string, Operation[]>();
  private readonly heardMs = new Map<string, number>();
  private moment = 0;
  private lastId = 0;

  constructor(options: WorldOptions) {
    this.options = options;
    this.random = new SeededRandom(options.seed ?? 1);
    const founders = Array.from({ length: options.nodes }, () => this.add(options.quorum));
    for (const host of founders) {
      for (const other of founders) if (other !== host) host.known.add(other.uuid);
      host.hasJoined = true;
      this.start(host);
    }
    this.gossip();
  }

  between(low: number, high: number): number {
    return low + this.random.next() * (high - low);
  }

  pass(ms: number): Promise<void> {
    return this.time.runUntil(this.time.nowMs + ms);
  }

  later(ms: number, then: () => void): () => void {
    return this.time.at(this.time.nowMs + ms, then);
  }

  say(text: string): void {
    this.log.push(`${this.time.nowMs.toFixed(0).padStart(6)} ${text}`);
  }

  host(uuid: string | number): Host {
    return this.hosts.find((host) => host.uuid === String(uuid)) as Host;
  }

  zoneOf(uuid: string): string {
    const { zones = "" } = this.options;
    return zones[(Number(uuid) - 1) % zones.length] ?? "";
  }

  /** The running nodes that vote, or apply for it. */
  get voters(): Host[] {
    return this.hosts.filter(({ node }) => node && !node.replicator.isLearner);
  }

  /** Adds a machine. It learns of the others when it runs. */
  add(quorum: number): Host {
    const sets = {
      known: new Set<string>(),
      dead: new Set<string>(),
      removed: new Set<string>(),
      draining: new Set<string>(),
    };
    const state = {
      node: null,
      disk: undefined,
      rate: 1,
      wallErrorMs: 0,
      isFull: false,
      delayMs: 0,
      diskMs: 0,
      hasJoined: false,
      gossipCount: 0,
    };
    const { keepMs = 500, needsMajority = false } = this.options;
    this.hosts.push({ uuid: String(++this.lastId), quorum, keepMs, needsMajority, ...state, ...sets });
    return this.hosts.at(-1) as Host;
  }

  start(host: Host): void {
    if (!host.node && this.hosts.includes(host)) host.node = new NamesNode(this, host);
  }

  /** Kills a node. It starts again after `ms`. */
  stop(host: Host, ms = Number.POSITIVE_INFINITY): void {
    if (host.node) host.disk = host.node.table.serialize();
    host.node?.process.kill();
    host.node = null;
    if (Number.isFinite(ms)) this.later(ms, () => this.start(host));
  }

  /** Replaces the disk. The node has all members as its neighbors. */
  wipe(host: Host, ms: number): void {
    this.stop(host, ms);
    host.disk = undefined;
  }

  /** Stops a node for good, and tells the others to remove it. */
  remove(host: Host, afterMs: () => number = () => 0): void {
    this.stop(host);
    this.hosts.splice(this.hosts.indexOf(host), 1);
    for (const other of this.hosts) this.later(afterMs(), () => this.forget(other, host.uuid));
  }

  private forget(host: Host, uuid: string): void {
    host.removed.add(uuid);
    host.known.delete(uuid);
    host.gossipCount++;
  }

  /** Nodes that reach each other exchange their members, and count those as dead that they don't reach. */
  private gossip(): void {
    const running = this.hosts.filter(({ node }) => node && !node.process.isFrozen);
    for (const host of running) {
      host.gossipCount++;
      for (const other of running.filter((each) => each !== host)) {
        if (this.fateOf(host.uuid, other.uuid, "gossip", false) !== undefined) continue;
        if (!host.hasJoined && !other.hasJoined) continue;
        for (const uuid of other.removed) if (!host.hasJoined) this.forget(host, uuid);
        for (const uuid of [other.uuid, ...other.known])
          if (uuid !== host.uuid && !host.removed.has(uuid)) host.known.add(uuid);
        for (const uuid of other.removed) this.forget(host, uuid);
        for (const uuid of other.draining) host.draining.add(uuid);
        other.known.add(host.uuid);
        host.hasJoined = true;
        this.heardMs.set(`${host.uuid} ${other.uuid}`, this.time.nowMs);
      }
      for (const uuid of host.known) {
        const isDead = this.time.nowMs > (this.heardMs.get(`${host.uuid} ${uuid}`) ?? 0) + DEAD_AFTER_MS;
        host.dead[isDead ? "add" : "delete"](uuid);
      }
    }
    this.later(GOSSIP_EVERY_MS, () => this.gossip());
  }

  /** A request may arrive after its caller has given up. It never reaches a later start of its receiver. */
  call<T>(caller: NamesNode, to: string, method: Method, serve: (node: NamesNode) => Promise<T>): Promise<T> {
    this.requestsCount++;
    const target = this.host(to)?.node;
    const send = (receiver: NamesNode, isAnswer: boolean, arrive: () => void) => {
      const fate = this.fateOf(caller.host.uuid, to, method, isAnswer);
      if (fate === "lost" || this.random.next() < this.trouble.loss) return;
      const slowest = this.random.next() < this.trouble.lateness ? 10 ** this.between(1.5, 3.6) : 2;
      const delayMs = Math.max(caller.host.delayMs, target?.host.delayMs ?? 0);
      receiver.process.timer(Math.max(delayMs, (fate ?? 0) - this.time.nowMs) + this.between(0.5, slowest), arrive);
    };
    return new Promise((resolve, reject) => {
      const slow = () => reject(new CaskError("PEER_SLOW", `${to} made no progress`));
      const cancel = caller.process.timer(method === "decide" ? 8_000 : 3_000, slow);
      const reply = (then: () => void) => send(caller, true, () => [cancel(), then()]);
      if (!target) return reply(() => reject(new CaskError("PEER_FAILED", `${to} refuses connections`)));
      const isRunning = () => target.host.node === target;
      send(target, false, () =>
        serve(target).then(
          (result) => isRunning() && reply(() => resolve(result)),
          (error: CaskError) => isRunning() && reply(() => reject(passed(error))),
        ),
      );
    });
  }

  /** Delivers the parts of an answer one by one. The connection breaks if the sender dies, or a part is lost. */
  async *stream(caller: NamesNode, from: string, parts: readonly ChangesPart[]): AsyncGenerator<ChangesPart> {
    const sender = this.host(from)?.node;
    for (const [i, part] of parts.entries()) {
      if (i > 0) {
        await caller.process.sleep(this.between(0.1, 2));
        const isCut = this.fateOf(caller.host.uuid, from, "fetch", true) === "lost";
        if (isCut || this.host(from)?.node !== sender || this.random.next() < this.trouble.loss)
          throw new CaskError("PEER_FAILED", `the connection to ${from} broke`);
      }
      this.backlogs.rowCount += part.versions.length;
      if (part.isResumed) this.backlogs.resumedCount++;
      yield part;
    }
  }

  /** Sends the request of a client of S3. An answer that says it is stale is judged like any other, unless it is allowed. */
  send({ node, uuid }: Host, request: Request): Sent {
    const sent: Sent = {};
    if (!node) return { answer: "PEER_FAILED" };
    const { name, value, expected } = request;
    const history = this.histories.get(name) ?? [];
    this.histories.set(name, history);
    const begin = ++this.moment;
    const begunMs = this.time.nowMs;
    const text = `${begunMs.toFixed(0)} at ${uuid}: ${JSON.stringify(request)}`;
    const change = { kind: "change", value: value ?? null, expected, begin, text } as const;
    const at = value === undefined ? -1 : history.push({ ...change, outcome: "unknown", end: Infinity }) - 1;
    const note = (answer: Shown, isAnswered: boolean) => {
      Object.assign(sent, { answer, ms: this.time.nowMs - begunMs });
      this.say(`${text} -> ${answer}`);
      if (!isAnswered || (sent.isStale && this.options.staleReads === "always")) return;
      const ended = { text: `${text} -> ${answer} until ${this.time.nowMs.toFixed(0)}`, end: ++this.moment };
      if (at < 0) history.push({ kind: "read", value: answer, outcome: "done", begin, ...ended });
      else if (answer === null) history[at] = { ...change, expected: "absent", outcome: "done", ...ended };
      else history[at] = { ...change, outcome: answer as "done" | "refused", ...ended };
    };
    node.process.timer(0, () =>
      serve(node, request, sent).then(
        (answer) => note(answer, true),
        (error: unknown) => {
          if (!(error instanceof CaskError)) throw error;
          if (error.code === "NOT_FOUND") note(null, true);
          else if (error.code === "PRECONDITION_FAILED") note("refused", true);
          else note(error.code, false);
        },
      ),
    );
    return sent;
  }

  /** Returns what is wrong with the answers, or null. */
  judge(): string | null {
    for (const [name, history] of this.histories) {
      const last = contradictionIn(history)?.slice(-8);
      if (last) return [`${name} is not linearizable:`, ...last.map(({ text }) => text)].join("\n    ");
    }
    return this.breach;
  }
}

/** As `HttpPeer` reports the errors of another node. */
function passed(error: unknown): CaskError {
  if (!(error instanceof CaskError)) throw error;
  return error.code === "PRECONDITION_FAILED" ? error : new CaskError("PEER_FAILED", error.message);
}

/** The ETag of a file is its value. */
async function serve({ objects }: NamesNode, { name, value, expected, isList }: Request, sent: Sent): Promise<Shown> {
  if (value === null) return (await objects.remove(BUCKET, name, expected)) ? "done" : null;
  if (value !== undefined) {
    const file = { bucket: BUCKET, name, type: null, headers: {}, metadata: {}, expiresMs: null, expected };
    await objects.put(file, { complete: async () => ({ etag: value }) } as never);
    return "done";
  }
  const found = isList
    ? (await objects.list(BUCKET, { limit: 100 })).files.find((file) => file.name === name)
    : await objects.find(BUCKET, name);
  sent.isStale = found?.isStale === true;
  return found ? etagOf(found) : null;
}
