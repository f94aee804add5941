import type { Clock } from "../../../../src/core/async/clock.ts";
import { Worker } from "../../../../src/core/async/worker.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import type { ClusterView } from "../../../../src/dht/cluster/cluster-view.ts";
import type { Messenger } from "../../../../src/dht/peer/messages.ts";
import { Buckets } from "../../../../src/model/buckets/buckets.ts";
import { conditionOf } from "../../../../src/model/buckets/expiry.ts";
import { Replicator } from "../../../../src/model/metadata/replication/replicator.ts";
import { type MetadataHooks, MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { type MetadataTable, openTable } from "../../../../src/model/metadata/store/table.ts";
import { callTable } from "../../../../src/model/metadata/store/writer/thread.ts";
import { GarbageCollector } from "../../../../src/model/objects/gc/garbage-collector.ts";
import { Objects, type ObjectsOptions } from "../../../../src/model/objects/objects.ts";
import { PUT_NOWHERE } from "../../fakes/fake-put.ts";
import { messengerOf } from "../../fakes/messenger.ts";
import { IDLE } from "../../fakes/unwired.ts";
import { unwiredNode } from "../../fakes/unwired-node.ts";
import { SimClock } from "../sim-clock.ts";
import { isHalfApplied, judgeWrite, TINY_BACKLOGS } from "./backlog-judge.ts";
import type { Host, World } from "./world.ts";

/** One start of a node that has only names: the production code above a table in memory. It stores no bytes. */
export class NamesNode {
  readonly host: Host;
  readonly process: SimClock;
  readonly table: MetadataTable;
  readonly metastore: MetadataStore;
  readonly replicator: Replicator;
  readonly objects: Objects;
  readonly collector: GarbageCollector;
  readonly wiring = unwiredNode();
  private readonly world: World;
  private readonly peers = new Map<string, { member: Messenger; isGo: false }>();
  private gossipCount = -1;
  private cached: { readonly text: string; readonly view: ClusterView } | undefined;

  constructor(world: World, host: Host) {
    this.world = world;
    this.host = host;
    this.process = new SimClock(world.time, 0);
    const { process } = this;
    const { keepMs } = host;
    const { purgeAfterMs = 500 } = world.options;
    const clock: Clock = {
      nowMs: () => process.nowMs() * host.rate,
      wallMs: () => process.wallMs() + host.wallErrorMs,
      timer: (ms, then) => process.timer(ms / host.rate, then),
      sleep: (ms, signal) => process.sleep(ms / host.rate + 0.001, signal),
    };
    const parts = { clock, random: world.random, log: silentLogger(), view: () => this.view() };
    this.table = openTable(":memory:", world.random.hex(6), host.disk);
    const sizes = world.options.hasBacklogs && { backlogSizes: TINY_BACKLOGS };
    const hooks: MetadataHooks = {
      ...this.wiring.metastore,
      clockView: () => this.replicator?.clockView ?? null,
      // In a whole node, `FullDisk` notices that there is space again.
      refreshRoom: async () => {
        if (!host.isFull) this.metastore.room.noteRoom();
      },
    };
    const metastore = new MetadataStore({ hooks, path: ":memory:", ...parts, ...sizes }, this.table, this.writer());
    if (isHalfApplied(this.table)) world.backlogs.restartedCount++;
    const buckets = new Buckets(metastore);
    const replicator: Replicator = new Replicator({
      ...IDLE.incoming,
      ...this.wiring.exchange,
      onPeerReady: () => replicator.provides("completeCopy") || fetching.wake(),
      ...parts,
      metastore,
      keepMs,
      staleReads: world.options.staleReads ?? "never",
      needsMajority: host.needsMajority,
      spareSeriesCount: world.options.spareSeriesCount,
      isRemoved: (uuid) => host.removed.has(uuid),
      onRemoval: () => undefined,
      conditionOf: (change) => conditionOf(change, { metastore, buckets }),
    });
    const above = { ...parts, metastore, buckets, replicator, onRemoval: () => undefined };
    this.metastore = metastore;
    this.replicator = replicator;
    this.objects = new Objects({ ...above, keepMs, put: PUT_NOWHERE, get: {} } as unknown as ObjectsOptions);
    this.collector = new GarbageCollector({
      ...unwiredNode().collector,
      ...above,
      removeReplica: async () => undefined,
      keepMs,
      purgeAfterMs,
    });
    const fetching = new Worker({ ...parts, name: "names", intervalMs: 0, step: () => replicator.rounds.step() });
    fetching.start();
    const { removeEveryMs } = world.options;
    const step = (signal: AbortSignal) => this.collector.step(signal);
    if (removeEveryMs) new Worker({ ...parts, name: "removal", intervalMs: removeEveryMs, step }).start();
  }

  /** Each write takes a moment, in which messages arrive and the node may die. */
  private writer() {
    const { world, host, process, table } = this;
    let earlier: Promise<unknown> = Promise.resolve();
    const call = (asked: Parameters<typeof callTable>[1]) => {
      const turn = earlier.then(async () => {
        await process.sleep(host.diskMs + world.between(0.1, 2));
        if (host.isFull) throw new CaskError("NO_SPACE", "the list of names: a simulated error");
        const result = judgeWrite(world, this, asked.name, () => table.transaction(() => callTable(table, asked)));
        world.afterWrite(host, asked.name);
        return result;
      });
      earlier = turn.catch(() => undefined);
      return turn;
    };
    return { call, close: async () => undefined };
  }

  view(): ClusterView {
    const { uuid: self, known, dead, draining, quorum, hasJoined, gossipCount } = this.host;
    if (this.cached && this.gossipCount === gossipCount) return this.cached.view;
    this.gossipCount = gossipCount;
    const text = `${[...known]} ${[...dead]} ${[...draining]} ${hasJoined}`;
    if (this.cached?.text === text) return this.cached.view;
    const nodes = [self, ...known].map((uuid) => {
      const peer = uuid === self ? { isGo: false } : this.peerOf(uuid);
      return {
        uuid,
        baseUrl: uuid,
        zone: this.world.zoneOf(uuid),
        version: "0.11.0",
        live: !dead.has(uuid),
        draining: draining.has(uuid),
        peer,
      };
    });
    const node = (uuid: string) => nodes.find((each) => each.uuid === uuid);
    const facts = { self, nodes, node, ownNode: nodes[0], joined: hasJoined, writeQuorum: quorum };
    this.cached = { text, view: { ...facts, leastReplicas: Math.min(quorum, nodes.length) } as unknown as ClusterView };
    return this.cached.view;
  }

  private peerOf(to: string) {
    const { world } = this;
    const member = messengerOf({
      fetchChanges: async (request, use) => {
        const answer = async ({ replicator }: NamesNode) => [...(await replicator.exchange.answerFetch(request))];
        return use(world.stream(this, to, await world.call(this, to, "fetch", answer)));
      },
      announceChanges: (told) => {
        if (told.wantsLeaseBack) world.recalledLeaseCount++;
        return world.call(this, to, "announce", (at) => at.replicator.exchange.answerAnnouncement(told));
      },
      changeFile: (change) => world.call(this, to, "decide", (at) => at.replicator.decider.decide(change)),
      queryMetadata: (query) => world.call(this, to, "ask", (at) => at.objects.lookup.answer(query)),
    });
    if (!this.peers.has(to)) this.peers.set(to, { member, isGo: false });
    return this.peers.get(to);
  }
}
