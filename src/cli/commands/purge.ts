/** `cask purge`. */

import type { PlaceContents, PurgeAnswer } from "../../api/schemas/purge.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { NodeStatus } from "../../api/schemas/status.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { CaskError, messageOf } from "../../core/errors.ts";
import { formatCount } from "../../core/format.ts";
import {
  digestOfPlace,
  formatPlace,
  hintForEmpty,
  isPrefix,
  type Place,
  parsePlace,
  parseUnaskedPlace,
} from "../../core/place.ts";
import { quoted } from "../../core/printable.ts";
import type { Terminal } from "./terminal.ts";

const POLL_MS = 200;
const NOTE_AFTER_MS = 3_000;
/** The nodes go on by themselves afterwards. */
const WAIT_MAX_MS = 60_000;

const LATER = 'Each node finishes while it runs. "cask status" shows what remains';

const UNFINISHED_UPLOAD =
  "NOT erased: the parts of an unfinished multipart upload. Complete or abort it with an S3 client, and purge again";

type Unerased = NonNullable<NodeStatus["unerased"]>[number];

/** What the nodes have reported after a purge. */
interface Progress {
  /** Says where it goes on, or is null if all nodes have finished. */
  readonly unfinished: string | null;
  readonly unerased: readonly Unerased[];
}

export async function purge(cask: Cask, terminal: Terminal, place: string | undefined, { all = false, yes = false }) {
  if (place !== undefined && all)
    throw new CaskError("BAD_REQUEST", "nothing was purged: give a place or --all, not both");
  if (place !== undefined) return purgePlace(cask, terminal, yes ? parseUnaskedPlace(place) : parsePlace(place), yes);
  // In a script, an unset variable must not turn the purge of one place into that of all buckets.
  if (!(all && yes) && (yes || !process.stdin.isTTY)) {
    throw new CaskError("BAD_REQUEST", "nothing was purged: name a place, or purge all buckets with --all --yes");
  }
  if (!yes) await confirm(terminal, "the deleted and overwritten objects of ALL buckets");
  return purgeAll(cask, terminal);
}

async function confirm(terminal: Terminal, what: string): Promise<void> {
  if (await terminal.confirm(`Erase ${what} from every drive? That can't be undone.`)) return;
  throw new CaskError("BAD_REQUEST", "nothing was purged");
}

/** It mostly serves to free space, so it fails only for data that no node is going to erase. */
async function purgeAll(cask: Cask, terminal: Terminal): Promise<void> {
  const answer = await cask.requests.json<PurgeAnswer>(`${pathTo("buckets")}?deleted`, { method: "DELETE" });
  const { unfinished, unerased } = await waitForErasure(cask, terminal);
  const finished = unfinished === null && unerased.length === 0;
  const what = "the deleted and overwritten objects of all buckets, except the versions that versioning keeps";
  const lines = [
    finished ? `erased from every drive ${what}` : `purged ${what}`,
    ...describeRest(unfinished, unerased),
  ];
  await terminal.result({ ...answer, finished, unerased: unerased.map(withoutPlaces) }, lines);
  terminal.note("backups keep what they have saved of these objects, until their snapshots are pruned");
  if (unerased.length > 0) process.exitCode = 1;
}

/** Erases what was deleted in one place, and waits for the running nodes. Exits with 1 if any of its past remains. */
async function purgePlace(cask: Cask, terminal: Terminal, place: Place, yes: boolean): Promise<void> {
  if (!yes) await confirm(terminal, describeScope(place));
  const answer = await requestPurge(cask, place);
  const { unfinished, unerased: ofAllPlaces } = await waitForErasure(cask, terminal);
  const unerased = ofAllPlaces.filter(({ places }) => places?.includes(digestOfPlace(formatPlace(place))) ?? true);
  const finished = unfinished === null && unerased.length === 0;
  const lines = [...describeOutcome(place, answer, finished), ...describeRest(unfinished, unerased)];
  await terminal.result(
    { place: formatPlace(place), ...answer, finished, unerased: unerased.map(withoutPlaces) },
    lines,
  );
  terminal.note(adviseOnBackups(place, answer));
  if (!finished || answer.no_such_bucket || keepsWhatWasMeant(place, answer)) process.exitCode = 1;
}

/** Whoever purges one key that has no past has forgotten to delete it. Under a prefix, current objects are usual. */
function keepsWhatWasMeant(place: Place, { versions, overwritten, unfinished_upload }: PurgeAnswer): boolean {
  if ("blob" in place || !versions) return false;
  if (versions.noncurrent > 0 || unfinished_upload) return true;
  const hasPast = versions.deleted > 0 || overwritten;
  return !isPrefix(place) && versions.current > 0 && !hasPast;
}

function withoutPlaces({ node, why }: Unerased): Unerased {
  return { node, why };
}

function describeRest(unfinished: string | null, unerased: readonly Unerased[]): string[] {
  const lines = unerased.map(({ node, why }) => `NOT erased on ${node}: ${why}. Then purge again`);
  return unfinished === null ? lines : [...lines, `${unfinished}. ${LATER}`];
}

/** Unlike a purge, an erasure from the backup can't spare what the cluster still has, so it refuses such a place. */
function adviseOnBackups(place: Place, { versions }: PurgeAnswer): string[] {
  const command = `cask backup erase TARGET ${quoted(formatPlace(place))}`;
  const mayHaveKept = versions && (versions.current + versions.noncurrent > 0 || versions.incomplete);
  if (!mayHaveKept) return [`backups keep it until you run: ${command}`];
  const option = "--deleted-or-not, which also erases the saved history of what this purge has kept";
  const ways = "blob" in place || !isPrefix(place) ? `Add ${option}` : `Name only the deleted keys, or add ${option}`;
  return [
    `backups keep the purged versions until you run: ${command}`,
    `That command refuses a place that still has objects. ${ways}`,
  ];
}

function describeScope(place: Place): string {
  if ("blob" in place) return `the deleted blob ${place.blob}`;
  return `the deleted and overwritten versions ${isPrefix(place) ? "under" : "of"} ${formatPlace(place)}`;
}

function requestPurge(cask: Cask, place: Place): Promise<PurgeAnswer> {
  const path = `${pathTo("buckets")}?deleted&place=${encodeURIComponent(formatPlace(place))}`;
  return cask.requests.json<PurgeAnswer>(path, { method: "DELETE" });
}

function describeOutcome(
  place: Place,
  { versions, banned, no_such_bucket, unfinished_upload }: PurgeAnswer,
  isFinished: boolean,
): string[] {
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
  if (no_such_bucket) return [`NOT erased, because there is no bucket ${place.bucket}${hint ? `; ${hint}` : ""}`];
  const outcome =
    versions.deleted > 0 || versions.incomplete
      ? erased(`${countOf(versions, "deleted", "deleted or overwritten version")} of ${name}`)
      : `${name} has no deleted or overwritten versions whose data is still kept${hint ? `; ${hint}` : ""}`;
  return [outcome, ...describeKept(versions), ...(unfinished_upload ? [UNFINISHED_UPLOAD] : [])];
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

/** Resolves once all nodes have finished, or if waiting does not help or takes long. */
async function waitForErasure(cask: Cask, terminal: Terminal): Promise<Progress> {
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
      return { unfinished: `it is unknown whether all nodes have erased it: ${messageOf(error)}`, unerased: [] };
    }
    const { node, members, purge, unerased = [] } = status;
    if (!purge) return { unfinished: null, unerased };
    const unfinished = [...(purge.finished_here ? [] : [node.base_url]), ...purge.other_nodes];
    const down = members.filter(({ state }) => state !== "alive").map(({ base_url }) => base_url);
    // The data of a recent multipart upload stays on all nodes until the missing one knows of its deletion.
    const needsMissingNode = purge.versions > 0 && down.length > 0;
    const needsOperator = needsMissingNode || purge.needs_restart || purge.needs_bytes !== undefined;
    const waitedMs = clock.nowMs() - begunMs;
    if (unfinished.every((url) => down.includes(url)) || needsOperator || waitedMs >= WAIT_MAX_MS) {
      const nodes = unfinished.map((url) => (down.includes(url) ? `${url} (down)` : url));
      return { unfinished: `NOT erased yet on ${nodes.join(", ")}`, unerased };
    }
    if (!hasNoted && waitedMs >= NOTE_AFTER_MS) {
      terminal.note(`waiting for ${unfinished.join(", ")}. The purge goes on if you interrupt this command`);
      hasNoted = true;
    }
  }
}
