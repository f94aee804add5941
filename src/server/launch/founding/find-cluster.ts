import type { Config } from "../../../config/config.ts";
import { establishTrust } from "../../../config/trust.ts";
import type { Services } from "../../../core/services.ts";
import { NodeClient } from "../../../dht/peer/node-client.ts";
import { deriveNodeSecret } from "../../../dht/peer/protocol.ts";
import { readAuthorities } from "../../node/certificates.ts";
import { type FoundCluster, newCluster, runningCluster } from "./decision.ts";
import { assertOwnAddress } from "./own-address.ts";
import { askAt, type Founder, type Surveyor, survey } from "./survey.ts";
import { WaitingRoom } from "./waiting-room.ts";

const ASK_EVERY_MS = 400;
const LOG_EVERY_MS = 60_000;

/** A node opens its gossip port before its main port. After so many surveys, gossip alone must do. */
const GOSSIP_ONLY_COUNT = 12;

export interface ClusterSearch extends Services {
  readonly config: Config;
  readonly founder: Founder;
}

export interface ClusterWait extends ClusterSearch {
  /** Drives of this machine that can't be read, and so may hold the cluster. */
  readonly unreadable: readonly string[];
  /** `--new-cluster`: whatever does not answer has no data. */
  readonly isForced: boolean;
  /** The URLs of the main ports of the other hosts, if the command line names them. */
  readonly otherHostUrls: readonly string[];
  readonly signal: AbortSignal;
}

/** Asks the other machines once. Returns null if none of them shows a cluster. */
export function lookForCluster(search: ClusterSearch): Promise<FoundCluster | null> {
  const { neighbors, cluster } = search.founder;
  return withSurveyor(search, async (surveyor) => runningCluster(await survey(surveyor, neighbors), cluster));
}

/** For a machine with data whose address has changed. Rejects with BAD_CONFIG if another machine answers there. */
export function checkNewAddress(search: ClusterSearch): Promise<void> {
  const claim = { url: search.config.CASK_BASE_URL, machine: search.founder.machine };
  return withSurveyor(search, async (surveyor) => assertOwnAddress(claim, await askAt(surveyor, claim.url), []));
}

/**
 * Waits until another machine has a cluster, or until all answer and are empty. There is no time limit: a machine
 * that is silent may hold the only copy of the data. Rejects with the reason of the signal, or with BAD_CONFIG.
 */
export async function waitForCluster(wait: ClusterWait): Promise<FoundCluster> {
  const { config, founder, unreadable, isForced, otherHostUrls, clock, log, signal } = wait;
  const room = new WaitingRoom(config, unreadable.length === 0 ? founder : null, clock);
  let loggedMs = 0;
  let gossipCount = 0;
  return withSurveyor(wait, async (surveyor) => {
    await room.open();
    for (let round = 0; ; round++) {
      if (round > 0) await clock.sleep(ASK_EVERY_MS, signal);
      const [answers, atOwnUrl, atOtherHosts] = await Promise.all([
        survey(surveyor, founder.neighbors),
        askAt(surveyor, config.CASK_BASE_URL),
        Promise.all(otherHostUrls.map((url) => askAt(surveyor, url))),
      ]);
      assertOwnAddress({ url: config.CASK_BASE_URL, machine: founder.machine }, atOwnUrl, atOtherHosts);
      const running = runningCluster(answers, founder.cluster);
      if (running) return running;
      gossipCount = answers.some(({ kind }) => kind === "gossiping") ? gossipCount + 1 : 0;
      if (gossipCount >= GOSSIP_ONLY_COUNT) return newCluster([], founder);
      if (gossipCount > 0) continue;
      const silent = answers.filter((answer) => answer.kind === "silent");
      const awaited = [...unreadable, ...silent.map(({ name }) => name)];
      if (awaited.length === 0 || isForced) {
        if (awaited.length > 0)
          log.warn({}, `--new-cluster: founding a cluster without ${awaited.join(", ")}. Remove the flag now`);
        else log.info({}, "all machines answer and are empty: founding a new cluster");
        return newCluster(answers, founder);
      }
      const reason = waitingMessage([...unreadable, ...silent.map(({ name, why }) => `${name} (${why})`)]);
      if (reason === room.reason && clock.nowMs() < loggedMs + LOG_EVERY_MS) continue;
      room.reason = reason;
      loggedMs = clock.nowMs();
      log.warn({}, reason);
    }
  }).finally(() => room.close());
}

function waitingMessage(awaited: readonly string[]): string {
  const advice = "If you are sure that they have no data, start one machine once with --new-cluster";
  return `this machine is empty, and is waiting for ${awaited.join(", ")} before it founds a cluster. ${advice}`;
}

async function withSurveyor<T>(
  { config, founder }: ClusterSearch,
  work: (surveyor: Surveyor) => Promise<T>,
): Promise<T> {
  const secret = deriveNodeSecret(config.CASK_CLUSTER_SECRET as string);
  establishTrust(config.CASK_SSL_CA, [config.CASK_BASE_URL]);
  const client = new NodeClient({ nodeSecret: () => secret, authorities: await readAuthorities(config.CASK_SSL_CA) });
  try {
    return await work({ client, config, machine: founder.machine });
  } finally {
    await client.close();
  }
}
