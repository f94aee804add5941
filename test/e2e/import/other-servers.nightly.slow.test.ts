import { spawnSync } from "node:child_process";
import { hash } from "node:crypto";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { S3 } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { forEachOf } from "../../../src/core/async/concurrently.ts";
import { importFully } from "../../support/import/command.ts";
import { LargeBucketMove } from "../../support/import/large-bucket.ts";
import { SwitchingMove } from "../../support/import/switching.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import {
  type OtherServer,
  startCeph,
  startGarage,
  startMinio,
  startSeaweedFs,
  startVersitygw,
} from "../../support/s3/other-servers.ts";
import { noise, versionsOf } from "../../support/takeover/sample.ts";
import { CASK, Server } from "../../support/takeover/server.ts";

const PROGRAMS = ["garage", "weed", "versitygw", "minio", "radosgw"];
const missing = PROGRAMS.filter((program) => spawnSync(program, ["--version"]).error);
if (missing.length > 0) console.log(`imports from other servers are skipped: ${missing.join(", ")} not installed`);
const check = missing.length === 0 ? test : test.skip;
jest.setTimeout(400_000);

const Bucket = "docs";
const KEYS = ["a b+c%20&d", "grüße/😀", "sort-a", "sort/a", "sort0", "deleted"];

const folders = new TemporaryFolders();
let source: OtherServer;
let cask: Server;

beforeEach(async () => {
  cask = await Server.start(CASK, join(await folders.make(), "data"));
});
afterEach(() => Promise.all([source?.stop(), Server.stopAll()]));
afterAll(() => folders.removeAll());

async function seenIn(s3: S3, Key: string, VersionId?: string) {
  const { Body, ETag, LastModified, ContentType, Metadata, TagCount } = await s3.getObject({ Bucket, Key, VersionId });
  const sha1 = hash("sha1", (await Body?.transformToByteArray()) ?? "");
  return { Key, sha1, ETag, LastModified, ContentType, Metadata, TagCount };
}

async function expectObjectsToMove({ partCount } = { partCount: 3 }): Promise<void> {
  const { s3 } = source;
  await s3.createBucket({ Bucket });
  const CORSRules = [{ AllowedOrigins: ["https://example.com"], AllowedMethods: ["GET"] }];
  await s3.putBucketCors({ Bucket, CORSConfiguration: { CORSRules } });
  for (const Key of KEYS)
    await s3.putObject({ Bucket, Key, Body: Key, ContentType: "text/plain", Metadata: { a: "b" } });
  await s3.putObject({ Bucket, Key: "folder/", Body: Buffer.alloc(0) });
  await s3.putObject({ Bucket, Key: "large", Body: noise(20_000_000), ChecksumAlgorithm: "CRC32" });
  await new Upload({
    client: s3,
    params: { Bucket, Key: "parts", Body: noise(11_000_000), ContentType: "a/b" },
  }).done();
  await s3.createBucket({ Bucket: "many" });
  await forEachOf([...Array(1_010).keys()], 8, async (i) => {
    await s3.putObject({ Bucket: "many", Key: `${i % 7}/a+ ${i}`, Body: "a" });
  });
  expect((await importFully(source, cask, "many")).totals.matching).toBe(1_010);
  expect((await importFully(source, cask, Bucket)).output).toContain("S3 does not show users");

  await s3.deleteObject({ Bucket, Key: "deleted" });
  await s3.putObject({ Bucket, Key: "sort0", Body: "other" });
  expect((await importFully(source, cask, "--delete")).totals).toMatchObject({ copied: 1, deleted: 1, settings: 0 });
  for (const key of [...KEYS.slice(0, -1), "large", "parts"])
    expect(await seenIn(cask.s3, key)).toEqual(await seenIn(s3, key));
  expect((await cask.s3.getBucketCors({ Bucket })).CORSRules).toMatchObject(CORSRules);
  expect((await cask.s3.headObject({ Bucket, Key: "parts", PartNumber: 1 })).PartsCount).toBe(partCount);
}

check("imports from Garage", async () => {
  source = await startGarage(await folders.make());
  await expectObjectsToMove();
});

check("imports from Ceph", async () => {
  source = await startCeph(await folders.make());
  // Ceph 16 does not tell the sizes of parts.
  await expectObjectsToMove({ partCount: 1 });
});

check("imports from SeaweedFS, with its version ids", async () => {
  source = await startSeaweedFs(await folders.make());
  await expectObjectsToMove();
  const { s3 } = source;
  const Key = "sort0";
  // With versioning, SeaweedFS lists these two otherwise than it serves them, which the import reports.
  for (const inconsistent of ["large", "folder/"]) await s3.deleteObject({ Bucket, Key: inconsistent });
  await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
  await s3.putObject({ Bucket, Key: "large version", Body: noise(20_000_000) });
  const ids = ["null"];
  for (const Body of "12345") ids.unshift((await s3.putObject({ Bucket, Key, Body, Tagging: "a=b" })).VersionId ?? "");
  await s3.deleteObject({ Bucket, Key });
  await importFully(source, cask, Bucket, "--delete");
  const versions = (await versionsOf(cask, Bucket)).filter((each) => each.Key === Key && !each.isMarker);
  expect(versions.map(({ VersionId }) => VersionId)).toEqual(ids);
  for (const id of ids) expect(await seenIn(cask.s3, Key, id)).toEqual(await seenIn(s3, Key, id));
  expect((await cask.send(`GET /${Bucket}/${Key}`)).status).toBe(404);

  await s3.deleteObject({ Bucket, Key, VersionId: ids[1] });
  expect((await importFully(source, cask, Bucket, "--delete", "--yes")).totals).toMatchObject({
    copied: 0,
    deleted: 1,
  });
});

check("imports what SeaweedFS serves after versioning was enabled and suspended", async () => {
  source = await startSeaweedFs(await folders.make());
  const { s3 } = source;
  await s3.createBucket({ Bucket });
  for (const Key of ["untouched", "overwritten", "deleted"]) await s3.putObject({ Bucket, Key, Body: "1" });
  await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
  await s3.putObject({ Bucket, Key: "overwritten", Body: "22" });
  await s3.deleteObject({ Bucket, Key: "deleted" });
  await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Suspended" } });

  await importFully(source, cask);
  expect((await importFully(source, cask, "--delete")).totals.copied).toBe(0);
  expect((await cask.send(`GET /${Bucket}/untouched`)).body).toBe("1");
  expect((await cask.send(`GET /${Bucket}/overwritten`)).body).toBe("22");
  expect((await cask.send(`GET /${Bucket}/deleted`)).status).toBe(404);
});

const SERVERS = [
  { title: "Garage", start: startGarage, hasVersioning: false, hasPolicies: false },
  { title: "SeaweedFS", start: startSeaweedFs, hasVersioning: true, hasPolicies: true },
  { title: "versitygw", start: startVersitygw, hasVersioning: true, hasPolicies: true },
  { title: "MinIO", start: startMinio, hasVersioning: true, hasPolicies: true },
  { title: "Ceph", start: startCeph, hasVersioning: true, hasPolicies: true },
];

check.each(SERVERS)("exit code 0 means equal for a large bucket of $title", async ({ title, start, hasVersioning }) => {
  source = await start(await folders.make());
  const exitCodes = await new LargeBucketMove(source, cask, 1).run(hasVersioning);
  // SeaweedFS leaves folders out of a ListObjectVersions that has several pages.
  if (title !== "SeaweedFS") expect(exitCodes).toEqual([0, 0]);
});

check("imports a large bucket of SeaweedFS without versioning", async () => {
  source = await startSeaweedFs(await folders.make());
  expect(await new LargeBucketMove(source, cask, 2).run(false)).toEqual([0, 0]);
});

check("brings a later legal hold from SeaweedFS, and deletes an object whose name a folder has taken", async () => {
  source = await startSeaweedFs(await folders.make());
  const { s3 } = source;
  await s3.createBucket({ Bucket: "vault", ObjectLockEnabledForBucket: true });
  const { VersionId } = await s3.putObject({ Bucket: "vault", Key: "a", Body: "1" });
  await s3.createBucket({ Bucket });
  await s3.putObject({ Bucket, Key: "a", Body: "1" });
  await importFully(source, cask);

  await sleep(1_000); // the hold gives the version a new date, in whole seconds
  await s3.putObjectLegalHold({ Bucket: "vault", Key: "a", VersionId, LegalHold: { Status: "ON" } });
  await s3.deleteObject({ Bucket, Key: "a" });
  await s3.putObject({ Bucket, Key: "a/b", Body: "1" });
  await importFully(source, cask, "--delete");
  expect((await cask.s3.headObject({ Bucket: "vault", Key: "a" })).ObjectLockLegalHoldStatus).toBe("ON");
  expect((await versionsOf(cask, Bucket)).map(({ Key }) => Key)).toEqual(["a/b"]);
});

check.each(SERVERS)(
  "no run undoes, publishes or revives anything around the switch from $title",
  async ({ start, ...features }) => {
    source = await start(await folders.make());
    const stranger = await start(await folders.make());
    try {
      const folder = join(await folders.make(), "data");
      await new SwitchingMove({ seed: 1, roundCount: 8, source: { ...source, ...features }, stranger, folder }).run();
    } finally {
      await stranger.stop();
    }
  },
);

check("imports a folder, and an object from before versioning, from versitygw", async () => {
  source = await startVersitygw(await folders.make());
  await source.s3.createBucket({ Bucket });
  await source.s3.putObject({ Bucket, Key: "earlier", Body: "1" });
  await source.s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
  await source.s3.putObject({ Bucket, Key: "folder/", Body: Buffer.alloc(0) });
  expect((await importFully(source, cask)).totals.copied).toBe(2);
  expect((await importFully(source, cask)).totals.copied).toBe(0);
});
