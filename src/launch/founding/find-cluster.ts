import type { Config } from "../../config/config.ts";
import { establishTrust } from "../../config/trust.ts";
import type { Services } from "../../core/services.ts";
import { readAuthorities } from "../../node/certificates.ts";
import { NodeClient } from "../../peer/node-client.ts";
import { deriveNodeSecret } from "../../peer/protocol.ts";
import { type FoundCluster, newCluster, runningCluster } from "./decision.ts";
import { type Founder, type SurveyAnswer, survey } from "./survey.ts";
import { WaitingRoom } from "./waiting-room.ts";

const ASK_EVERY_MS = 400;
const LOG_EVERY_MS = 60_000;

/** A node opens its gossip port before its HTTP port. After so many surveys, gossip alone must do. */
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
  readonly signal: AbortSignal;
}

/** Asks the other machines once. Returns null if none of them shows a cluster. */
export function lookForCluster(search: ClusterSearch): Promise<FoundCluster | null> {
  return withSurvey(search, async (ask) => runningCluster(await ask(), search.founder.cluster));
}

/**
 * Waits until another machine has a cluster, or until all answer and are empty. There is no time limit: a machine
 * that is silent may hold the only copy of the data. Rejects with the reason of the signal, or with BAD_CONFIG.
 */
export async function waitForCluster(wait: ClusterWait): Promise<FoundCluster> {
  const { config, founder, unreadable, isForced, clock, log, signal } = wait;
  const room = new WaitingRoom(config, unreadable.length === 0 ? founder : null, clock);
  let loggedMs = 0;
  let gossipCount = 0;
  return withSurvey(wait, async (ask) => {
    await room.open();
    for (let round = 0; ; round++) {
      if (round > 0) await clock.sleep(ASK_EVERY_MS, signal);
      const answers = await ask();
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

async function withSurvey<T>(
  { config, founder }: ClusterSearch,
  work: (ask: () => Promise<SurveyAnswer[]>) => Promise<T>,
): Promise<T> {
  const secret = deriveNodeSecret(config.CASK_CLUSTER_SECRET as string);
  establishTrust(config.CASK_SSL_CA, [config.CASK_BASE_URL]);
  const client = new NodeClient({ nodeSecret: () => secret, authorities: await readAuthorities(config.CASK_SSL_CA) });
  try {
    return await work(() => survey({ client, config, machine: founder.machine }, founder.neighbors));
  } finally {
    await client.close();
  }
}
