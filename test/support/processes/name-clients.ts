import { hash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { contradictionIn, type Operation, type Shown } from "../sim/consistency/linearizable.ts";
import { type NodeProcess, until } from "./processes.ts";

const VERBS = ["get", "get", "get", "put", "delete", "create", "replace", "replace"] as const;

/** After so many requests, or so many changes without an answer, clients use another name. */
const REQUESTS_MAX_COUNT = 60;
const UNKNOWN_MAX_COUNT = 4;

/** Clients that race for one name at a time through `/files/`, and write down each answer. */
export class NameClients {
  /** Nodes that get no requests. */
  readonly avoided = new Set<NodeProcess>();
  readonly failures: string[] = [];
  answeredCount = 0;
  private readonly nodes: readonly NodeProcess[];
  private readonly prefix: string;
  private readonly histories: Operation[][] = [[]];
  private moment = 0;
  private known: Shown = null;

  constructor(nodes: readonly NodeProcess[], prefix: string) {
    this.nodes = nodes;
    this.prefix = prefix;
  }

  /** Lets so many clients send requests until `work` has ended. Afterwards each name is read through each node. */
  async during(count: number, work: () => Promise<void>): Promise<void> {
    let hasEnded = false;
    const client = async (first: number) => {
      for (let i = first; !hasEnded; i++) {
        const able = this.nodes.filter((node) => !this.avoided.has(node));
        await this.send(able[i % able.length] as NodeProcess, VERBS[(i * 5 + first) % VERBS.length] as string);
        await sleep(10);
      }
    };
    const clients = Array.from({ length: count }, (_, i) => client(i));
    await work().finally(() => {
      hasEnded = true;
    });
    await Promise.all(clients);
    for (const at of this.histories.keys()) await Promise.all(this.nodes.map((node) => this.send(node, "get", at)));
  }

  /** Waits until so many more requests have got a response other than a 5xx. */
  untilAnswered(count: number): Promise<void> {
    const target = this.answeredCount + count;
    return until(`${count} more requests are answered`, async () => this.answeredCount >= target);
  }

  /** Waits until so many uploads have succeeded that began after this call. */
  untilUploaded(count: number): Promise<void> {
    const now = this.moment;
    const isNewUpload = ({ kind, value, outcome, begin }: Operation) =>
      kind === "change" && value !== null && outcome === "done" && begin > now;
    return until(
      `${count} more uploads succeed`,
      async () => this.histories.flat().filter(isNewUpload).length >= count,
    );
  }

  /** Returns the requests of each name that no order explains. */
  contradictions(): string[][] {
    return this.histories.flatMap((history) => {
      const found = contradictionIn(history);
      return found ? [found.slice(-6).map(({ text }) => text)] : [];
    });
  }

  private currentName(): number {
    const last = this.histories.at(-1) as Operation[];
    const unknown = last.filter(({ outcome }) => outcome === "unknown");
    if (last.length >= REQUESTS_MAX_COUNT || unknown.length >= UNKNOWN_MAX_COUNT) this.histories.push([]);
    return this.histories.length - 1;
  }

  private async send(node: NodeProcess, verb: string, name = this.currentName()): Promise<void> {
    const history = this.histories[name] as Operation[];
    const begin = ++this.moment;
    const body = verb === "get" || verb === "delete" ? null : `content ${begin}`;
    const expected = verb === "create" ? "absent" : verb === "replace" ? (this.known ?? "absent") : undefined;
    const headers = expected === "absent" ? { "if-none-match": "*" } : expected ? { "if-match": `"${expected}"` } : {};
    const value = body && hash("sha1", body);
    const text = `${verb} ${name} ${value?.slice(0, 6) ?? ""} if ${expected?.slice(0, 6)} at ${node.name}`;
    const change = { kind: "change", value, expected, begin, text } as const;
    const at = verb === "get" ? -1 : history.push({ ...change, outcome: "unknown", end: Infinity }) - 1;
    const method = verb === "get" ? "GET" : body ? "PUT" : "DELETE";
    const asked = { method, headers, body, signal: AbortSignal.timeout(4_000) };
    const { status, answer } = await fetch(`${node.url}/files/docs/${this.prefix}${name}`, asked)
      .then(async (response) => ({ status: response.status, answer: await response.text() }))
      .catch((error: Error) => ({ status: 599, answer: error.message }));
    if (status >= 500) return void this.failures.push(`${text}: ${status} ${answer}`);
    this.answeredCount++;
    const ended = { text: `${text}: ${status} ${answer.slice(0, 14)}`, end: ++this.moment };
    const shown = verb === "get" ? (status === 200 ? hash("sha1", answer) : null) : value;
    if (status !== 412) this.known = shown;
    if (verb === "get") history.push({ kind: "read", value: shown, outcome: "done", begin, ...ended });
    else if (status === 404) history[at] = { ...change, expected: "absent", outcome: "done", ...ended };
    else history[at] = { ...change, outcome: status === 412 ? "refused" : "done", ...ended };
  }
}
