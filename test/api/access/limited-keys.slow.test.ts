import { createHmac } from "node:crypto";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";
import { OPERATIONS } from "../../../src/api/s3/operations.ts";
import { ROUTES } from "../../../src/api/schemas/routes.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { s3ClientFor } from "../../support/s3/s3-client.ts";
import { type Answered, sendRaw, sendSigned } from "../../support/s3/signed-request.ts";

/** `part` writes in uploads/ and reads two more folders. `adder` adds in all of docs, and writes in locks/. */
const PLACES = { part: "docs/uploads/ docs/public/:read docs/deep/er/:read", adder: "docs:add docs/locks/" };
type Who = keyof typeof PLACES | "boss";
const OUTSIDE = ["hidden", "uploads-old/hidden", "uploads/../x", "uploads/..\\x", "deep/hidden", "uploads"];
const INSIDE = ["deep/er/a", "public/a", "public/b/c", "uploads/a", "uploads/b/c"];
const SECRET_TEXT = "CONTENT-OF-OTHERS";

let node: StartedNode;
const secretOf = (who: Who) => `secret-of-${who}`;
const encoded = (name: string) => encodeURIComponent(name).replaceAll("%2F", "/");
const sender =
  (send: (who: Who, request: Parameters<typeof sendRaw>[1]) => Promise<Answered>) =>
  (who: Who, request: string, body = "", headers: Record<string, string> = {}) => {
    const [method = "", path = ""] = request.split(" ");
    return send(who, { method, path, body, headers });
  };
const s3 = sender((who, request) => sendSigned(node.s3Url, request, { name: who, secret: secretOf(who) }));
const http = sender((who, request) =>
  sendRaw(node.url, { ...request, headers: { ...request.headers, authorization: `Bearer ${secretOf(who)}` } }),
);
const statusOf = async (answer: Promise<Answered>) => (await answer).status;
const textsIn = (xml: string, name: string) =>
  [...xml.matchAll(new RegExp(`<${name}>(.*?)</${name}>`, "g"))].map(([, text = ""]) => text);
const FORM = { "content-type": "application/x-www-form-urlencoded" };
const JSON_TYPE = { "content-type": "application/json" };
const PAGE = { accept: "text/html" };

beforeAll(async () => {
  node = await startNode({
    CASK_CLUSTER_SECRET: "a-cluster-secret",
    CASK_ACCESS_KEYS: "boss:secret-of-boss:admin",
    buckets: ["docs", "other"],
  });
  const more = { cached: "cache:add", small: "small:add", all: "*:add" };
  for (const [name, buckets] of Object.entries({ ...PLACES, ...more })) {
    const fields = { name, buckets, right: "write", key_secret: `secret-of-${name}` };
    expect(await statusOf(http("boss", "POST /keys/", JSON.stringify(fields)))).toBe(201);
  }
});
afterAll(() => node.stop());

beforeEach(async () => {
  const { files } = JSON.parse((await http("boss", "GET /files/docs/")).body) as { files: { name: string }[] };
  for (const { name } of files) await http("boss", `DELETE /files/docs/${encoded(name)}`);
  for (const name of OUTSIDE) await s3("boss", `PUT /docs/${encoded(name)}`, SECRET_TEXT);
  for (const name of INSIDE) await s3("boss", `PUT /docs/${name}`, "own");
});

describe("each operation of S3", () => {
  const ADDS = /^(PutObject|CopyObject|CreateMultipartUpload|UploadPart(Copy)?|CompleteMultipartUpload)$/;
  const IN_BUCKET =
    /^(CreateBucket|HeadBucket|GetBucket(Location|Versioning)|GetObjectLockConfiguration|List.*|DeleteObjects)$/;
  const isRefused = async (who: Who, { name, request }: (typeof OPERATIONS)[number], bucket: string, key = "") => {
    const line = request
      .replace("/bucket", `/${bucket}`)
      .replace("/key", `/${encoded(key)}`)
      .replace("list-type", "list-type=2")
      .replace(/(?<=^PUT.*)uploadId/, "partNumber=1&uploadId");
    const headers = name.includes("Copy") ? { "x-amz-copy-source": "docs/public/a" } : {};
    return [name, key, (await statusOf(s3(who, line, "", headers))) === 403];
  };
  const isRead = (request: string) => /^(GET|HEAD)/.test(request);

  test("on an object needs permission for its key", async () => {
    for (const operation of OPERATIONS.filter(({ request }) => request.includes("/key"))) {
      const { name, request } = operation;
      const cases = [
        ...OUTSIDE.map((key) => ["part", key, true] as const),
        ["part", "uploads/new", false],
        ["part", "public/a", !isRead(request)],
        ["adder", `new/${name}`, !isRead(request) && !ADDS.test(name)],
        ["adder", "locks/a", false],
      ] as const;
      for (const [who, key, refused] of cases) {
        expect(await isRefused(who, operation, "docs", key)).toEqual([name, key, refused]);
      }
      expect(await isRefused("part", operation, "other", "uploads/a")).toEqual([name, "uploads/a", true]);
    }
  });

  test("on a bucket changes no settings, and shows none to a prefix-scoped access key", async () => {
    for (const operation of OPERATIONS.filter(({ request }) => /\/bucket(\?|$)/.test(request))) {
      const { name, request } = operation;
      expect(await isRefused("part", operation, "docs")).toEqual([name, "", !IN_BUCKET.test(name)]);
      expect(await isRefused("adder", operation, "docs")).toEqual([
        name,
        "",
        !IN_BUCKET.test(name) && !isRead(request),
      ]);
      expect(await isRefused("part", operation, "other")).toEqual([name, "", true]);
    }
    expect((await s3("part", "PUT /docs")).code).toBe("BucketAlreadyOwnedByYou");
    expect((await s3("small" as Who, "PUT /small")).code).toBe("AccessDenied");
    expect(textsIn((await s3("part", "GET /")).body, "Name")).toEqual(["docs"]);
  });
});

test("no route outside its objects lets such an access key in", async () => {
  for (const { at, methods } of ROUTES) {
    for (const [method, need] of Object.entries(methods)) {
      for (const path of need === "nothing" || need === "list" ? [] : at) {
        const shown = path.replace("<key>", `sha1:${"0".repeat(40)}`).replace("<bucket>", "docs");
        const line = `${method} ${shown.replace(/<\w+>/g, "hidden")}`;
        const isRefused = async (who: Who) => [who, line, (await statusOf(http(who, line, "{}", JSON_TYPE))) === 403];
        const inBucket = path.includes("<bucket>");
        const isList = need === "read" && path.endsWith("<bucket>/");
        expect(await isRefused("part")).toEqual(["part", line, !isList]);
        if (method === "POST" && inBucket) continue; // depends on the parameters
        expect(await isRefused("adder")).toEqual(["adder", line, !(inBucket && need === "read")]);
      }
    }
  }
  for (const line of ["POST /files//", "POST /files/", "POST /", "DELETE /files/docs/hidden"]) {
    expect(await statusOf(http("all" as Who, line, "bucket=new", FORM))).toBe(403);
  }
  expect(await statusOf(http("cached" as Who, "PUT /cache/a", "a"))).toBe(403);
});

test.each(["part", "adder"] as const)("%s can't use the forms that change a bucket", async (who) => {
  const topics = ["access", "expiry", "quota", "cache", "cors"].map((topic) => `settings=${topic}`);
  for (const query of [...topics, "delete", "create"]) {
    expect(await statusOf(http(who, `POST /files/docs/?${query}`, "", FORM))).toBe(403);
  }
  expect(await statusOf(http(who, "POST /files/", "bucket=docs", FORM))).toBe(403);
});

test("point-in-time reads need the same permissions as current reads", async () => {
  const now = `as_of=${new Date(Date.now() + 1_000).toISOString()}`;
  const listed = async (who: Who, query: string): Promise<{ name: string; version_id: string }[]> =>
    JSON.parse((await http(who, `GET /files/docs/?${query}`)).body).files;
  for (const query of ["versions", now, "as_of=2020-01-01&changes"]) {
    const names = (await listed("part", query)).map(({ name }) => name);
    expect(names).toEqual(expect.arrayContaining(INSIDE));
    expect(names.filter((name) => !/^(uploads|public|deep.er)\//.test(name))).toEqual([]);
    expect(await statusOf(http("part", `GET /files/docs/?${query}&prefix=uploads-old/`))).toBe(403);
  }
  const ids = new Map((await listed("boss", now)).map(({ name, version_id }) => [name, version_id]));
  for (const name of OUTSIDE) {
    const own = "/files/docs/uploads/a";
    const other = `/files/docs/${encoded(name)}`;
    const id = ids.get(name);
    const lines = [`GET ${other}?${now}`, `GET ${other}?version_id=${id}`, `POST ${other}?restore=${id}`];
    const underOwnName = [`GET ${own}?version_id=${id}`, `POST ${own}?restore=${id}`];
    const statuses = await Promise.all([...lines, ...underOwnName].map((line) => statusOf(http("part", line))));
    expect(statuses).toEqual([403, 403, 403, 404, 404]);
    expect(await statusOf(s3("part", `GET /docs/uploads/a?versionId=${id}`))).toBe(404);
  }
  const restore = (who: Who, name: string) => statusOf(http(who, `POST /files/docs/${name}?restore=${ids.get(name)}`));
  expect(await restore("part", "public/a")).toBe(403);
  expect(await restore("adder", "hidden")).toBe(403);
  expect(await restore("part", "uploads/a")).toBe(200);
});

test("a public list shows no noncurrent versions, and equal bytes don't pass for a lock", async () => {
  const added = { name: "locker", buckets: "vault/mine/:add", right: "write", key_secret: "secret-of-locker" };
  await http("boss", "POST /keys/", JSON.stringify(added));
  await s3("boss", "PUT /vault", "", { "x-amz-bucket-object-lock-enabled": "true" });
  const Statement = [{ Effect: "Allow", Principal: "*", Action: "s3:ListBucket", Resource: "arn:aws:s3:::vault" }];
  expect(await statusOf(s3("boss", "PUT /vault?policy", JSON.stringify({ Statement })))).toBe(204);
  for (const name of ["mine/a", "other"]) await s3("boss", `PUT /vault/${name}`, "a");
  expect(textsIn((await s3("locker" as Who, "GET /vault?versions")).body, "Key")).toEqual(["mine/a"]);
  const put = (headers = {}) => statusOf(s3("locker" as Who, "PUT /vault/mine/a", "a", headers));
  expect(await put()).toBe(200);
  expect(await put({ "x-amz-object-lock-legal-hold": "ON" })).toBe(403);
});

describe("a key for prefixes", () => {
  test("changes objects through HTTP only where it may write", async () => {
    for (const name of [...OUTSIDE, "public/a"]) {
      const path = `/files/docs/${encoded(name)}`;
      const lines = [`PUT ${path}`, `DELETE ${path}`, `POST ${path}?undelete`, `POST ${path}?uploads`];
      for (const line of lines) expect([line, await statusOf(http("part", line))]).toEqual([line, 403]);
    }
    const lines = ["PUT /files/docs/uploads/a", "DELETE /files/docs/uploads/a", "POST /files/docs/uploads/a?undelete"];
    for (const line of lines) expect(await statusOf(http("part", line))).toBeLessThan(300);
  });

  test.each([
    ["", "", INSIDE],
    ["", "/", ["deep/", "public/", "uploads/"]],
    ["deep/", "/", ["deep/er/"]],
    ["up", "", ["uploads/a", "uploads/b/c"]],
    ["", "b", ["deep/er/a", "pub", "uploads/a", "uploads/b"]],
    ["public/", "/", ["public/a", "public/b/"]],
  ])("lists its part of %j with the delimiter %j, in pages of each size", async (prefix, delimiter, names) => {
    for (const name of OUTSIDE.slice(2, 4)) await s3("boss", `DELETE /docs/${encoded(name)}`);
    const query = `prefix=${encodeURIComponent(prefix)}&delimiter=${encodeURIComponent(delimiter)}`;
    for (const limit of [1, 2, 3, 9]) {
      const ofHttp: string[] = [];
      const ofS3: string[] = [];
      for (let after: string | null = ""; after !== null;) {
        const line: string = `GET /files/docs/?${query}&limit=${limit}&after=${encodeURIComponent(after)}`;
        const { files, folders, next } = JSON.parse((await http("part", line)).body);
        expect(files.length + folders.length).toBeLessThanOrEqual(limit);
        ofHttp.push(...files.map(({ name }: { name: string }) => name), ...folders);
        after = next;
      }
      for (let token: string | undefined = ""; token !== undefined;) {
        const more: string = token && `&continuation-token=${token}`;
        const { body } = await s3("part", `GET /docs?list-type=2&${query}&max-keys=${limit}${more}`);
        ofS3.push(...textsIn(body, "Key"), ...textsIn(body, "Prefix").slice(1));
        [token] = textsIn(body, "NextContinuationToken");
        expect(Buffer.from(token ?? "", "base64url").toString()).not.toContain("hidden");
      }
      expect([ofHttp.sort(), ofS3.sort()]).toEqual([names, names]);
    }
  });

  test("finds no other object keys or bytes in lists, pages and archives", async () => {
    await s3("boss", "POST /docs/hidden-upload?uploads");
    const selection = (chosen: object) => `selection=${encodeURIComponent(JSON.stringify(chosen))}`;
    const answers = [
      ...["", "?versions", "?uploads"].map((query) => s3("part", `GET /docs${query}`)),
      ...["", "?deleted", "?archive"].map((query) => http("part", `GET /files/docs/${query}`)),
      ...[
        "",
        "?prefix=h",
        "?prefix=u",
        "docs/",
        "docs/?prefix=deep/&sort=size",
        "docs/?deleted",
        "?search=d",
        "docs/?search=d",
        "docs/?details=public/a",
      ].map((rest) => http("part", `GET /files/${rest}`, "", PAGE)),
      http("part", "POST /files/docs/?archive", selection({ folders: ["up", "deep/"] }), FORM),
    ];
    for (const { status, body } of await Promise.all(answers)) {
      expect(status).toBe(200);
      expect(body.replaceAll('class="hidden"', "").replaceAll('type="hidden"', "")).not.toMatch(
        /hidden|uploads-old|CONTENT/,
      );
    }
    const refused = [
      s3("part", "GET /docs?prefix=uploads-old"),
      ...["prefix=h", "settings", "archive&prefix=uploads-old/", "share=hidden", "share=absent"].map((query) =>
        http("part", `GET /files/docs/?${query}`, "", query === "settings" ? PAGE : {}),
      ),
      ...["hidden", "absent", "uploads/../x"].map((name) =>
        http("part", "POST /files/docs/?archive", selection({ files: [name] }), FORM),
      ),
    ];
    expect(await Promise.all(refused.map(statusOf))).toEqual(refused.map(() => 403));
  });

  test("sees, changes, moves and copies in the console only within its permissions", async () => {
    const post = (who: Who, name: string, fields: Record<string, string>) =>
      statusOf(
        http(
          who,
          `POST /files/docs/?details=${encoded(name)}`,
          `${new URLSearchParams({ bucket: "docs", ...fields })}`,
          FORM,
        ),
      );
    for (const name of [...OUTSIDE, "absent"]) {
      expect(await statusOf(http("part", `GET /files/docs/?details=${encoded(name)}`))).toBe(403);
      expect(await post("part", name, { action: "copy", name: "uploads/new" })).toBe(403);
      for (const action of ["copy", "move"]) expect(await post("part", "uploads/a", { action, name })).toBe(403);
    }
    for (const action of ["public", "private", "move"]) {
      for (const who of ["part", "adder"] as const)
        expect(await post(who, "public/a", { action, name: "uploads/new" })).toBe(403);
    }
    expect(await post("part", "uploads/a", { action: "copy", bucket: "other", name: "uploads/a" })).toBe(403);
    expect(await post("adder", "public/a", { action: "copy", name: "hidden" })).toBe(412);
    expect(await post("adder", "public/a", { action: "copy", name: "new" })).toBe(303);
    expect(await post("part", "uploads/a", { action: "move", name: "uploads/new" })).toBe(303);
    expect((await http("part", "GET /files/docs/?details=public/a")).body).not.toContain("Replicas");
  });

  test("copies only what it may read", async () => {
    const [id] = textsIn((await s3("part", "POST /docs/uploads/copy?uploads")).body, "UploadId");
    for (const query of ["", `?partNumber=1&uploadId=${id}`]) {
      const copy = (name: string) =>
        statusOf(s3("part", `PUT /docs/uploads/copy${query}`, "", { "x-amz-copy-source": `docs/${encoded(name)}` }));
      for (const name of OUTSIDE) expect(await copy(name)).toBe(403);
      expect(await copy("public/a")).toBe(200);
    }
  });

  test("can't use the id of an upload to another object key", async () => {
    const [id] = textsIn((await s3("boss", "POST /docs/hidden?uploads")).body, "UploadId");
    expect((await s3("part", `PUT /docs/uploads/a?partNumber=1&uploadId=${id}`, "a")).code).toBe("NoSuchUpload");
    expect((await s3("part", `GET /docs/uploads/a?uploadId=${id}`)).code).toBe("NoSuchUpload");
    expect(await statusOf(http("part", `DELETE /files/docs/uploads/a?upload=${id}`))).toBe(404);
  });

  test("presigns URLs only for what it may read", async () => {
    const { path } = JSON.parse((await http("part", "GET /files/docs/?share=public/a")).body);
    expect((await sendRaw(node.url, { method: "GET", path })).body).toBe("own");
    const until = "9999999999";
    const signed = JSON.stringify(["cask link", "docs", "hidden", until]);
    const signature = createHmac("sha256", secretOf("part")).update(signed).digest("hex");
    const own = `/files/docs/hidden?by=part&until=${until}&signature=${signature}`;
    expect(await statusOf(sendRaw(node.url, { method: "GET", path: own }))).toBe(403);
  });
});

test.each([
  ["part", "uploads/a", ["hidden", "public/a", "uploads/../x"]],
  ["adder", "locks/a", ["hidden", "uploads/a"]],
] as const)("DeleteObjects of %s deletes only %s", async (who, own, others) => {
  const objects = [own, ...others].map((key) => `<Object><Key>${key}</Key></Object>`).join("");
  const { body } = await s3(who, "POST /docs?delete", `<Delete>${objects}</Delete>`);
  expect(textsIn(body, "Deleted")).toEqual([`<Key>${own}</Key>`]);
  expect(textsIn(body, "Code")).toEqual(others.map(() => "AccessDenied"));
  for (const name of others) expect(await statusOf(s3("boss", `HEAD /docs/${name}`))).toBe(200);
});

async function postForm(who: Who, Key: string, text: string): Promise<number> {
  const client = s3ClientFor(node.s3Url, { credentials: { accessKeyId: who, secretAccessKey: secretOf(who) } });
  const { url, fields } = await createPresignedPost(client, { Bucket: "docs", Key });
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.set(name, value);
  form.set("file", new Blob([text]), "../x");
  return (await fetch(url, { method: "POST", body: form })).status;
}

/** A URL of signature version 2. Both versions only name the key. */
function presigned(who: Who, method: string, path: string, body = ""): Promise<number> {
  const text = `${method}\n\n\n9999999999\n${path}`;
  const Signature = createHmac("sha1", secretOf(who)).update(text).digest("base64");
  const query = new URLSearchParams({ AWSAccessKeyId: who, Expires: "9999999999", Signature });
  return statusOf(sendRaw(node.s3Url, { method, path: `${path}?${query}`, body }));
}

test("forms and presigned URLs have the permissions of their access key", async () => {
  for (const name of [...OUTSIDE, "public/a"]) expect(await postForm("part", name, "a")).toBe(403);
  expect(await postForm("part", "uploads/a", "a")).toBe(204);
  expect(await presigned("part", "GET", "/docs/hidden")).toBe(403);
  expect(await presigned("part", "GET", "/docs/public/a")).toBe(200);
});

describe("the add permission", () => {
  const copy = async (name: string, text: string) => {
    await s3("boss", "PUT /docs/source", text);
    return statusOf(s3("adder", `PUT /docs/${name}`, "", { "x-amz-copy-source": "docs/source" }));
  };
  const inParts = async (name: string, text: string) => {
    const [id] = textsIn((await s3("adder", `POST /docs/${name}?uploads`)).body, "UploadId");
    const { headers } = await s3("adder", `PUT /docs/${name}?partNumber=1&uploadId=${id}`, text);
    const part = `<Part><PartNumber>1</PartNumber><ETag>${headers["etag"]}</ETag></Part>`;
    const body = `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`;
    return statusOf(s3("adder", `POST /docs/${name}?uploadId=${id}`, body));
  };
  const inHttpParts = async (name: string, text: string) => {
    const { upload } = JSON.parse((await http("adder", `POST /files/docs/${name}?uploads`)).body);
    const { sha1 } = JSON.parse((await http("adder", `PUT /files/docs/${name}?upload=${upload}&part=1`, text)).body);
    return statusOf(http("adder", `POST /files/docs/${name}?upload=${upload}`, JSON.stringify({ parts: [sha1] })));
  };
  const WAYS: Record<string, (name: string, text: string) => Promise<number>> = {
    http: (name, text) => statusOf(http("adder", `PUT /files/docs/${name}`, text)),
    s3: (name, text) => statusOf(s3("adder", `PUT /docs/${name}`, text)),
    form: (name, text) => postForm("adder", name, text),
    presigned: (name, text) => presigned("adder", "PUT", `/docs/${name}`, text),
    copy,
    inParts,
    inHttpParts,
  };

  test.each(Object.entries(WAYS))("creates through %s; then only equal bytes succeed", async (name, create) => {
    const shown = async () => (await http("boss", `GET /files/docs/?prefix=${name}`)).body;
    expect(await create(name, "first")).toBeLessThan(300);
    const before = await shown();
    for (const [way, store] of Object.entries(WAYS)) {
      expect([way, (await store(name, "first")) < 300, await store(name, "other")]).toEqual([way, true, 403]);
    }
    expect([await shown(), (await s3("adder", `GET /docs/${name}`)).body]).toEqual([before, "first"]);
    await http("boss", `DELETE /files/docs/${name}`);
    await http("boss", `POST /files/docs/${name}?undelete`);
    expect((await s3("adder", `GET /docs/${name}`)).body).toBe("first");
  });

  test("lets one of several uploads at the same moment win", async () => {
    const statuses = await Promise.all(Object.entries(WAYS).map(([way, store]) => store("raced", way)));
    const winners = Object.keys(WAYS).filter((_, i) => statuses[i] !== 403);
    expect(winners).toEqual([(await s3("adder", "GET /docs/raced")).body]);
  });

  test("replaces nothing with conditions or by a copy onto itself", async () => {
    const { etag } = (await s3("adder", "HEAD /docs/hidden")).headers;
    for (const condition of [{ "if-match": String(etag) }, { "if-match": "*" }, { "if-none-match": '"other"' }]) {
      expect(await statusOf(http("adder", "PUT /files/docs/hidden", "new", condition))).toBe(403);
    }
    expect(await statusOf(s3("adder", "PUT /docs/hidden", SECRET_TEXT, { "if-none-match": "*" }))).toBe(412);
    const change = { "x-amz-copy-source": "docs/hidden", "x-amz-metadata-directive": "REPLACE" };
    await s3("adder", "PUT /docs/hidden", "", { ...change, "x-amz-acl": "public-read" });
    await http("adder", "PUT /files/docs/hidden", SECRET_TEXT, { "x-cask-expires": "1" });
    expect(await statusOf(sendRaw(node.s3Url, { method: "GET", path: "/docs/hidden" }))).toBe(403);
    expect((await http("adder", "GET /files/docs/hidden")).headers["x-cask-expires"]).toBeUndefined();
  });

  test("neither restores objects nor sees the uploads of others", async () => {
    await http("boss", "DELETE /files/docs/hidden");
    await s3("boss", "POST /docs/public/a?uploads");
    expect(await statusOf(http("adder", "POST /files/docs/hidden?undelete"))).toBe(403);
    expect(textsIn((await s3("adder", "GET /docs?uploads")).body, "Key").filter((key) => key !== "locks/a")).toEqual(
      [],
    );
  });

  test("is refused in a bucket that deletes objects to make room", async () => {
    await http("boss", "PUT /files/small/", '{"max_bytes":10}', JSON_TYPE);
    expect((await http("small" as Who, "PUT /files/small/a", "a")).body).toContain("max_bytes");
  });
});
