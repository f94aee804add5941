import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { checkBackup } from "../../../../src/cli/backup/check.ts";
import { algorithmOf, contentPath } from "../../../../src/cli/backup/contents.ts";
import { hashesIn, type Saved, sizeOf } from "../../../../src/cli/backup/lines.ts";
import { readCatalog } from "../../../../src/cli/backup/snapshots/catalog.ts";
import { findSnapshot, type SnapshotQuery } from "../../../../src/cli/backup/snapshots/find-snapshot.ts";
import { listRestorePoints } from "../../../../src/cli/backup/snapshots/list.ts";
import type { RestorePoint } from "../../../../src/cli/backup/timeline/timeline.ts";
import { contextInBackup } from "../../../../src/model/iam/key-validation.ts";
import { contextOfPolicy } from "../../../../src/model/iam/stored-policies.ts";
import { type MeasuredTarget, MemoryTarget } from "../../backup/memory-target.ts";
import { BackupProcess } from "./backup-process.ts";
import type { Clients, Write } from "./clients.ts";
import { SEALS, type Site } from "./site.ts";

const CHECKED_POINTS_COUNT = 6;

/** Returns what a restore into a new cluster would use, with secrets decrypted. All its contents must be intact. */
export async function restorable(target: MeasuredTarget, query: Partial<SnapshotQuery<Saved[]>> = {}) {
  const read = async (lines: AsyncIterable<Saved>) => {
    const all: Saved[] = [];
    for await (const line of lines) all.push(decrypted(line));
    return all;
  };
  const defaults = { wanted: "", read, onDamaged: assert.fail, onNote: () => undefined };
  const found = await findSnapshot(target, { ...defaults, ...query });
  for (const name of found.lines.flatMap(hashesIn)) {
    assert.equal(
      hash(algorithmOf(name), await bytesAt(target, contentPath(name))),
      name,
      `the content ${name} is missing`,
    );
  }
  return found;
}

function decrypted(line: Saved): Saved {
  if (line.kind === "accessKey") {
    const text = SEALS.decrypt(line.accessKey.sealed, contextInBackup(line.accessKey));
    return {
      ...line,
      accessKey: { ...line.accessKey, sealed: { text: text ?? assert.fail("an access key is unreadable") } },
    };
  }
  if (line.kind !== "policy") return line;
  const { name, sealed } = line.accessPolicy;
  const text = SEALS.decrypt(sealed, contextOfPolicy(name));
  return { ...line, accessPolicy: { name, sealed: { text: text ?? assert.fail("a policy is unreadable") } } };
}

/** Asserts that every saved state has all its contents. The check would swallow an error that `onProblem` throws. */
export async function assertIntact(target: MeasuredTarget): Promise<void> {
  const problems: string[] = [];
  await checkBackup({ target, bytesPerSecond: 1e12, onProblem: (problem) => problems.push(problem) });
  assert.equal(problems.length, 0, problems[0]);
}

/** Reads everything that the cluster has, by a backup to an empty target. */
export async function linesOfCluster(site: Site): Promise<Saved[]> {
  const fresh = new MemoryTarget();
  assert.equal((await new BackupProcess(site, site.pick(site.hosts), fresh).backUp()).problems, 0);
  return (await restorable(fresh)).lines;
}

/** Asserts that the newest state in the target has the lines of a snapshot that is made now. Returns them. */
export async function assertEqualsFreshSnapshot(site: Site, target: MeasuredTarget): Promise<Saved[]> {
  const freshLines = await linesOfCluster(site);
  const { lines } = await restorable(target);
  const isNoBlob = (line: Saved) => line.kind !== "blob";
  assert.deepEqual(lines.filter(isNoBlob), freshLines.filter(isNoBlob));
  // Only a snapshot saves the blob of a failed upload, so `assertBlobsKept` judges which ones may be missing.
  const freshBlobs = blobsIn(freshLines);
  for (const sha1 of blobsIn(lines)) assert(freshBlobs.has(sha1), `the backup has the extra blob ${sha1}`);
  assert.equal(blobsIn(lines).size, lines.length - lines.filter(isNoBlob).length, "a blob is listed twice");
  return lines;
}

/** Asserts that the options of the last restore points lead to states with the listed totals. */
export async function assertPointsAsListed(target: MeasuredTarget): Promise<void> {
  const points: RestorePoint[] = [];
  for await (const point of listRestorePoints(target, { onDamaged: assert.fail })) points.push(point);
  for (const { snapshot, at, files, bytes } of points.slice(-CHECKED_POINTS_COUNT)) {
    const { lines } = await restorable(target, { wanted: snapshot, atMs: at ? Date.parse(at) : undefined });
    const sizes = lines.flatMap((line) => (line.kind === "current" ? sizeOf(line) : []));
    assert.deepEqual({ at, files, bytes }, { at, files: sizes.length, bytes: sizes.reduce((a, b) => a + b, 0) });
  }
}

/** What a restore would give. It reads the target again only if more than its locks has changed. */
export class RestoreCheck {
  private readonly target: MeasuredTarget;
  private paths = "";
  private blobs = new Set<string>();
  private values = new Map<string, string | undefined>();

  constructor(target: MeasuredTarget) {
    this.target = target;
  }

  async assertPromisesKept(clients: Clients, savedUntilMs: number, blobsSavedUntilMs: number): Promise<void> {
    const paths = [...this.target.files.keys()].filter((path) => !path.startsWith("locks/")).join();
    if (paths !== this.paths) {
      const { lines } = await restorable(this.target);
      this.blobs = blobsIn(lines);
      this.values = valuesIn((await linesWithoutIncompleteSnapshots(this.target)) ?? lines);
      this.paths = paths;
    }
    assertWritesKept(this.values, clients.ledger, savedUntilMs);
    assertBlobsKept(this.blobs, clients.blobs, blobsSavedUntilMs);
  }
}

/** Asserts that a restore gives each subject the last write that was acknowledged before `savedUntilMs`, or a later one. */
function assertWritesKept(
  values: ReadonlyMap<string, string | undefined>,
  ledger: ReadonlyMap<string, Write[]>,
  savedUntilMs: number,
) {
  for (const [subject, writes] of ledger) {
    const lastSaved = writes.findLastIndex(
      ({ acknowledgedMs }) => acknowledgedMs !== null && acknowledgedMs < savedUntilMs,
    );
    const allowed = writes.filter(({ acknowledgedMs }, i) => i >= lastSaved || acknowledgedMs === null);
    const found = values.get(subject) ?? null;
    const time = new Date(savedUntilMs).toISOString();
    assert(
      allowed.some(({ value }) => value === found),
      `${subject} is ${found}, but ${writes[lastSaved]?.value} was acknowledged before ${time}`,
    );
  }
}

/** Asserts that a restore has each standalone blob that was acknowledged before `savedUntilMs`. */
function assertBlobsKept(restored: ReadonlySet<string>, blobs: ReadonlyMap<string, number>, savedUntilMs: number) {
  for (const [sha1, acknowledgedMs] of blobs) {
    const time = new Date(savedUntilMs).toISOString();
    assert(acknowledgedMs >= savedUntilMs || restored.has(sha1), `the blob ${sha1} from before ${time} is missing`);
  }
}

export function blobsIn(lines: readonly Saved[]): Set<string> {
  return new Set(lines.flatMap((line) => (line.kind === "blob" ? line.blob : [])));
}

/** If the newest snapshot lacks objects, a restore advises taking an earlier one. Returns null if none lacks any. */
async function linesWithoutIncompleteSnapshots(target: MeasuredTarget): Promise<Saved[] | null> {
  const catalog = await readCatalog(target);
  const partial = catalog.flatMap(({ name, unreadable }) => (unreadable ? name : []));
  if (partial.length === 0) return null;
  async function* list(folder: string) {
    for await (const path of target.list(folder)) {
      if (!partial.some((name) => path.startsWith(`snapshots/${name}`))) yield path;
    }
  }
  return (await restorable(Object.create(target, { list: { value: list } }))).lines;
}

/** A missing file has no bytes. */
async function bytesAt(target: MeasuredTarget, path: string): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of (await target.get(path)) ?? []) chunks.push(chunk);
  return Buffer.concat(chunks);
}

export function valuesIn(lines: readonly Saved[]): Map<string, string | undefined> {
  const values = new Map<string, string | undefined>();
  for (const line of lines) {
    if (line.kind === "current") values.set(`${line.file.bucket}/${line.file.name}`, hashesIn(line)[0]);
    if (line.kind === "bucket") values.set(`tags of ${line.bucket}`, line.settings.tags?.["color"]);
    if (line.kind === "accessKey") values.set(`user ${line.accessKey.name}`, line.accessKey.sealed["text"]);
  }
  return values;
}
