/** Builds, starts and stops one node of the blob cluster. The routes in `api/main/` let others reach it. */
import { untilAny, withTimeout } from "../../core/async/deadlines.ts";
import { type StepResult, Worker } from "../../core/async/worker.ts";
import { CaskError } from "../../core/errors.ts";
import { STOP_TIMEOUT_MS } from "../../core/limits.ts";
import type { Services } from "../../core/services.ts";
import { DEPARTURES_EVERY_MS } from "../cluster/departures.ts";
import { KnownMembers } from "../cluster/known-members.ts";
import type { OpenedBackend } from "../storage/open.ts";
import { buildBlobs } from "./blobs.ts";
import type { Building, DhtDependencies } from "./dependencies.ts";
import { buildMembers, type Members } from "./members.ts";
import { buildRepair } from "./repair.ts";
import { buildReplicas } from "./replicas.ts";
import { NO_UPPER_LAYER } from "./upper-layer.ts";
import { DhtWiring } from "./wiring.ts";

const SPACE_LOOK_EVERY_MS = 5_000;

/** Time to announce to other nodes that this node is leaving. */
const LEAVE_TIMEOUT_MS = 1_500;

/** Time for the late replicas of uploads that a stopping node has answered. Repair makes the rest. */
const LATE_REPLICAS_WAIT_MS = 2_000;

export type Dht = Awaited<ReturnType<typeof buildDht>>;

/** Each part is built from those before it. The caller closes the backend after `stopDht`. */
export async function buildDht(dependencies: DhtDependencies, opened: OpenedBackend, upper = NO_UPPER_LAYER) {
  const { config, machine, clock, log } = dependencies;
  const wiring = new DhtWiring(upper);
  const building = { ...dependencies, upper, wiring };
  const knownMembers = new KnownMembers(config.CASK_STATE_DIR, machine.fileSystem);
  const known = await knownMembers.load();
  const isAlone = config.CASK_NEIGHBORS.length === 0 && known.members.length === 0;
  const replicas = await buildReplicas(building, opened, { isAlone });
  const members = await buildMembers(building, { replicas, knownMembers, known });
  const blobs = await buildBlobs(building, replicas, members);
  const repair = buildRepair(building, opened, replicas, members);
  const { antiEntropy, foreground } = repair;
  const worker = workerMaker(building);
  const spaceWorker = worker("space", SPACE_LOOK_EVERY_MS, async () => {
    await replicas.writes.check();
    await upper.onSpaceChecked();
    return "idle";
  });
  const { workers: memberWorkers, ...woken } = buildMemberWorkers(building, members);
  wiring.connect({ cluster: members.cluster, epochs: members.epochs, antiEntropy, ...woken });
  const workers = [spaceWorker, blobs.twinsWorker, ...memberWorkers, ...repair.workers];
  return { replicas, members, knownMembers, blobs, antiEntropy, foreground, workers, wiring, clock, log };
}

/** `listen` is called when the parts can answer requests. Resolves with its result. */
export async function startDht<T>(
  { members, workers }: Pick<Dht, "members" | "workers">,
  listen: () => Promise<T>,
): Promise<T> {
  const { cluster, gossip } = members;
  await cluster.start();
  const listening = await listen();
  gossip?.gossip.start((event) => gossip.gossipMembers.onEvent(event));
  for (const worker of workers) worker.start();
  return listening;
}

/** `stopListening` must resolve when the last request is answered. */
export async function stopDht(dht: Omit<Dht, "wiring">, stopListening: () => Promise<unknown>): Promise<void> {
  const { members, workers, antiEntropy, blobs, clock } = dht;
  await stoppedInTime(dht, "background work", Promise.all(workers.map((worker) => worker.stop())));
  await stoppedInTime(dht, "the scrub", antiEntropy.save());
  await members.gossip?.gossip.leave(LEAVE_TIMEOUT_MS);
  await stopListening();
  await untilAny(clock, LATE_REPLICAS_WAIT_MS, [...blobs.lateUploads.running], () => false);
  await members.gossip?.gossip.stop();
  await members.close();
  await stoppedInTime(dht, "the list of members", Promise.all([dht.knownMembers.close(), members.epochFile.close()]));
}

/** Never rejects, because a hanging disk must not prevent the shutdown. */
export async function stoppedInTime({ clock, log }: Services, what: string, stopping: Promise<unknown>): Promise<void> {
  const late = () => new CaskError("STOPPING", `not complete after ${STOP_TIMEOUT_MS} ms`);
  await withTimeout(clock, STOP_TIMEOUT_MS, stopping, late).catch((error: unknown) =>
    log.warn({ err: error }, `${what} did not stop in time; exiting anyway`),
  );
}

function buildMemberWorkers(building: Building, { coordinator, epochs, departures, gossip }: Members) {
  const { CASK_CLUSTER_SECRET: secret, CASK_HEARTBEAT_INTERVAL: intervalMs } = building.config;
  const worker = workerMaker(building);
  const place = async (signal: AbortSignal) => {
    const next = await epochs.step();
    await coordinator.step(signal);
    return next;
  };
  const placementWorker = secret === undefined ? null : worker("placement", intervalMs, place);
  const workers = placementWorker ? [placementWorker] : [];
  if (!gossip) return { workers, placementWorker, announceWorker: null };

  const announceWorker = worker("announce", intervalMs, async () => {
    gossip.gossipMembers.announce();
    return "idle";
  });
  workers.push(
    announceWorker,
    worker("departures", DEPARTURES_EVERY_MS, (signal) => departures.step(signal)),
    worker("join", intervalMs, (signal) => gossip.join.step(signal)),
  );
  return { workers, placementWorker, announceWorker };
}

function workerMaker({ clock, random, log }: Building) {
  return (name: string, intervalMs: number, step: (signal: AbortSignal) => Promise<StepResult>) =>
    new Worker({ name, intervalMs, step, clock, random, log });
}
