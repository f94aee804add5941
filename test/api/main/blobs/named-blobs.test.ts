import { types } from "mime-types";
import { passiveTypeOf } from "../../../../src/core/content-type.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { nodeWithKeys } from "../../../support/s3/node-with-keys.ts";

const TEXT = "<script>alert(1)</script>";
const KEY = keyOfBytes(Buffer.from(TEXT));
const BYTES = "application/octet-stream";

// Public blobs switch the fast path on.
const { boss, started } = nodeWithKeys({}, ["anonymous::read:@blobs"]);
beforeAll(() => boss.http("POST /", TEXT));

test.each([
  ["thumb.png", "image/png"],
  ["PHOTO.JPG", "image/jpeg"],
  ["2027/clip.mp4?v=2", "video/mp4"],
  ["caf%C3%A9%2Emp3", "audio/mpeg"],
  ["100%.webp", "image/webp"],
  ["page.html.txt", "text/plain; charset=utf-8"],
  ["", BYTES],
  ["png", BYTES],
  ["a.png/b", BYTES],
  ["?name=a.png", BYTES],
  ...["html", "xhtml", "svg", "svgz", "xml", "xsl", "js", "mjs", "css", "pdf", "wasm", "swf", "mht", "png.html"].map(
    (extension) => [`a.${extension}`, BYTES],
  ),
])("the name '%s' gives %s to downloads, ranges and HEAD", async (name, type) => {
  const headers = { "content-type": type, "x-content-type-options": "nosniff" };
  const path = `/file/${KEY}/${name}`;
  expect(await boss.http(`GET ${path}`)).toMatchObject({ status: 200, headers, body: TEXT });
  expect(await boss.http(`HEAD ${path}`)).toMatchObject({ status: 200, headers });
  expect(await boss.http(`GET ${path}`, "", { range: "bytes=1-6" })).toMatchObject({ status: 206, headers });
});

test("no known extension gives a type that browsers open as a document or run", () => {
  const given = Object.keys(types).flatMap((extension) => passiveTypeOf(`a.${extension}`) ?? []);
  expect(given).toContain("image/avif");
  expect(given.filter((type) => /html|xml|svg|script|css|pdf|multipart|flash/.test(type))).toEqual([]);
});

test("each request of a kept connection gets the type of its own name", async () => {
  const found: (string | null)[] = [];
  for (const name of ["", "a.png", "", "", "a.gif", "a.svg"]) {
    const response = await fetch(`${started().url}/file/${KEY}/${name}`);
    await response.arrayBuffer();
    found.push(response.headers.get("content-type"));
  }
  expect(found).toEqual([BYTES, "image/png", BYTES, BYTES, "image/gif", BYTES]);
});

test("an error keeps its own type", async () => {
  const { status, headers } = await boss.http(`GET /file/sha1:${"0".repeat(40)}/a.png`);
  expect(status).toBe(404);
  expect(headers["content-type"]).toContain("application/json");
});

test("a public blob is shared by its plain address", async () => {
  const { body } = await boss.http(`GET /share/${KEY}/?name=a.png`);
  expect(JSON.parse(body)).toEqual({ path: `/file/${KEY}/a.png`, expires: null });
});
