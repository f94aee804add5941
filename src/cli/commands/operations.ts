import { describeDevice, describeEncryption, describeUnsent } from "../../api/schemas/continuous-backup.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { ClusterSpace, ListedNode, NodeStatus, StatusOfAll } from "../../api/schemas/status.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { SystemClock } from "../../core/async/clock.ts";
import { CaskError, hasCode } from "../../core/errors.ts";
import { formatAge, formatBytes, formatCount, formatDue, formatSeconds } from "../../core/format.ts";
import { parseDuration } from "../../core/quantities.ts";
import { describeTooOld, isTooOld } from "../../core/supported-versions.ts";
import { type Terminal, table } from "./terminal.ts";
import { withServerHint } from "./usual-node.ts";

const POLL_MS = 1_000;
/** `cask drain --wait` prints every ten seconds what it waits for, if that has changed. */
const POLLS_PER_NOTE = 10;
/** These notices mean that replicas may be missing, and that waiting does not bring them back. */
const LACKING_CODES = ["objects_lost", "blobs_lost", "few_writers", "replicas_unreadable"];
const MARKS = { bad: "PROBLEM", warn: "note", good: "ok" } as const;

/** Prints the nodes, and what needs attention. Returns false if there is a problem. */
export async function showStatus(cask: Cask, terminal: Terminal): Promise<boolean> {
  const status = await cask.requests.json<StatusOfAll>(`${pathTo("status")}?notices`);
  const { node, members, notices, outlook = [] } = status;
  const row = (each: ListedNode, state: string) => [
    each.uuid,
    state,
    each.zone ?? "-",
    each.free_bytes === null ? "-" : formatBytes(each.free_bytes),
    each.version,
    each.base_url,
  ];
  const rows = [row(node, "alive"), ...members.map((member) => row(member, member.state))].sort();
  const lines = notices.map(({ level, text, nodes }) => {
    return `${MARKS[level]}: ${nodes.length > 0 ? `${nodes.join(", ")}: ` : ""}${text}`;
  });
  const keys = (status.names?.encryption_keys ?? []).map(({ id, versions, for_new_files }) => {
    const need = versions > 0 ? `needed by ${formatCount(versions, "version")}` : "needed by no object";
    return `encryption key ${id}: ${for_new_files ? "for new objects, " : ""}${need}`;
  });
  const text = [
    ...table([["NODE", "STATE", "ZONE", "FREE", "VERSION", "ADDRESS"], ...rows]),
    "",
    ...lines,
    ...outlook,
    ...describeScrubs(status),
    ...describeBlobs(status),
    ...(status.space ? describeSpace(status.space) : []),
    ...keys,
    ...describeBackup(status),
  ];
  await terminal.result(status, text);
  return notices.every(({ level }) => level !== "bad");
}

function describeScrubs({ scrubs = [] }: StatusOfAll): string[] {
  return scrubs.map(({ uuid, last_pass_age_seconds: age, due_seconds: due }) => {
    return `scrub of ${uuid}: last complete pass began: ${formatAge(age)}; next: ${formatDue(due)}`;
  });
}

function describeBackup({ continuous_backup: backup, last_backup: last }: StatusOfAll): string[] {
  if (!backup) return last ? [`last backup: ${formatSeconds(last.age_seconds)} ago, ${describeEncryption(last)}`] : [];
  const unsent = describeUnsent(backup);
  const until = (time: string | null, lagSeconds: number) =>
    time === null ? "not complete yet" : `saved until ${time} (${formatSeconds(lagSeconds)} ago)`;
  return [
    `backup to ${backup.target}: ${until(backup.saved_until, backup.lag_seconds)}${describeDevice(backup)}${unsent ? `, ${unsent}` : ""}, ${describeEncryption(backup)}`,
    `backup of blobs stored by hash: ${until(backup.blobs_saved_until, backup.blobs_lag_seconds)}`,
  ];
}

function describeBlobs({ blobs }: StatusOfAll): string[] {
  if (blobs === undefined) return [];
  if (blobs === null) return ["stored by hash: unknown until enough nodes have answered"];
  const amount = `${formatCount(blobs.count, "blob")}, ${formatBytes(blobs.bytes)}`;
  return [
    `stored by hash, without replicas: ${blobs.estimated ? `about ${amount} (estimated from a sample)` : amount}`,
  ];
}

function describeSpace(space: ClusterSpace): string[] {
  return [
    `objects, without replicas: ${formatBytes(space.current_bytes)} current, ${formatBytes(space.history_bytes)} of history`,
    `on all drives: about ${formatBytes(space.extra_replica_bytes)} of extra replicas, ${formatBytes(space.reclaimable_bytes)} reclaimable`,
  ];
}

/**
 * Waits until all nodes run, have looked at their storage, and have the replicas of everything that was acknowledged
 * before. The next one may then stop, or lose its drive. Returns false after the timeout.
 */
export async function waitForRecovery(cask: Cask, terminal: Terminal, timeout: string): Promise<boolean> {
  const clock = new SystemClock();
  const begunMs = clock.nowMs();
  const endMs = begunMs + timeoutMsOf(timeout);
  let noted = "";
  for (;;) {
    const status = await askAboutRecovery(cask, clock.nowMs() - begunMs);
    const { recovering, machines } = status;
    const isDone = recovering.length === 0;
    const text = recovering.join("; ");
    if (isDone || clock.nowMs() >= endMs) {
      await terminal.result({ recovering, machines }, isDone ? goAheadFor(status) : `stop no node: ${text}`);
      if (!isDone)
        terminal.note(`gave up waiting after ${timeout}. Wait again if repair is under way: "cask status" shows it`);
      return isDone;
    }
    if (text !== noted) terminal.note(text);
    noted = text;
    await clock.sleep(POLL_MS);
  }
}

export function timeoutMsOf(timeout: string): number {
  const ms = parseDuration(timeout, "s");
  if (ms >= 0) return ms;
  throw new CaskError("BAD_REQUEST", "--timeout: expected a duration such as 90s, 10m or 2h");
}

type Recovery = Partial<StatusOfAll> & { readonly recovering: readonly string[] };

function goAheadFor(status: Recovery): string[] {
  const { machines = [], notices = [], space } = status;
  // Nobody expects a single server to keep serving while it is stopped.
  const needed = machines.length > 1 ? machines.filter(({ may_stop }) => !may_stop) : [];
  const warnings = [...Map.groupBy(needed, ({ effect }) => effect)].map(([effect, some]) => {
    return `This cluster can't spare the machine at ${some.map(({ urls }) => urls[0]).join(" or ")}. Without it, ${effect}.`;
  });
  const causes = notices
    .filter(({ code }) => code && LACKING_CODES.includes(code))
    .map(({ code, text, nodes }) => (code === "replicas_unreadable" ? `${nodes.join(", ")}: ${text}` : text));
  let replicas = causes.length > 0 ? "but some blobs may lack replicas" : "and have their replicas";
  if (space?.repair_waits) replicas = "but some blobs lack a replica until there is more space";
  return [`all nodes run, ${replicas}`, ...causes, ...warnings];
}

function askForNotices(cask: Cask, waitedMs: number): Promise<StatusOfAll> {
  return cask.requests.json<StatusOfAll>(`${pathTo("status")}?notices&waited_ms=${Math.floor(waitedMs)}`);
}

async function askAboutRecovery(cask: Cask, waitedMs: number): Promise<Recovery> {
  const status: Recovery = await askForNotices(cask, waitedMs).catch((error: unknown) => {
    if (hasCode(error, "UNAUTHORIZED") || hasCode(error, "FORBIDDEN")) throw error;
    return { recovering: [withServerHint(error)] }; // the node may be starting
  });
  // Such a node would give the go-ahead without having made any node look at its storage.
  if (status.node && isTooOld(status.node.version)) {
    throw new CaskError("NOT_BUILT", describeTooOld(status.node.base_url, status.node.version));
  }
  return status;
}

type Drain = NodeStatus["repair"]["drain"];

export interface DrainOptions {
  readonly wait?: boolean;
  readonly cancel?: boolean;
}

/** Moves all replicas off the node that `cask` addresses. */
export async function drain(cask: Cask, terminal: Terminal, { wait, cancel }: DrainOptions): Promise<void> {
  const clock = new SystemClock();
  const begunMs = clock.nowMs();
  const ask = (form: Record<string, string>) => post<Drain>(cask, pathTo("drain"), form);
  const confirm = () => ask({ waited_ms: String(Math.floor(clock.nowMs() - begunMs)) });
  let progress = await ask(cancel ? { cancel: "true" } : {});
  if (progress.state === "done") {
    progress = await confirm();
    if (progress.state !== "done" && !wait) terminal.note('"cask drain --wait" waits for that');
  }
  if (wait && !cancel) {
    let noted = "";
    for (let polls = 0; progress.state === "draining"; polls++) {
      if (polls % POLLS_PER_NOTE === 0 && progress.text !== noted) terminal.note(progress.text);
      if (polls % POLLS_PER_NOTE === 0) noted = progress.text;
      await clock.sleep(POLL_MS);
      progress = (await cask.requests.json<NodeStatus>(pathTo("status"))).repair.drain;
      if (progress.state === "done") progress = await confirm();
    }
    if (progress.state === "no") throw new CaskError("STOPPING", "the drain was canceled, so replicas are still here");
  }
  await terminal.result(progress, progress.text.split("\n"));
}

/** Frees the space of deleted objects. */
export async function removeNode(cask: Cask, terminal: Terminal, uuid: string): Promise<void> {
  type Result = { uuid: string; told: unknown[]; not_told: { base_url: string }[] };
  const result = await post<Result>(cask, pathTo("forget"), { uuid });
  const missed = result.not_told.map(({ base_url }) => `; ${base_url} did not respond: it learns of the removal later`);
  await terminal.result(
    result,
    `removed ${result.uuid} on ${formatCount(result.told.length, "node")}${missed.join("")}`,
  );
}

export function post<T>(cask: Cask, path: string, form: object): Promise<T> {
  const headers = { accept: "application/json", "content-type": "application/json" };
  const body = () => new Blob([JSON.stringify(form)]);
  // The request is meant for this very node, so it must not fail over to another one.
  return cask.requests.json<T>(path, { method: "POST", headers, body, isRepeatable: false });
}
