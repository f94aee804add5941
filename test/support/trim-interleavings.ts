import { CaskError } from "../../src/core/errors.ts";
import { type Key, keyOfBytes } from "../../src/core/key.ts";
import { silentLogger } from "../../src/core/log.ts";
import type { Random } from "../../src/core/random.ts";
import { type ClusterView, clusterView, type ViewNode } from "../../src/dht/cluster/cluster-view.ts";
import type { BlobSource, Peer, RemotePeer } from "../../src/dht/peer/peer.ts";
import { Trim } from "../../src/dht/repair/trim.ts";
import { LocalPeer } from "../../src/dht/replica/local-peer.ts";
import { VouchServer } from "../../src/dht/replica/vouch-server.ts";
import type { Generation } from "../../src/dht/storage/backend.ts";
import { MemoryBackend } from "../../src/dht/storage/memory.ts";
import { HEALTHY_WRITES } from "./fakes/healthy-writes.ts";
import { NO_EPOCHS } from "./fakes/no-epochs.ts";
import { SeededRandom } from "./fakes/seeded-random.ts";
import { IDLE } from "./fakes/unwired.ts";
import { SimClock, SimTime } from "./sim/sim-clock.ts";
import { storeBlob } from "./storage/store-blob.ts";

const BYTES = Buffer.from("kept by too many");
const KEY = keyOfBytes(BYTES);
const NODES = 4;
const GRACE_MS = 1_000;

/** A backend in which each call takes a random time, and which reports deletes. */
class SlowBackend extends MemoryBackend {
  onDeleted: () => void = () => undefined;
  wait: () => Promise<void> = () => Promise.resolve();
  failsDelete = false;

  override async stat(key: Key) {
    await this.wait();
    return super.stat(key);
  }

  override async get(key: Key) {
    await this.wait();
    return super.get(key);
  }

  override async delete(key: Key, generation: Generation) {
    await this.wait();
    if (this.failsDelete) {
      // The delete is executed but its result is lost, so the outcome is unknown until it is
      // checked.
      this.failsDelete = false;
      if (await super.delete(key, generation)) this.onDeleted();
      throw new CaskError("STORAGE_FAILED", "no answer");
    }
    const deleted = await super.delete(key, generation);
    if (deleted) this.onDeleted();
    return deleted;
  }

  hasCopy(): boolean {
    return this.copies.has(KEY);
  }

  lacks(): boolean {
    return false;
  }

  wasHere(): boolean {
    return false;
  }

  digest(): never {
    throw new Error("not asked for here");
  }

  keysIn(): never {
    throw new Error("not asked for here");
  }
}

interface Party {
  readonly uuid: string;
  readonly backend: SlowBackend;
  store: LocalPeer;
  vouchServer: VouchServer;
  trim: Trim;
  clock: SimClock;
}

export interface Interleaving {
  readonly deletes: number;
  /** The smallest number of intact replicas at any time. */
  readonly fewest: number;
}

/**
 * Four nodes with one blob and different preference lists trim at the same time. Messages and disk
 * calls take random times, and nodes stall, restart, and receive the blob again. Returns the
 * smallest number of replicas that ever existed.
 */
export async function runInterleaving(seed: number, maxReplication: number): Promise<Interleaving> {
  const random = new SeededRandom(seed);
  const time = new SimTime();
  const parties: Party[] = [];
  let deletes = 0;
  let fewest = NODES;
  const count = () => parties.filter(({ backend }) => backend.hasCopy()).length;
  for (let i = 0; i < NODES; i++) {
    const backend = new SlowBackend(random);
    await storeBlob(backend, BYTES);
    backend.wait = () => pause(time, random);
    backend.onDeleted = () => {
      deletes++;
      fewest = Math.min(fewest, count());
    };
    backend.failsDelete = random.next() < 0.2;
    parties.push({ uuid: `n${i}`, backend } as Party);
  }
  for (const party of parties) begin(party);
  await time.runUntil(GRACE_MS + 1);
  for (const party of parties) {
    time.at(time.nowMs + random.next() * 20, () => void step(party));
    time.at(time.nowMs + 20 + random.next() * 20, () => void step(party));
    if (random.next() < 0.15) time.at(time.nowMs + random.next() * 30, () => begin(party));
    if (random.next() < 0.2) time.at(time.nowMs + random.next() * 30, () => party.clock.freeze(random.next() * 50));
    if (random.next() < 0.2) time.at(time.nowMs + random.next() * 30, () => void put(party));
  }
  await time.runUntil(GRACE_MS + 200);
  return { deletes, fewest: Math.min(fewest, count()) };

  /** Starts a process, whose earlier memory is lost. */
  function begin(party: Party): void {
    party.clock?.kill();
    party.clock = new SimClock(time, 0);
    // Each node has its own ring, which here has been stable for a long time.
    const order = shuffled(
      parties.map(({ uuid }) => uuid),
      random,
    );
    const view = () => viewOf(party, order);
    party.store = new LocalPeer({
      ...IDLE.localPeer,
      uuid: party.uuid,
      backend: party.backend,
      isIncomplete: () => false,
      writes: HEALTHY_WRITES,
      onQuarantined: () => undefined,
      clock: party.clock,
      log: silentLogger(),
    });
    party.vouchServer = new VouchServer({
      ...IDLE.localPeer,
      view,
      replicas: party.store,
      writes: { isDraining: false, inConflict: false },
      trimGraceMs: time.nowMs === 0 ? 0 : GRACE_MS,
      clock: party.clock,
    });
    party.trim = new Trim({
      epochs: NO_EPOCHS,
      view,
      localPeer: party.store,
      graceMs: 0,
      dryRun: false,
      onDeleted: () => undefined,
      clock: party.clock,
      random,
      log: silentLogger(),
    });
  }

  async function step(party: Party): Promise<void> {
    party.trim.add(KEY);
    await party.trim.step(new AbortController().signal).catch(() => undefined);
  }

  async function put(party: Party): Promise<void> {
    const source: BlobSource = {
      sizeBytes: BYTES.length,
      async *read() {
        yield BYTES;
      },
    };
    await party.store.put(KEY, source).catch(() => undefined);
  }

  function viewOf(self: Party, order: readonly string[]): ClusterView {
    const nodes = parties.map(({ uuid }): ViewNode => {
      const peer = (uuid === self.uuid ? self.store : remote(uuid)) as Peer;
      const flags = {
        writeable: true,
        live: true,
        suspect: false,
        version: "",
        awaited: false,
        draining: false,
        unaware: false,
        knownStore: "",
        zone: "",
      };
      return { uuid, baseUrl: `http://${uuid}`, peer, ...flags };
    });
    const placement = { order: () => order, segments: () => [] };
    return clusterView({
      self: self.uuid,
      nodes,
      placement,
      repairPlacement: placement,
      replication: maxReplication,
      maxReplication,
      writeQuorum: maxReplication,
      leastReplicas: maxReplication,
      ringDigest: "the same everywhere: the guard against other views is off",
      stableSinceMs: 0,
      disagreements: [],
      joined: true,
    });
  }

  function remote(uuid: string): RemotePeer {
    const target = () => parties.find((party) => party.uuid === uuid) as Party;
    const call = async <T>(serve: (party: Party) => Promise<T>): Promise<T> => {
      await pause(time, random);
      const answer = await serve(target());
      await pause(time, random);
      return answer;
    };
    return {
      uuid,
      baseUrl: `http://${uuid}`,
      isGo: false,
      has: (keys) => call(({ store }) => store.has(keys)),
      vouch: (request) => call(({ vouchServer }) => vouchServer.vouch(request)),
    } as Partial<RemotePeer> as RemotePeer;
  }
}

function pause(time: SimTime, random: Random): Promise<void> {
  return new Promise((resolve) => void time.at(time.nowMs + random.next() * 10, resolve));
}

function shuffled<T>(list: readonly T[], random: Random): T[] {
  const left = [...list];
  return list.map(() => left.splice(Math.floor(random.next() * left.length), 1)[0] as T);
}
