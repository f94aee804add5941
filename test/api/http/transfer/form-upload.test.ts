import { randomBytes } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { Readable } from "node:stream";
import * as fc from "fast-check";
import { formUpload, readForm } from "../../../../src/api/http/transfer/form-upload.ts";
import { releaseBuffer } from "../../../../src/core/memory/buffer-pool.ts";
import { LARGE_BUFFERS } from "../../../../src/core/memory/pools.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { freeCount, takeAll } from "../../../support/storage/pooled-bytes.ts";

const BOUNDARY = "----WebKitFormBoundaryx3Zq";
const END = `--${BOUNDARY}--\r\n`;

function part(disposition: string, content: Uint8Array | string, type = "Content-Type: image/png\r\n"): Buffer {
  const head = `--${BOUNDARY}\r\nContent-Disposition: form-data; ${disposition}\r\n${type}\r\n`;
  return Buffer.concat([Buffer.from(head, "latin1"), Buffer.from(content), Buffer.from("\r\n")]);
}

/** `chunkBytes` is the size of the chunks in which the body arrives. */
function form(parts: ReadonlyArray<Buffer | string>, chunkBytes = 65_536): IncomingMessage {
  const body = Buffer.concat(parts.map((each) => Buffer.from(each)));
  const chunks: Buffer[] = [];
  for (let at = 0; at < body.length; at += chunkBytes) chunks.push(Buffer.from(body.subarray(at, at + chunkBytes)));
  const headers = {
    "content-type": `multipart/form-data; boundary=${BOUNDARY}`,
    "content-length": String(body.length),
  };
  return Object.assign(Readable.from(chunks, { objectMode: false }), { headers }) as never;
}

async function fileOf(req: IncomingMessage): Promise<Buffer> {
  const upload = await formUpload(req, { readTimeoutMs: 1_000, clock: new ManualClock() });
  if ("whole" in upload) return Buffer.from(await upload.whole());
  const chunks: Buffer[] = [];
  for await (const chunk of upload.chunks) {
    chunks.push(Buffer.from(chunk));
    releaseBuffer(chunk);
  }
  await upload.complete();
  return Buffer.concat(chunks);
}

const BINARY = "Content-Type: application/octet-stream\r\n";
const FILE = 'name="file"; filename="photo.png"';

test.each([0, 1, 4_096, 65_536, 65_537, 500_000, 2 ** 20 - 100, 2 ** 20, 2 ** 20 + 3_800, 2 ** 20 + 5_000, 3_000_000])(
  "extracts a file of %d bytes from a form",
  async (size) => {
    const file = randomBytes(size);
    const parts = [part('name="title"', "a title", ""), part(FILE, file), part('name="more"', "more", ""), END];
    expect((await fileOf(form(parts))).equals(file)).toBe(true);
  },
);

test("extracts the same bytes however the body is split", async () => {
  const piece = fc.constantFrom("\r", "\n", "\r\n", "-", "--", "\r\n--", `\r\n--${BOUNDARY.slice(0, -1)}`, "a", "\0");
  const property = fc.property(fc.array(piece), fc.integer({ min: 1, max: 50 }), async (pieces, chunkBytes) => {
    const file = pieces.join("");
    expect((await fileOf(form([part(FILE, file), END], chunkBytes))).toString("latin1")).toBe(file);
  });
  await fc.assert(property);
});

test.each([7, 65_536])("keeps a line that only begins with the boundary, in chunks of %d bytes", async (chunkBytes) => {
  const file = `before\r\n--${BOUNDARY}and more\r\nafter`;
  expect((await fileOf(form([part(FILE, file), END], chunkBytes))).toString()).toBe(file);
});

test("accepts a file name that is not UTF-8", async () => {
  expect((await fileOf(form([part('name="file"; filename="\xe4.png"', "bytes"), END]))).toString()).toBe("bytes");
});

test.each(["name=file; filename=a", 'filename="a"; name="file"', 'name="file"'])(
  "accepts a file whose part header contains %s",
  async (disposition) => {
    const first = part(disposition, "bytes", "Content-Type: application/octet-stream\r\n");
    expect((await fileOf(form([first, END]))).toString()).toBe("bytes");
  },
);

test("accepts multipart/mixed", async () => {
  const mixed = form([part(FILE, "bytes"), END]);
  mixed.headers["content-type"] = `multipart/mixed; boundary=${BOUNDARY}`;
  expect((await fileOf(mixed)).toString()).toBe("bytes");
});

describe.each([
  ["small", 100],
  ["medium", 500_000],
  ["large", 2_000_000],
])("a %s form", (_name, size) => {
  const bytes = Buffer.alloc(size, "a");

  test("may have a file input in which nothing was chosen", async () => {
    const unused = part('name="icon"; filename=""', "", BINARY);
    expect((await fileOf(form([unused, part(FILE, bytes), unused, END]))).equals(bytes)).toBe(true);
  });

  test("may have a binary field that is no file", async () => {
    const note = part('name="note"', "a note", BINARY);
    expect((await fileOf(form([note, part(FILE, bytes), note, END]))).equals(bytes)).toBe(true);
  });

  test.each([
    ["has no file", [part('name="file"', bytes, ""), END], "no file in the field"],
    ["has a file under another name", [part('name="other"; filename="a"', bytes), END], 'a file in the field "other"'],
    ["has a second file", [part(FILE, bytes), part(FILE, "second"), END], "a second file"],
    ["has an empty second file", [part(FILE, bytes), part(FILE, ""), END], "a second file"],
    [
      "has a second file without a name",
      [part(FILE, bytes), part('name="file"', "second", BINARY), END],
      "a second file",
    ],
    ["has another file first", [part('name="icon"; filename="a"', "a"), part(FILE, bytes), END], 'the field "icon"'],
    ["has no end", [part(FILE, bytes)], "malformed"],
    [
      "has too many parts",
      [...Array.from({ length: 101 }, () => part('name="a"', "", "")), part(FILE, bytes), END],
      "parts",
    ],
  ])("is rejected if it %s", async (_what, parts, message) => {
    await expect(fileOf(form(parts))).rejects.toMatchObject({
      code: "BAD_REQUEST",
      message: expect.stringContaining(message),
    });
  });
});

test("extracts a medium file as it arrives if no pooled buffer is free", async () => {
  const taken = takeAll(LARGE_BUFFERS);
  const file = randomBytes(500_000);
  expect((await fileOf(form([part(FILE, file), END]))).equals(file)).toBe(true);
  await expect(fileOf(form([part(FILE, file)]))).rejects.toMatchObject({ code: "BAD_REQUEST" });
  const cutAfterFile = form([part(FILE, file), part('name="more"', randomBytes(200_000), "")]);
  await expect(fileOf(cutAfterFile)).rejects.toMatchObject({ code: "BAD_REQUEST" });
  for (const writer of taken) writer.discard();
});

test("releases all pooled buffers", async () => {
  const count = freeCount(LARGE_BUFFERS);
  await fileOf(form([part(FILE, randomBytes(500_000)), END]));
  await fileOf(form([part(FILE, randomBytes(500_000))])).catch(() => undefined);
  expect(freeCount(LARGE_BUFFERS)).toBe(count);
});

describe.each([7, 65_536])("a form for S3 in chunks of %d bytes", (chunkBytes) => {
  const field = (name: string, value = "value") => part(`name="${name}"`, value, "");

  async function read(...parts: Buffer[]) {
    const timing = { readTimeoutMs: 1_000, clock: new ManualClock() };
    const { fields, upload, close } = await readForm(form([...parts, END], chunkBytes), timing);
    let file = "";
    for await (const chunk of "chunks" in upload ? upload.chunks : []) {
      file += Buffer.from(chunk);
      releaseBuffer(chunk);
    }
    await upload.complete().finally(close);
    return { ...Object.fromEntries(fields), file };
  }

  test("is rejected if a field has no name", async () => {
    const nameless = part("size=1", "value", "");
    await expect(read(nameless, part(FILE, "bytes"))).rejects.toThrow("has no name");
    await expect(read(nameless)).rejects.toThrow("has no name");
  });

  test("has only the fields before the file", async () => {
    const later = [field("key", "later"), field("submit"), field("long", "a".repeat(66_000))];
    expect(await read(field("key"), part(FILE, "bytes"), ...later)).toEqual({ key: "value", file: "bytes" });
  });

  test("is rejected if it has a second file", async () => {
    await expect(read(field("key"), part(FILE, "bytes"), part(FILE, "more"))).rejects.toThrow("a second file");
  });

  test("may have fields with a file name, and a file without one", async () => {
    const key = part('name="key"; filename="key"', "value", "");
    expect(await read(key, field("file", "bytes"))).toEqual({ key: "value", file: "bytes" });
  });
});

describe("the limits of a form", () => {
  const timing = { readTimeoutMs: 1_000, clock: new ManualClock() };

  test.each([
    [69_632, true],
    [69_633, false],
  ])("one of %i bytes is read as a whole: %s", async (size, isWhole) => {
    const file = Buffer.alloc(size - part(FILE, "").length - END.length);
    expect("whole" in (await formUpload(form([part(FILE, file), END]), timing))).toBe(isWhole);
  });

  test("it has at most 100 parts", async () => {
    const withParts = (count: number) =>
      fileOf(form([...Array(count - 1).fill(part('name="a"', "", "")), part(FILE, "a"), END]));
    expect(String(await withParts(100))).toBe("a");
    await expect(withParts(101)).rejects.toThrow("more than 100 parts");
  });

  test("a field has at most 64 KiB", async () => {
    const read = (size: number) =>
      readForm(form([part('name="Policy"', "x".repeat(size), ""), part(FILE, "a"), END]), timing);
    const { fields, filename, type, close } = await read(65_536);
    await close();
    expect(fields.get("policy")?.length).toBe(65_536);
    expect(filename).toBe("photo.png");
    expect(type).toBe("image/png");
    await expect(read(65_537)).rejects.toThrow("the field Policy is too long");
  });

  test("its type needs a boundary", async () => {
    await expect(readForm(stub({ headers: { "content-type": "multipart/form-data" } }), timing)).rejects.toMatchObject({
      code: "BAD_REQUEST",
    });
  });
});
