import * as S3 from "@aws-sdk/client-s3";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { CaskError } from "../../../src/core/errors.ts";
import { Objects } from "../../../src/model/objects/objects.ts";
import { Uploads } from "../../../src/model/objects/uploads.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { codeOf, s3ClientFor } from "../../support/s3/s3-client.ts";

const Bucket = "docs";
const PART = Buffer.alloc(5 * 2 ** 20, "a");

/** While `isFast`, the five seconds between two spaces pass at once. */
class FastClock extends SystemClock {
  isFast = false;

  override timer(ms: number, then: () => void): () => void {
    return super.timer(this.isFast && ms === 5_000 ? 20 : ms, then);
  }
}

const clock = new FastClock();
let node: StartedNode;
let s3: S3.S3Client;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_MAX_UPLOAD_SIZE: "6MiB" }, { clock });
  s3 = s3ClientFor(node.s3Url as string);
  await s3.send(new S3.CreateBucketCommand({ Bucket }));
  await s3.send(new S3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: "Enabled" } }));
  await s3.send(new S3.PutObjectCommand({ Bucket, Key: "small", Body: "text" }));
});
afterEach(() => {
  jest.restoreAllMocks();
  clock.isFast = false;
});
afterAll(async () => {
  s3.destroy();
  await node.stop();
});

const copy = (Key: string, from = "small") =>
  s3.send(new S3.CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/${from}` }));

async function begin(Key: string) {
  return { Bucket, Key, UploadId: (await s3.send(new S3.CreateMultipartUploadCommand({ Bucket, Key }))).UploadId };
}

async function copyPart(from = "small") {
  return s3.send(new S3.UploadPartCopyCommand({ ...(await begin("part")), PartNumber: 1, CopySource: `docs/${from}` }));
}

/** Storing takes several intervals, and then fails with `error` if there is one. */
function slowDown(error?: Error): void {
  const { store } = Uploads.prototype;
  clock.isFast = true;
  jest.spyOn(Uploads.prototype, "store").mockImplementation(async function (this: Uploads, ...args) {
    await clock.sleep(200);
    if (error) throw error;
    return store.apply(this, args);
  });
}

test("a copy may be larger than an upload", async () => {
  const upload = await begin("large");
  const Parts = [];
  for (const PartNumber of [1, 2]) {
    const { ETag } = await s3.send(new S3.UploadPartCommand({ ...upload, PartNumber, Body: PART }));
    Parts.push({ PartNumber, ETag });
  }
  await s3.send(new S3.CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }));
  await copy("copy", "large");
  expect((await s3.send(new S3.HeadObjectCommand({ Bucket, Key: "copy" }))).ContentLength).toBe(2 * PART.length);
  expect((await copyPart("large")).CopyPartResult?.ETag).toBeDefined();
  const Body = Buffer.concat([PART, PART]);
  expect(await codeOf(s3.send(new S3.PutObjectCommand({ Bucket, Key: "put", Body })))).toBe("EntityTooLarge");
});

test("a copy of more than 5 GiB is refused", async () => {
  const { find } = Objects.prototype;
  jest.spyOn(Objects.prototype, "find").mockImplementation(async function (this: Objects, ...args) {
    return { ...(await find.apply(this, args)), sizeBytes: 5 * 2 ** 30 + 1 };
  });
  expect([await codeOf(copy("huge")), await codeOf(copyPart())]).toEqual(Array(2).fill("EntityTooLarge"));
});

test("a long copy sends spaces, and SDKs get its result with the id of the version", async () => {
  slowDown();
  const raw = await fetch(`${node.s3Url}/docs/raw`, { method: "PUT", headers: { "x-amz-copy-source": "docs/small" } });
  expect(await raw.text()).toMatch(/^<\?xml [^>]*>\n +<CopyObjectResult /);
  const { VersionId, CopyObjectResult } = await copy("slow");
  const head = await s3.send(new S3.HeadObjectCommand({ Bucket, Key: "slow" }));
  expect(VersionId).toEqual(head.VersionId);
  expect(CopyObjectResult?.ETag).toEqual(head.ETag);
  expect((await copyPart()).CopyPartResult?.ETag).toBe(head.ETag);
});

test("SDKs get the error of a long copy", async () => {
  slowDown(new CaskError("TOO_LARGE", "staged"));
  expect([await codeOf(copy("failed")), await codeOf(copyPart())]).toEqual(Array(2).fill("EntityTooLarge"));
});

test("MinIO's clients, which take each 200 of a copy for success, get a broken connection instead of its error", async () => {
  slowDown(new CaskError("TOO_LARGE", "staged"));
  const headers = { "x-amz-copy-source": "docs/small", "user-agent": "MinIO (linux; amd64) minio-go/v7.0.90 mc" };
  const response = await fetch(`${node.s3Url}/docs/failed`, { method: "PUT", headers });
  expect(response.status).toBe(200);
  await expect(response.text()).rejects.toThrow("terminated");
});
