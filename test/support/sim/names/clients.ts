import type { Random } from "../../../../src/core/random.ts";
import { readFooter } from "../../../../src/dht/replica/footer.ts";
import type { NodeRun } from "../node-run.ts";
import type { KnownBlob } from "../oracle.ts";
import type { SimCluster } from "../sim-cluster.ts";
import { Change, NameHistory, type Span } from "./history.ts";
import { RepeatingClients } from "./repeats.ts";
import { BUCKET, etagOfBytes, type FileToPut, getFile, listFiles, putFile, type Reply } from "./requests.ts";

/** Names that clients use at the same time. Old ones are only read. */
const NAMES_COUNT = 6;

/** Changes of one name, after which clients use another one. */
const CHANGES_MAX_COUNT = 12;

/**
 * How long some files are kept. Most times are longer than a simulation, so that only a wrong clock
 * can end the files.
 */
const EXPIRIES_MS = [15_000, 3_600_000, 86_400_000, 30 * 86_400_000];

/** Nodes that reach each other know an acknowledged change after this time. */
const HEARD_MAX_MS = 3_000;

/** No change is acknowledged without a node for this time after it last asked the others. */
const LEASE_MS = 2_000;

/** Expired files are gone after this time, if all clocks are right. */
const EXPIRED_MAX_MS = 60_000;

/** What the clients of one cluster do, as the seed determines. */
export interface ClientHabits {
  readonly repeats: boolean;
  readonly conditions: boolean;
  readonly expiries: boolean;
  /** Whether all clocks are about right. */
  readonly hasRightClocks: boolean;
}

/**
 * Clients that change, read and list files, and know which answers are correct:
 *
 * - A success is kept, also if the client repeated the request before.
 * - 404 is certain. A list shows everything that was acknowledged, or is refused.
 * - A condition is decided on what was acknowledged before.
 * - A node may show an older version only while it can't reach those that know a newer one, and says so.
 */
export class NameClients {
  readonly histories = new Map<string, NameHistory>();
  readonly sdk: RepeatingClients;
  readonly contents = new Map<string, Buffer>();
  private readonly cluster: SimCluster;
  private readonly random: Random;
  private readonly habits: ClientHabits;
  private readonly names: string[] = [];
  private readonly alone = new Map<NodeRun, { readonly how: string | null; readonly sinceMs: number }>();
  private made = 0;

  constructor(cluster: SimCluster, random: Random, habits: ClientHabits) {
    this.cluster = cluster;
    this.random = random;
    this.habits = habits;
    this.sdk = new RepeatingClients(cluster, random, habits.repeats);
  }

  /** Like `SimCluster.aloneSince`, but null while the node may still have leases. */
  private aloneWithoutLease(run: NodeRun): string | null {
    const alone = this.cluster.aloneSince(run);
    const nowMs = this.cluster.time.nowMs;
    if (this.alone.get(run)?.how !== alone) this.alone.set(run, { how: alone, sinceMs: nowMs });
    return nowMs >= (this.alone.get(run)?.sinceMs as number) + LEASE_MS ? alone : null;
  }

  /** One random request to a random node. */
  act(): void {
    for (const each of this.cluster.running()) this.aloneWithoutLease(each);
    const run = this.sdk.anyNode();
    const name = this.anyName();
    const what = this.random.next();
    if (!run) return;
    if (what < 0.25) void this.put(run, name);
    else if (what < 0.4) void this.remove(run, name);
    else if (what < 0.8) void this.get(run, name);
    else void this.list(run);
  }

  /** Returns one of the names that are in use now. */
  anyName(): string {
    const i = Math.floor(this.random.next() * NAMES_COUNT);
    const name = this.names[i];
    if (name !== undefined && this.historyOf(name).count < CHANGES_MAX_COUNT) return name;
    const fresh = `f${this.made++}`;
    this.names[i] = fresh;
    return fresh;
  }

  historyOf(name: string): NameHistory {
    let history = this.histories.get(name);
    if (!history) {
      history = new NameHistory(this.habits.hasRightClocks);
      this.histories.set(name, history);
    }
    return history;
  }

  /** Whether a name, or an upload in parts, may show a blob. */
  needs({ bytes }: KnownBlob): boolean {
    const footer = readFooter(bytes);
    if (footer?.bucket !== BUCKET) return true;
    const nowMs = this.cluster.time.nowMs;
    return this.historyOf(footer.name).possible({ begunMs: nowMs, endedMs: nowMs }).has(footer.sha1);
  }

  newBytes(): Buffer {
    return Buffer.alloc(20 + Math.floor(this.random.next() ** 3 * 2_000), `content ${this.made++} `);
  }

  /**
   * No node can know that an upload repeats one that failed. So each try has other bytes, by which the
   * judge knows whether a name shows the acknowledged one.
   */
  async put(run: NodeRun, name: string): Promise<void> {
    const file = { name, expected: this.condition(name), expiresAfterMs: this.expiry() };
    let last!: ReturnType<NameClients["upload"]>;
    const reply = await this.sdk.request(run, () => {
      last = this.upload({ ...file, bytes: this.newBytes() });
      return last;
    });
    this.judgeCondition(name, { ...last, expected: file.expected, reply });
  }

  private upload(file: FileToPut) {
    const { name, bytes, expected, expiresAfterMs = Infinity } = file;
    const etag = etagOfBytes(bytes);
    this.contents.set(etag, bytes);
    const begunMs = this.cluster.time.nowMs;
    const change = this.historyOf(name).add(new Change(etag, begunMs, begunMs + expiresAfterMs));
    const what = `name put ${name} ${etag.slice(0, 6)}${expected === undefined ? "" : ` if ${expected.slice(0, 7)}`}`;
    const send = (to: NodeRun) => putFile(to, file);
    return { what, send, change, isForwarded: expected !== undefined };
  }

  private expiry(): number | undefined {
    if (!this.habits.expiries || this.random.next() < 0.5) return undefined;
    return EXPIRIES_MS[Math.floor(this.random.next() * EXPIRIES_MS.length)];
  }

  async remove(run: NodeRun, name: string): Promise<void> {
    const expected = this.random.next() < 0.5 ? undefined : this.condition(name, "present");
    const change = this.historyOf(name).add(new Change(null, this.cluster.time.nowMs));
    const what = `name delete ${name}${expected === undefined ? "" : ` if ${expected.slice(0, 7)}`}`;
    const send = (to: NodeRun) => to.objects.remove(BUCKET, name, expected);
    const reply = await this.sdk.request(run, { what, send, change, isForwarded: expected !== undefined });
    this.judgeCondition(name, { change, expected, reply, what });
  }

  /** Returns what the next change of a name expects of it, or undefined. */
  condition(name: string, ...only: string[]): string | undefined {
    if (!this.habits.conditions || this.random.next() < 0.6) return undefined;
    const nowMs = this.cluster.time.nowMs;
    const shown = [...this.historyOf(name).possible({ begunMs: nowMs, endedMs: nowMs })];
    const choices = [
      ...(only.length > 0 ? only : ["absent", "absent", "present"]),
      ...shown.filter((etag) => etag !== null),
    ];
    return choices[Math.floor(this.random.next() * choices.length)];
  }

  /**
   * The node that decides reads the name from more than half of all members, and each acknowledged
   * change is on so many. So it knows all that was acknowledged before the request, also if another
   * node decided then.
   */
  judgeCondition(
    name: string,
    {
      change,
      expected,
      reply,
      what,
    }: { change: Change; expected: string | undefined; reply: Reply<unknown>; what: string },
  ): void {
    if (expected === undefined || reply.kind === "unknown") return;
    const isDone = reply.kind === "done";
    if (!isDone && !/^(PRECONDITION_FAILED|PreconditionFailed)$/.test(reply.code)) return;
    const span = { begunMs: change.begunMs, endedMs: this.cluster.time.nowMs };
    // Earlier tries of the same request may have made the change.
    const possible = [...this.historyOf(name).possible(span, change.tries === 1 ? change : undefined)];
    const fulfils = (shows: string | null) =>
      expected === "absent" ? shows === null : shows !== null && (expected === "present" || expected === shows);
    if (possible.some((shows) => fulfils(shows) === isDone)) return;
    this.cluster.oracle.breach(`${what}: ${isDone ? "done" : "refused"}, but the name shows ${describe(possible)}`);
  }

  /** Returns false if the answer was "unknown". */
  async get(run: NodeRun, name: string): Promise<boolean> {
    const begunMs = this.cluster.time.nowMs;
    const knewAll = this.cluster.knowsAll(run);
    const reply = await this.sdk.once(run, { what: `name get ${name}`, send: (to) => getFile(to, name) });
    if (reply.kind === "unknown") return false;
    const span = { begunMs, endedMs: this.cluster.time.nowMs };
    if (reply.kind === "done") {
      const { etag, bytes, isStale } = reply.value;
      const expected = this.contents.get(etag);
      if (!expected?.equals(bytes)) this.cluster.oracle.breach(`${run.uuid} returned wrong bytes for ${name}`);
      this.judgeShown(run, name, { etag, isStale: isStale || !knewAll }, span);
    } else if (reply.code !== "NOT_FOUND") this.cluster.oracle.breach(`${run.uuid} answered ${reply.code} for ${name}`);
    else if (knewAll) this.judgeAbsent(run, name, span);
    return true;
  }

  private judgeShown(
    run: NodeRun,
    name: string,
    { etag, isStale }: { etag: string; isStale: boolean },
    span: Span,
  ): void {
    const history = this.historyOf(name);
    const possible = history.possible(span);
    if (history.hasExpired(etag, span.begunMs - EXPIRED_MAX_MS) && this.cluster.hasRightClocks()) {
      this.cluster.oracle.breach(`${run.uuid} shows ${describe([etag])} for ${name}, which has expired`);
    }
    if (possible.has(etag)) return;
    const wasShown = history.possible({ ...span, begunMs: span.begunMs - HEARD_MAX_MS }).has(etag);
    if (isStale && (wasShown || (history.wasTried(etag) && !this.cluster.isInOrder()))) return;
    this.cluster.oracle.breach(`${run.uuid} shows ${describe([etag])} for ${name}, not ${describe(possible)}`);
  }

  private judgeAbsent(run: NodeRun, name: string, span: Span): void {
    const possible = this.historyOf(name).possible(span);
    if (possible.has(null)) return;
    this.cluster.oracle.breach(`${run.uuid} answered 404 for ${name}, which shows ${describe(possible)}`);
  }

  /**
   * Returns false if the list was refused. Tools delete what a list does not show, so it must be as
   * certain as a 404.
   */
  async list(run: NodeRun): Promise<boolean> {
    const { cluster } = this;
    const begunMs = cluster.time.nowMs;
    const knewAll = cluster.knowsAll(run);
    const alone = this.aloneWithoutLease(run);
    const reply = await this.sdk.once(run, { what: "name list", send: listFiles });
    if (reply.kind !== "done") return false;
    const span = { begunMs, endedMs: cluster.time.nowMs };
    if (alone !== null && cluster.aloneSince(run) === alone) {
      cluster.oracle.breach(`${run.uuid} listed files although it reached no other node`);
    }
    if (!knewAll) return true;
    const wrong = [...this.histories].filter(
      ([name, history]) => !history.possible(span).has(reply.value.get(name) ?? null),
    );
    const unknown = [...reply.value.keys()].filter((name) => !this.histories.has(name));
    if (unknown.length > 0) cluster.oracle.breach(`${run.uuid} listed ${unknown.join(" ")}, which no client stored`);
    if (wrong.length === 0) return true;
    const [[name, history]] = wrong as [[string, NameHistory]];
    const shown = describe([reply.value.get(name) ?? null]);
    cluster.oracle.breach(
      `${run.uuid} listed ${reply.value.size} files, ${wrong.length} wrong: ${shown} for ${name}, not ${describe(history.possible(span))}`,
    );
    return true;
  }
}

function describe(shown: Iterable<string | null>): string {
  return [...shown].map((etag) => etag?.slice(0, 6) ?? "nothing").join(" or ");
}
