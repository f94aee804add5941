/** Streams one version from the source to cask, which verifies it before it becomes visible. */

import { createHash } from "node:crypto";
import { ENCRYPTION, KMS_KEY_ID } from "../../api/s3/attributes/encryption.ts";
import { STORAGE_CLASS } from "../../api/s3/attributes/storage-class.ts";
import { CHECKSUM_PREFIX, type Checksums } from "../../api/s3/content/checksums.ts";
import type { Attributes } from "../../api/schemas/import.ts";
import { fileIn } from "../../api/schemas/restore-line.ts";
import { KMS } from "../../api/serving/rules/encryption.ts";
import { hasCode } from "../../core/errors.ts";
import { type Proof, proofOfChecksums } from "../../model/objects/imports/proof.ts";
import type { RestoredVersion } from "../../model/objects/restore.ts";
import { descriptionIn, type ObjectHeaders } from "../../server/takeover/headers.ts";
import { paced } from "../backup/streams/paced.ts";
import { etagInCask } from "./plan.ts";
import { type Run, subjectOf } from "./run.ts";
import { brokenResponse } from "./source/connection.ts";
import { NO_MASTER_KEY } from "./source/settings.ts";
import type { OpenedVersion, SourceVersion } from "./source/version.ts";

/** The bytes do not match the source's digests. Either they are damaged, or the source makes its digests up. */
export class Unverified extends Error {
  constructor() {
    super(
      "its bytes do not match its ETag or checksum. If it is intact, copy it with rclone --ignore-checksum after the last run",
    );
  }
}

export interface TransferOptions {
  readonly cover?: RestoredVersion | undefined;
  /** Set for a switched bucket. */
  readonly access?: string | undefined;
}

export async function transfer(
  run: Run,
  source: SourceVersion,
  version: RestoredVersion,
  attributes: Attributes,
  options: TransferOptions,
): Promise<void> {
  const { name, modifiedMs, sizeBytes } = source.listed;
  const bucket = source.bucket.name;
  const etag = source.listed.etag ?? "";
  const partCount = Number(/-(\d{1,4}|10000)$/.exec(etag)?.[1] ?? 0);
  const isMultipart = partCount > 0;
  const knownParts = await source.partBytes(partCount || 1);

  let unread: OpenedVersion | undefined = await source.open(run.isDryRun ? "HEAD" : "GET");
  const { headers } = unread;
  const responses = [unread.content];
  async function* read(): AsyncGenerator<Uint8Array> {
    const { content } = unread ?? (await source.open("GET"));
    unread = undefined;
    responses.push(content);
    try {
      yield* paced(content, run.rate);
    } catch (error) {
      throw brokenResponse(error);
    }
  }

  try {
    const isEncrypted = headers.has(ENCRYPTION);
    if (isEncrypted && run.destination.masterKeys.length === 0) throw new Error(`it is encrypted, ${NO_MASTER_KEY}`);
    // MinIO lists no tags if the access key may not read them.
    const lacksTags = !attributes.tags && Number(headers.get("x-amz-tagging-count")) > 0;
    const file = fileIn({
      bucket,
      name,
      modifiedMs,
      etag: etagInCask(source.listed),
      sha1: "",
      expiresMs: null,
      partBytes: knownParts ?? [sizeBytes],
      checksums: checksumsIn(headers),
      ...descriptionIn(headers, hasKms(headers) ? (headers.get(KMS_KEY_ID) ?? "") : undefined),
      ...attributes,
      ...(lacksTags && { tags: await source.tags() }),
    });
    if (!knownParts)
      run.print(
        `Note: ${subjectOf(bucket, source.listed)} gets one part, because the source does not report its parts`,
      );
    if (run.isDryRun) return await assertNotArchived(source, headers);

    const send = (proof: Proof) =>
      run.cask.putObject({ action: "putObject", file, version, ...options, isMultipart, isEncrypted, proof }, read);
    const digests = sizeBytes === 0 ? [NO_CONTENT] : [proofByEtag(etag, headers), proofByChecksum(headers)];
    const proofs = digests.filter((proof) => proof !== undefined).filter((proof) => knownParts || !proof.isOfParts);
    // An ETag can look like an MD5 without being one, and a checksum can be wrong, so either is enough.
    for (const proof of proofs) {
      if (await matches(send(proof))) return;
    }
    // Where MinIO has computed no MD5, it makes up an ETag that ends with "-1".
    const lacksDigest = proofs.length === 0 || (partCount === 1 && proofByChecksum(headers) === undefined);
    if (!lacksDigest || !(await matches(send(await proofByReading(read()))))) throw new Unverified();
  } finally {
    for (const response of responses)
      if (!response.complete) response.destroy();
      else response.resume();
  }
}

const NO_CONTENT: Proof = { algorithm: "md5", digest: createHash("md5").digest("hex"), isOfParts: false };

function hasKms(headers: ObjectHeaders): boolean {
  return headers.get(ENCRYPTION)?.startsWith(KMS) ?? false;
}

/** An ETag is no MD5 with SSE-KMS, nor on MinIO for an encrypted multipart object. */
function proofByEtag(etag: string, headers: ObjectHeaders): Proof | undefined {
  const [, digest, partCount] = /^([0-9a-f]{32})(-[1-9]\d*)?$/.exec(etag.toLowerCase()) ?? [];
  const isOfParts = partCount !== undefined;
  if (!digest || hasKms(headers) || (isOfParts && headers.has(ENCRYPTION))) return undefined;
  return { algorithm: "md5", digest, isOfParts };
}

function proofByChecksum(headers: ObjectHeaders): Proof | undefined {
  return proofOfChecksums(Object.fromEntries(headers));
}

/** Resolves with false if cask has refused an upload for its digest. */
async function matches(upload: Promise<void>): Promise<boolean> {
  try {
    await upload;
    return true;
  } catch (error) {
    if (hasCode(error, "KEY_MISMATCH")) return false;
    throw error;
  }
}

/** An object in an archive answers HEAD like any other, so a dry run must begin its download. */
async function assertNotArchived(source: SourceVersion, headers: ObjectHeaders): Promise<void> {
  const mayBeArchived = headers.has("x-amz-archive-status") || /GLACIER|ARCHIVE/.test(headers.get(STORAGE_CLASS) ?? "");
  if (mayBeArchived) (await source.open("GET")).content.destroy();
}

/** If the source has no digest, two downloads must agree. */
async function proofByReading(content: AsyncIterable<Uint8Array>): Promise<Proof> {
  const hash = createHash("sha256");
  for await (const chunk of content) hash.update(chunk);
  return { algorithm: "sha256", digest: hash.digest("hex"), isOfParts: false };
}

function checksumsIn(headers: ObjectHeaders): Checksums | undefined {
  const proof = proofByChecksum(headers);
  if (!proof) return undefined;
  const name = CHECKSUM_PREFIX + proof.algorithm;
  return {
    [name]: headers.get(name) as string,
    [`${CHECKSUM_PREFIX}type`]: proof.isOfParts ? "COMPOSITE" : "FULL_OBJECT",
  };
}
