import { type StartedNode, startNode } from "../../../../src/server/node/start-node.ts";
import { sendRaw, sendSigned } from "../../../support/s3/signed-request.ts";

const BOSS = { name: "boss", secret: "secret-of-boss" };
const AUTHORIZED = { authorization: `Bearer ${BOSS.secret}` };
const PUBLIC = { "x-amz-acl": "public-read" };
let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ CASK_S3_API_PORT: "0", CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" });
});
afterAll(() => node.stop());

let count = 0;
let bucket: string;
beforeEach(async () => {
  bucket = `bucket-${count++}`;
  await send("PUT", "");
  for (const name of ["a", "pub/a", "pub/b/c"]) await send("PUT", `/${name}`, "content");
});

const send = (method: string, rest: string, body = "", headers = {}) =>
  sendSigned(node.s3Url, { method, path: `/${bucket}${rest}`, body, headers }, BOSS);
const outcome = async (...request: Parameters<typeof send>) => (await send(...request)).code || "ok";
const anonymous = (rest: string, method = "GET") => sendRaw(node.s3Url, { method, path: `/${bucket}${rest}` });
const isReadable = async (name: string) => (await anonymous(`/${name}`)).status === 200;

/** What both APIs list without credentials. Null if they refuse. */
async function listed(prefix = ""): Promise<string[] | null> {
  const { status, body } = await anonymous(`?list-type=2&prefix=${prefix}`);
  const names = status === 403 ? null : [...body.matchAll(/<Key>(.*?)</g)].map(([, name = ""]) => name);
  const ofHttp = await fetch(`${node.url}/files/${bucket}/?prefix=${prefix}`);
  const { files, ttl } = (await ofHttp.json()) as { files?: { name: string }[]; ttl?: null };
  expect(files?.map(({ name }) => name) ?? null).toEqual(names);
  expect(ttl).toBeUndefined();
  return names;
}

const allow = (Action: string | string[], rest: string, Condition?: object) => {
  return { Effect: "Allow", Principal: { AWS: ["*"] }, Action, Resource: [`arn:aws:s3:::${bucket}${rest}`], Condition };
};
const putPolicy = (...Statement: object[]) => outcome("PUT", "?policy", JSON.stringify({ Statement }));
const download = () => putPolicy(allow(["s3:GetBucketLocation", "s3:ListBucket"], ""), allow("s3:GetObject", "/*"));
const block = (name: string, value = "true") =>
  outcome(
    "PUT",
    "?publicAccessBlock",
    `<PublicAccessBlockConfiguration><${name}>${value}</${name}></PublicAccessBlockConfiguration>`,
  );
const own = (name: string) =>
  outcome(
    "PUT",
    "?ownershipControls",
    `<OwnershipControls><Rule><ObjectOwnership>${name}</ObjectOwnership></Rule></OwnershipControls>`,
  );
const saveAccess = (fields: string) =>
  fetch(`${node.url}/files/${bucket}/?settings=access`, {
    method: "POST",
    body: new URLSearchParams(fields),
    headers: AUTHORIZED,
    redirect: "manual",
  }).then(({ status }) => status);
const isPublic = async () => (await send("GET", "?policyStatus")).body.includes("<IsPublic>true<");

test("everybody may list a bucket only while its policy says so", async () => {
  expect(await isPublic()).toBe(false);
  expect(await listed()).toBeNull();
  await send("PUT", "?acl", "", PUBLIC);
  await putPolicy(allow("s3:GetObject", "/*"));
  expect(await isPublic()).toBe(true);
  expect(await listed()).toBeNull();
  expect((await anonymous("?location")).status).toBe(403);
  expect(await download()).toBe("ok");
  expect(await listed()).toEqual(["a", "pub/a", "pub/b/c"]);
  for (const rest of ["", "?location"]) expect((await anonymous(rest)).status).toBe(200);
  for (const rest of ["?versions", "?uploads", "?policy", "?acl"]) expect((await anonymous(rest)).status).toBe(403);
  for (const query of ["deleted", "archive", "share=a", "settings"]) {
    expect((await fetch(`${node.url}/files/${bucket}/?${query}`)).status).toBe(401);
  }
  await send("DELETE", "?policy");
  expect(await listed()).toBeNull();
  await download();
  await saveAccess("public=all");
  expect(await listed()).toBeNull();
});

test.each([{ StringEquals: { "s3:prefix": ["pub/"] } }, { StringLike: { "s3:prefix": "pub/*" } }])(
  "the condition %j lets everybody list a prefix",
  async (condition) => {
    expect(await putPolicy(allow("s3:ListBucket", "", condition))).toBe("ok");
    expect([await listed(), await listed("pub/b"), await listed("a")]).toEqual([
      ["pub/a", "pub/b/c"],
      ["pub/b/c"],
      null,
    ]);
    expect(await isReadable("pub/a")).toBe(false);
  },
);

test.each([
  { StringEquals: { "s3:prefix": "", "s3:delimiter": "/" } },
  { StringEquals: { "s3:prefix": "a" }, StringLike: { "s3:prefix": "b*" } },
  { StringLike: { "s3:prefix": "*/public/*" } },
])("the condition %j allows no other lists", async (condition) => {
  expect(await putPolicy(allow("s3:ListBucket", "", condition))).toBe("ok");
  expect(await listed()).toBeNull();
  expect(await listed("a")).toBeNull();
  expect(await listed("pub/")).toBeNull();
});

test("BlockPublicAcls and BlockPublicPolicy refuse new ways to read, and keep those that exist", async () => {
  await send("PUT", "/a?acl", "", PUBLIC);
  await block("BlockPublicAcls");
  const everybody = "http://acs.amazonaws.com/groups/global/AllUsers";
  const grant = `<Grant><Grantee><URI>${everybody}</URI></Grantee><Permission>READ</Permission></Grant>`;
  const form = new FormData();
  for (const [name, value] of Object.entries({ key: "b", acl: "public-read", file: new Blob(["b"]) }))
    form.set(name, value);
  const refused = await Promise.all([
    ...["?acl", "/pub/a?acl", "/b"].map((rest) => outcome("PUT", rest, "", PUBLIC)),
    outcome("PUT", "/b", "", { "x-amz-grant-read": `uri="${everybody}"` }),
    outcome("PUT", "/b", "", { ...PUBLIC, "x-amz-copy-source": `${bucket}/a` }),
    outcome("POST", "/b?uploads", "", PUBLIC),
    outcome(
      "PUT",
      "?acl",
      `<AccessControlPolicy><AccessControlList>${grant}</AccessControlList></AccessControlPolicy>`,
    ),
  ]);
  expect(refused).toEqual(refused.map(() => "AccessDenied"));
  const posted = await fetch(`${node.s3Url}/${bucket}`, { method: "POST", body: form, headers: AUTHORIZED });
  expect(await posted.text()).toContain("BlockPublicAcls");
  expect(await saveAccess("public=all")).toBe(400);
  expect(await isReadable("a")).toBe(true);
  expect(await download()).toBe("ok");
  await block("BlockPublicPolicy");
  expect(await download()).toBe("AccessDenied");
  expect(await saveAccess("public=some&prefixes=a")).toBe(400);
  expect(await isReadable("pub/a")).toBe(true);
  expect(await saveAccess("public=none")).toBe(303);
});

test("IgnorePublicAcls and RestrictPublicBuckets switch off what is public, until they are removed", async () => {
  await send("PUT", "/a?acl", "", PUBLIC);
  await send("PUT", "?acl", "", PUBLIC);
  await block("IgnorePublicAcls");
  expect(await isReadable("a")).toBe(false);
  expect(await isReadable("pub/a")).toBe(false);
  expect(await isPublic()).toBe(false);
  expect((await send("GET", "?publicAccessBlock")).body).toContain(
    "<BlockPublicAcls>false</BlockPublicAcls><IgnorePublicAcls>true<",
  );
  await send("PUT", "?acl", "", { "x-amz-acl": "private" });
  await download();
  await block("RestrictPublicBuckets");
  expect(await isReadable("pub/a")).toBe(false);
  expect(await listed()).toBeNull();
  expect((await anonymous("?location")).status).toBe(403);
  await send("DELETE", "?publicAccessBlock");
  expect(await isReadable("pub/a")).toBe(true);
  expect(await outcome("GET", "?publicAccessBlock")).toBe("NoSuchPublicAccessBlockConfiguration");
  expect(await block("BlockPublicAcls", "yes")).toBe("MalformedXML");
  expect(await block("BlockAll")).toBe("NotImplemented");
});

test("BucketOwnerEnforced lets no ACL make an object public", async () => {
  await send("PUT", "/a?acl", "", PUBLIC);
  await send("PUT", "?acl", "", PUBLIC);
  expect(await own("BucketOwnerEnforced")).toBe("InvalidBucketAclWithObjectOwnership");
  expect(await own("Other")).toBe("MalformedXML");
  await send("PUT", "?acl", "", { "x-amz-acl": "private" });
  expect(await own("BucketOwnerEnforced")).toBe("ok");
  expect(await isReadable("a")).toBe(false);
  expect(await outcome("PUT", "/b", "", PUBLIC)).toBe("AccessControlListNotSupported");
  await send("DELETE", "?ownershipControls");
  expect(await isReadable("a")).toBe(true);
  expect(await outcome("GET", "?ownershipControls")).toBe("OwnershipControlsNotFoundError");
  bucket = "owned";
  expect(await outcome("PUT", "", "", { "x-amz-object-ownership": "Other" })).toBe("InvalidArgument");
  await send("PUT", "", "", { "x-amz-object-ownership": "ObjectWriter" });
  expect((await send("GET", "?ownershipControls")).body).toContain(">ObjectWriter<");
});

test("versioning can be suspended before it was ever enabled", async () => {
  const set = (elements: string) =>
    outcome("PUT", "?versioning", `<VersioningConfiguration>${elements}</VersioningConfiguration>`);
  expect(await set("<Status>Suspended</Status><MfaDelete>Enabled</MfaDelete>")).toBe("NotImplemented");
  expect(await set("")).toBe("MalformedXML");
  expect((await send("GET", "?versioning")).body.includes("Status")).toBe(false);
  expect(await set("<Status>Suspended</Status>")).toBe("ok");
  expect((await send("GET", "?versioning")).body).toContain("<Status>Suspended</Status>");
});

test("a backup has these settings only if they are set, and a restore brings back either state", async () => {
  const saved = async () => {
    const lines = await (await fetch(`${node.url}/backup/`, { headers: AUTHORIZED })).text();
    return lines.split("\n").find((line) => line.startsWith(`{"bucket":"${bucket}"`)) ?? "";
  };
  const before = await saved();
  await download();
  await Promise.all([block("BlockPublicAcls"), own("ObjectWriter")]);
  const after = await saved();
  expect(before).not.toMatch(/publicLists|publicAccessBlock|ownership|versioning/);
  expect(after).toMatch(/publicLists.*publicAccessBlock.*ownership/);
  for (const line of [before, after]) {
    await fetch(`${node.url}/backup/`, { method: "POST", body: `${line}\n`, headers: AUTHORIZED });
    expect(JSON.parse(await saved())).toEqual(JSON.parse(line));
  }
});
