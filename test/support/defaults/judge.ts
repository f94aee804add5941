/** Checks that every API of a real cluster returns the last acknowledged write or an error. */

import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../../src/core/errors.ts";
import { until } from "../processes/processes.ts";
import { contradictionIn, type Operation } from "../sim/consistency/linearizable.ts";
import { APIS, type ApiName, BUCKET } from "./apis.ts";
import { type Member, type Site, type SiteOptions, untilFormed, WAYS, type Way } from "./sites.ts";

const API_NAMES = Object.keys(APIS) as ApiName[];

/** Longer than a read lease, so that a frozen node does not find the next writes in its sockets. */
const ABSENCE_MS = 3_000;

/** The history of one key ends here during an upgrade, so that the judge's search stays short. */
const OPERATIONS_MAX_COUNT = 40;

export interface Verdict {
  /** For each object whose answers no order explains, the operations that show it. */
  readonly contradictions: readonly string[][];
  readonly acknowledgedCount: number;
  readonly answeredReadCount: number;
  readonly errors: readonly string[];
}

/** Sends requests, and writes down what each client has learned. */
class Ledger {
  readonly histories = new Map<string, Operation[]>();
  readonly errors: string[] = [];
  private readonly site: Site;
  private moment = 0;

  constructor(site: Site) {
    this.site = site;
  }

  /** Stores a new text, or deletes the object. Returns whether that was acknowledged. */
  async write(api: ApiName, member: Member, name: string, verb: "put" | "delete"): Promise<boolean> {
    const begin = ++this.moment;
    const value = verb === "put" ? `text ${begin}` : null;
    const target = { ...member, token: this.site.token, name };
    const text = `${verb} ${name} through ${api} at ${member.url}: ${value}`;
    const writing = value === null ? APIS[api].delete(target) : APIS[api].put(target, value);
    const isDone = await writing.then(
      () => true,
      (error: unknown) => this.noteError(text, error),
    );
    const end = isDone ? ++this.moment : Number.POSITIVE_INFINITY;
    this.add(name, { kind: "change", value, outcome: isDone ? "done" : "unknown", begin, end, text });
    return isDone;
  }

  /** Returns whether there was a definite answer. */
  async read(api: ApiName, member: Member, name: string): Promise<boolean> {
    const begin = ++this.moment;
    const text = `get ${name} through ${api} at ${member.url}`;
    try {
      const value = await APIS[api].get({ ...member, token: this.site.token, name });
      this.add(name, { kind: "read", value, outcome: "done", begin, end: ++this.moment, text: `${text}: ${value}` });
      return true;
    } catch (error) {
      return this.noteError(text, error);
    }
  }

  private add(name: string, operation: Operation): void {
    this.histories.set(name, [...(this.histories.get(name) ?? []), operation]);
  }

  private noteError(text: string, error: unknown): false {
    this.errors.push(`${text}: ${messageOf(error)}`);
    return false;
  }

  /** A healthy cluster must answer, or errors alone would pass the judge. */
  async readAll(names: Iterable<string>, apis: readonly ApiName[]): Promise<void> {
    const { members } = this.site;
    for (const [i, name] of [...names].entries()) {
      const member = members[i % members.length] as Member;
      await Promise.all(apis.map((api) => until(`${api} answers for ${name}`, () => this.read(api, member, name))));
    }
  }

  verdict(): Verdict {
    const histories = [...this.histories.values()];
    const done = histories.flat().filter(({ outcome }) => outcome === "done");
    const found = histories.map(contradictionIn).filter((operations) => operations !== null);
    return {
      contradictions: found.map((operations) => operations.slice(-4).map(({ text }) => text)),
      acknowledgedCount: done.filter(({ kind }) => kind === "change").length,
      answeredReadCount: done.filter(({ kind }) => kind === "read").length,
      errors: this.errors,
    };
  }
}

async function judge(way: Way, options: SiteOptions, work: (site: Site, ledger: Ledger) => Promise<void>) {
  const site = await WAYS[way](options);
  try {
    await untilFormed(site);
    const ledger = new Ledger(site);
    await until(`${BUCKET} exists`, () => ledger.write("/files/", site.members[0] as Member, "first", "put"));
    await work(site, ledger);
    return ledger.verdict();
  } finally {
    await site.remove();
  }
}

/**
 * For each of `missingCounts`: so many members are away while each API overwrites one object and deletes another. Then
 * they return, and the others are away. Each API reads its own objects there, and finally in the whole cluster.
 */
export function judgeSplits(way: Way, options: SiteOptions, missingCounts: readonly number[]): Promise<Verdict> {
  return judge(way, options, async (site, ledger) => {
    for (const missingCount of missingCounts) {
      const missing = site.members.slice(0, missingCount);
      const others = site.members.slice(missingCount);
      const writer = others[0] as Member;
      const changes = API_NAMES.flatMap((api, i) =>
        (["put", "delete"] as const).map((verb) => ({ api, verb, name: `${verb}-${i}-without-${missingCount}` })),
      );
      for (const { name } of changes) await until(`${name} is stored`, () => ledger.write("S3", writer, name, "put"));

      await Promise.all(missing.map((member) => member.goAway()));
      await ledger.write("S3", writer, "first", "put");
      await sleep(ABSENCE_MS);
      await Promise.all(changes.map(({ api, name, verb }) => ledger.write(api, writer, name, verb)));

      await Promise.all(others.map((member) => member.goAway()));
      for (const member of missing) member.comeBack();
      for (const member of missing) {
        await until(`${member.url} is back`, async () => (await fetch(`${member.url}/healthz`)).ok);
      }
      await sleep(ABSENCE_MS);
      for (const member of missing) await Promise.all(changes.map(({ api, name }) => ledger.read(api, member, name)));

      for (const member of others) member.comeBack();
      await untilFormed(site);
      for (const { api, name } of changes) await ledger.readAll([name], [api]);
    }
  });
}

/** Upgrades the build of `options` to this checkout, while each API writes at one member and reads at the next. */
export function judgeUpgrade(way: Way, options: SiteOptions): Promise<Verdict> {
  return judge(way, options, async (site, ledger) => {
    let isOver = false;
    const clients = API_NAMES.map(async (api, client) => {
      const memberAt = (i: number) => site.members[i % site.members.length] as Member;
      for (let i = 0; !isOver; i++) {
        const name = `upgrade-${client}-${Math.floor((2 * i) / OPERATIONS_MAX_COUNT)}`;
        const isDone = await ledger.write(api, memberAt(i), name, "put");
        await ledger.read(api, memberAt(i + 1), name);
        await sleep(isDone ? 50 : 500);
      }
    });
    try {
      for (const upgrade of site.upgrades) {
        await sleep(ABSENCE_MS);
        await upgrade();
        await untilFormed(site);
      }
      await sleep(ABSENCE_MS);
    } finally {
      isOver = true;
      await Promise.all(clients);
    }
    await ledger.readAll([...ledger.histories.keys()], ["S3"]);
  });
}
