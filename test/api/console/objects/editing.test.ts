import { ListFilter } from "../../../../src/api/access/list-filter.ts";
import { momentsIn } from "../../../../src/api/console/objects/moments.ts";
import { decodePublication } from "../../../../src/model/metadata/store/format/codec.ts";
import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { sendRaw, sendSigned } from "../../../support/s3/signed-request.ts";

const PLACES = { reader: "docs:read", adder: "docs:add", part: "docs/in/", owner: "docs", stranger: "other" };

let node: StartedNode;
beforeAll(async () => {
  const secret = { CASK_CLUSTER_SECRET: "a-cluster-secret" };
  node = await startNode({ ...secret, CASK_ACCESS_KEYS: "boss:secret-of-boss:admin", buckets: ["docs", "rules"] });
  for (const [name, buckets] of Object.entries(PLACES)) {
    await ask("POST /keys/", JSON.stringify({ name, buckets, right: "write", key_secret: `secret-of-${name}` }));
  }
  for (const path of ["docs/in/a", "docs/outside", "rules/a"]) await ask(`PUT /files/${path}`, "text");
});
afterAll(() => node.stop());

function ask(line: string, body = "", name = "boss") {
  const [method = "", path = ""] = line.split(" ");
  const headers = { authorization: `Bearer secret-of-${name}`, accept: "text/html", host: "mapped:1234" };
  return sendRaw(node.url, { method, path, body, headers });
}

function s3(line: string, body = "", name = "boss") {
  const [method = "", path = ""] = line.split(" ");
  return sendSigned(node.s3Url, { method, path, body }, { name, secret: `secret-of-${name}` });
}

const TAGS = "<Tagging><TagSet></TagSet></Tagging>";
const VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

test.each([
  ["PUT /files/docs/in%2Ff%2F", "", "PUT /docs/in/g/", "", "adder part owner"],
  ["POST /files/docs/?details=in/a", "action=tags", "PUT /docs/in/a?tagging", TAGS, "part owner"],
  ["POST /files/docs/?details=outside", "action=tags", "PUT /docs/outside?tagging", TAGS, "owner"],
  ["POST /files/docs/?settings=versioning", "versioning=Enabled", "PUT /docs?versioning", VERSIONING, "owner"],
  ["POST /files/docs/?settings=lifecycle", "days=9", "DELETE /docs?lifecycle", "", "owner"],
])("%s needs the same right as in S3", async (line, fields, s3Line, xml, allowed) => {
  for (const name of Object.keys(PLACES)) {
    for (const { status } of [await ask(line, fields, name), await s3(s3Line, xml, name)]) {
      expect([name, status < 400 || status]).toEqual([name, allowed.includes(name) || 403]);
    }
  }
});

test("saves tags that S3 reads, and refuses those that S3 refuses", async () => {
  const save = async (fields: string) => (await ask("POST /files/rules/?details=a", `action=tags&${fields}`)).status;
  expect(await save("tag=&value=removed&tag=k&value=v")).toBe(303);
  const many = [..."abcdefghijk"].map((key) => `tag=${key}`).join("&");
  for (const wrong of ["tag=<i>", "tag=a&tag=a", many]) expect(await save(wrong)).toBe(400);
  expect((await s3("GET /rules/a?tagging")).body).toContain("<TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet>");
});

test("changes one lifecycle rule, keeps the others, and asks before files or old versions go", async () => {
  const save = async (fields: string) => (await ask("POST /files/rules/?settings=lifecycle", fields)).status;
  const rules = async () => (await s3("GET /rules?lifecycle")).body;
  const rule = "<ID>past</ID><Status>Disabled</Status><Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>";
  await s3("PUT /rules?lifecycle", `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`);
  const before = await rules();
  for (const wrong of ["", "days=0", "days=1.5", "days=999999", "remove=none"]) expect(await save(wrong)).toBe(400);
  expect(await save("enable=past")).toBe(409);
  expect(await save("prefix=tmp/&days=3")).toBe(303);
  expect(await save("disable=rule-1")).toBe(303);
  expect(await rules()).toContain("<Prefix>tmp/</Prefix></Filter><Status>Disabled</Status><Expiration><Days>3<");
  await save("remove=rule-1");
  expect(await rules()).toBe(before);
  await ask("POST /files/rules/?settings=versioning", "versioning=Enabled");
  await ask("PUT /files/rules/a", "newer");
  expect(await save("old_days=1")).toBe(409);
  expect(await save("old_days=1&confirmed=yes")).toBe(303);
  await ask("POST /files/rules/?settings=versioning", "versioning=Suspended");
  expect((await s3("GET /rules?versioning")).body).toContain("Suspended");
});

test("the history shows a key for a prefix no change outside it", async () => {
  await ask("PUT /files/docs/in/a", "newer");
  const shown = async (name: string) => (await ask("GET /files/docs/?as_of=2020-01-01", "", name)).body;
  expect(await shown("owner")).toContain("outside");
  expect(await shown("part")).toContain("in/a");
  expect(await shown("part")).not.toContain("outside");
});

test("changes without a pause are one moment, and the search for moments has an end", async () => {
  const files = [5_000, 1_000, 1_900].map((shownMs) => ({
    name: `${shownMs}`,
    publication: decodePublication("", { shownMs }),
  }));
  const moments = (next: string | null) =>
    momentsIn(stub({ list: async () => ({ files, next }) }), new ListFilter([""]), "docs", "");
  expect(await moments(null)).toEqual([
    { atMs: 5_000, names: new Set(["5000"]) },
    { atMs: 1_000, names: new Set(["1000", "1900"]) },
  ]);
  expect(await moments("more")).toBeNull();
});

test("links and examples have the address that the browser used", async () => {
  expect((await ask("POST /keys/", '{"name":"new","right":"read","buckets":"docs"}')).body).toContain(
    "http://mapped:1234/files/docs/",
  );
  expect((await ask("GET /")).body).not.toContain('href="http');
});
