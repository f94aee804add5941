import { readFileSync } from "node:fs";
import { type Need, ROUTES, type Route } from "../../../src/api/schemas/routes.ts";
import { deriveNodeSecret } from "../../../src/dht/peer/protocol.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";

const METHODS = ["GET", "PUT", "POST", "DELETE"];
const SECRET = "a-cluster-secret";
const KEYS = [
  "reader:secret-of-reader:read",
  "writer:secret-of-writer:write",
  "boss:secret-of-boss:admin",
  "docs-reader:secret-of-docs-reader:read:docs",
  "docs-writer:secret-of-docs-writer:write:docs",
  "docs-boss:secret-of-docs-boss:admin:docs",
];

const READS: readonly Need[] = ["nothing", "list", "read", "inspect"];
const WRITES: readonly Need[] = [...READS, "add", "write", "configure"];
const bearer = (name: string) => ({ authorization: `Bearer secret-of-${name}` });

/** What each sender may do. `bucket`: the only one for which that holds. */
const SENDERS: Record<string, { headers: Record<string, string>; needs: readonly Need[]; bucket?: string }> = {
  nobody: { headers: {}, needs: ["nothing"] },
  unknown: { headers: bearer("unknown"), needs: ["nothing"] },
  reader: { headers: bearer("reader"), needs: READS },
  writer: { headers: bearer("writer"), needs: WRITES },
  boss: { headers: bearer("boss"), needs: [...WRITES, "operate"] },
  "docs-reader": { headers: bearer("docs-reader"), needs: READS, bucket: "docs" },
  "docs-writer": { headers: bearer("docs-writer"), needs: WRITES, bucket: "docs" },
  "docs-boss": { headers: bearer("docs-boss"), needs: WRITES, bucket: "docs" },
  operator: { headers: { "x-cask-cluster-secret": SECRET }, needs: ["nothing", "operate", "node"] },
  node: { headers: { "x-cask-cluster-secret": deriveNodeSecret(SECRET) }, needs: ["nothing", "node"] },
};

let node: StartedNode;
let open: StartedNode;
beforeAll(async () => {
  const more = { CASK_CLUSTER_SECRET: SECRET };
  node = await startNode({ ...more, CASK_ACCESS_KEYS: KEYS.join() });
  open = await startNode({ ...more, CASK_ACCESS_KEYS: "anonymous::write,boss:secret-of-boss:admin" });
});
afterAll(() => Promise.all([node.stop(), open.stop()]));

const shown = (path: string) =>
  path
    .replace("<key>", `sha1:${"0".repeat(40)}`)
    .replace("<bucket>", "docs")
    .replace(/<\w+>/g, "none");

/** With a body that no route can use, so that nothing happens to the node. */
async function isRefused(url: string, method: string, headers: Record<string, string>): Promise<boolean> {
  const controller = new AbortController();
  const body = method === "PUT" || method === "POST" ? { body: '{"url":"","uuid":"","table":1}' } : {};
  const sent = { ...headers, "content-type": "application/json" };
  const { status } = await fetch(url, { method, headers: sent, signal: controller.signal, ...body });
  controller.abort(); // `/events/` never ends
  return status === 401 || status === 403;
}

const paths = ROUTES.flatMap((route) => route.at.map((path) => [path, route] as const));

async function expectRights(at: StartedNode, mayDo: (need: Need, path: string) => boolean, headers = {}) {
  for (const [path, { name, methods }] of paths) {
    for (const [method, need] of Object.entries(methods)) {
      const isForNodes = name === "heartbeat" && JSON.stringify(headers).includes(deriveNodeSecret(SECRET));
      const allowed = mayDo(need, path) || isForNodes;
      const found = { method, path, refused: await isRefused(at.url + shown(path), method, headers) };
      expect(found).toEqual({ method, path, refused: !allowed });
    }
  }
}

test.each(Object.entries(SENDERS))("%s may do what the table says", async (_name, { headers, needs, bucket }) => {
  const isInBucket = (path: string) => bucket === undefined || path.includes("<bucket>");
  await expectRights(
    node,
    (need, path) => need === "nothing" || (needs.includes(need) && (need === "list" || isInBucket(path))),
    headers,
  );
});

test("everybody may use objects, but not see or operate the cluster, with an anonymous access key", async () => {
  await expectRights(open, (need) => ["nothing", "list", "read", "add", "write", "configure"].includes(need));
});

test("the manual has one row for each route, and those between nodes are in the architecture", () => {
  const row = (route: Route) => {
    const names = route.at.map((path) => `\`${path}\``);
    const cells = METHODS.map((method) => route.methods[method]).map((need) => (need ? ` ${need} ` : " "));
    return `| ${names.join(", ")} |${cells.join("|")}|`;
  };
  const rowsIn = (page: string) => readFileSync(page, "utf8").match(/^\| `\/.*$/gm);
  const isBetweenNodes = (route: Route) => Object.values(route.methods).every((need) => need === "node");
  expect(rowsIn("docs/http.md")).toEqual(ROUTES.filter((route) => !isBetweenNodes(route)).map(row));
  expect(rowsIn("docs/internals/architecture.md")).toEqual(ROUTES.filter(isBetweenNodes).map(row));
});

test("each route is found at the path that is shown", () => {
  const names = (path: string) => ROUTES.find((route) => route.path.test(shown(path)))?.name;
  expect(paths.map(([path]) => names(path))).toEqual(paths.map(([, { name }]) => name));
});
