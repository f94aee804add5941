import { once } from "node:events";
import { request } from "node:http";
import { type PolicyNode, startPolicyNode } from "../../support/access/policies.ts";

let node: PolicyNode;
beforeAll(async () => {
  node = await startPolicyNode();
});
afterAll(() => node.stop());

test("a form with an endless field is refused before it ends", async () => {
  const headers = { "content-type": "multipart/form-data; boundary=x", "content-length": 2 ** 30 };
  const form = request(`${node.s3Url}/docs`, { method: "POST", headers }).on("error", () => undefined);
  form.write(`--x\r\nContent-Disposition: form-data; name="policy"\r\n\r\n${"a".repeat(2 ** 21)}`);
  expect((await once(form, "response"))[0].statusCode).toBe(400);
  form.destroy();
});
