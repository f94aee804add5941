/** Erases from a target with versioning and object lock. A second node is the S3 server. */
import { hash } from "node:crypto";
import {
  CreateBucketCommand,
  ListObjectVersionsCommand,
  PutBucketPolicyCommand,
  PutObjectLegalHoldCommand,
  PutObjectRetentionCommand,
  type S3Client,
} from "@aws-sdk/client-s3";
import { contentPath } from "../../../src/cli/backup/contents.ts";
import { openTarget } from "../../../src/cli/backup/targets/open-target.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { BackedUpSite } from "../../support/backup/erasing.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "backups";
const SECRET_PATH = `cask/${contentPath(hash("sha256", "a secret"))}`;

const environment = { ...process.env };
let offsite: StartedNode;
let client: S3Client;
let server: BackedUpSite;

beforeEach(async () => {
  Object.assign(process.env, { AWS_ACCESS_KEY_ID: "writer", AWS_SECRET_ACCESS_KEY: "secret-of-writer" });
  offsite = await startNode({ CASK_ACCESS_KEYS: "writer:secret-of-writer:write", CASK_S3_API_PORT: "0" });
  client = s3ClientFor(offsite.s3Url);
  await client.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }));
});

afterEach(async () => {
  process.env = { ...environment };
  await server.site.stop();
  await offsite.stop();
});

async function saveSecret(password?: string): Promise<void> {
  const target = openTarget(`s3://${Bucket}/cask`, { endpoint: offsite.s3Url, region: "us-east-1", password });
  server = await new BackedUpSite(target).start();
  await server.site.put("docs/env", "a secret");
  await server.site.put("docs/page", "a page");
  await server.round();
  await server.site.delete("docs/env");
  await server.round();
}

async function versionsOf(Prefix: string) {
  return (await client.send(new ListObjectVersionsCommand({ Bucket, Prefix }))).Versions ?? [];
}

test.each([undefined, "a password"])("deletes the versions of erased contents (password: %s)", async (password) => {
  await saveSecret(password);
  expect(await server.erase("docs/env")).toMatchObject({ contents: 1, versions: 1, problems: 0 });
  expect(await versionsOf("cask/contents/")).toMatchObject([{ IsLatest: true }]);
  expect(await server.recover()).toEqual({ "docs/page": "a page" });
});

test("names a version with a retention", async () => {
  await saveSecret();
  const RetainUntilDate = new Date("2099-01-01T00:00:00Z");
  const Retention = { Mode: "COMPLIANCE", RetainUntilDate } as const;
  await client.send(new PutObjectRetentionCommand({ Bucket, Key: SECRET_PATH, Retention }));

  expect(await server.erase("docs/env")).toMatchObject({ versions: 0, problems: 1 });
  expect(server.problems[0]).toMatch(/^contents\/.*object lock keeps it until 2099-01-01.*COMPLIANCE/);
  expect(await server.check()).toEqual([]);
});

test("a repetition deletes a version whose legal hold was lifted, although no state names it any more", async () => {
  await saveSecret();
  const VersionId = (await versionsOf(SECRET_PATH))[0]?.VersionId;
  const setHold = (Status: "ON" | "OFF") =>
    client.send(new PutObjectLegalHoldCommand({ Bucket, Key: SECRET_PATH, VersionId, LegalHold: { Status } }));
  await setHold("ON");
  await server.erase("docs/env");
  expect(server.problems).toEqual([expect.stringContaining("legal hold")]);

  await setHold("OFF");
  expect(await server.erase("docs/env")).toMatchObject({ rewritten: 0, versions: 1, problems: 0 });
  expect(await versionsOf(SECRET_PATH)).toEqual([]);
});

test.each(["s3:DeleteObjectVersion", "s3:ListBucketVersions"])("says that the key needs %s", async (Action) => {
  await saveSecret();
  const Resource = [`arn:aws:s3:::${Bucket}`, `arn:aws:s3:::${Bucket}/*`];
  const Policy = JSON.stringify({
    Version: "2012-10-17",
    Statement: [{ Effect: "Deny", Principal: "*", Action, Resource }],
  });
  await client.send(new PutBucketPolicyCommand({ Bucket, Policy }));

  expect(await server.erase("docs/env")).toMatchObject({ versions: 0, problems: 1 });
  expect(server.problems[0]).toContain(Action);
});
