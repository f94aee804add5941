import assert from "node:assert/strict";
import { readContent } from "../../../src/cli/backup/contents.ts";
import type { Saved, SavedObject } from "../../../src/cli/backup/lines.ts";
import { listSnapshots, readSnapshot } from "../../../src/cli/backup/snapshot.ts";
import { FolderTarget } from "../../../src/cli/backup/targets/folder-target.ts";
import { Cipher, plainSize } from "../../../src/model/encryption/cipher.ts";
import type { Client } from "./client.ts";
import { expectBody } from "./content.ts";
import { CUSTOMER_KEY, MASTER_KEY, type SharedObject, VERSIONED } from "./shared-object.ts";
import type { Outcome } from "./tally.ts";

type SavedVersion = Pick<SavedObject, "file" | "contents"> & { readonly isCurrent: boolean };

/**
 * Runs `cask backup`, and compares what it has saved. It reads the target itself, because `cask restore --to` writes
 * neither noncurrent versions nor SSE-C objects.
 */
export async function backUp({ machine, workspace }: Client, folder: string): Promise<Outcome> {
  const blobs = [...workspace.blobs];
  const checks = workspace.objects.map((object) => ({
    object,
    read: object.judge.beginRead(),
    expectVersions: object.judge.beginListing(),
  }));
  const { code, output } = await machine.cask("backup", folder);
  assert.equal(code, 0, `cask backup failed: ${output}`);

  const target = new FolderTarget(folder);
  const lines: Saved[] = [];
  for await (const line of readSnapshot(target, (await listSnapshots(target)).at(-1) as string)) lines.push(line);

  for (const { object, read, expectVersions } of checks) {
    const versions = lines.flatMap(versionIn).filter(({ file }) => `${file.bucket}/${file.name}` === object.name);
    const current = versions.find(({ isCurrent }) => isCurrent);
    if (current) read.expectLabel(labelOf(current));
    else read.expectAbsent();
    if (object.bucket === VERSIONED) expectVersions(versions.map(labelOf));
    for (const version of versions) {
      await expectBody(plaintextOf(target, object, version), object.judge.contentOf(labelOf(version)));
    }
  }

  const savedBlobs = new Set(lines.flatMap((line) => (line.kind === "blob" ? [line.blob] : [])));
  for (const blob of [...workspace.blobs]) {
    const sha1 = blob.hash.replace("sha1:", "");
    if (savedBlobs.has(sha1)) await expectBody(readContent(target, sha1), blob.content);
    else assert(!blobs.includes(blob), `the backup lacks the blob ${blob.hash}`);
  }
  return "ok";
}

function versionIn(line: Saved): SavedVersion[] {
  if (line.kind === "current") return [{ ...line, isCurrent: true }];
  if (line.kind === "noncurrent") return [{ ...line, isCurrent: false }];
  return [];
}

function labelOf({ file }: SavedVersion): string {
  return file.metadata["label"] as string;
}

async function* plaintextOf(target: FolderTarget, object: SharedObject, { file, contents }: SavedVersion) {
  const cipher = new Cipher(object.encryption === "SSE-C" ? CUSTOMER_KEY : MASTER_KEY);
  for (const [hash, sizeBytes] of contents) {
    const stored = readContent(target, hash);
    yield* file.encryption ? cipher.decryptChunks(stored, { plainBytes: plainSize(sizeBytes) }) : stored;
  }
}
