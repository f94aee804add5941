import { CaskError } from "../../../../src/core/errors.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { Webhooks } from "../../../../src/model/notifications/webhooks.ts";
import type { NamesNode } from "../protocol/names-node.ts";
import { BUCKET, type Host, World, type WorldOptions } from "../protocol/world.ts";
import { Breach, type Change, Judge, type Setting } from "./judge.ts";

export const TARGETS = ["one", "two"];

/** `deaf`: it takes the event, but its answer is lost. */
export type Mode = "up" | "down" | "refusing" | "deaf";

export interface SiteOptions extends WorldOptions {
  readonly eventsKeepMs?: number;
  readonly pageCount?: number;
  /** How long each request waits for a connection. */
  readonly queueingMs?: number;
}

/** Nodes that have only names, their webhooks, and clients that tell the judge what they were told. */
export class Site {
  readonly world: World;
  readonly judge = new Judge();
  readonly webhooks = new WeakMap<NamesNode, Webhooks>();
  readonly counts = { delivered: 0, failed: 0, expired: 0 };
  modeOf: (target: string, from: Host, name: string) => Mode = () => "up";
  /** Acknowledged uploads that nobody has destroyed. */
  readonly versions: Array<{ bucket: string; name: string; id: string }> = [];
  private readonly options: SiteOptions;

  constructor(options: SiteOptions) {
    this.options = options;
    this.world = new World(options);
    const start = this.world.start.bind(this.world);
    this.world.start = (host) => {
      start(host);
      if (host.node && !this.webhooks.has(host.node)) this.addWebhooks(host.node);
    };
    for (const host of this.world.hosts) this.world.start(host);
  }

  private addWebhooks(node: NamesNode): void {
    const { metastore, replicator, objects, process: clock, host } = node;
    const webhooks = new Webhooks({
      ...{ metastore, replicator, clock, reader: objects.events, log: silentLogger() },
      view: () => node.view(),
      isHeld: () => false,
      keepMs: this.options.eventsKeepMs ?? Infinity,
      pageCount: this.options.pageCount ?? 3,
      count: (_target, outcome) => this.counts[outcome]++,
      send: async (event, { target }) => {
        if (this.options.queueingMs) await clock.sleep(this.options.queueingMs);
        const mode = this.modeOf(target, host, event.version.name);
        if (mode === "up" || mode === "deaf") this.judge.take(target, event);
        this.world.say(`${host.uuid} sends ${event.by} ${event.stamp} to ${target}, which is ${mode}`);
        await clock.sleep(this.world.between(1, mode === "deaf" ? 2_000 : 20));
        return mode === "up" ? null : { message: mode, isAnswer: mode === "refusing" };
      },
    });
    this.webhooks.set(node, webhooks);
    webhooks.start();
  }

  chance(share: number): boolean {
    return this.world.random.next() < share;
  }

  pick<T>(all: readonly T[]): T {
    return all[Math.floor(this.world.random.next() * all.length)] as T;
  }

  get nodes(): NamesNode[] {
    return this.world.hosts.flatMap(({ node }) => node ?? []);
  }

  /** Lets time pass until nothing is lacking. */
  async until(lacking: () => string | false | undefined, limitMs = 150_000): Promise<void> {
    for (const endMs = this.world.time.nowMs + limitMs; lacking(); await this.world.pass(400)) {
      if (this.world.time.nowMs > endMs) throw new Breach(lacking() as string);
    }
  }

  untilComplete(): Promise<void> {
    return this.until(
      () =>
        this.world.hosts.some(({ node }) => !node?.replicator.provides("completeCopy")) && "a list stays incomplete",
    );
  }

  async finish<T>(work: Promise<T>): Promise<T> {
    let hasEnded = false;
    void Promise.allSettled([work]).then(() => {
      hasEnded = true;
    });
    await this.until(() => !hasEnded && "a request never ends");
    return work;
  }

  /** Resolves with an error if the request fails, or its node dies. */
  ask<T>(request: (node: NamesNode) => Promise<T>, node = this.pick(this.nodes)): Promise<T | CaskError> {
    return new Promise((resolve, reject) => {
      let cancel: () => void;
      const watch = () => {
        cancel = this.world.later(500, () =>
          node && node.host.node === node ? watch() : resolve(new CaskError("PEER_FAILED", "dead")),
        );
      };
      watch();
      const fail = (error: unknown) => (error instanceof CaskError ? resolve(error) : reject(error));
      node?.process.timer(0, () =>
        request(node)
          .then(resolve, fail)
          .finally(() => cancel()),
      );
    });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.world.later(ms, resolve));
  }

  /** Repeats the request until it succeeds. */
  async setRules(prefixes: Setting["prefixes"]): Promise<void> {
    const setting = { prefixes, beginMs: this.world.time.nowMs, endMs: Infinity };
    this.judge.settings.push(setting);
    const events = ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"];
    const eventRules = Object.entries(prefixes).flatMap(([target, all]) =>
      all.map((prefix) => ({ id: "", arn: target, target, events, prefix, suffix: "" })),
    );
    while (await this.ask(({ objects }) => objects.bucketRequests.set(BUCKET, { eventRules }))) await this.sleep(300);
    setting.endMs = this.world.time.nowMs;
    this.world.say(`rules since ${setting.beginMs.toFixed(0)}: ${JSON.stringify(prefixes)}`);
  }

  /** `request` resolves with false if it has changed nothing. */
  async change(
    kind: Change["kind"],
    name: string,
    request: (node: NamesNode, by: string) => Promise<unknown>,
    at?: NamesNode,
  ) {
    const { world, judge } = this;
    const id = `${kind}-${judge.changes.size}`;
    const change: Change = { id, kind, name, beginMs: world.time.nowMs, endMs: Infinity, outcome: "unknown" };
    judge.changes.set(id, change);
    const answer = await this.ask((node) => request(node, id), at);
    const code = answer instanceof CaskError ? answer.code : null;
    if (code === null || code === "PRECONDITION_FAILED") {
      Object.assign(change, { endMs: world.time.nowMs, outcome: code || answer === false ? "nothing" : "done" });
    }
    world.say(`${id} of ${name} since ${change.beginMs.toFixed(0)}: ${code ?? change.outcome}`);
    return change;
  }

  put(name: string, more: { expected?: string | undefined; expiresMs?: number } = {}, at?: NamesNode): Promise<Change> {
    const request = async ({ objects }: NamesNode, uploader: string) => {
      const file = { bucket: BUCKET, name, type: null, headers: {}, metadata: {}, expiresMs: null, uploader, ...more };
      const { version } = await objects.put(file, { complete: async () => ({ etag: uploader }) } as never);
      if (version.details.isVersioned && !more.expiresMs) this.versions.push(version);
    };
    return this.change("put", name, request, at);
  }

  remove(name: string, expected?: string): Promise<Change> {
    return this.change("delete", name, ({ objects }, by) => objects.remove(BUCKET, name, expected, by));
  }
}
