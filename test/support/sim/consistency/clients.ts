import type { Random } from "../../../../src/core/random.ts";
import { etagOf } from "../../../../src/model/metadata/object-version.ts";
import { RepeatingClients } from "../names/repeats.ts";
import { BUCKET, etagOfBytes, listFiles, putFile, type Reply } from "../names/requests.ts";
import type { NodeRun } from "../node-run.ts";
import type { SimCluster } from "../sim-cluster.ts";
import { contradictionIn, type Operation, type Shown } from "./linearizable.ts";

/** `create`, `replace` and `erase` have a condition. */
export type Verb = "get" | "list" | "put" | "delete" | "create" | "replace" | "erase";

/** After so many requests, or so many changes without an answer, clients use another name. */
const REQUESTS_MAX_COUNT = 40;
const UNKNOWN_MAX_COUNT = 6;

/** Operations that a breach shows. */
const SHOWN_COUNT = 6;

/** Clients that write down each request and its answer, and assume nothing about the state of the cluster. */
export class RecordingClients {
  private readonly histories = new Map<string, Operation[]>();
  private readonly cluster: SimCluster;
  private readonly sdk: RepeatingClients;
  private moment = 0;
  private name = "f0";
  private sentCount = 0;
  /** The moment at which `readAll` began. */
  private lastReadsFrom = 0;
  /** What a client last learned about the name. */
  private known: Shown = null;

  constructor(cluster: SimCluster, random: Random) {
    this.cluster = cluster;
    this.sdk = new RepeatingClients(cluster, random, false);
  }

  /** Called between groups of requests that race for the name. */
  mayChangeName(): void {
    const unknown = (this.histories.get(this.name) ?? []).filter(({ outcome }) => outcome === "unknown");
    if (this.sentCount < REQUESTS_MAX_COUNT && unknown.length < UNKNOWN_MAX_COUNT) return;
    Object.assign(this, { name: `f${this.histories.size}`, sentCount: 0, known: null });
  }

  /** Sends one request through any node. Resolves when its client has an answer, or has given up. */
  async send(verb: Verb, run = this.sdk.anyNode(), name = this.name): Promise<void> {
    if (!run) return;
    this.sentCount++;
    const history = this.histories.get(name) ?? [];
    this.histories.set(name, history);
    if (verb === "get" || verb === "list") return this.read(verb, run, name, history);
    const bytes = verb === "delete" || verb === "erase" ? null : Buffer.from(`content ${this.moment}`);
    const value = bytes && etagOfBytes(bytes);
    const expected = this.conditionOf(verb);
    const condition = expected === undefined ? "" : ` if ${expected.slice(0, 7)}`;
    const what = `strict ${verb} ${name}${value ? ` ${value.slice(0, 7)}` : ""}${condition}`;
    // Until it has an answer, the change may take effect at any time.
    const change = { kind: "change", value, expected, begin: ++this.moment } as const;
    const at =
      history.push({ ...change, text: `${what} at ${run.uuid}: no answer`, outcome: "unknown", end: Infinity }) - 1;
    const send = async (to: NodeRun): Promise<string | boolean> =>
      bytes ? putFile(to, { name, bytes, expected }) : to.objects.remove(BUCKET, name, expected);
    const [span, reply] = await this.ask(run, what, send);
    const isRefused = reply.kind === "refused" && reply.code === "PRECONDITION_FAILED";
    if (reply.kind !== "done" && !isRefused) return;
    const outcome = isRefused ? "refused" : "done";
    // A deletion that finds no file gets 404 from `/files/`. That answer holds only for an empty name.
    const answer =
      reply.kind === "done" && reply.value === false
        ? { expected: "absent", text: `${span}: no such file` }
        : { text: `${span}: ${outcome}` };
    history[at] = { ...change, ...answer, outcome, end: ++this.moment };
    if (!isRefused && name === this.name) this.known = value;
  }

  private conditionOf(verb: Verb): string | undefined {
    if (verb === "put" || verb === "delete") return undefined;
    if (verb === "create") return "absent";
    return this.known ?? (verb === "erase" ? "present" : "absent");
  }

  private async read(verb: "get" | "list", run: NodeRun, name: string, history: Operation[]): Promise<void> {
    const begin = ++this.moment;
    const send = async (to: NodeRun) =>
      verb === "get" ? etagOf(await to.objects.find(BUCKET, name)) : ((await listFiles(to)).get(name) ?? null);
    const [span, reply] = await this.ask(run, `strict ${verb} ${name}`, send);
    if (reply.kind !== "done" && reply.code !== "NOT_FOUND") return;
    const value = reply.kind === "done" ? reply.value : null;
    const text = `${span}: ${value?.slice(0, 7) ?? "nothing"}`;
    history.push({ text, kind: "read", value, outcome: "done", begin, end: ++this.moment });
    if (name === this.name) this.known = value;
  }

  private async ask<T>(run: NodeRun, what: string, send: (to: NodeRun) => Promise<T>): Promise<[string, Reply<T>]> {
    const seconds = () => (this.cluster.time.nowMs / 1_000).toFixed(3);
    const begun = seconds();
    const reply = await this.sdk.once(run, { what, send });
    return [`${begun}-${seconds()} ${what} at ${run.uuid}`, reply];
  }

  /** Reads each name through each node. */
  readAll(): Promise<unknown> {
    const names = [...this.histories.keys()];
    this.lastReadsFrom = this.moment;
    return Promise.all(this.cluster.running().flatMap((run) => names.map((name) => this.send("get", run, name))));
  }

  /**
   * Reports a breach for each name that is not linearizable, or for which no node answered `readAll`. Errors
   * contradict nothing, so a cluster that has lost a name and answers only with errors would pass otherwise.
   */
  judge(): void {
    for (const [name, history] of this.histories) {
      const last = contradictionIn(history)?.slice(-SHOWN_COUNT);
      if (last)
        this.cluster.oracle.breach([`${name} is not linearizable:`, ...last.map(({ text }) => text)].join("\n    "));
      else if (!history.some(({ kind, begin }) => kind === "read" && begin > this.lastReadsFrom))
        this.cluster.oracle.breach(`no node answers for ${name} after the faults have ended`);
    }
  }
}
