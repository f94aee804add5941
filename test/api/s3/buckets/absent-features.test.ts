import { nodeWithKeys } from "../../../support/s3/node-with-keys.ts";

const { boss, clientOf, newBucket } = nodeWithKeys();

test.each([
  ["requestPayment", 200, "<Payer>BucketOwner</Payer>"],
  ["logging", 200, "<BucketLoggingStatus"],
  ["accelerate", 200, "<AccelerateConfiguration"],
  ["website", 404, "NoSuchWebsiteConfiguration"],
  ["replication", 404, "ReplicationConfigurationNotFoundError"],
])("a bucket has no %s, and can't get it", async (name, status, text) => {
  const bucket = await newBucket();
  for (const method of ["PUT", "DELETE"]) expect((await boss.s3(`${method} /${bucket}?${name}`)).status).toBe(501);
  expect(await boss.s3(`GET /${bucket}?${name}`)).toMatchObject({ status, body: expect.stringContaining(text) });
  expect((await boss.s3(`GET /missing?${name}`)).body).toContain("NoSuchBucket");
  expect((await clientOf(null).s3(`GET /${bucket}?${name}`)).status).toBe(403);
});
