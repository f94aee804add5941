import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { plainFetch } from "../../../src/cli/backup/streams/plain-fetch.ts";
import { NodeRequests } from "../../../src/client/node-requests.ts";

test("reports the status with which a proxy refuses", async () => {
  const proxy = createServer((_req, res) => res.writeHead(413, { connection: "close" }).end("too large"));
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const requests = new NodeRequests({ nodes: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` });
  const error = await requests.send("/", { fetch: plainFetch }).catch((error: unknown) => error);
  proxy.close();
  expect(error).toMatchObject({ code: "BAD_REQUEST", message: expect.stringContaining("413") });
});
