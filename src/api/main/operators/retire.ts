import { CaskError } from "../../../core/errors.ts";
import { formatBytes, formatCount } from "../../../core/format.ts";
import { drainRefusal } from "../../../dht/repair/drain-refusal.ts";
import type { Retirement } from "../../schemas/status.ts";
import type { OperatorContext } from "../../serving/context.ts";
import { shortfallWithout } from "../../status/capacity.ts";
import { reasonsToKeep } from "../../status/health/recovery.ts";
import { impactOf } from "../../status/impact.ts";
import { findMachine } from "../../status/machines.ts";
import { measureConclusively } from "../../status/snapshot.ts";
import { readObjectSizes } from "../../status/space.ts";
import type { Survey } from "../../status/survey.ts";

interface RetireRequest {
  readonly force: boolean;
  /** See `doubtAboutDrain`. */
  readonly waitedMs?: number | undefined;
}

/** Takes the next step to retire a machine: removes its dead nodes, and drains the others. It is safe to repeat. */
export async function retireMachine(
  context: OperatorContext,
  survey: Survey,
  name: string,
  request: RetireRequest,
): Promise<Retirement> {
  const progress = await nextStep(context, survey, name, request);
  const warnings = [
    ...aboutMachines(progress.machine, survey),
    ...(await aboutSpace(context, progress.machine, survey)),
  ];
  return { ...progress, warning: warnings.join(" ") || undefined };
}

/**
 * Warns if the other machines lack space. A dead machine is removed in any case, because it may hold up a rebuild or
 * the handover of a vote.
 */
async function aboutSpace(context: OperatorContext, retired: string, survey: Survey): Promise<string[]> {
  const { nodes } = findMachine(survey.machines, retired);
  const shortfallBytes = shortfallWithout(nodes, survey, await readObjectSizes(context));
  if (!shortfallBytes) return [];
  return [
    `The other machines lack about ${formatBytes(shortfallBytes)} for its replicas. ` +
      "Add space now: a drain waits for it, and the repair of lost replicas deletes old history to make room.",
  ];
}

function aboutMachines(retired: string, { machines, nodes }: Survey): string[] {
  const isStaying = (uuid: string) => nodes.some((node) => node.uuid === uuid && !node.isDraining);
  const count = machines.filter((machine) => machine.id !== retired && machine.nodes.some(isStaying)).length;
  if (count >= 3) return [];
  return [
    `This leaves ${formatCount(count, "machine")}. It takes three to keep serving all requests while one is down.`,
  ];
}

async function nextStep(
  context: OperatorContext,
  survey: Survey,
  name: string,
  { force, waitedMs }: RetireRequest,
): Promise<Retirement> {
  const { cluster, departures, forget } = context;
  const { id: machine, nodes: uuids } = findMachine(survey.machines, name);
  const nodes = survey.nodes.filter(({ uuid }) => uuids.includes(uuid));
  const running = nodes.flatMap(({ uuid, isUp }) => (isUp ? uuid : []));
  const down = uuids.filter((uuid) => !running.includes(uuid));
  const silent = down.filter((uuid) => cluster.view().node(uuid)?.live);
  if (silent.length > 0) {
    return { machine, state: "waiting", text: `waiting until ${urlsOf(context, silent)} responds or counts as dead` };
  }
  const pending = nodes.flatMap(({ uuid, isDraining }) => (isDraining && cluster.retiredMs(uuid) ? [] : uuid));
  if (running.some((uuid) => pending.includes(uuid))) {
    const refusal =
      refusalToDrain(context, survey, uuids) ?? (force ? null : await capacityRefusal(context, survey, uuids));
    if (refusal) throw new CaskError("BAD_REQUEST", `${name} can't be retired: ${refusal}`);
  }
  const hasUndrainedDeadNode = nodes.some(({ isUp, isDrained }) => !isUp && !isDrained);
  if (!force && hasUndrainedDeadNode && impactOf(survey).mayLoseData) {
    const missing = survey.nodes.flatMap(({ uuid, isUp }) => (isUp ? [] : uuid));
    throw new CaskError(
      "BAD_REQUEST",
      `retiring ${name} could lose data that only these nodes have: ${urlsOf(context, missing)}. ` +
        'Start them, or accept the loss with --force. "cask lost" lists the objects that are known to be affected',
    );
  }
  await departures.retire(pending);
  // Dead nodes are removed even on a running machine, because no vote can be handed over while a voter is down.
  for (const uuid of down) await forget.forget(uuid, false);
  if (running.length === 0)
    return { machine, state: "done", text: "the machine is retired, and its nodes are removed" };
  const waits = running.flatMap((uuid) => waitOf(context, survey, uuid) ?? []);
  if (waits.length > 0) return { machine, state: "draining", text: waits.join("\n") };
  const doubt = await doubtAboutDrain(context, running, waitedMs);
  if (doubt !== null) return { machine, state: "draining", text: doubt };
  return { machine, state: "done", text: "the machine is retired. Switch it off, and the cluster removes its nodes" };
}

/**
 * A drain may have ended long before the operator asks, and the other nodes may have lost replicas since. Returns why
 * the finished drains of these nodes don't count yet for somebody who asked `waitedMs` ago, or null. Callers that send
 * no time get no doubt.
 */
export async function doubtAboutDrain(
  context: OperatorContext,
  uuids: readonly string[],
  waitedMs: number | undefined,
): Promise<string | null> {
  if (waitedMs === undefined) return null;
  const reasons = reasonsToKeep(uuids, await measureConclusively(context, waitedMs));
  return reasons.length === 0 ? null : `all blobs were moved, but don't switch anything off yet: ${reasons.join("; ")}`;
}

/** Returns why a drain of these nodes could never end, or null. */
export function refusalToDrain(context: OperatorContext, survey: Survey, uuids: readonly string[]): string | null {
  const view = context.cluster.view();
  const failing = uuids.filter((uuid) => survey.reports.get(uuid)?.state.isFailing);
  if (failing.length > 0) {
    return (
      `the drive of ${urlsOf(context, failing)} refuses writes, so it can't record a drain. ` +
      'Stop it, and then run "cask retire" or "cask remove"'
    );
  }
  // Gossip may not have reported a drain that has just begun.
  const leaving = survey.nodes.flatMap(({ uuid, isDraining }) => (isDraining || uuids.includes(uuid) ? uuid : []));
  return drainRefusal(view, leaving) ?? view.disagreements[0] ?? null;
}

/** Returns why the data of these nodes would probably find no room, or null. */
export async function capacityRefusal(
  context: OperatorContext,
  survey: Survey,
  uuids: readonly string[],
): Promise<string | null> {
  // The CLI repeats its request, and a drain that has begun must not be refused halfway.
  const isUnderWay = survey.nodes.some(({ uuid, isDraining }) => isDraining && uuids.includes(uuid));
  const shortfallBytes = isUnderWay ? 0 : shortfallWithout(uuids, survey, await readObjectSizes(context));
  if (!shortfallBytes) return null;
  return (
    `its data does not fit on the other drives, which lack about ${formatBytes(shortfallBytes)} of space. ` +
    'Add a drive or a machine first, or delete objects and run "cask purge"'
  );
}

/** Returns why a retired node must keep running, or null. */
function waitOf(context: OperatorContext, { reports }: Survey, uuid: string): string | null {
  const url = urlsOf(context, [uuid]);
  const drain = reports.get(uuid)?.drain;
  if (drain?.state !== "done") return `${url}: ${drain?.state === "draining" ? drain.text : "the drain begins"}`;
  const staying = [...reports.values()].filter(({ state }) => !state.isDraining);
  const isKnown = staying.length > 0 && staying.every(({ removable }) => removable.includes(uuid));
  return isKnown ? null : `${url}: drained, but not all nodes know that yet`;
}

function urlsOf({ cluster }: OperatorContext, uuids: readonly string[]): string {
  return uuids.map((uuid) => cluster.view().node(uuid)?.baseUrl ?? uuid).join(", ");
}
