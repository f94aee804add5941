import { createHmac } from "node:crypto";
import { usableBytesOf } from "../../../src/api/status/capacity.ts";
import { minioMetricsAt } from "../../../src/api/status/minio-metrics.ts";
import type { HealthFacts } from "../../../src/api/status/snapshot.ts";
import { allow, BOSS, type PolicyNode, startPolicyNode, type Who } from "../../support/access/policies.ts";
import { stub } from "../../support/fakes/stub.ts";

let node: PolicyNode;

beforeAll(async () => {
  node = await startPolicyNode();
  await node.s3(BOSS, "PUT /docs/a", "12345");
  await node.s3(BOSS, "PUT /empty");
});
afterAll(() => node.stop());

function bearerOf({ name, secret }: Who, claims = {}) {
  const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const signed = `${encode({ alg: "HS512", typ: "JWT" })}.${encode({ iss: "prometheus", sub: name, exp: 5e9, ...claims })}`;
  return { authorization: `Bearer ${signed}.${createHmac("sha512", secret).update(signed).digest("base64url")}` };
}

function scrape(headers: object, path = "v2/metrics/cluster") {
  return node.s3(null, `GET /minio/${path}`, "", headers);
}

describe("a token of mc admin prometheus generate", () => {
  test("opens the metrics and nothing else", async () => {
    expect((await scrape(bearerOf(BOSS))).status).toBe(200);
    expect((await node.http(null, "GET /files/docs/a", "", bearerOf(BOSS))).status).toBe(401);
    expect((await node.s3(null, "GET /docs/a", "", bearerOf(BOSS))).status).toBeGreaterThanOrEqual(400);
  });

  test.each([
    ["has another secret", bearerOf({ ...BOSS, secret: "wrong" })],
    ["names no key", bearerOf({ ...BOSS, name: "nobody" })],
    ["has expired", bearerOf(BOSS, { exp: 1 })],
    ["has another issuer", bearerOf(BOSS, { iss: "other" })],
    ["is malformed", { authorization: "Bearer eyJ.a.b" }],
  ])("is refused if it %s", async (_, headers) => {
    expect((await scrape(headers)).status).toBe(403);
  });

  const allowing = { Effect: "Allow", Action: ["admin:Prometheus"] };
  test.each([
    ["scraper", 200, [allowing]],
    ["application", 403, [allow("*", "docs/*")]],
    ["denied", 403, [allowing, { Effect: "Deny", Action: "admin:*" }]],
    ["conditional", 403, [{ ...allowing, Condition: { IpAddress: { "aws:SourceIp": "192.0.2.1" } } }]],
  ])("of the user %s gets %i", async (name, status, statements) => {
    expect((await scrape(bearerOf(await node.keyWith(name, ...statements)))).status).toBe(status);
  });
});

test("each of MinIO's paths has its own gauges beside those of cask", async () => {
  const page = async (path: string) => (await scrape(bearerOf(BOSS), path)).body.replaceAll(/,?server="[^"]*"/g, "");
  const cluster = await page("v2/metrics/cluster");
  expect(cluster).toContain("\nminio_cluster_drive_online_total{} 1\n");
  expect(cluster).toContain("\nminio_cluster_bucket_total{} 2\n");
  expect(cluster).toContain("\ncask_writeable 1\n");
  expect(await page("v2/metrics/bucket")).toContain('\nminio_bucket_usage_total_bytes{bucket="docs"} 5\n');
  expect(await page("v2/metrics/node")).not.toContain("minio_cluster_");
  expect(await page("metrics/v3")).toContain("\nminio_cluster_usage_objects_count 1\n");
  expect(await page("metrics/v3/cluster/health")).not.toContain("minio_cluster_usage");
});

test("drives that fail or don't respond are offline, and unknown usage is left out", () => {
  const overview = { totalBytes: 100, freeBytes: 10 };
  const facts = stub<HealthFacts>({
    nodes: [{ overview }, { overview }, { overview: null }],
    survey: {
      replication: 2,
      nodes: [
        { uuid: "good", isUp: true },
        { uuid: "failing", isUp: true, isFailing: true },
        { uuid: "down", isUp: false },
      ],
      machines: [{ nodes: ["good", "failing"] }, { nodes: ["down"] }],
    },
  });
  const text = minioMetricsAt("metrics/v3", { facts, buckets: null, server: "" });
  expect(text).toContain("_drives_offline_count 2\n");
  expect(text).toContain("_nodes_offline_count 1\n");
  expect(text).toContain("_capacity_raw_free_bytes 20\n");
  expect(text).toContain("_capacity_usable_total_bytes 100\n");
  expect(text).not.toContain("usage");
});

test.each([
  [[90], 90],
  [[90, 90, 90, 90], 120],
  [[900, 900, 30], 30],
  [[900, 30, 30, 30], 45],
])("with three replicas, drives of %j bytes hold %i", (drives, usable) => {
  expect(usableBytesOf(drives, 3)).toBe(usable);
});
