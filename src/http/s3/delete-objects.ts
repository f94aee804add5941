import { setImmediate as turn } from "node:timers/promises";
import type { FileVersion } from "../../files/file-version.ts";
import { parseDate } from "../transfer/dates.ts";
import { type Conditions, expectedBy } from "../transfer/preconditions.ts";
import { checkAccess } from "./auth/check-access.ts";
import { bodyXml, mustExist } from "./buckets/buckets.ts";
import { type Answer, type S3Exchange, sendEmpty, sendXml } from "./context.ts";
import { asS3Error } from "./errors.ts";
import { checkVersionId } from "./read-object.ts";
import { checkLength } from "./request.ts";
import { checkElements, listOf, malformed } from "./xml.ts";

const DELETIONS_MAX_COUNT = 1_000;
/** Deleted together. Other requests go on after that. */
const STEP_COUNT = 200;
const ELEMENTS = ["Key", "VersionId", "ETag", "Size", "LastModifiedTime"];

/** What a client says about an object that it wants to delete. */
interface Deletion {
  readonly key: string;
  readonly versionId?: string | undefined;
  readonly conditions: Conditions;
  readonly size?: string | undefined;
  readonly time?: string | undefined;
}

export const deleteObject: Answer = async (exchange) => {
  await mustExist(exchange);
  const { headers, key, query } = exchange.request;
  const size = headers["x-amz-if-match-size"]?.toString();
  const time = headers["x-amz-if-match-last-modified-time"]?.toString();
  await remove(exchange, { key, versionId: query.get("versionId"), conditions: headers, size, time });
  sendEmpty(exchange, 204); // also if there was no such object
};

async function remove({ context, request }: S3Exchange, deletion: Deletion): Promise<void> {
  const { key: name, versionId, conditions, size, time } = deletion;
  checkLength(name);
  checkVersionId(versionId);
  const { bucket } = request;
  const seconds = (ms: number) => Math.floor(ms / 1_000);
  const isMeant = ({ sizeBytes, details }: FileVersion) =>
    (size === undefined || size === String(sizeBytes)) &&
    (time === undefined || seconds(parseDate(time)) === seconds(details.modifiedMs));
  const more = size === undefined && time === undefined ? undefined : isMeant;
  await context.files.remove(bucket, name, await expectedBy(context.files, { bucket, name }, conditions, more));
}

export const deleteObjects: Answer = async (exchange) => {
  await mustExist(exchange);
  const body = await bodyXml(exchange, "Delete", { item: "Object" });
  checkElements(body, ["Object", "Quiet"]);
  const deletions = listOf(body["Object"]).map(deletionIn);
  if (deletions.length > DELETIONS_MAX_COUNT) throw malformed();
  const isQuiet = body["Quiet"] === "true";
  const results: Awaited<ReturnType<typeof resultOf>>[] = [];
  for (let at = 0; at < deletions.length; at += STEP_COUNT) {
    results.push(...(await Promise.all(deletions.slice(at, at + STEP_COUNT).map((each) => resultOf(exchange, each)))));
    await turn();
  }
  sendXml(exchange, "DeleteResult", {
    Deleted: isQuiet ? undefined : results.flatMap(({ Deleted }) => (Deleted ? [Deleted] : [])),
    Error: results.flatMap(({ Error: failed }) => (failed ? [failed] : [])),
  });
};

async function resultOf(exchange: S3Exchange, deletion: Deletion) {
  const named = { Key: deletion.key, VersionId: deletion.versionId };
  try {
    checkAccess(exchange, { need: "write", bucket: exchange.request.bucket, scope: deletion.key });
    await remove(exchange, deletion);
    return { Deleted: named };
  } catch (error) {
    const { code: Code, message: Message } = asS3Error(error);
    return { Error: { ...named, Code, Message } };
  }
}

function deletionIn(element: Readonly<Record<string, unknown>>): Deletion {
  checkElements(element, ELEMENTS);
  const [key, versionId, match, size, time] = ELEMENTS.map((name) => textIn(element[name]));
  if (key === undefined) throw malformed();
  return { key, versionId: versionId || undefined, conditions: { "if-match": match }, size, time };
}

function textIn(value: unknown): string | undefined {
  if (value === undefined || typeof value === "string") return value;
  throw malformed();
}
