import { Buckets } from "../../../src/model/buckets/buckets.ts";
import { markedForMinio } from "../../../src/model/iam/policy/minio.ts";
import {
  allow,
  BOSS,
  deny,
  FORM,
  forEverybody,
  negated,
  type PolicyNode,
  policy,
  startPolicyNode,
  type Who,
} from "../../support/access/policies.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";

const PAGE = { accept: "text/html", ...FORM };
const NAMES = ["top", "a/x", "a/y.jpg", "a/b/x", "c/x"];
const REFERER = { referer: "https://site.example/" };

/** The policies of later seeds also have NotAction and NotResource. */
const PLAIN_SEEDS_COUNT = 24;

let node: PolicyNode;
beforeAll(async () => {
  node = await startPolicyNode({
    CASK_ACCESS_KEYS: "boss:secret-of-boss:admin,anonymous::read:open",
    CASK_S3_API_ORIGINS: "*",
  });
});
afterAll(() => node.stop());

const page = async (path: string, of = node) => (await of.http(BOSS, `GET ${path}`, "", PAGE)).body;
const post = (path: string, fields: Record<string, string>) =>
  node.http(BOSS, `POST ${path}`, `${new URLSearchParams(fields)}`, PAGE);

/** The access table of a page: each resource, and its answers for read, list, create, overwrite and delete. */
function tableIn(text: string): string[][] {
  const [, body = ""] = /class="cards access".*?<tbody>(.*?)<\/tbody>/s.exec(text) ?? [];
  return body
    .split("</tr>")
    .slice(0, -1)
    .map((row) =>
      row
        .split(/<[^>]*>/)
        .filter(Boolean)
        .slice(0, 6),
    );
}

function claimsFor(table: string[][], path: string): string[] {
  const matches = ([resource = ""]: string[]) =>
    resource.endsWith("*") ? path.startsWith(resource.slice(0, -1)) : resource === path;
  return (table.findLast(matches) ?? table.at(-1)!).slice(1);
}

/** Compares a table with real requests. Returns how many answers were definite. */
async function expectTrue(table: string[][], who: Who | null, bucket: string, headers: object): Promise<number> {
  let count = 0;
  for (const name of NAMES) {
    const path = `${bucket}/${name}`;
    const send = (line: string, body = "", more = {}) => node.s3(who, line, body, { ...headers, ...more });
    const isAdmitted = async (...args: Parameters<typeof send>) => (await send(...args)).status !== 403;
    const outcomes = [
      [path, (await send(`GET /${path}`)).status === 200],
      [path, (await send(`GET /${bucket}?prefix=${encodeURIComponent(name)}`)).body.includes(`<Key>${name}<`)],
      [`${path}-${who?.name}`, await isAdmitted(`PUT /${path}-${who?.name}`)],
      [path, (await send(`PUT /${path}`, `by ${who?.name}`)).status === 200],
      [path, await isAdmitted(`DELETE /${path}`, "", { "if-match": '"keep"' })],
    ] as const;
    for (const [column, [at, isAllowed]] of outcomes.entries()) {
      const claim = claimsFor(table, at)[column];
      if (claim === "Depends") continue;
      expect([who?.name, at, column, claim]).toEqual([who?.name, at, column, isAllowed ? "Yes" : "No"]);
      count++;
    }
  }
  return count;
}

function generator(seed: number, bucket: string) {
  const random = new SeededRandom(seed);
  const pick = <T>(...all: T[]) => all[Math.floor(random.next() * all.length)] as T;
  const statement = () => {
    const effect = pick(allow, allow, deny);
    const condition = pick(
      undefined,
      undefined,
      pick<object>(
        { Bool: { "aws:SecureTransport": pick("true", "false") } },
        { StringLike: { "aws:Referer": REFERER.referer } },
        { IpAddress: { "aws:SourceIp": pick("127.0.0.0/8", "10.0.0.0/8") } },
      ),
    );
    if (random.next() < 0.25)
      return effect("ListBucket", bucket, pick(condition, { StringLike: { "s3:prefix": "a/*" } }));
    return effect(
      pick("GetObject", "PutObject", "GetObject DeleteObject", "*"),
      `${bucket}/${pick("*", "a/*", "a/b/*", "a/x", "*.jpg", "a/?")}`,
      condition,
    );
  };
  // With all actions, NotAction would leave none, and a Deny with NotResource would also close the bucket's settings.
  const withException = () => {
    const actions = pick("GetObject", "PutObject", "GetObject DeleteObject");
    const resource = `${bucket}/${pick("a/*", "a/b/*", "a/x", "*.jpg", "a/?")}`;
    return negated(pick("Action", "Resource", "Resource"), pick(allow, deny)(actions, resource));
  };
  const hasExceptions = seed >= PLAIN_SEEDS_COUNT;
  const next = hasExceptions ? () => pick(statement, withException, withException)() : statement;
  return { pick, statements: () => Array.from({ length: pick(1, 2, 4) }, next) };
}

test.each([...Array(PLAIN_SEEDS_COUNT + 12).keys()])(
  "pages agree with real requests for generated policies and ACLs (seed %i)",
  async (seed) => {
    const bucket = seed % 6 === 0 ? "open" : `bucket-${seed}`;
    const { pick, statements } = generator(seed, bucket);
    const set = async (topic: string, fields = {}) =>
      expect((await post(`/files/${bucket}/?settings=${topic}`, fields)).status).toBe(303);
    await node.s3(BOSS, `PUT /${bucket}`);
    await set("delete-policy", { confirmed: "yes" });
    await set("block");
    await set("ownership", { ownership: "" });
    for (const name of NAMES) await node.s3(BOSS, `PUT /${bucket}/${name}`, "text");
    for (const acl of ["private", "public-read"])
      await node.s3(BOSS, `PUT /${bucket}/a/${acl}`, "text", { "x-amz-acl": acl });
    const acl = pick("none", "none", "all");
    await set("access", { public: acl });
    await set("policy", { policy: forEverybody(...statements()) });
    await set("block", pick({}, {}, { block: "IgnorePublicAcls" }, { block: "RestrictPublicBuckets" }));
    if (acl === "none") await set("ownership", { ownership: pick("", "BucketOwnerEnforced") });
    const headers = pick<object>({}, REFERER);

    const settings = await page(`/files/${bucket}/?settings`);
    const list = await page("/files/");
    const badges = list.split("<tr>").find((row) => row.includes(`>${bucket}<`));
    for (const name of [...NAMES, "a/private", "a/public-read"]) {
      const isPublic = (await node.s3(null, `GET /${bucket}/${name}`, "", headers)).status === 200;
      expect(await page(`/files/${bucket}/?details=${name}`)).not.toContain(
        `The object is ${isPublic ? "private" : "public"}`,
      );
      if (!NAMES.includes(name)) continue;
      expect(settings).not.toContain(`value="${isPublic ? "none" : "all"}" checked`);
      expect(badges?.includes(isPublic ? "public read" : ">public read")).toBe(isPublic);
    }
    let count = await expectTrue(tableIn(settings), null, bucket, headers);

    const parent = `key-${seed}`;
    await post("/policies/", { name: parent, policy: policy(...statements()) });
    const permissions = {
      right: pick("read", "add", "write"),
      buckets: pick("", bucket, `${bucket}/a/`),
      policies: `${parent} ${pick("", "readonly")}`,
    };
    for (const form of [
      { name: parent, ...permissions },
      { name: `account-${seed}`, parent, policy: pick("", policy(...statements())) },
    ]) {
      const who = { name: form.name, secret: `secret-of-${form.name}` };
      const preview = tableIn((await post("/keys/", { ...form, step: "review" })).body);
      expect((await post("/keys/", { ...form, key_secret: who.secret })).status).toBe(200);
      expect(tableIn(await page(`/keys/?name=${who.name}`))).toEqual(preview);
      count += await expectTrue(preview, who, bucket, headers);
    }
    expect(count).toBeGreaterThan(0);
  },
);

test("prefixes get definite answers, and only conditions and wildcards do not", async () => {
  const statements = [
    allow("GetObject", "docs/*"),
    deny("GetObject", "docs/hr/* docs/one"),
    allow("PutObject", "docs/in/*.jpg"),
  ];
  await node.s3(BOSS, "PUT /docs?policy", forEverybody(...statements));
  expect(tableIn(await page("/files/docs/?settings")).map((row) => row.join(" "))).toEqual([
    "docs/* Yes No No No No",
    "docs/hr/* No No No No No",
    "docs/in/* Yes No Depends Depends No",
    "docs/one No No No No No",
  ]);
});

test("a policy with more prefixes than rows is not shown as private", async () => {
  await node.s3(BOSS, "PUT /many");
  await post("/files/many/?settings=access", {
    public: "some",
    prefixes: [...Array(60).keys()].map((i) => `${i}/`).join("\n"),
  });
  expect(claimsFor(tableIn(await page("/files/many/?settings")), "many/9/x")[0]).toBe("Depends");
});

test("a disabled access key and its service account have no access", async () => {
  await node.keyWith("paused", allow("*", "*"));
  await post("/keys/", { name: "child", parent: "paused" });
  await post("/keys/change/", { name: "paused", change: "disable" });
  for (const name of ["paused", "child"])
    expect(await page(`/keys/?name=${name}`)).toContain("does not accept this access key");
});

test("the CORS text shows the server's default until a rule replaces it", async () => {
  await node.s3(BOSS, "PUT /cors");
  expect(await page("/files/cors/?settings")).toContain("Any origin may send");
  await post("/files/cors/?settings=cors", { origins: "https://a.example", methods0: "GET" });
  expect(await page("/files/cors/?settings")).toContain("<p>https://a.example may send GET to the S3 API. Requests");
});

test("a server without access keys shows that everything is public", async () => {
  const open = await startPolicyNode({ CASK_ACCESS_KEYS: "" });
  expect(await page("/files/", open).finally(open.stop)).toContain(">public read, list, write, delete<");
});

test("a policy from MinIO is shown without its mark, and keeps its meaning when it is saved", async () => {
  const text = forEverybody(allow("GetObject", "moved/*"), deny("GetObject", "moved/hr/*"));
  const { set } = Buckets.prototype;
  jest.spyOn(Buckets.prototype, "set").mockImplementationOnce(function (this: Buckets, bucket) {
    return set.call(this, bucket, { policy: markedForMinio(text) });
  });
  await node.s3(BOSS, "PUT /moved");
  await post("/files/moved/?settings=policy", { policy: text });
  const settings = await page("/files/moved/?settings");
  expect(settings).not.toContain("written-for-minio");
  expect([settings, await page("/keys/?name=boss")].map((each) => claimsFor(tableIn(each), "moved/hr/a")[0])).toEqual([
    "No",
    "Yes",
  ]);
});

test("an administrator can find and delete a bucket policy that denies everything", async () => {
  await node.s3(BOSS, "PUT /shut");
  await post("/files/shut/?settings=policy", { policy: forEverybody(deny("*", "shut shut/*")) });
  expect(await page("/files/")).toContain("Settings of shut");
  expect(await page("/files/shut/?settings")).toContain("Delete policy");
  await post("/files/shut/?settings=delete-policy", { confirmed: "yes" });
  expect((await node.s3(BOSS, "GET /shut")).status).toBe(200);
});
