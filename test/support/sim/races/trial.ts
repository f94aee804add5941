import { isUnavailable } from "../lagging/judge.ts";
import { Normalizer } from "../lagging/normalizer.ts";
import { type Site, Violation } from "../lagging/site.ts";
import type { NodeRun } from "../node-run.ts";
import type { Host } from "../sim-cluster.ts";
import { Client, type Exchange } from "./client.ts";
import { Fixture } from "./fixture.ts";
import type { Pair } from "./pairs.ts";
import type { ClientOperation, Side, State, View } from "./subject.ts";
import { runPass } from "./workers.ts";

/** A service account names the random id of its parent. */
const PARENT_ID = /(?<=parentId\W+)[0-9a-f]+/g;

/** Normalized answers by aspect, such as "answer a" or "anonymous download". */
export type Observations = Readonly<Record<string, string>>;

export interface Outcome {
  /** Lacks the operations that did not run or gave no definite answer. */
  readonly answers: Observations;
  /** By the node through which they were taken. */
  readonly views: ReadonlyMap<string, Observations>;
}

/** One run of a pair, in turn or overlapped, in a bucket of its own. */
export class Trial {
  readonly fixture: Fixture;
  /** The operations that may or may not have taken effect. */
  readonly uncertain = new Set<Side>();
  /** The operations that got 503. */
  readonly refused = new Set<Side>();
  private readonly site: Site;
  private readonly pair: Pair;
  private readonly answers = new Map<Side, Exchange>();
  private readonly views = new Map<string, View>();

  constructor(site: Site, pair: Pair, bucket: string) {
    this.site = site;
    this.pair = pair;
    this.fixture = new Fixture(bucket, site.clock.wallMs());
  }

  async prepare(host: Host, state: State): Promise<void> {
    const { a, b } = this.pair;
    const client = new Client(this.site, host);
    const { keySelector } = (host.run as NodeRun).objects;
    keySelector.encryptsOnlyOnRequest = Boolean(a.needsPlaintext || b.needsPlaintext);
    await state.build(client, this.fixture);
    keySelector.encryptsOnlyOnRequest = false;
    for (const step of new Set([...(a.prepare ?? []), ...(b.prepare ?? [])])) await step(client, this.fixture);
  }

  /** `bodyDelayMs` is the time between the headers of a request and its body. */
  async perform(side: Side, host: Host, bodyDelayMs = 0): Promise<void> {
    const operation = this.pair[side];
    if ("worker" in operation) {
      this.uncertain.add(side);
      await runPass(host, operation.worker);
    } else await this.send(side, operation, host, bodyDelayMs);
  }

  async look(host: Host): Promise<void> {
    this.views.set(host.uuid, await this.pair.subject.look(new Client(this.site, host), this.fixture));
  }

  /** Ids get their labels from the views, because an operation that got 503 has not told its ids. */
  outcome(): Outcome {
    const normalizer = new Normalizer();
    const normalize = (exchanges: Iterable<[string, Exchange]>): Observations => {
      const texts = [...exchanges].map(([aspect, { request, answer }]) => {
        const text = JSON.stringify(normalizer.outcomeOf(request, answer));
        return [aspect, text.replaceAll(this.fixture.bucket, "BUCKET").replaceAll(PARENT_ID, "@parent")];
      });
      return Object.fromEntries(texts);
    };
    const views = new Map([...this.views].map(([node, view]) => [node, normalize(Object.entries(view))]));
    normalizer.stopLabelling();
    const answers = normalize([...this.answers].map(([side, exchange]) => [`answer ${side}`, exchange]));
    return { answers, views };
  }

  private async send(side: Side, operation: ClientOperation, host: Host, bodyDelayMs: number): Promise<void> {
    const { site, fixture } = this;
    const request = operation.request(fixture, side);
    const isSlow = bodyDelayMs > 0 && Boolean(request.body);
    const sentMs = site.clock.nowMs();
    const slowBody = isSlow && { beforeBody: () => site.clock.sleep(bodyDelayMs) };
    const answer = await site.send(host, { ...request, ...slowBody });
    const summary = `${operation.name} in ${fixture.bucket} through ${host.uuid}: ${answer.status} ${answer.code}`;
    site.cluster.say(`${summary} after ${Math.round(site.clock.nowMs() - sentMs)} ms`);
    if (answer.status === 500) throw new Violation(`${summary} ${answer.body}`);
    if (isUnavailable(answer)) {
      site.cluster.say(`  ${/<Message>(.*?)</.exec(answer.body)?.[1] ?? answer.body}`);
      this.uncertain.add(side);
      this.refused.add(side);
      return;
    }
    const body = operation.essenceOf?.(answer.body) ?? answer.body;
    this.answers.set(side, { request, answer: { ...answer, body } });
  }
}
