import { PARTITIONS_COUNT, type PlacementTable } from "../../../src/dht/placement/table.ts";
import { type StartedNode, startNode } from "../../../src/server/node/start-node.ts";

const SECRET = "a secret for tests";
const started: StartedNode[] = [];
afterAll(() => Promise.all(started.map((node) => node.stop())));

async function start(settings: Record<string, string>): Promise<StartedNode> {
  const node = await startNode({
    CASK_CLUSTER_SECRET: SECRET,
    CASK_KEEP_FREE: "1MiB",
    ...settings,
  });
  started.push(node);
  return node;
}

interface Shown {
  readonly placement: string;
  readonly id: string | null;
  readonly nodes: ReadonlyArray<{ now: { partitions: number; bytes: number | null } }>;
  readonly moves: { partitions: number };
  readonly table: PlacementTable;
}

async function show({ url }: StartedNode): Promise<Shown> {
  return (await fetch(`${url}/placement/`)).json() as Promise<Shown>;
}

function send({ url }: StartedNode, body: object): Promise<Response> {
  return fetch(`${url}/placement/`, { method: "POST", body: JSON.stringify(body) });
}

test("a node with a table shows it, makes the next one, and takes an earlier one back", async () => {
  const node = await start({ CASK_PLACEMENT: "table" });
  for (const text of ["0123456789", "01234567890123456789"])
    await fetch(node.url, { method: "POST", body: Buffer.from(text) });
  expect(await show(node)).toMatchObject({ placement: "table", id: null, moves: { partitions: 0 } });
  expect((await send(node, { secret: SECRET })).status).toBe(200);
  const first = await show(node);
  expect(first).toMatchObject({ id: expect.stringMatching(/^1\./), table: { version: 1 } });
  expect(first.nodes).toMatchObject([{ now: { partitions: PARTITIONS_COUNT, bytes: 30 } }]);
  const restored = { ...first.table, partitions: first.table.partitions.map((_, i) => (i === 7 ? [] : [0])) };
  expect((await send(node, { secret: SECRET, table: restored })).status).toBe(200);
  expect(await show(node)).toMatchObject({ moves: { partitions: 1 }, table: { ...restored, version: 2 } });
});

test("a document without a table is refused, and makes no next table", async () => {
  const node = await start({ CASK_PLACEMENT: "table" });
  await send(node, { secret: SECRET });
  const shown = await show(node);
  const headers = { "x-cask-cluster-secret": SECRET, "content-type": "application/x-www-form-urlencoded" };
  for (const body of [JSON.stringify(shown.table), `// edited\n${JSON.stringify(shown)}`, "tabel=1", "[]"]) {
    expect((await fetch(`${node.url}/placement/`, { method: "POST", headers, body })).status).toBe(400);
  }
  expect((await show(node)).id).toBe(shown.id);
  expect((await fetch(`${node.url}/placement/`, { method: "POST", headers })).status).toBe(200);
});

test("changes need the secret, a valid table, and a node that uses tables", async () => {
  const node = await start({ CASK_PLACEMENT: "table" });
  const ring = await start({});
  expect((await send(node, {})).status).toBe(403);
  expect((await send(node, { secret: SECRET, table: { version: 1 } })).status).toBe(400);
  const refused = await send(ring, { secret: SECRET });
  expect(refused.status).toBe(400);
  expect(await refused.text()).toEqual(expect.stringContaining("CASK_PLACEMENT=table"));
  expect(await show(ring)).toMatchObject({ placement: "ring", id: null, table: { version: 0 } });
});

test("browsers get a page with a button for the next table, which asks for the secret", async () => {
  const node = await start({ CASK_PLACEMENT: "table", CASK_ZONE: "room-b" });
  const headers = { accept: "text/html" };
  const page = await (await fetch(`${node.url}/placement/`, { headers })).text();
  expect(page).toContain("4,096 partitions");
  expect(page).toContain('formaction="/placement/"');
  expect(page).toContain("room-b");
  const refused = await fetch(`${node.url}/placement/`, { method: "POST", headers });
  expect(refused.status).toBe(403);
  expect(await refused.text()).toEqual(expect.stringContaining('name="secret"'));
});
