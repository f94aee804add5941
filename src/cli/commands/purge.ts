/** `cask purge PLACE`. */

import type { PlaceContents, PurgeAnswer } from "../../api/schemas/purge.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { NodeStatus } from "../../api/schemas/status.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { CaskError, hasCode, messageOf } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import { formatPlace, hintForEmpty, isPrefix, type Place, parsePlace } from "../../core/place.ts";
import { quoted } from "../../core/printable.ts";
import type { Terminal } from "./terminal.ts";

const POLL_MS = 200;
const NOTE_AFTER_MS = 3_000;
/** The nodes go on by themselves afterwards. */
const WAIT_MAX_MS = 60_000;

const LATER =
  'Each node finishes while it runs, but one of version 0.10 only after its upgrade. "cask status" shows what remains';

/** Erases what was deleted in one place, and waits for the running nodes. Exits with 1 unless all have finished. */
export async function purgePlace(cask: Cask, terminal: Terminal, text: string, { yes = false }): Promise<void> {
  const place = parsePlace(text);
  const question = `Erase ${describeScope(place)} from every drive? That can't be undone.`;
  if (!yes && !(await terminal.confirm(question))) throw new CaskError("BAD_REQUEST", "nothing was purged");
  const answer = await requestPurge(cask, place);
  const unfinished = await waitForErasure(cask, terminal);
  const lines = [
    ...describeOutcome(place, answer, unfinished === null),
    ...(unfinished === null ? [] : [`${unfinished}. ${LATER}`]),
  ];
  await terminal.result({ place: formatPlace(place), ...answer, finished: unfinished === null }, lines);
  terminal.note(adviseOnBackups(place, answer));
  if (unfinished !== null) process.exitCode = 1;
}

/** Unlike a purge, an erasure from the backup does not spare what the cluster still has. */
function adviseOnBackups(place: Place, { versions }: PurgeAnswer): string[] {
  const command = `cask backup erase TARGET ${quoted(formatPlace(place))}`;
  const mayHaveKept = versions && (versions.current + versions.noncurrent > 0 || versions.incomplete);
  if (!mayHaveKept) return [`backups keep it until you run: ${command}`];
  const narrower = "blob" in place || !isPrefix(place) ? "" : " To spare them, erase only the deleted keys.";
  return [
    "WARNING: an erasure from the backup also removes the current and noncurrent versions that this purge has kept, " +
      `with all their saved history.${narrower}`,
    `backups keep the purged versions until you run: ${command}`,
  ];
}

function describeScope(place: Place): string {
  if ("blob" in place) return `the deleted blob ${place.blob}`;
  return `the deleted and overwritten versions ${isPrefix(place) ? "under" : "of"} ${formatPlace(place)}`;
}

async function requestPurge(cask: Cask, place: Place): Promise<PurgeAnswer> {
  const path = `${pathTo("buckets")}?deleted&place=${encodeURIComponent(formatPlace(place))}`;
  try {
    return await cask.requests.json<PurgeAnswer>(path, { method: "DELETE" });
  } catch (error) {
    // A node of 0.10 refuses any further parameter with these words.
    if (!hasCode(error, "BAD_REQUEST") || !error.message.includes("supports only ?deleted, which")) throw error;
    throw new CaskError("NOT_BUILT", "nothing was purged, because the node can't purge one place: upgrade all nodes");
  }
}

function describeOutcome(place: Place, { versions, banned }: PurgeAnswer, isFinished: boolean): string[] {
  const name = formatPlace(place);
  const erased = (what: string) => (isFinished ? `erased ${what} from every drive` : `purged ${what}`);
  if ("blob" in place || !versions) {
    if (banned) return [erased(name)];
    return [
      `${name} is neither stored nor banned; ${erased("any bytes that were left of it")}`,
      'unless "cask gc" has deleted it, check the hash',
    ];
  }
  const hint = versions.current + versions.noncurrent === 0 ? hintForEmpty(place) : null;
  const outcome =
    versions.deleted > 0 || versions.incomplete
      ? erased(`${countOf(versions, "deleted", "deleted or overwritten version")} of ${name}`)
      : `${name} has no deleted or overwritten versions whose data is still kept${hint ? `; ${hint}` : ""}`;
  const uploads = "any unfinished multipart upload there keeps its parts: abort it, and purge again";
  return [outcome, ...describeKept(versions), uploads];
}

function describeKept(versions: PlaceContents): string[] {
  const lines: string[] = [];
  if (versions.current > 0) lines.push(`NOT erased, because not deleted: ${countOf(versions, "current", "object")}`);
  if (versions.noncurrent > 0) {
    lines.push(
      `NOT erased, because versioning keeps them: ${countOf(versions, "noncurrent", "noncurrent version")}. ` +
        "Delete them by their version ids with an S3 client, and purge again",
    );
  }
  return lines;
}

function countOf(versions: PlaceContents, state: "deleted" | "current" | "noncurrent", noun: string): string {
  return `${versions.incomplete ? "at least " : ""}${formatCount(versions[state], noun)}`;
}

/** Resolves with null once all nodes have finished. If waiting does not help or takes long, says where data remains. */
async function waitForErasure(cask: Cask, terminal: Terminal): Promise<string | null> {
  const clock = new SystemClock();
  const begunMs = clock.nowMs();
  let hasNoted = false;
  for (;;) {
    // The pause comes first, because another node may answer, and must have heard of the purge by then.
    await clock.sleep(POLL_MS);
    let status: NodeStatus;
    try {
      status = await cask.requests.json<NodeStatus>(pathTo("status"));
    } catch (error) {
      return `it is unknown whether all nodes have erased it: ${messageOf(error)}`;
    }
    const { node, members, purge } = status;
    if (!purge) return null;
    const unfinished = [...(purge.finished_here ? [] : [node.base_url]), ...purge.other_nodes];
    const down = members.filter(({ state }) => state !== "alive").map(({ base_url }) => base_url);
    // The data of a recent multipart upload stays on all nodes until the missing one knows of its deletion.
    const needsMissingNode = purge.versions > 0 && down.length > 0;
    const needsOperator = needsMissingNode || purge.needs_restart || purge.needs_bytes !== undefined;
    const waitedMs = clock.nowMs() - begunMs;
    if (unfinished.every((url) => down.includes(url)) || needsOperator || waitedMs >= WAIT_MAX_MS) {
      const nodes = unfinished.map((url) => (down.includes(url) ? `${url} (down)` : url));
      return `NOT erased yet on ${nodes.join(", ")}`;
    }
    if (!hasNoted && waitedMs >= NOTE_AFTER_MS) {
      terminal.note(`waiting for ${unfinished.join(", ")}. The purge goes on if you interrupt this command`);
      hasNoted = true;
    }
  }
}
