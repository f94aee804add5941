import { setImmediate as turn } from "node:timers/promises";
import { Semaphore } from "../../../core/async/semaphore.ts";
import { CaskError, ignoring } from "../../../core/errors.ts";
import { formatNumber } from "../../../core/format.ts";
import { noMemory } from "../../../core/memory/allowance.ts";
import { memorySizes } from "../../../core/memory/budget.ts";
import { parseJsonObject } from "../../../dht/peer/protocol.ts";
import { chunksOf, closing, copiesOf } from "../../../dht/replica/opened.ts";
import { hasCustomerKey } from "../../../model/encryption/hashes.ts";
import type { ObjectVersion } from "../../../model/metadata/object-version.ts";
import { withConditions } from "../../access/caller.ts";
import { readDocument } from "../../http/transfer/read-body.ts";
import { releaseMemory } from "../../http/transfer/request-memory.ts";
import { assertKnown, closeSignal, drainedOrClosed } from "../../http/transfer/responses.ts";
import { auditItem, noteForAudit } from "../../serving/audit/audit.ts";
import type { ObjectExchange } from "../../serving/context.ts";
import { ArchivePaths, safePath } from "./archive-paths.ts";
import { type ListPage, stepsOf } from "./long-lists.ts";

/** The library counts the entries of small archives in 16 bits. */
const OBJECTS_MAX_COUNT = 65_000;
const SELECTION_MAX_BYTES = 2 * 2 ** 20;

/** Limits concurrent downloads, because each archive keeps all its object keys in memory until it ends. */
const ARCHIVES = new Semaphore("downloads of archives", 8, 0);

/** An object takes about 1 KiB until then, so an archive with more than these is large. */
const SMALL_MAX_COUNT = 4_000;
let largeCount = 0;

/** The selected objects and folders. Their names are relative to `prefix`, here and in the archive. */
interface Selection {
  readonly bucket: string;
  readonly prefix: string;
  readonly files: readonly string[];
  readonly folders: readonly string[];
}

/** `/files/<bucket>/?archive&prefix=<folder>`: GET sends all objects of the folder as ZIP, POST a selection. */
export async function answerArchive(exchange: ObjectExchange, bucket: string, query: URLSearchParams): Promise<void> {
  const { req, res } = exchange;
  assertKnown("parameter", query.keys(), ["archive", "prefix"]);
  const prefix = query.get("prefix") ?? "";
  if (!/^$|\/$/.test(prefix)) throw new CaskError("BAD_REQUEST", "prefix: expected a folder, with a slash at its end");
  noteForAudit(req, { name: prefix });
  const signal = closeSignal(res);
  const chosen = req.method === "POST" ? await selectionIn(exchange) : { files: [], folders: [""] };
  const selection = { bucket, prefix, ...chosen };
  let isLarge = false;
  const onLarge = () => {
    if (largeCount >= memorySizes().archiveCount) throw noMemory();
    largeCount++;
    isLarge = true;
  };
  const download = async () => {
    releaseMemory(req); // a download may take hours, and has the limits above instead
    const names = await namesIn(exchange, selection, signal, onLarge);
    const { makeZip } = await import("client-zip");
    const title = encodeURIComponent(prefix.split("/").at(-2) || bucket).replaceAll("'", "%27");
    res.writeHead(200, {
      "content-type": "application/zip",
      "content-disposition": `attachment; filename*=UTF-8''${title}.zip`,
      "cache-control": "no-store",
    });
    if (req.method === "HEAD") return void res.end();
    const entries = entriesOf(exchange, selection, names, signal);
    await send(exchange, makeZip(entries)).finally(() => entries.return());
  };
  try {
    await ARCHIVES.run(download);
  } finally {
    if (isLarge) largeCount--;
  }
}

/**
 * The selection comes as JSON in a form, because browsers save only the response to a form without holding it in
 * memory.
 */
async function selectionIn({ context, req }: ObjectExchange): Promise<Pick<Selection, "files" | "folders">> {
  const form = new URLSearchParams((await readDocument(req, SELECTION_MAX_BYTES, context)).toString("utf8"));
  assertKnown("field", form.keys(), ["selection"]);
  const { files = [], folders = [], ...others } = parseJsonObject(form.get("selection") ?? "");
  assertKnown("field", Object.keys(others), []);
  const areNames = (list: unknown): list is string[] =>
    Array.isArray(list) && list.every((name) => typeof name === "string");
  if (areNames(files) && areNames(folders)) return { files, folders };
  throw new CaskError("BAD_REQUEST", "selection: expected lists of names in files and folders");
}

/**
 * Maps object keys to the ids of their current versions. Runs before the response begins, so that a refusal can say
 * why.
 */
async function namesIn(
  { context: { objects, access }, req }: ObjectExchange,
  { bucket, prefix, ...chosen }: Selection,
  signal: AbortSignal,
  onLarge: () => void,
): Promise<Map<string, string>> {
  const names = new Map<string, string>();
  const caller = access.callerOf(req);
  let count = 0;
  const add = ({ name, id, details }: ObjectVersion) => {
    if (access.may(caller, { action: "s3:GetObject", bucket, scope: name })) names.set(name, id);
    if (names.has(name) && hasCustomerKey({ details })) {
      throw new CaskError(
        "BAD_REQUEST",
        `${bucket}/${name} is encrypted with a customer-provided key (SSE-C): select other objects`,
      );
    }
    if (count === SMALL_MAX_COUNT) onLarge();
    if (++count <= OBJECTS_MAX_COUNT) return;
    const limit = formatNumber(OBJECTS_MAX_COUNT);
    throw new CaskError("TOO_LARGE", `an archive has at most ${limit} objects: select fewer, or use an S3 client`);
  };
  for (const name of chosen.files) {
    access.admit(req, caller, { action: "s3:GetObject", bucket, scope: prefix + name });
    const object = await objects.find(bucket, prefix + name).catch(ignoring("NOT_FOUND"));
    if (!object) throw new CaskError("NOT_FOUND", `${bucket}/${prefix}${name} no longer exists: load the folder again`);
    add(object);
    await turn();
    signal.throwIfAborted();
  }
  for (const folder of chosen.folders) {
    const lister = withConditions(caller, { prefix: prefix + folder });
    const visible = access.listFilter(lister, { action: "s3:ListBucket", bucket, without: "bucket" });
    const list: ListPage = (part) =>
      visible.list((asked) => objects.list(bucket, asked), { ...part, prefix: prefix + folder, signal });
    const steps = stepsOf(list, OBJECTS_MAX_COUNT + 1);
    for await (const step of steps) step.files.forEach(add);
    signal.throwIfAborted();
  }
  if (names.size === 0) throw new CaskError("NOT_FOUND", "there are no objects for the archive");
  return names;
}

/** Yields the ZIP entries. Rejects if an object can't be read, so that an archive which ends normally is complete. */
async function* entriesOf(
  { context: { objects, accessTimes }, req }: ObjectExchange,
  { bucket, prefix }: Selection,
  names: ReadonlyMap<string, string>,
  signal: AbortSignal,
) {
  const paths = new ArchivePaths([...names.keys()].map((name) => name.slice(prefix.length)));
  for (const [name, id] of names) {
    await turn(); // objects in the cache need no other wait
    const current = await objects.find(bucket, name).catch(ignoring("NOT_FOUND"));
    // An object that was deleted since it was listed may have been renamed, so it must not be left out.
    const version = current ?? (await objects.history.findKept({ bucket, name, id }));
    const lastModified = new Date(version.details.modifiedMs);
    const wanted = name.slice(prefix.length);
    // S3 clients store an empty folder that way.
    if (name.endsWith("/") && version.sizeBytes === 0) {
      if (wanted !== "") yield { name: safePath(wanted.slice(0, -1)), lastModified };
      continue;
    }
    const path = paths.ofFile(wanted);
    accessTimes.note([version]);
    auditItem(req, { name, version: version.details.isVersioned ? version.id : undefined, status: 200 });
    using opened = closing(await objects.content(version).open(signal));
    yield { name: path, lastModified, input: copiesOf(chunksOf(opened)) };
  }
}

async function send({ context, res }: ObjectExchange, zip: ReadableStream<Uint8Array>): Promise<void> {
  res.setTimeout(context.writeTimeoutMs, () => res.destroy());
  for await (const chunk of zip.values({ preventCancel: true })) {
    if (res.destroyed) return;
    if (res.write(chunk)) continue;
    await drainedOrClosed(res);
    await turn(); // while the client is fast, waiting for the socket takes no turn
  }
  res.end();
}
