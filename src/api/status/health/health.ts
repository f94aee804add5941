import type { ListedMachine } from "../../schemas/status.ts";
import { impactOf } from "../impact.ts";
import { describe, outlookOf } from "../outlook.ts";
import type { HealthFacts, ShownNode } from "../snapshot.ts";
import { clusterNotices } from "./cluster-notices.ts";
import { type Level, type Notice, type NoticeCode, notice } from "./notice.ts";
import { recoveryOfAll } from "./recovery.ts";
import { sharedDiskRisk } from "./shared-disks.ts";
import { aboutCapacity, aboutOutage, aboutSecrets, aboutSlowNodes, aboutSurveyedNode } from "./survey-notices.ts";

export const SEVERITY: Readonly<Record<Level, number>> = { good: 0, warn: 1, bad: 2 };

/** With any of these notices, some blobs may have fewer replicas than CASK_REPLICATION. */
const REPLICAS_IN_DOUBT: ReadonlySet<string> = new Set<NoticeCode>([
  "under_replicated",
  "repair_needs_space",
  "few_writers",
  "settings_differ",
  "replicas_unreadable",
  "objects_lost",
  "objects_unavailable",
  "blobs_lost",
  "blobs_unavailable",
]);

/** These report no danger, so they don't replace the verdict about the replicas. */
const HARMLESS: ReadonlySet<string> = new Set<NoticeCode>(["node_slow", "scrub_never_rests"]);

export interface ClusterNotice extends Notice {
  /** The nodes that the notice is about. Empty if it is about the whole cluster. */
  readonly from: readonly ShownNode[];
}

export interface Health {
  /** The level of the most severe notice. */
  readonly level: Level;
  /** The most severe first. There is at least one. */
  readonly notices: readonly ClusterNotice[];
  /** Why no machine should stop yet. `cask wait` returns when this is empty. */
  readonly recovering: readonly string[];
  /** Whether the nodes have confirmed CASK_REPLICATION replicas of every blob. */
  readonly isFullyReplicated: boolean;
  readonly machines: readonly ListedMachine[];
  /** What the failure of each zone would do. */
  readonly outlook: readonly string[];
}

/** Judges the cluster. The status, `cask wait`, the dashboard and the metrics only present this result. */
export function assessHealth(facts: HealthFacts): Health {
  const { status, survey } = facts;
  const recovering = recoveryOfAll(facts);
  const ofCluster = [...aboutOutage(facts), ...clusterNotices(status, impactOf(survey)), ...aboutCapacity(facts)];
  const findings = [...ofCluster.map(aboutCluster), ...noticesOfNodes(facts)];
  findings.push(...[...aboutSecrets(facts), ...aboutSlowNodes(facts)].map(aboutCluster));
  if (findings.every(({ code }) => HARMLESS.has(code))) findings.push(aboutCluster(allIsWell(facts, recovering)));
  const notices = findings.toSorted((a, b) => SEVERITY[b.level] - SEVERITY[a.level]);
  const machines = survey.machines.map((machine) => {
    const impact = impactOf(survey, machine.nodes);
    return { ...machine, may_stop: impact.isHarmless, may_lose_data: impact.mayLoseData, effect: describe(impact) };
  });
  return {
    level: notices[0]?.level ?? "good",
    notices,
    recovering,
    isFullyReplicated: recovering.length === 0 && !notices.some(({ code }) => REPLICAS_IN_DOUBT.has(code)),
    machines,
    outlook: outlookOf(survey),
  };
}

function aboutCluster(found: Notice): ClusterNotice {
  return { ...found, from: [] };
}

/** Combines the notices that several nodes have in common. The figures in the text are those of the first node. */
function noticesOfNodes(facts: HealthFacts): ClusterNotice[] {
  const all = facts.nodes.flatMap((node) =>
    aboutSurveyedNode(node, facts).map((found) => ({ ...found, from: [node] })),
  );
  const groups = Map.groupBy(all, ({ level, code, subject }) => `${level} ${code} ${subject}`);
  return [...groups.values()].map((group) => ({
    ...(group[0] as ClusterNotice),
    from: group.flatMap(({ from }) => from),
  }));
}

/** Returns the notice for a cluster without any findings. */
function allIsWell(facts: HealthFacts, recovering: readonly string[]): Notice {
  const { repair, replication } = facts.status;
  if (repair.reconcile.missingCopies === null) {
    return notice(
      "good",
      "settling",
      "No problems are known.",
      "The first comparison with the other nodes is not complete yet.",
    );
  }
  if (recovering.length > 0) {
    return notice("good", "settling", "No problems are known, but stop no node yet.", `${recovering.join(". ")}.`);
  }
  const risk = replication.wanted === 1 ? "there is only one copy of each object" : sharedDiskRisk(facts);
  const detail = risk
    ? `No damage is known, but ${risk}.`
    : "All blobs are fully replicated, and no damaged replicas are known.";
  return notice("good", "healthy", "Healthy.", detail);
}
