import { readFile, rename, writeFile } from "node:fs/promises";
import type { Command } from "commander";
import type { WebhooksStatus } from "../../api/schemas/events.ts";
import { pathTo } from "../../api/schemas/routes.ts";
import type { Cask } from "../../client/cask-on-node.ts";
import { systemCode } from "../../core/errors.ts";
import { formatBytes, formatSeconds } from "../../core/format.ts";
import { printable } from "../../core/printable.ts";
import { post } from "./operations.ts";
import { type Terminal, table } from "./terminal.ts";
import { localTime, timeIn } from "./times.ts";
import { placeIn } from "./transfers.ts";

export interface CommandContext {
  readonly terminal: () => Terminal;
  readonly client: () => Cask;
  /** Sends the cluster's secret, if this shell has it. */
  readonly admin: () => Cask;
}

interface WatchFlags {
  readonly since?: string;
  readonly cursorFile?: string;
  readonly suffix?: string;
  readonly follow: boolean;
}

const SINCE = ["--since <time>", "begin at a time, such as '2 hours ago' or 2026-12-24T09:00"] as const;

export function addEventCommands(cask: Command, { terminal, client, admin }: CommandContext): void {
  cask
    .command("watch <place>")
    .description("print each creation and deletion in <bucket>/<prefix>")
    .option(...SINCE)
    .option("--cursor-file <file>", "resume where the last run with this file stopped")
    .option("--suffix <text>", "only object keys that end with this text")
    .option("--no-follow", "exit after the last event")
    .action((place, flags) => watch(client(), terminal(), place, flags));
  const ask = async (request: object) => {
    const answer = await post<{ done: string }>(admin(), pathTo("webhooks"), request);
    await terminal().result(answer, answer.done);
  };
  const events = cask
    .command("events")
    .description("show the backlog and the last error of each webhook")
    .action(() => showWebhooks(admin(), terminal()));
  events
    .command("test <webhook>")
    .description("send a test event (admin)")
    .action((target) => ask({ action: "test", target }));
  events
    .command("skip <bucket> [webhook]")
    .description("skip the event that a webhook refuses (admin)")
    .option("--all", "skip the whole backlog")
    .action((bucket, target, { all }) => ask({ action: "skip", bucket, target, all }));
  events
    .command("replay <bucket> [webhook]")
    .description("resend the events since a given time (admin)")
    .requiredOption(...SINCE)
    .action((bucket, target, { since }) => ask({ action: "replay", bucket, target, since: timeOf(client(), since) }));
}

function timeOf(cask: Cask, text: string): Date {
  return timeIn(text, cask.requests.clock.wallMs());
}

async function watch(cask: Cask, terminal: Terminal, place: string, { since, cursorFile, ...flags }: WatchFlags) {
  const { bucket, name: prefix } = placeIn(place);
  const cursor = (cursorFile && (await savedIn(cursorFile))) || (since === undefined ? undefined : timeOf(cask, since));
  const onCursor = async (text: string) => {
    if (!cursorFile) return;
    await writeFile(`${cursorFile}.new`, `${text}\n`, { flush: true });
    await rename(`${cursorFile}.new`, cursorFile);
  };
  for await (const event of cask.bucket(bucket).watch({ ...flags, prefix, cursor, onCursor })) {
    const { time, type, size, name } = event;
    const bytes = size === undefined ? "" : formatBytes(size);
    const cells = [localTime(new Date(time)).padEnd(29), type, bytes.padStart(9), printable(name)];
    await terminal.result({ bucket, ...event }, cells.join("  "));
  }
}

function savedIn(file: string): Promise<string> {
  return readFile(file, "utf8").then(
    (text) => text.trim(),
    (error: unknown) => (systemCode(error) === "ENOENT" ? "" : Promise.reject(error)),
  );
}

async function showWebhooks(cask: Cask, terminal: Terminal): Promise<void> {
  const status = await cask.requests.json<WebhooksStatus>(pathTo("webhooks"));
  const { targets, queues, problems } = status;
  const rows = queues.map(({ target, bucket, state, backlog, oldest_age_seconds: age, last_error: error }) => [
    ...[target, bucket, state, String(backlog), backlog > 0 ? formatSeconds(age) : "-"],
    error ? printable([error.name ?? [], error.message].flat().join(": ")) : "-",
  ]);
  for (const name of targets) if (!queues.some(({ target }) => target === name)) rows.push([name, "-", "no rule"]);
  const head = ["WEBHOOK", "BUCKET", "STATE", "BACKLOG", "OLDEST", "LAST ERROR"];
  const text = rows.length > 0 ? table([head, ...rows.sort()]) : ["there are no webhooks: set CASK_WEBHOOKS"];
  await terminal.result(status, [...text, ...problems.map((problem) => `PROBLEM: ${problem}`)]);
}
