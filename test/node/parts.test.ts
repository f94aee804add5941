import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { loadConfig } from "../../src/config/config.ts";
import { STOP_TIMEOUT_MS } from "../../src/core/limits.ts";
import { Metrics } from "../../src/core/metrics.ts";
import { SeededRandom } from "../../src/core/random.ts";
import { renewCertificates } from "../../src/node/certificates.ts";
import type { NodeDependencies } from "../../src/node/dependencies.ts";
import { buildMembers } from "../../src/node/members.ts";
import { type NodeParts, startParts, stopParts } from "../../src/node/parts.ts";
import { buildReplicas } from "../../src/node/replicas.ts";
import { parseNodeInfo } from "../../src/peer/protocol.ts";
import { systemFiles } from "../../src/storage/fs/file-system.ts";
import { Steps, systemError } from "../conformance/steps.ts";
import { ManualClock } from "../support/fakes/manual-clock.ts";
import { spyLog, stub } from "../support/fakes/stub.ts";
import { TemporaryFolders } from "../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

/** Each step takes 1 ms, and notes when it began. */
function setUp(hanging = "") {
  const [clock, log, begun] = [new ManualClock(), spyLog(), {} as Record<string, number>];
  const step = (name: string) => () => {
    begun[name] = clock.nowMs();
    return clock.sleep(name === hanging ? 1e9 : 1);
  };
  const part = (name: string) => ({ start: step(name), stop: step(name), close: step(name), save: step(name) });
  const members = {
    ...part("members"),
    cluster: part("cluster"),
    gossip: { gossip: { ...part("gossip"), leave: step("leave") } },
  };
  const parts = stub<NodeParts>({
    clock,
    log,
    members,
    workers: [part("workers")],
    index: part("index"),
    antiEntropy: part("scrub"),
    named: { listToken: part("token") },
    directory: part("names"),
    replicas: { backend: part("storage") },
  });
  return { clock, log, begun, parts, servers: step("servers") };
}

test("a node listens when it can answer, and gossips when it listens", async () => {
  const { clock, begun, parts, servers } = setUp();
  await Promise.all([startParts(parts, servers), clock.advance(10)]);
  expect(begun).toEqual({ cluster: 0, token: 1, servers: 2, gossip: 3, workers: 3 });
});

test("a node stops each part before those that it uses", async () => {
  const { clock, log, begun, parts, servers } = setUp();
  const stopped = stopParts(parts, servers).then(() => clock.nowMs());
  await clock.advance(20);
  expect(begun).toEqual({
    workers: 0,
    index: 1,
    scrub: 2,
    leave: 3,
    servers: 4,
    gossip: 5,
    members: 6,
    token: 7,
    names: 8,
    storage: 9,
  });
  expect(await stopped).toBe(10);
  expect(log.info).toHaveBeenCalledWith({}, "stopped");
});

test.each(["workers", "index", "scrub", "token", "names", "storage"])(
  "a node stops although the part %j hangs",
  async (name) => {
    const { clock, log, parts, servers } = setUp(name);
    await Promise.all([stopParts(parts, servers), clock.advance(STOP_TIMEOUT_MS + 10)]);
    expect(log.warn).toHaveBeenCalledTimes(1);
  },
);

test("authorities are replaced in place, unless their file is invalid", async () => {
  const file = join(await folders.make(), "ca.pem");
  const [authorities, log] = [["former"], spyLog()];
  const renew = (text: string) => {
    writeFileSync(file, text);
    return renewCertificates({ config: stub({ CASK_SSL_CA: file }), authorities, servers: [], log });
  };
  await renew("no certificate");
  expect([authorities, log.error.mock.calls.length]).toEqual([["former"], 1]);
  await renew(rootCertificates[0]!);
  expect(authorities).toEqual([...rootCertificates, rootCertificates[0]]);
  expect(log.info.mock.calls).toEqual([[{}, "reloaded the certificates"]]);
});

describe("the parts of a node", () => {
  async function dependenciesOf(steps: Steps) {
    const { config } = loadConfig({
      CASK_BACKEND: "memory",
      CASK_STATE_DIR: await folders.make(),
      CASK_CLUSTER_SECRET: "a long secret for this test",
    });
    const machine = {
      fileSystem: systemFiles,
      bindGossipPort: async () => null,
      makeClient: () => steps.slow({ close: null }),
      makePeer: () => steps.slow({ close: null }),
    };
    return stub<Required<NodeDependencies>>({
      config,
      machine,
      clock: new ManualClock(),
      random: new SeededRandom(1),
      log: spyLog(),
    });
  }

  test("know of lost segments and of the free space before the start, also if the disk fails", async () => {
    const steps = new Steps();
    const dependencies = await dependenciesOf(steps);
    const opened = {
      backend: { store: "s", ...steps.slow({ space: { freeBytes: 7 } }) },
      segments: { hasLost: true, ...steps.slow({ noteLoss: systemError("EIO") }) },
    };
    expect(await steps.of(() => buildReplicas(dependencies, stub(opened), stub({})))).toBe("noteLoss space");
    expect(steps.result).toMatchObject({ identity: { incomplete: true }, writes: { freeBytes: 7 } });
    expect(dependencies.log.error).toHaveBeenCalledTimes(1);
  });

  test("count members that come and go, but no suspicion, and close all connections", async () => {
    const [steps, metrics] = [new Steps(), new Metrics()];
    const members = await buildMembers(
      await dependenciesOf(steps),
      stub({
        metrics,
        replicas: { identity: { uuid: "a" }, writes: {}, localPeer: {} },
        known: { members: [] },
        knownMembers: steps.slow({ save: null }),
        hasData: () => false,
      }),
    );
    const counts = [];
    for (const state of ["alive", "suspect", "alive", "dead", "alive", "left"] as const) {
      await members.cluster.observed(parseNodeInfo({ uuid: "b", base_url: "http://b" }), state);
      counts.push(`${(await metrics.joins.get()).values[0]?.value} ${(await metrics.leaves.get()).values[0]?.value}`);
    }
    expect(counts).toEqual(["1 0", "1 0", "1 0", "1 1", "2 1", "2 2"]);
    expect(await steps.of(() => members.close())).toBe("close close");
  });
});
