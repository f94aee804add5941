import { pathTo } from "../../../../src/api/schemas/routes.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendSigned } from "../../../support/s3/signed-request.ts";

const ROOT = { name: "root", secret: "secret-of-root" };
const PREFIX = "Entwürfe/";
const DENY = { Effect: "Deny", Action: "s3:GetObject", Resource: `arn:aws:s3:::docs/${PREFIX}*` };
const IAM_POLICY = JSON.stringify({ Version: "2012-10-17", Statement: [DENY] });
const BUCKET_POLICY = JSON.stringify({ Version: "2012-10-17", Statement: [{ ...DENY, Principal: "*" }] });
const LIFECYCLE =
  `<LifecycleConfiguration><Rule><Filter><Prefix>${PREFIX}</Prefix></Filter><Status>Enabled</Status>` +
  "<Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>";

let node: StartedNode;
beforeAll(async () => {
  node = await startNode({
    buckets: ["docs"],
    CASK_ACCESS_KEYS: `${ROOT.name}:${ROOT.secret}:admin`,
    CASK_CLUSTER_SECRET: "secret-of-the-cluster",
  });
});
afterAll(() => node.stop());

function send(method: string, path: string, body: string | Buffer = "") {
  return sendSigned(node.s3Url, { method, path, body }, ROOT);
}

describe.each([
  ["a bucket policy", BUCKET_POLICY, "/docs?policy", "/docs?policy"],
  ["a lifecycle rule", LIFECYCLE, "/docs?lifecycle", "/docs?lifecycle"],
  [
    "an IAM policy",
    IAM_POLICY,
    "/minio/admin/v3/add-canned-policy?name=a",
    "/minio/admin/v3/info-canned-policy?name=a",
  ],
])("%s", (_, text, putPath, getPath) => {
  test("is refused in Windows-1252", async () => {
    const answer = await send("PUT", putPath, Buffer.from(text, "latin1"));
    expect(answer).toMatchObject({ status: 400, body: expect.stringMatching(/Message(>|":")[^<"]*save it as UTF-8/) });
  });

  test("keeps its umlaut in UTF-16", async () => {
    expect((await send("PUT", putPath, Buffer.from(`\ufeff${text}`, "utf16le"))).status).toBeLessThan(300);
    expect((await send("GET", getPath)).body).toContain(PREFIX);
  });
});

test.each([
  ["JSON", "application/json", Buffer.from(JSON.stringify({ name: "b", policy: IAM_POLICY }), "latin1")],
  [
    "a form",
    "application/x-www-form-urlencoded",
    `name=b&policy=${encodeURIComponent(IAM_POLICY).replace("%C3%BC", "%FC")}`,
  ],
])("cask's own API refuses a policy in Windows-1252 as %s", async (_, type, body) => {
  const headers = { authorization: `Bearer ${ROOT.secret}`, "content-type": type, accept: "application/json" };
  const answer = await fetch(node.url + pathTo("policies"), { method: "POST", headers, body });
  expect(answer.status).toBe(400);
  expect(await answer.text()).toContain("save it as UTF-8");
});
