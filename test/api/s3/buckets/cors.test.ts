import {
  CreateBucketCommand,
  DeleteBucketCorsCommand,
  GetBucketCorsCommand,
  GetBucketLifecycleConfigurationCommand,
  PutBucketCorsCommand,
  PutBucketLifecycleConfigurationCommand,
  PutObjectCommand,
  type S3Client,
} from "@aws-sdk/client-s3";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../../support/s3/s3-client.ts";
import { sendRaw } from "../../../support/s3/signed-request.ts";

const Bucket = "docs";
const RULE = {
  AllowedOrigins: ["https://*.example.com"],
  AllowedMethods: ["GET", "PUT"],
  AllowedHeaders: ["content-*"],
  ExposeHeaders: ["x-amz-meta-a"],
  MaxAgeSeconds: 60,
};

let node: StartedNode;
let client: S3Client;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0" });
  client = s3ClientFor(node.s3Url);
  await client.send(new CreateBucketCommand({ Bucket }));
  await client.send(new PutObjectCommand({ Bucket, Key: "a", Body: "a" }));
});
afterAll(async () => {
  client.destroy();
  await node.stop();
});

const setRule = (CORSRules: object[]) =>
  client.send(new PutBucketCorsCommand({ Bucket, CORSConfiguration: { CORSRules: CORSRules as [] } }));

const preflight = (origin: string, method: string, headers: string) =>
  sendRaw(node.s3Url, {
    method: "OPTIONS",
    path: "/docs/a",
    headers: { origin, "access-control-request-method": method, "access-control-request-headers": headers },
  });

it("allows web pages what the rules of the bucket say", async () => {
  expect(await preflight("https://a.example.com", "PUT", "")).toMatchObject({ status: 403 });
  await setRule([RULE]);
  const { CORSRules } = await client.send(new GetBucketCorsCommand({ Bucket }));
  expect(CORSRules).toEqual([RULE]);
  const allowed = await preflight("https://a.example.com", "PUT", "Content-Type, content-md5");
  expect(allowed).toMatchObject({
    status: 200,
    headers: {
      "access-control-allow-origin": "https://a.example.com",
      "access-control-allow-methods": "GET, PUT",
      "access-control-allow-headers": "content-type, content-md5",
      "access-control-max-age": "60",
    },
  });
  expect(await preflight("https://example.org", "PUT", "")).toMatchObject({ status: 403 });
  expect(await preflight("https://a.example.com", "DELETE", "")).toMatchObject({ status: 403 });
  expect(await preflight("https://a.example.com", "PUT", "x-other")).toMatchObject({ status: 403 });
  const read = (origin: string) => sendRaw(node.s3Url, { method: "GET", path: "/docs/a", headers: { origin } });
  expect((await read("https://a.example.com")).headers["access-control-allow-origin"]).toBe("https://a.example.com");
  expect((await read("https://example.org")).headers["access-control-allow-origin"]).toBeUndefined();
});

it("rejects rules that no browser could use, and deletes rules", async () => {
  await setRule([RULE]);
  expect(await codeOf(setRule([{ ...RULE, AllowedMethods: ["PATCH"] }]))).toBe("InvalidRequest");
  expect(await codeOf(setRule([{ ...RULE, AllowedOrigins: ["*.*"] }]))).toBe("InvalidRequest");
  expect(await codeOf(setRule([{ ...RULE, AllowedOrigins: ["a".repeat(70_000)] }]))).toBe("InvalidRequest");
  expect(await codeOf(setRule([]))).toBe("MalformedXML");
  expect(await codeOf(setRule([{ ...RULE, MaxAgeSeconds: "x" as never }]))).toBe("MalformedXML");
  expect(await codeOf(client.send(new GetBucketCorsCommand({ Bucket })))).toBe("");
  await client.send(new DeleteBucketCorsCommand({ Bucket }));
  expect(await codeOf(client.send(new GetBucketCorsCommand({ Bucket })))).toBe("NoSuchCORSConfiguration");
});

it("keeps the rules when another setting changes", async () => {
  await setRule([RULE]);
  const Rules = [{ ID: "expiration", Status: "Enabled" as const, Filter: { Prefix: "" }, Expiration: { Days: 3 } }];
  await client.send(new PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules } }));
  const type = { "content-type": "application/json" };
  await fetch(`${node.url}/files/docs/`, { method: "PUT", headers: type, body: '{"ttl":86400}' });
  expect(await client.send(new GetBucketLifecycleConfigurationCommand({ Bucket }))).toMatchObject({
    Rules: [{ Expiration: { Days: 1 } }],
  });
  expect((await client.send(new GetBucketCorsCommand({ Bucket }))).CORSRules).toEqual([RULE]);
});
