import { ServerResponse } from "node:http";
import { connect } from "node:net";
import { SystemClock } from "../../../../src/core/async/clock.ts";
import { CaskError } from "../../../../src/core/errors.ts";
import { VERSION } from "../../../../src/core/version.ts";
import { Heartbeat } from "../../../../src/dht/cluster/heartbeat.ts";
import { Exchange } from "../../../../src/model/metadata/replication/exchange.ts";
import { IncomingChanges } from "../../../../src/model/metadata/replication/incoming-changes.ts";
import { startNode } from "../../../../src/server/node/start-node.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { HEADER } from "../../../support/metadata/header.ts";
import { freePorts } from "../../../support/processes/free-ports.ts";
import { until } from "../../../support/processes/processes.ts";

const SECRET = "a-cluster-secret";

afterEach(() => jest.restoreAllMocks());

/** More than the sockets of both sides hold. */
const FILES = 1_500;

it("disconnects a node that stops reading the list of changed files", async () => {
  const env = { CASK_CLUSTER_SECRET: SECRET, CASK_WRITE_TIMEOUT: "0.5" };
  const node = await startNode(env);
  const headers = { "x-cask-meta-filler": "x".repeat(8_000) };
  for (let i = 0; i < FILES; i += 50) {
    const names = Array.from({ length: 50 }, (_, k) => `${node.url}/files/docs/${i + k}`);
    await Promise.all(names.map(async (url) => (await fetch(url, { method: "PUT", body: "x", headers })).text()));
  }
  const body = JSON.stringify({
    member: "0f0e0d0c-0000-4000-8000-000000000000",
    seen: {},
    wallMs: Date.now(),
    header: HEADER,
  });
  const socket = connect(Number(new URL(node.url).port), "127.0.0.1").pause();
  const head = `host: node\r\nx-cask-cluster-secret: ${SECRET}\r\nx-cask-version: ${VERSION}\r\ncontent-type: application/json`;
  const setIdleTimeout = jest.spyOn(ServerResponse.prototype, "setTimeout");
  const destroy = jest.spyOn(ServerResponse.prototype, "destroy");
  socket.write(`POST /local/changes/ HTTP/1.1\r\n${head}\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  // A socket that does not read can't notice its end.
  const isDisconnected = async () => destroy.mock.contexts.some(({ req }) => req.url === "/local/changes/");
  await until("the node disconnects", isDisconnected, 10_000);
  expect(setIdleTimeout.mock.calls.map(([ms]) => ms)).toEqual([500]);
  let received = 0;
  socket.on("data", (chunk) => {
    received += chunk.length;
  });
  await new Promise((resolve) => socket.once("close", resolve).on("error", resolve).resume());
  expect(received).toBeLessThan(FILES * 8_000);
  await node.stop();
});

it.each([
  [true, [1, 8, 100]],
  [false, []],
])(
  "a node whose lacksNames is %s gets pauses of %j ms after parts that took 0, 7 and 500 ms",
  async (lacksNames, pauses) => {
    const node = await startNode({ CASK_CLUSTER_SECRET: SECRET });
    let nowMs = Math.ceil(new SystemClock().nowMs());
    const now = jest.spyOn(SystemClock.prototype, "nowMs").mockImplementation(() => nowMs);
    function* parts() {
      for (const ms of [0, 7, 500]) {
        nowMs += ms;
        yield { versions: [] };
      }
      yield { end: {}, versions: [] };
    }
    jest.spyOn(Exchange.prototype, "answerFetch").mockResolvedValue(stub(parts()));
    const sleep = jest.spyOn(SystemClock.prototype, "sleep");
    const body = JSON.stringify({ member: "other", seen: {}, wallMs: 0, lacksNames, header: HEADER });
    const headers = { "x-cask-cluster-secret": SECRET, "x-cask-version": VERSION };
    const text = await (await fetch(`${node.url}/local/changes/`, { method: "POST", headers, body })).text();
    const slept = sleep.mock.calls.filter(([ms, signal]) => ms <= 100 && !signal).map(([ms]) => ms);
    now.mockRestore();
    await node.stop();
    expect(text.replaceAll(/,?"versions":\[\]/g, "")).toBe('{}\n{}\n{}\n{"end":{}}\n');
    expect(slept).toEqual(pauses);
  },
);

it("stores no names of a member that responds from another cluster", async () => {
  const [a, b, gossipA, gossipB] = (await freePorts(4)).map(String) as [string, string, string, string];
  const start = (port: string, gossipPort: string, neighbor: string) =>
    startNode({
      CASK_CLUSTER_SECRET: SECRET,
      CASK_REPLICATION: "2",
      CASK_PORT: port,
      CASK_GOSSIP_PORT: gossipPort,
      CASK_BASE_URL: `http://127.0.0.1:${port}`,
      CASK_NEIGHBORS: `http://127.0.0.1:${neighbor}`,
    });
  const first = await start(a, gossipA, b);
  const second = await start(b, gossipB, a);
  const put = async () => (await fetch(`${first.url}/files/docs/a`, { method: "PUT", body: "a" })).ok;
  await until("both nodes store names", put);
  jest.spyOn(IncomingChanges.prototype, "storeCarried").mockResolvedValue(); // as from a start that has not answered yet
  jest.spyOn(Heartbeat.prototype, "assertSameCluster").mockRejectedValue(new CaskError("OTHER_CLUSTER", "another"));
  const isStored = await put();
  await Promise.all([first.stop(), second.stop()]);
  expect(isStored).toBe(false);
});
