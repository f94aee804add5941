/** Finds out what kind of server the source is, and which buckets it has. */

import { hash } from "node:crypto";
import * as v from "valibot";
import { listOf, parseXml, textIn } from "../../../api/s3/xml.ts";
import { jsonParser } from "../../../server/takeover/problems.ts";
import { hasStatus, isAbsent, type SourceConnection, SourceError } from "./connection.ts";

export const ADMIN_API = "minio/admin/v3";

const infoIn = jsonParser(v.object({ deploymentID: v.optional(v.string()) }));

export interface Source {
  readonly connection: SourceConnection;
  /** MinIO's deployment id, or else it begins with the address and a digest of the account. See `../identity.ts`. */
  readonly id: string;
  readonly hasDeploymentId: boolean;
  readonly isMinio: boolean;
  /** versitygw, which serves folders as buckets, and tells the time of their last change as their creation date. */
  readonly isGateway: boolean;
  /** The creation time of each listed bucket. */
  readonly buckets: ReadonlyMap<string, number | null>;
  /** When the run began by the source's clock, rounded up. Null: unknown. */
  readonly beganMs: number | null;
}

/** `needsList`: false if the operator has named the buckets, so the access key need not be able to list them. */
export async function inspectSource(connection: SourceConnection, needsList: boolean): Promise<Source> {
  const response = await connection.read({ path: "" }).catch((error: unknown) => {
    if (needsList || !hasStatus(error, 403) || error.code !== "AccessDenied") throw error;
  });
  if (!response) {
    const id = await accountAt(connection, "");
    const kind = { hasDeploymentId: false, isMinio: false, isGateway: false };
    return { connection, id, ...kind, buckets: new Map(), beganMs: null };
  }

  const document = documentIn(response.body);
  const buckets = bucketsIn(document, needsList);
  // A proxy may replace the header. All MinIO servers name the same owner.
  const ownerId = textIn(childOf(document, "Owner")["ID"]) ?? "";
  const isMinio = /^MinIO/.test(String(response.headers["server"])) || ownerId.startsWith("02d6176db174dc93");
  const deploymentId = isMinio ? await deploymentIdOf(connection) : undefined;
  const id = deploymentId || (await accountAt(connection, ownerId));
  const beganMs = Date.parse(response.headers.date ?? "") + 1_000 || null;
  const isGateway = response.headers["server"] === "VERSITYGW";
  return { connection, id, hasDeploymentId: id === deploymentId, isMinio, isGateway, buckets, beganMs };
}

/** Lists the buckets anew, with their creation times. */
export async function listBuckets(connection: SourceConnection): Promise<Source["buckets"]> {
  return bucketsIn(documentIn((await connection.read({ path: "" })).body), true);
}

function documentIn(body: Buffer): Readonly<Record<string, unknown>> {
  const text = body.toString();
  if (!text.includes("<ListAllMyBucketsResult")) throw new Error("this is not the port of an S3 API");
  return parseXml(text, "ListAllMyBucketsResult");
}

function bucketsIn(document: Readonly<Record<string, unknown>>, needsAll: boolean): Source["buckets"] {
  if (needsAll && document["ContinuationToken"]) throw new Error("it lists only some buckets: name those to import");
  const buckets = new Map<string, number | null>();
  for (const bucket of listOf(childOf(document, "Buckets")["Bucket"])) {
    const createdMs = Date.parse(textIn(bucket["CreationDate"]) ?? "");
    buckets.set(textIn(bucket["Name"]) ?? "", createdMs > 0 ? createdMs : null);
  }
  return buckets;
}

/** Some servers name the same owner for all accounts, so the access key counts too. */
async function accountAt(connection: SourceConnection, ownerId: string): Promise<string> {
  const { accessKeyId } = await connection.credentials();
  const account = hash("sha256", JSON.stringify([ownerId, accessKeyId]));
  return `${connection.url.origin} ${account.slice(0, 32)}`;
}

/** Returns the content of an element that may be missing or empty. */
export function childOf(parent: Readonly<Record<string, unknown>>, name: string): Readonly<Record<string, unknown>> {
  return typeof parent[name] === "string" ? {} : (listOf(parent[name])[0] ?? {});
}

async function deploymentIdOf(connection: SourceConnection): Promise<string | undefined> {
  try {
    return infoIn((await connection.read({ path: `${ADMIN_API}/info` })).body).deploymentID;
  } catch (error) {
    // After a passing failure, the address would make this run look like one from another source.
    if (error instanceof SourceError && !error.isTemporary) return undefined;
    throw error;
  }
}

/** A bucket may be missing from the list because the access key can't see it. Rejects if the answer is unknown. */
export async function isBucketAbsent({ connection }: Source, bucket: string): Promise<boolean> {
  try {
    await connection.read({ path: bucket, query: { "max-keys": "1" } });
    return false;
  } catch (error) {
    if (isAbsent(error)) return true;
    throw error;
  }
}
