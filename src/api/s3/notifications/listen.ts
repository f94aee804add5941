import { once } from "node:events";
import { withTimeout } from "../../../core/async/deadlines.ts";
import { CaskError, hasCode } from "../../../core/errors.ts";
import { type EventFilter, matches, type ObjectEvent } from "../../../model/metadata/store/events/event.ts";
import { recordOf } from "../../../model/notifications/record.ts";
import { holdPage, releaseMemory } from "../../http/transfer/request-memory.ts";
import { closeSignal } from "../../http/transfer/responses.ts";
import { checkKinds } from "../../serving/rules/event-kinds.ts";
import { Watcher } from "../../serving/watcher.ts";
import { mustExist } from "../buckets/buckets.ts";
import type { Answer, S3Exchange } from "../context.ts";
import { invalidArgument } from "../errors.ts";
import { countIn, type S3Request } from "../request.ts";

const PING_SECONDS = 10;
const PING_MAX_SECONDS = 60;
const PING = '{"Records":null}\n';

/** `mc mirror --watch` asks for these event types too. They are accepted beside other types, but never sent. */
const OF_BUCKETS = /^s3:Bucket(Created|Removed):\*$/;

/** The most events buffered for one listener. */
const PAGE_COUNT = 100;

/** A client that reconnects misses events, so a partitioned or busy node retries for a while before it disconnects. */
const RETRY_MS = 1_000;
const RETRIES_MAX_COUNT = 30;

/** MinIO's ListenBucketNotification: a line of JSON for each event, until the client leaves. */
export const listen: Answer = async (exchange) => {
  const { context, request, response } = exchange;
  const { feed } = context.objects;
  const signal = closeSignal(response);
  const filter = filterIn(request);
  const waitMs = 1_000 * Math.min(countIn(request.query, "ping") || PING_SECONDS, PING_MAX_SECONDS);
  const watcher = new Watcher({
    access: context.access,
    req: request.http,
    caller: () => context.temporary.refreshCaller(exchange) ?? { key: null, conditionValues: exchange.conditionValues },
    bucket: request.bucket,
    prefix: filter.prefix,
    action: "s3:ListenBucketNotification",
  });
  const select = (events: readonly ObjectEvent[]) => watcher.visible(events.filter((event) => matches(filter, event)));
  const lineOf = (event: ObjectEvent) => {
    const form = { region: context.s3Region, ruleId: "", isEncoded: false, hasMetadata: watcher.mayRead(event) };
    return `${JSON.stringify({ Records: [recordOf(event, form)] })}\n`;
  };
  await mustExist(exchange);
  let cursor = await feed.open(request.bucket, "now");
  response.writeHead(200, {
    "content-type": "text/event-stream",
    "cache-control": "no-cache",
    "x-accel-buffering": "no",
  });
  response.flushHeaders();
  const hold = (count: number) => holdPage(request.http, count);
  const query = { limit: PAGE_COUNT, waitMs, signal, select, hold, authorize: () => watcher.authorize() };
  let failedCount = 0;
  const sendPage = async () => {
    const page = await feed.next(cursor, query).catch((error: unknown) => {
      if (!(hasCode(error, "DONT_KNOW") || hasCode(error, "OVERLOADED")) || ++failedCount > RETRIES_MAX_COUNT)
        throw error;
      watcher.authorize();
      return context.clock.sleep(RETRY_MS, signal).catch(() => undefined);
    });
    if (page) {
      cursor = page.cursor;
      failedCount = 0;
    }
    await write(exchange, page?.events.map(lineOf).join("") || PING, signal);
    releaseMemory(request.http);
  };
  while (!signal.aborted && !feed.isStopped) await sendPage();
  response.end();
};

async function write({ context, response }: S3Exchange, text: string, signal: AbortSignal): Promise<void> {
  if (signal.aborted || response.write(text)) return;
  const drained = once(response, "drain", { signal }).catch(() => undefined);
  const stalled = () => new CaskError("STALLED", "the listener accepts no events");
  await withTimeout(context.clock, context.writeTimeoutMs, drained, stalled);
}

function filterIn({ parameters }: S3Request): EventFilter {
  const all = (wanted: string) => parameters.flatMap(([name, value]) => (name === wanted ? value : []));
  const one = (name: string) => {
    if (all(name).length > 1) throw invalidArgument(`Cannot specify more than one ${name} rule`);
    return all(name)[0] ?? "";
  };
  const events = [...new Set(all("events"))];
  const ofObjects = events.filter((event) => !OF_BUCKETS.test(event));
  checkKinds(ofObjects.length > 0 ? ofObjects : events);
  return { events, prefix: one("prefix"), suffix: one("suffix") };
}
