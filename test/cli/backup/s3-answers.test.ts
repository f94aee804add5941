import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Contents, contentPath } from "../../../src/cli/backup/contents.ts";
import { PlaintextTarget } from "../../../src/cli/backup/encryption/plaintext-target.ts";
import { S3Target } from "../../../src/cli/backup/targets/s3-target.ts";
import { MIB } from "../../../src/core/limits.ts";
import { listOf } from "../../conformance/steps.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { streamOf } from "../../support/fakes/stub.ts";

interface Answer {
  readonly body?: string;
  readonly headers?: Record<string, string>;
}

const NO_RESULTS = [
  ["no body", ""],
  ["an error that ends with a line break", '<?xml version="1.0"?>\n  <Error><Code>InternalError</Code></Error>\n'],
  ["the page of a proxy", "<html><body>Back in a minute</body></html>"],
];
const STORED: Answer = { headers: { etag: '"1"' } };

/** Gets the method and the URL. The status is always 200. */
let answer: (requestLine: string) => Answer;
let target: S3Target;
const server = createServer((request, response) => {
  request.resume().on("end", () => {
    const { body, headers } = answer(`${request.method} ${decodeURIComponent(request.url ?? "")}`);
    response.writeHead(200, headers).end(body);
  });
});

beforeAll(async () => {
  jest.replaceProperty(process, "env", { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "a" });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const clock = new ManualClock();
  jest.spyOn(clock, "sleep").mockResolvedValue();
  target = new S3Target({ bucket: "backups", prefix: "", endpoint, region: "local", clock });
});
afterAll(() => {
  jest.restoreAllMocks();
  server.close().closeAllConnections();
});

const pageOf = (entries: string) => ({ body: `<Result><IsTruncated>false</IsTruncated>${entries}</Result>` });

describe.each(NO_RESULTS)("status 200 with %s", (_what, body) => {
  test("is no listing, and the request is repeated", async () => {
    answer = () => ({ body });
    await expect(listOf(target.list(""))).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    answer = jest.fn<Answer, []>(() => pageOf("<Contents><Key>a</Key></Contents>")).mockReturnValueOnce({ body });
    expect(await listOf(target.list(""))).toEqual(["a"]);
  });

  test("completes no multipart upload", async () => {
    answer = (line) => {
      if (line.includes("?uploads")) return { body: "<Result><UploadId>1</UploadId></Result>" };
      return line.startsWith("POST") ? { body } : STORED;
    };
    const upload = target.put("a", streamOf(Buffer.alloc(8 * MIB + 1)));
    await expect(upload).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  });

  test("and without an ETag shows no stored file", async () => {
    answer = () => ({ body });
    await expect(target.put("a", streamOf(Buffer.of(1)))).rejects.toThrow("no ETag");
    await expect(target.exists("a")).rejects.toThrow("no ETag");
    await expect(target.get("a")).rejects.toThrow("no ETag");
  });
});

test.each([
  { storageClass: "GLACIER", sentCount: 1 },
  { storageClass: "DEEP_ARCHIVE", sentCount: 1 },
  { storageClass: "GLACIER_IR", sentCount: 0 },
])("a content in $storageClass is sent $sentCount times more", async ({ storageClass, sentCount }) => {
  const name = hash("sha256", "a");
  const entry = `<Contents><Key>${contentPath(name)}</Key><StorageClass>${storageClass}</StorageClass></Contents>`;
  answer = (line) => {
    if (line.includes("list-type")) return pageOf(line.includes("prefix=contents/") ? entry : "");
    return { headers: { ...STORED.headers, "content-length": "0", "x-amz-storage-class": storageClass } };
  };
  for (const isListed of [true, false]) {
    const contents = new Contents(new PlaintextTarget(target), { take: async () => undefined });
    if (isListed) await contents.load();
    await contents.add(name, 1, async () => streamOf(Buffer.from("a")));
    expect(contents.sentCount).toBe(sentCount);
  }
});
