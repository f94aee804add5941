import { hash, randomBytes } from "node:crypto";
import { keyOfBytes } from "../../../src/core/key.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { freePorts } from "../../support/processes/free-ports.ts";

let node: StartedNode;
let cockatielUrl: string;
beforeAll(async () => {
  const [port] = await freePorts(1);
  node = await startNode({ CASK_COCKATIEL_PORT: String(port) });
  cockatielUrl = `http://127.0.0.1:${port}`;
});
afterAll(() => node.stop());

const md5Of = (bytes: Buffer) => hash("md5", bytes, "base64");
const DAMAGED = md5Of(Buffer.from("what the client has sent"));
/** Each of these sizes is read in another way. */
const SIZES = [10, 200_000, 3_000_000];

function send(method: string, url: string, body: Buffer, md5: string, type = "application/octet-stream") {
  return fetch(url, { method, body: new Uint8Array(body), headers: { "content-md5": md5, "content-type": type } });
}

async function expectMismatch(answer: Promise<Response>): Promise<void> {
  const response = await answer;
  expect(response.status).toBe(400);
  expect(await response.json()).toMatchObject({ error: { code: "KEY_MISMATCH" } });
}

const statusOfBlob = async (bytes: Buffer) =>
  (await fetch(`${node.url}/file/${keyOfBytes(bytes)}/`, { method: "HEAD" })).status;

describe.each(SIZES)("with %i bytes that do not match Content-MD5", (size) => {
  test.each(["/files/docs/a", "/cache/entry"])("PUT %s leaves the good object", async (path) => {
    const good = randomBytes(size);
    expect((await send("PUT", node.url + path, good, md5Of(good))).ok).toBe(true);
    await expectMismatch(send("PUT", node.url + path, randomBytes(size), md5Of(good)));
    expect(good.equals(Buffer.from(await (await fetch(node.url + path)).arrayBuffer()))).toBe(true);
  });

  test("POST / stores no blob", async () => {
    const bytes = randomBytes(size);
    await expectMismatch(send("POST", node.url, bytes, DAMAGED));
    expect(await statusOfBlob(bytes)).toBe(404);
    expect((await send("POST", node.url, bytes, md5Of(bytes))).status).toBe(200);
  });

  test("a form stores no blob, and may have the MD5 of either its file or its whole body", async () => {
    const file = randomBytes(size);
    const head = '--edge\r\nContent-Disposition: form-data; name="file"; filename="a"\r\n\r\n';
    const form = Buffer.concat([
      Buffer.from(head),
      file,
      Buffer.from(`\r\n--edge--\r\n${"epilogue".repeat(size / 10)}`),
    ]);
    const post = (md5: string) => send("POST", node.url, form, md5, "multipart/form-data; boundary=edge");
    await expectMismatch(post(DAMAGED));
    expect(await statusOfBlob(file)).toBe(404);
    expect((await post(md5Of(form))).status).toBe(200);
    expect((await post(md5Of(file))).status).toBe(200);
  });
});

test("a part, an upload to Cockatiel's port and a bucket's settings must match Content-MD5", async () => {
  const begun = await fetch(`${node.url}/files/docs/parts?uploads`, { method: "POST" });
  const { upload } = (await begun.json()) as { upload: string };
  const body = Buffer.from('{"ttl":60}');
  await expectMismatch(send("PUT", `${node.url}/files/docs/parts?upload=${upload}&part=1`, body, DAMAGED));
  await expectMismatch(send("PUT", `${cockatielUrl}/a.txt`, body, DAMAGED));
  await expectMismatch(send("PUT", `${node.url}/files/docs/`, body, DAMAGED, "application/json"));
});

test("a Content-MD5 that is no MD5 in base64 is refused", async () => {
  const body = Buffer.from("text");
  const response = await send("PUT", `${node.url}/files/docs/hex`, body, hash("md5", body, "hex"));
  expect(await response.json()).toMatchObject({ error: { code: "BAD_REQUEST" } });
});
