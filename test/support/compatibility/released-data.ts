/** Shared by `test/fixtures/write-release-data.ts` and the test that opens its result. */
import { hash } from "node:crypto";
import { Provider } from "../import/provider.ts";
import { SSE_C } from "../metadata/saved-folder.ts";
import type { PackedFolder } from "../storage/packed-folder.ts";
import { keyOf, record } from "../takeover/sample.ts";
import { ROOT, type Server } from "../takeover/server.ts";

/** Stored as JSON, compressed with Brotli. */
export interface ReleasedData {
  /** The variables of the server, with its root credentials and its master key. */
  readonly env: Record<string, string>;
  readonly drive: PackedFolder;
  readonly backup: PackedFolder;
  /** A target of CASK_BACKUP, in which only change files have what cask itself stored. From 0.6.0 on. */
  readonly continuousBackup?: PackedFolder;
  /** A backup with the password BACKUP_PASSWORD, and what `observe` returned at its time. From 0.8.0 on. */
  readonly encryptedBackup?: { readonly target: PackedFolder; readonly observed: Record<string, unknown> };
  /** What `observe` returned for the released server. */
  readonly observed: Record<string, unknown>;
}

/** Stored by its hash. From 0.7.0 on. */
export const STANDALONE_BLOB = "a blob without an object";

/** `cask gc` has deleted both, between the two snapshots of `backup`. From 0.11.0 on. */
export const COLLECTED_BLOB = "a blob that a clean-up has deleted";
export const BLOB_STORED_AGAIN = "a blob that was stored again after a clean-up";

export const BACKUP_PASSWORD = "the password of a released backup";

/** Starts the source of the bucket `imported`, which the drive has from 0.8.0 on. It gets another port each time. */
export async function startImportSource() {
  const provider = await Provider.start();
  const bucket = provider.add("imported", { kept: "kept", changed: "first", deleted: "deleted" });
  return { provider, bucket };
}

export const SSE_C_PATH = "/native/sse-c";

/** Returns what clients see: bucket settings, the hash and the headers of each version, and who may do what. */
export async function observe(server: Server): Promise<Record<string, unknown>> {
  const observed = await record(server);
  // `record` sends no customer-provided key, so it has only seen an error for this version.
  observed[`${SSE_C_PATH}?versionId=null`] = (await server.send(`GET ${SSE_C_PATH}`, "", SSE_C)).body;
  for (const line of ["GET /native?cors", "GET /minio/admin/v3/get-bucket-quota?bucket=empty"]) {
    observed[line] = (await server.send(line)).body;
  }
  for (const line of ["GET /native/small", "GET /docs/SHA1"]) {
    observed[`scoped ${line}`] = (await server.send(line, "", {}, keyOf("scoped"))).status;
  }
  observed["standalone blob"] = await (await getBlob(server, STANDALONE_BLOB)).text();
  return JSON.parse(JSON.stringify(observed));
}

export function getBlob(server: Server, content: string): Promise<Response> {
  const headers = { authorization: `Bearer ${ROOT.secret}` };
  return fetch(`${server.consoleUrl}/file/sha1:${hash("sha1", content)}/`, { headers });
}
