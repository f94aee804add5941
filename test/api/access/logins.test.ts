import { SystemClock } from "../../../src/core/async/clock.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";
import { sendRaw } from "../../support/s3/signed-request.ts";

const CASK_ACCESS_KEYS = "boss:secret-of-boss:admin,reader:secret-of-reader:read,anonymous::read:open";
const BOSS = { authorization: "Bearer secret-of-boss" };
const BROWSER = { accept: "text/html", "upgrade-insecure-requests": "1" };
const clock = new SystemClock();

let node: StartedNode;
let other: StartedNode;
beforeAll(async () => {
  node = await startNode({
    CASK_ACCESS_KEYS,
    CASK_CLUSTER_SECRET: "a-cluster-secret",
    buckets: ["docs"],
  });
  other = await startNode({ CASK_ACCESS_KEYS }, { clock });
  await send("PUT /files/docs/a", { ...BOSS, "cache-control": "max-age=600" }, "content");
});
afterAll(() => Promise.all([node.stop(), other.stop()]));

/** As through a load balancer. */
function send(line: string, headers: Record<string, string> = {}, body = "", url = node.url) {
  const [method = "", path = ""] = line.split(" ");
  return sendRaw(url, { method, path, headers: { host: "store", ...headers }, body });
}

const statusOf = async (...args: Parameters<typeof send>) => (await send(...args)).status;

async function logIn(name: string, secret = `secret-of-${name}`) {
  const { headers } = await send("POST /login/", {}, `${new URLSearchParams({ name, secret })}`);
  return { cookie: String(headers["set-cookie"]).split(";")[0] as string };
}

test.each([
  ["a browser", BROWSER, "Bearer", true],
  ["a script of a page whose login has ended", { cookie: "cask.login=old" }, "Bearer", false],
  ["a program", {}, "Basic", false],
  ["a program that accepts HTML", { accept: "text/html" }, "Basic", false],
  ["a browser with a wrong password", { ...BROWSER, authorization: `Basic ${btoa("boss:wrong")}` }, "Basic", false],
])("%s gets 401, and its way to log in", async (_who, sent, scheme, hasForm) => {
  for (const path of ["/", "/files/docs/a", "/files/open/?deleted"]) {
    const { status, headers, body } = await send(`GET ${path}`, sent);
    expect([status, String(headers["www-authenticate"]).split(" ")[0], body.includes('id="login"')]).toEqual([
      401,
      scheme,
      hasForm,
    ]);
  }
});

test.each(["name=boss&secret=secret-of-reader", "name=anonymous&secret=", "name=<i>", ""])(
  "refuses the login %s",
  async (fields) => {
    const { status, headers, body } = await send("POST /login/", BROWSER, fields);
    expect(status).toBe(401);
    expect(headers["set-cookie"]).toBeUndefined();
    expect(body.includes("<i>")).toBe(false);
  },
);

test("leads only to paths of this node, and hides the cookie from scripts", async () => {
  for (const next of ["/files/?a=b", "//a.example", "/\\a.example", "/\t/a.example", "https://a.example"]) {
    const { headers } = await send(
      "POST /login/",
      { origin: "https://store" },
      `name=boss&secret=secret-of-boss&next=${next}`,
    );
    expect(headers["location"]).toBe(next.startsWith("/files/") ? next : "/files/");
    expect(String(headers["set-cookie"])).toContain("; HttpOnly; SameSite=Lax; Secure");
  }
});

test("a login has the permissions of its access key, and no shared cache keeps what it reads", async () => {
  const login = await logIn("reader");
  expect(await send("GET /files/docs/a", login)).toMatchObject({
    body: "content",
    headers: { "cache-control": "private, no-cache" },
  });
  expect(await statusOf("DELETE /files/docs/a", login)).toBe(403);
  expect((await send("GET /keys/", { ...login, ...BROWSER })).body).toContain("Log in with another one.");
  expect(await statusOf("GET /status/", { cookie: login.cookie.replace(/=\w+/, "=Ym9zcw") })).toBe(401);
});

test("neither the S3 port nor pages of other ports can use a login", async () => {
  const login = await logIn("boss");
  expect(await statusOf("GET /docs/a", login, "", node.s3Url)).toBe(403);
  for (const from of [{ origin: "http://store:9000" }, { "sec-fetch-site": "same-site" }]) {
    expect(await statusOf("GET /files/docs/a", { ...login, ...from })).toBe(401);
  }
});

test("a login works at other nodes, for 12 hours", async () => {
  const login = await logIn("boss");
  expect(await statusOf("GET /status/", login, "", other.url)).toBe(200);
  const later = jest.spyOn(clock, "wallMs").mockReturnValue(Date.now() + 12 * 3_600_000);
  expect(await statusOf("GET /status/", login, "", other.url)).toBe(401);
  later.mockRestore();
});

test("a login ends with its logout, or with its key", async () => {
  const { secret } = JSON.parse(
    (await send("POST /keys/", BOSS, '{"name":"guest","right":"read","buckets":"docs"}')).body,
  );
  const first = await logIn("guest", secret);
  const second = await logIn("guest", secret);
  await send("POST /logout/", first);
  expect(await statusOf("GET /files/docs/a", first)).toBe(401);
  expect(await statusOf("GET /files/docs/a", second)).toBe(200);
  await send("POST /keys/remove/", BOSS, '{"name":"guest"}');
  expect(await statusOf("GET /files/docs/a", second)).toBe(401);
});
