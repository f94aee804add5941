import { createHmac } from "node:crypto";
import { allow, BOSS, type PolicyNode, startPolicyNode } from "../../support/access/policies.ts";

const ALL = allow("*", "docs docs/*");

let node: PolicyNode;
beforeAll(async () => {
  node = await startPolicyNode();
});
afterAll(() => node.stop());

const anonymousStatus = async (line: string) => (await node.http(null, line)).status;

test("a link in the form of release 0.4 works until its key is removed, and does not revive", async () => {
  await node.s3(BOSS, "PUT /docs/logo", "logo");
  const { secret } = await node.keyWith("app", ALL);
  const signature = createHmac("sha256", secret).update('["cask link","docs","logo","9999999999"]').digest("hex");
  const link = `GET /files/docs/logo?by=app&until=9999999999&signature=${signature}`;
  expect(await anonymousStatus(link)).toBe(200);
  await node.operate("/keys/remove/", { name: "app" });
  const { path } = JSON.parse((await node.http(await node.keyWith("app", ALL), "GET /files/docs/?share=logo")).body);
  expect(await anonymousStatus(link)).toBe(403);
  expect(await anonymousStatus(`GET ${path}`)).toBe(200);
});
