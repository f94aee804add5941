import { CaskError } from "../../../../src/core/errors.ts";
import { BlobCounter } from "../../../../src/dht/blobs/counter.ts";
import type { BlobTotals } from "../../../../src/dht/peer/sample-protocol.ts";
import { SIZES_BATCH_COUNT } from "../../../../src/model/metadata/store/sizes.ts";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { allow, BOSS, deny, forEverybody, policy } from "../../../support/access/policies.ts";
import { printedBy } from "../../../support/processes/printed.ts";
import { TemporaryFolders } from "../../../support/processes/temporary-folder.ts";
import { type KeyClient, nodeWithKeys } from "../../../support/s3/node-with-keys.ts";
import { sendSigned } from "../../../support/s3/signed-request.ts";

const { boss, clientOf, newKey, setVersioning, started } = nodeWithKeys();
const put = (path: string, sizeBytes: number) => boss.http(`PUT /files/${encodeURI(path)}`, Buffer.alloc(sizeBytes));
const amount = (count: number, bytes: number) => ({ count, bytes });
const cask = (line: string, name = "boss") => printedBy(started().url, line, { CASK_TOKEN: `secret-of-${name}` });

async function usage(place = "", client: KeyClient = boss) {
  const { body } = await client.http(`GET /usage/?${new URLSearchParams({ place })}`);
  const lines = body
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(lines.pop()).toEqual({ done: true });
  return lines.filter((line) => !("counting" in line));
}

beforeAll(async () => {
  await put("photos/2026/a", 10);
  await put("photos/2026/trip/b", 20);
  await put("photos/2026.txt", 1);
  await put("photos/2027/c", 300);
  await put("photos/2027/c", 400);
  await put("photos/gone/d", 5_000);
  await boss.http("DELETE /files/photos/gone/d");
  await boss.s3("PUT /versioned");
  await setVersioning("versioned", "Enabled");
  for (const path of ["versioned/a/x", "versioned/a/x", "versioned/b/y"]) await put(path, 7);
  await boss.s3("DELETE /versioned/b/y");
  await boss.s3("PUT /empty");
  await put("former/e", 60);
  await boss.s3("DELETE /former/e");
  await boss.s3("DELETE /former");
  for (const text of ["one", "three"]) await boss.http("POST /", text);
});
afterEach(() => jest.restoreAllMocks());

test("counts each bucket, the history of deleted ones, the blobs, and what they take together", async () => {
  expect(await usage()).toEqual([
    { place: "empty/", objects: amount(0, 0), history: amount(0, 0) },
    { place: "former/", objects: amount(0, 0), history: amount(1, 60) },
    { place: "photos/", objects: amount(4, 431), history: amount(2, 5_300) },
    { place: "versioned/", objects: amount(1, 7), history: amount(2, 14) },
    {
      total: { objects: amount(5, 438), history: amount(5, 5_374) },
      blobs: { ...amount(2, 8), estimated: false },
      drives: expect.objectContaining({ bytes: 438 + 5_374 + 8, replicas: 1, estimated: true }),
    },
  ]);
});

test("counts each folder of a bucket, also one that has only history, and other objects in the total", async () => {
  expect(await usage("photos")).toMatchObject([
    { place: "photos/2026/", objects: amount(2, 30), history: amount(0, 0) },
    { place: "photos/2027/", objects: amount(1, 400), history: amount(1, 300) },
    { place: "photos/gone/", objects: amount(0, 0), history: amount(1, 5_000) },
    { total: { objects: amount(4, 431), history: amount(2, 5_300) }, drives: { bytes: 5_731 } },
  ]);
});

test.each([
  ["photos/2026/", amount(2, 30), amount(0, 0)],
  ["photos/2026", amount(3, 31), amount(0, 0)],
  ["photos/nothing/", amount(0, 0), amount(0, 0)],
  ["versioned/", amount(1, 7), amount(2, 14)],
  ["former", amount(0, 0), amount(1, 60)],
])("adds up %s", async (place, objects, history) => {
  expect((await usage(place)).at(-1).total).toEqual({ objects, history });
});

test("refuses a bucket that does not exist, instead of calling it empty", async () => {
  await expect(cask("du fotos")).rejects.toThrow("there is no bucket fotos");
});

test("prints a table", async () => {
  expect((await cask("du versioned")).join("\n").split("\n")).toEqual([
    "    OBJECTS        SIZE     HISTORY        SIZE  PLACE",
    "          1     7 bytes           1     7 bytes  versioned/a/",
    "          0     0 bytes           1     7 bytes  versioned/b/",
    "          1     7 bytes           2    14 bytes  all in versioned",
    "",
    "on the drives, with 1 replica: about 21 bytes (estimated)",
  ]);
});

test("marks a sampled number of blobs", async () => {
  jest.spyOn(BlobCounter.prototype, "count").mockResolvedValue({ count: 50_000, bytes: 2_048, estimated: true });
  expect((await cask("du")).join("\n")).toMatch(/~50000 +~2 KiB .* blobs stored by hash \(estimated from a sample\)/);
});

test("keeps the client waiting with lines of progress while the nodes count their blobs", async () => {
  const counting = Promise.withResolvers<BlobTotals>();
  jest.spyOn(BlobCounter.prototype, "count").mockReturnValue(counting.promise);
  const response = await fetch(`${started().url}/usage/`, { headers: { authorization: "Bearer secret-of-boss" } });
  let text = "";
  for await (const chunk of response.body as ReadableStream<Uint8Array>) {
    text += Buffer.from(chunk).toString();
    if (text.includes('{"counting":""}')) counting.resolve({ count: 7, bytes: 70, estimated: false });
  }
  expect(text).toContain('"blobs":{"count":7,"bytes":70,"estimated":false}');
});

test("fails with the other figures if the blobs can't be counted", async () => {
  jest.spyOn(BlobCounter.prototype, "count").mockRejectedValue(new CaskError("DONT_KNOW", "node1 is down"));
  const text = (await cask("du")).join("\n");
  expect(text).toMatch(/photos\/.*unknown +unknown .*could not count the blobs: node1 is down.*exit 1$/s);
  expect(text).not.toContain("on the drives");
});

describe("another key than an administrator's", () => {
  test("gets only the current objects of the buckets that it may list completely", async () => {
    const objects = amount(4, 431);
    expect(await usage("", await newKey("photos versioned/a/ former"))).toEqual([
      { place: "photos/", objects },
      { total: { objects } },
    ]);
  });

  test("counts within its prefix, and nothing around it", async () => {
    const client = await newKey("photos/2026/");
    expect((await usage("photos/2026/", client)).at(-1)).toEqual({ total: { objects: amount(2, 30) } });
    for (const place of ["photos", "photos/2026", "photos/2027/", "versioned", "absent"]) {
      expect((await client.http(`GET /usage/?place=${place}`)).status).toBe(403);
    }
  });

  test("learns of no folder that has only deleted objects", async () => {
    const lines = await usage("photos", await newKey("*"));
    expect(lines.flatMap(({ place }) => place ?? [])).toEqual(["photos/2026/", "photos/2027/"]);
  });

  test("is bound by the conditions of its policy, and by a bucket's Deny", async () => {
    const listing = allow("ListBucket", "photos", { StringLike: { "s3:prefix": "2027/*" } });
    await boss.http("POST /policies/", JSON.stringify({ name: "recent", policy: policy(listing) }));
    const fields = { name: "ann", right: "read", buckets: "empty", policies: "recent", key_secret: "secret-of-ann" };
    await boss.http("POST /keys/", JSON.stringify(fields));
    await boss.s3("PUT /empty?policy", forEverybody(deny("ListBucket", "empty")));
    const ann = clientOf("ann");
    expect(await usage("photos/2027/", ann)).toEqual([{ total: { objects: amount(1, 400) } }]);
    expect((await ann.http("GET /usage/?place=photos")).status).toBe(403);
    expect(await usage("", ann)).toEqual([{ total: { objects: amount(0, 0) } }]);
  });
});

test("mc stat gets the buckets that its key may list, with their noncurrent versions", async () => {
  const usageOf = async ({ s3 }: KeyClient) => JSON.parse((await s3("GET /minio/admin/v3/datausageinfo")).body);
  const versioned = { size: 21, objectsCount: 1, versionsCount: 3 };
  expect(await usageOf(boss)).toMatchObject({
    objectsCount: 5,
    objectsTotalSize: 452,
    bucketsUsageInfo: { versioned },
  });
  expect((await usageOf(await newKey("versioned photos/2026/"))).bucketsUsageInfo).toEqual({ versioned });
  expect((await clientOf(null).s3("GET /minio/admin/v3/datausageinfo")).status).toBe(403);
});

test("mc admin info gets the size and the free space of a disk", async () => {
  const folders = new TemporaryFolders();
  const disk = { CASK_BACKEND: "disk", CASK_DISK_BACKEND_ROOT: await folders.make() };
  const node = await startNode({ ...disk, CASK_ACCESS_KEYS: "boss:secret-of-boss:admin", CASK_S3_API_PORT: "0" });
  try {
    const { body } = await sendSigned(node.s3Url, { method: "GET", path: "/minio/admin/v3/info" }, BOSS);
    const { totalspace, usedspace, availspace } = JSON.parse(body).servers[0].drives[0];
    expect(availspace).toBeGreaterThan(0);
    expect(usedspace).toBeGreaterThan(0);
    expect(usedspace + availspace).toBe(totalspace);
  } finally {
    await node.stop();
    await folders.removeAll();
  }
});

test.each(["Enabled", "Suspended"] as const)("counts more versions of a key than a batch has: %s", async (status) => {
  const bucket = `many-${status.toLowerCase()}`;
  const count = SIZES_BATCH_COUNT + 5;
  await boss.s3(`PUT /${bucket}`);
  await setVersioning(bucket, status);
  for (let i = 0; i < count; i++) await Promise.all([put(`${bucket}/hot/key`, 1), put(`${bucket}/😀/${i}`, 2)]);
  await put(`${bucket}/\uffe0/last in UTF-16`, 3);
  expect((await usage(bucket)).slice(0, -1)).toEqual([
    { place: `${bucket}/hot/`, objects: amount(1, 1), history: amount(count - 1, count - 1) },
    { place: `${bucket}/\uffe0/`, objects: amount(1, 3), history: amount(0, 0) },
    { place: `${bucket}/😀/`, objects: amount(count, 2 * count), history: amount(0, 0) },
  ]);
});
