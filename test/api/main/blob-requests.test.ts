import { keyOfBytes } from "../../../src/core/key.ts";
import { nodeWithKeys } from "../../support/s3/node-with-keys.ts";

const TEXT = "an invoice";
const KEY = keyOfBytes(Buffer.from(TEXT));
const MISSING = keyOfBytes(Buffer.from("never stored"));

const { boss, clientOf } = nodeWithKeys({}, ["reader:secret-of-reader:read"]);
beforeAll(() => boss.http(`PUT /file/${KEY}/`, TEXT));

describe.each([
  "//file/KEY/",
  "/file//KEY",
  "/file/KEY//",
  "/file/KEY/photo.jpg",
  "/file/KEY/2027/photo.jpg?size=large",
  "/file/./KEY/",
  "/images/../file/KEY/",
])("the path %s, which Go Cask accepts,", (path) => {
  test("has the blob, for whoever may read it", async () => {
    const line = path.replace("KEY", KEY);
    expect(await clientOf("reader").http(`GET ${line}`)).toMatchObject({ status: 200, body: TEXT });
    expect(await clientOf("reader").http(`HEAD ${line}`)).toMatchObject({ status: 200, headers: { etag: `"${KEY}"` } });
    expect((await clientOf(null).http(`GET ${line}`)).status).toBe(401);
  });

  test("says if the blob is missing", async () => {
    const { headers } = await boss.http(`GET ${path.replace("KEY", MISSING)}`);
    expect(headers["x-cask-error"]).toBe("NOT_FOUND");
  });
});

test("another spelling keeps the query, and the list of replicas", async () => {
  const { headers } = await boss.http(`GET //file/${KEY}/a?filename=b.txt`);
  expect(headers["content-disposition"]).toContain("b.txt");
  expect(JSON.parse((await boss.http(`GET //file/${KEY}/copies/`)).body)).toMatchObject({ key: KEY, wanted: 1 });
});

test("dots and slashes in the key of an object don't lead to a blob", async () => {
  const path = `/files/docs/../../file/${KEY}/`;
  await boss.http(`PUT ${path}`, "an object");
  expect((await boss.http(`GET ${path}`)).body).not.toBe(TEXT);
});

test.each([`GET /api/file/${KEY}/`, `HEAD /blob/${KEY}`, "GET /file/", `DELETE /file/${KEY}/photo.jpg`])(
  "%s has no route, which does not look like a missing blob",
  async (line) => {
    expect(await boss.http(line)).toMatchObject({ status: 404, headers: { "x-cask-error": "NO_ROUTE" } });
  },
);

describe("a body that looks like a form", () => {
  const body = '--b\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\ncontent\r\n--b--\r\n';
  const wholeKey = keyOfBytes(Buffer.from(body));
  const mislabelled = { "content-type": "application/json; boundary=b" };

  test("is refused if a type that is not multipart has a boundary", async () => {
    const refusal = { status: 415, body: expect.stringContaining("application/json has a boundary") };
    expect(await boss.http("POST /", body, mislabelled)).toMatchObject(refusal);
  });

  test("is stored as it is without a boundary, or with its hash", async () => {
    const stored = { body: expect.stringContaining(wholeKey) };
    expect(await boss.http("POST /", body, { "content-type": "application/json" })).toMatchObject(stored);
    expect(await boss.http(`PUT /file/${wholeKey}/`, body, mislabelled)).toMatchObject(stored);
  });

  test("stores neither of two files", async () => {
    const twice = body.replace("--b--", body.replace("content\r", "second\r").trimEnd());
    const { status } = await boss.http("POST /", twice, { "content-type": "multipart/form-data; boundary=b" });
    expect(status).toBe(400);
    expect((await boss.http(`GET /file/${keyOfBytes(Buffer.from("content"))}/`)).status).toBe(404);
  });
});
