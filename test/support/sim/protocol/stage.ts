import type { Shown } from "../consistency/linearizable.ts";
import type { NamesNode } from "./names-node.ts";
import { type Host, type Request, type Sent, World, type WorldOptions } from "./world.ts";

/** A quiet cluster of the nodes 1 to N, and short words for what a schedule does with it. */
export class Stage {
  readonly world: World;
  problem: string | null = null;

  constructor(world: World) {
    this.world = world;
  }

  /** All nodes have just had requests, so they hold leases. */
  static async open(options: WorldOptions): Promise<Stage> {
    const stage = new Stage(new World(options));
    await stage.wait(3_000);
    return stage;
  }

  readonly wait = (ms: number) => this.world.pass(ms);
  readonly host = (id: number): Host => this.world.host(id);
  readonly node = (id: number) => this.host(id).node as NamesNode;
  readonly get = (id: number, name: string, ms?: number) => this.ask(id, { name }, ms);
  readonly list = (id: number, name: string, ms?: number) => this.ask(id, { name, isList: true }, ms);
  readonly put = (id: number, name: string, value: Shown, ms?: number) => this.ask(id, { name, value }, ms);
  readonly putIf = (id: number, name: string, [expected, value]: [string, Shown], ms?: number) =>
    this.ask(id, { name, value, expected }, ms);

  /** Without `ms`, it waits for the answer. */
  private async ask(id: number, request: Request, ms?: number): Promise<Sent> {
    const sent = this.world.send(this.host(id), request);
    if (ms === undefined) await this.until(() => sent.answer !== undefined, 30_000);
    else await this.wait(ms);
    return sent;
  }

  readonly until = async (isReached: () => unknown, maxMs = 5_000) => {
    for (let ms = 0; ms < maxMs && !isReached(); ms += ms < 100 ? 1 : 10) await this.wait(ms < 100 ? 1 : 10);
  };

  readonly links = (fateOf: World["fateOf"]) => {
    this.world.fateOf = fateOf;
  };

  /** "12 13": only these pairs of nodes can talk. */
  readonly only = (pairs: string) =>
    this.links((a, b) => (pairs.includes(a + b) || pairs.includes(b + a) ? undefined : "lost"));

  readonly heal = () => this.links(() => undefined);

  readonly wipe = async (id: number) => {
    this.world.wipe(this.host(id), 0);
    await this.wait(1);
  };

  readonly restart = async (id: number, quorum = this.host(id).quorum) => {
    this.world.stop(this.host(id), 0);
    this.host(id).quorum = quorum;
    await this.wait(1);
  };

  readonly join = () => this.world.start(this.world.add(this.world.options.quorum));

  /** Lets a node end delete markers and forget rows, as far as it may. */
  readonly purgeOn = async (id: number, ms = 2_500) => {
    void this.node(id).collector.step(new AbortController().signal);
    await this.wait(ms);
  };

  readonly expect = (isTrue: boolean, problem: string) => {
    if (!isTrue) this.problem ??= problem;
  };
}

export type Script = readonly [
  nodes: number,
  quorum: number,
  run: (stage: Stage) => Promise<unknown>,
  more?: Partial<WorldOptions>,
];
