import { CaskError } from "../../../src/core/errors.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { VERSION } from "../../../src/core/version.ts";
import type { ClusterView } from "../../../src/dht/cluster/cluster-view.ts";
import type { Buckets } from "../../../src/model/buckets/buckets.ts";
import { conditionOf } from "../../../src/model/buckets/expiry.ts";
import type { EncryptionReport } from "../../../src/model/metadata/protocol/encryption-protocol.ts";
import type { ChangesPart } from "../../../src/model/metadata/protocol/replication-protocol.ts";
import { Replicator } from "../../../src/model/metadata/replication/replicator.ts";
import { MetadataStore } from "../../../src/model/metadata/store/metadata-store.ts";
import type { Wiring } from "../../../src/server/node/wiring.ts";
import { ManualClock } from "../fakes/manual-clock.ts";
import { type Handlers, messengerOf } from "../fakes/messenger.ts";
import { stub } from "../fakes/stub.ts";
import { IDLE } from "../fakes/unwired.ts";
import { unwiredNode } from "../fakes/unwired-node.ts";

/** No bucket has a TTL or versioning. */
const PLAIN_BUCKETS = stub<Buckets>({ rule: () => ({ ttlSeconds: null }), hasVersioning: () => false });

/** Nodes with lists in memory, whose requests take no time. No worker runs: tests call `round`. */
export class LinkedNodes<Name extends string> {
  readonly clock = new ManualClock();
  readonly parts = { clock: this.clock, random: new SystemRandom(), log: silentLogger() };
  readonly metastores = {} as Record<Name, MetadataStore>;
  readonly replicators = {} as Record<Name, Replicator>;
  readonly wirings = {} as Record<Name, Wiring>;
  /** The node that reaches no other one. */
  apart = "";
  onRemoval: () => void = () => undefined;
  /** Sends the answer of a node to a fetch. */
  send: (parts: Iterable<ChangesPart>, from: Name) => Iterable<ChangesPart> | AsyncIterable<ChangesPart> = (parts) => [
    ...parts,
  ];
  /** Answers the lookup of a node that is behind. */
  answer: Handlers["queryMetadata"] = () =>
    Promise.reject(new CaskError("PEER_FAILED", "it answers for no other node"));
  /** Answers the question which keys and cluster secrets a node has. */
  reportOf: (name: Name) => EncryptionReport = () => ({ keys: [], isForAll: false });
  private names: readonly Name[];
  private readonly quorum: number;

  private constructor(names: readonly Name[], quorum: number) {
    this.names = names;
    this.quorum = quorum;
  }

  /** Returns nodes that have not compared their lists yet. */
  static async create<Name extends string>(names: readonly Name[], quorum: number): Promise<LinkedNodes<Name>> {
    const nodes = new LinkedNodes(names, quorum);
    for (const name of names) await nodes.replaceDisk(name);
    return nodes;
  }

  /** Resolves when all lists are complete. */
  static async open<Name extends string>(names: readonly Name[], quorum: number): Promise<LinkedNodes<Name>> {
    const nodes = await LinkedNodes.create(names, quorum);
    for (let i = 0; i < 3; i++) await nodes.round();
    return nodes;
  }

  async add(name: Name): Promise<void> {
    this.names = [...this.names, name];
    await this.replaceDisk(name);
  }

  async replaceDisk(self: Name): Promise<void> {
    const hooks = { ...unwiredNode().metastore, clockView: () => this.replicators[self]?.clockView ?? null };
    this.metastores[self] = await MetadataStore.open({ hooks, path: ":memory:", ...this.parts });
    this.restart(self);
  }

  /** The node keeps its metadata, and forgets what it knew about its peers. */
  restart(self: Name): void {
    const metastore = this.metastores[self];
    const view = () => this.viewOf(self);
    const hooks = { isRemoved: () => false, onRemoval: () => this.onRemoval() };
    this.wirings[self] = unwiredNode();
    this.replicators[self] = new Replicator({
      ...IDLE.incoming,
      ...this.wirings[self].exchange,
      ...this.parts,
      ...hooks,
      conditionOf: (change) => conditionOf(change, { metastore, buckets: PLAIN_BUCKETS }),
      metastore,
      view,
      staleReads: "auto",
    });
  }

  /** Holds back the last part of each answer that has several, until the result is called. */
  holdLongAnswers(): () => void {
    const released = Promise.withResolvers<void>();
    this.send = async function* (parts) {
      const all = [...parts];
      for (const part of all) {
        if (part.end && all.length > 1) await released.promise;
        yield part;
      }
    };
    return released.resolve;
  }

  /** Each node fetches from all that it reaches. */
  async round(): Promise<void> {
    for (const name of this.names) {
      this.replicators[name].rounds.noteUse();
      await this.replicators[name].rounds.step();
    }
  }

  viewOf(self: Name): ClusterView {
    const nodes = this.names.map((uuid) => {
      const live = uuid === self || ![self, uuid].includes(this.apart as Name);
      const reach = () => {
        if ([self, uuid].includes(this.apart as Name)) throw new CaskError("PEER_FAILED", "the network is divided");
        return this.replicators[uuid].exchange;
      };
      const member = messengerOf({
        fetchChanges: async (request, use) => use(stub(this.send(await reach().answerFetch(request), uuid))),
        announceChanges: async (announcement) => reach().answerAnnouncement(announcement),
        changeFile: async (change) => reach() && this.replicators[uuid].decider.decide(change),
        queryMetadata: (query) => this.answer(query),
        askEncryption: async () => reach() && this.reportOf(uuid),
      });
      return { uuid, baseUrl: uuid, live, version: VERSION, peer: uuid === self ? {} : { member } };
    });
    const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
    const { quorum } = this;
    return stub({ self, nodes, node, ownNode: node(self), joined: true, writeQuorum: quorum, leastReplicas: quorum });
  }
}
