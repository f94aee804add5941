/** A cluster from `dht/` and the routes for blobs alone: no objects, no access keys, no SQLite. */
import { randomBytes } from "node:crypto";
import { SecretCheck } from "../../../src/api/access/secret-check.ts";
import { HttpServer } from "../../../src/api/http/server/server.ts";
import { blobRoutes } from "../../../src/api/main/blobs/blobs.ts";
import { guarded } from "../../../src/api/main/nodes/guard.ts";
import { answerHeartbeat } from "../../../src/api/main/nodes/heartbeat.ts";
import { readJson } from "../../../src/api/main/nodes/json-route.ts";
import { replicaRoutes } from "../../../src/api/main/nodes/routes.ts";
import { Metrics } from "../../../src/api/serving/metrics.ts";
import { Traffic } from "../../../src/api/serving/traffic.ts";
import { BackgroundRates } from "../../../src/core/async/background-rates.ts";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { type Key, keyOfBytes } from "../../../src/core/key.ts";
import { MIB } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { SystemRandom } from "../../../src/core/random.ts";
import { buildDht, startDht, stopDht } from "../../../src/dht/node/dht.ts";
import { thisMachine } from "../../../src/dht/node/machine.ts";
import { sourceOfBytes } from "../../../src/dht/peer/peer.ts";
import { answeringChallenges } from "../../../src/dht/peer/proof.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { DHT_SETTINGS, NO_COUNTERS, NO_RULES } from "../../support/fakes/bare-dht.ts";
import { listenerOf } from "../../support/fakes/listener.ts";
import { freePorts } from "../../support/processes/free-ports.ts";
import { eventually } from "../../support/processes/processes.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const SECRET = "the secret of this test";
const folders = new TemporaryFolders();
const urlOf = (port: number) => `http://127.0.0.1:${port}`;

async function startBlobNode(port: number, ports: number[]) {
  const services = { clock: new SystemClock(), random: new SystemRandom(), log: silentLogger() };
  const config = {
    ...DHT_SETTINGS,
    CASK_BASE_URL: urlOf(port),
    CASK_STATE_DIR: await folders.make(),
    CASK_CLUSTER_SECRET: SECRET,
    CASK_NEIGHBORS: ports.map((each) => ({ kind: "url", url: urlOf(each) }) as const),
    CASK_REPLICATION: 2,
    CASK_MAX_REPLICATION: 2,
  };
  const rates = new BackgroundRates(config, services.clock);
  const dht = await buildDht(
    {
      ...services,
      config,
      rates,
      machine: thisMachine,
      authorities: undefined,
      counters: NO_COUNTERS,
      onFatal: jest.fn(),
    },
    { backend: new MemoryBackend(services.random), segments: null, s3Figures: () => null },
  );
  const context = {
    ...{ ...services, ...dht.replicas, ...dht.members, ...dht.blobs, foreground: dht.foreground },
    ...{ rules: NO_RULES, secrets: new SecretCheck([SECRET]), siblingDrives: new Map() },
    ...{ metrics: new Metrics(), traffic: new Traffic(services.clock) },
    ...{ readTimeoutMs: 60_000, writeTimeoutMs: 60_000, maxUploadBytes: config.CASK_MAX_UPLOAD_SIZE },
  };
  const handshake = guarded(context, async (req, res) =>
    answerHeartbeat(context, await readJson(req, context, MIB), res),
  );
  const handlers = { ...blobRoutes(context), ...replicaRoutes(context), "POST /heartbeat/": handshake };
  const handler = answeringChallenges(listenerOf(handlers, services), dht.members.nodeSecrets);
  const server = new HttpServer({
    ...services,
    handler,
    host: "127.0.0.1",
    port,
    tls: undefined,
    headTimeoutMs: 60_000,
  });
  await startDht(dht, () => server.start());
  return { ...context, url: urlOf(port), stop: () => stopDht(dht, () => server.stop()) };
}

let nodes: Awaited<ReturnType<typeof startBlobNode>>[];
const holdersOf = (key: Key) => nodes.filter(({ backend }) => backend.mayBeHere(key));

async function store(bytes: Buffer<ArrayBuffer>): Promise<Key> {
  const key = keyOfBytes(bytes);
  const answer = await fetch(`${nodes[0]?.url}/`, { method: "POST", body: bytes });
  expect(await answer.json()).toMatchObject({ key, success: true, wanted: 2 });
  return key;
}

beforeAll(async () => {
  const ports = await freePorts(3);
  nodes = await Promise.all(ports.map((port) => startBlobNode(port, ports)));
  await eventually(async () => {
    for (const { cluster } of nodes) {
      expect(cluster.view().nodes.filter(({ writeable }) => writeable)).toHaveLength(3);
      expect(cluster.joined).toBe(true);
      expect(cluster.rebuilding()).toEqual([]);
    }
  });
});
afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await folders.removeAll();
});

test.each([4_096, 3 * MIB])("every node serves a blob of %i bytes, and denies one that nobody has", async (size) => {
  const bytes = randomBytes(size);
  const key = await store(bytes);
  for (const { url } of nodes) {
    expect(Buffer.from(await (await fetch(`${url}/file/${key}/`)).arrayBuffer())).toEqual(bytes);
    expect((await fetch(`${url}/file/${keyOfBytes(randomBytes(8))}/`)).status).toBe(404);
  }
});

test("a lost replica is made again", async () => {
  const key = await store(randomBytes(4_096));
  const [loser] = holdersOf(key);
  await loser?.removeReplica(key);
  await eventually(async () => expect(holdersOf(key)).toContain(loser));
});

test("an extra replica is trimmed", async () => {
  const bytes = randomBytes(4_096);
  const key = await store(bytes);
  for (const { localPeer } of nodes) await localPeer.put(key, sourceOfBytes(bytes));
  expect(holdersOf(key)).toHaveLength(3);
  await eventually(async () => expect(holdersOf(key)).toHaveLength(2));
});
