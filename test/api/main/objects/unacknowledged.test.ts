import { CaskError } from "../../../../src/core/errors.ts";
import { Replicator } from "../../../../src/model/metadata/replication/replicator.ts";
import { Settling } from "../../../../src/model/metadata/replication/settling.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendRaw } from "../../../support/s3/signed-request.ts";

const SECRET = "a secret for tests";
let node: StartedNode;
let key = "";
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_CLUSTER_SECRET: SECRET });
  await sendRaw(node.s3Url, { method: "PUT", path: "/docs" });
  await sendRaw(node.s3Url, { method: "PUT", path: "/empty" });
  for (const name of ["a", "gone"]) await sendRaw(node.s3Url, { method: "PUT", path: `/docs/${name}`, body: name });
  await sendRaw(node.s3Url, { method: "DELETE", path: "/docs/gone" });
  key = ((await (await fetch(node.url, { method: "POST", body: "a blob" })).json()) as { key: string }).key;
  jest.spyOn(Settling.prototype, "settle").mockRejectedValue(new CaskError("TOO_FEW_COPIES", "too few"));
});
afterAll(async () => {
  jest.restoreAllMocks();
  await node.stop();
});

const RULE = "<Status>Enabled</Status><Filter/><Expiration><Days>2</Days></Expiration>";
const CORS = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>";

test("tags are deleted also where a file has none, if silent nodes may know some", async () => {
  const write = jest.spyOn(MetadataStore.prototype, "write");
  const changes = () => write.mock.calls.filter(([name]) => name === "setAttributes");
  const remove = () => sendRaw(node.s3Url, { method: "DELETE", path: "/docs/a?tagging" });
  await remove();
  expect(changes()).toEqual([]);
  jest.spyOn(Replicator.prototype, "write").mockImplementationOnce(async ({ store }) => {
    await store?.({ silent: ["b"] });
    return 1;
  });
  await remove();
  expect(changes()).toStrictEqual([["setAttributes", expect.anything(), { tags: undefined }, true]]);
});

/** Otherwise a client would believe in a change that is lost with this node. */
test.each([
  ["S3", "PUT /new", ""],
  ["S3", "PUT /docs", ""],
  ["S3", "DELETE /empty", ""],
  ["S3", "PUT /docs?lifecycle", `<LifecycleConfiguration><Rule>${RULE}</Rule></LifecycleConfiguration>`],
  ["S3", "DELETE /docs?lifecycle", ""],
  ["S3", "PUT /docs?cors", `<CORSConfiguration><CORSRule>${CORS}</CORSRule></CORSConfiguration>`],
  ["S3", "DELETE /docs?cors", ""],
  ["S3", "PUT /docs/a?acl&x-amz-acl=private", ""],
  ["S3", "PUT /docs/a?acl&x-amz-acl=private", ""], // repeated by the client
  ["S3", "DELETE /docs/a?tagging", ""],
  ["S3", "PUT /docs/b", "b"],
  ["S3", "DELETE /docs/a", ""],
  ["S3", "POST /docs/a?uploads", ""],
  ["HTTP", "PUT /files/docs/c", "c"],
  ["HTTP", "DELETE /files/docs/c", ""],
  ["HTTP", "POST /files/docs/gone?undelete", ""],
  ["HTTP", "PUT /files/docs/", '{"ttl":5}'],
  ["HTTP", "DELETE /cache/a", ""],
  ["HTTP", "DELETE /file/KEY", ""],
  ["HTTP", "DELETE /file/KEY?lift", ""],
])("%s: %s gets 503 while too few nodes can note it", async (api, request, body) => {
  const [method, path] = request.replace("KEY", key).split(" ") as [string, string];
  const headers = { "content-type": "application/json", "x-cask-cluster-secret": SECRET };
  const { status } = await sendRaw(api === "S3" ? node.s3Url : node.url, { method, path, headers, body });
  expect(status).toBe(503);
});
