import { once } from "node:events";
import promises from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { plainFetch, pooledFetch } from "../../src/backup/streams/plain-fetch.ts";
import { NodeRequests } from "../../src/client/node-requests.ts";
import { BufferPool } from "../../src/core/memory/buffer-pool.ts";
import { Appender } from "../../src/storage/fs/appender.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());
afterEach(() => jest.restoreAllMocks());

test.each([plainFetch, pooledFetch])("%p reports the status with which a proxy refuses", async (fetch) => {
  const proxy = createServer((_req, res) => res.writeHead(413, { connection: "close" }).end("too large"));
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const requests = new NodeRequests({ nodes: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` });
  const error = await requests.send("/", { fetch }).catch((error: unknown) => error);
  proxy.close();
  expect(error).toMatchObject({ code: "BAD_REQUEST", message: expect.stringContaining("413") });
});

test("a file is written although its file system refuses to open it a second time", async () => {
  const path = join(await folders.make(), "content");
  const handle = await promises.open(path, "w");
  const open = jest.spyOn(promises, "open").mockRejectedValue(Object.assign(new Error("no"), { code: "EPERM" }));
  const appender = new Appender(path, handle);
  const pool = new BufferPool(65_536, 2, { aligned: true });
  for (const byte of [1, 2]) await appender.append([(pool.take() as Buffer).fill(byte)]);
  await Promise.all([appender.close(), handle.close()]);
  const expected = Buffer.concat([Buffer.alloc(65_536, 1), Buffer.alloc(65_536, 2)]);
  expect((await promises.readFile(path)).equals(expected)).toBe(true);
  expect(open).toHaveBeenCalledTimes(process.platform === "linux" ? 1 : 0);
});
