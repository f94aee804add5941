import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { sendRaw, sendSigned } from "../../support/s3/signed-request.ts";

const BOSS = { name: "boss", secret: "secret-of-boss" };
const SETTINGS = { buckets: ["docs"], CASK_ACCESS_KEYS: "boss:secret-of-boss:admin" };

let node: StartedNode;
beforeAll(async () => {
  node = await startNode({ ...SETTINGS, CASK_ALLOWED_HOSTS: "listed.localhost" });
  await send("PUT localhost/docs/kept", "kept");
});
afterAll(() => node.stop());

/** Always connects to the node, and sends the host of `line` only as a header. */
function send(line: string, body = "", url = node.s3Url) {
  const [, method = "", host = "", path = ""] = /^(\w+) ([^/]+)(.*)$/.exec(line) ?? [];
  return sendSigned(url, { method, path, body, headers: { host } }, BOSS);
}

describe("below localhost", () => {
  test.each(["minio.localhost", "s3.localhost:9000", "listed.localhost"])(
    "%s is a path-style endpoint",
    async (host) => {
      expect((await send(`GET ${host}/`)).body).toContain("<Name>docs</Name>");
      await send(`PUT ${host}/docs/new`, host);
      expect((await send("GET docs.localhost/new")).body).toBe(host);
      await send(`DELETE ${host}/docs/new`);
      expect((await send(`GET ${host}/docs/new`)).body).toMatch(/NoSuchKey.*<BucketName>docs</);
      expect((await sendRaw(node.s3Url, { method: "GET", path: "/minio/health/live", headers: { host } })).status).toBe(
        200,
      );
    },
  );

  test.each(["missing", "s3-backups", "docs.minio", "cask", "minio2", "s3.example.com"])(
    "the missing bucket %s changes no other",
    async (name) => {
      for (const request of [
        "PUT HOST/docs/kept",
        "DELETE HOST/docs/kept",
        "DELETE HOST/docs",
        "GET HOST/?list-type=2",
      ]) {
        const answer = await send(request.replace("HOST", `${name}.localhost`));
        expect(answer).toMatchObject({ code: "NoSuchBucket", body: expect.stringContaining("CASK_ALLOWED_HOSTS") });
      }
      expect((await send("GET localhost/docs/kept")).body).toBe("kept");
    },
  );

  test("any name serves path-style downloads", async () => {
    expect((await send("GET files.localhost/docs/kept")).body).toBe("kept");
  });

  test("only names that look like an endpoint list the buckets", async () => {
    expect((await send("GET minio.app.localhost/")).body).toContain("<Name>docs</Name>");
    expect((await send("GET missing.localhost/")).code).toBe("NoSuchBucket");
  });

  test.each(["minio", "photos"])("the client of the deleted bucket %s reaches no other", async (name) => {
    await send(`PUT ${name}.localhost/`);
    expect((await send(`DELETE ${name}.localhost/`)).status).toBe(204);
    for (const method of ["GET", "PUT", "DELETE"]) {
      expect((await send(`${method} ${name}.localhost/docs/kept`)).code).toBe("NoSuchBucket");
    }
  });

  test("a bucket with the name of an endpoint can be created and used in virtual-hosted style", async () => {
    expect((await send("HEAD cask.localhost/")).status).toBe(404);
    await send("PUT cask.localhost/");
    await send("PUT cask.localhost/docs/kept", "other");
    expect((await send("GET localhost/cask/docs/kept")).body).toBe("other");
    expect((await send("GET localhost/docs/kept")).body).toBe("kept");
  });

  test("every name is a bucket if localhost is a listed host", async () => {
    const strict = await startNode({ ...SETTINGS, CASK_ALLOWED_HOSTS: "localhost" });
    const answer = await send("PUT minio.localhost/docs/a", "", strict.s3Url).finally(() => strict.stop());
    expect(answer.code).toBe("NoSuchBucket");
  });
});

test.each([
  ["OPTIONS", "/"],
  ["OPTIONS", "/readyz"],
  ["OPTIONS", "/minio/health/live"],
  ["GET", "/minio/health/live"],
  ["HEAD", "/minio/health/ready"],
  ["GET", "/minio/health/cluster"],
])("the health check %s %s needs no key on either port", async (method, path) => {
  expect((await sendRaw(node.s3Url, { method, path })).status).toBe(200);
  expect((await sendRaw(node.url, { method, path })).status).toBe(200);
});

test.each(["GET localhost/", "PUT localhost/docs/a"])(
  "the main port sends the S3 request %s to the S3 port",
  async (line) => {
    const answer = await send(line, "", node.url);
    expect(answer).toMatchObject({ status: 400, body: expect.stringMatching(/<Message>[^<]*to the S3 port/) });
  },
);
