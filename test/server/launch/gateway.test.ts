import { type ChildProcess, fork } from "node:child_process";
import { on, once } from "node:events";
import { connect } from "node:net";
import { json } from "node:stream/consumers";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { Gateway } from "../../../src/server/launch/gateway.ts";
import { LISTENERS_PER_NODE_COUNT } from "../../../src/server/launch/shared-port.ts";
import type { FromNode } from "../../../src/server/node/supervised.ts";
import { freePorts } from "../../support/processes/free-ports.ts";

const HOST = "127.0.0.1";
const FULL = { isShortOfSpace: true };
const UNHEALTHY = { isHealthy: false };
const CATCHING_UP = { isHealthy: false, isCatchingUp: true };
const FAILED = { isHealthy: false, hasDriveFailed: true };
const STOPPING = { isHealthy: false, isStopping: true };
const SILENT = { isSilent: true };

const stopper = new AbortController();
let machine: Awaited<ReturnType<typeof openMachine>>;

/** Resolves when the process has followed all earlier orders. */
async function sync(node: ChildProcess): Promise<void> {
  node.send({ kind: "sync" });
  for await (const [{ kind }] of on(node, "message")) if (kind === "sync") return;
}

function startNode(index: number): ChildProcess {
  const options = { execArgv: [], signal: stopper.signal, killSignal: "SIGKILL" as const };
  return fork("test/support/processes/accepting-node.ts", [String(index)], options).on("error", () => undefined);
}

async function openMachine(nodeCount: number, servingCount: number, takenPort?: number) {
  const nodes = Array.from({ length: nodeCount }, (_, index) => startNode(index));
  const children = nodes.map((node) => ({ process: node, report: { isHealthy: true } as object | undefined }));
  const isResponsive = ({ report }: { report: { isSilent?: boolean } }) => !report.isSilent;
  const supervisor = { children, stopping: stopper.signal, hasServed: true, isResponsive };
  const gateway = new Gateway(supervisor as never, { clock: new SystemClock(), log: silentLogger() }, servingCount);
  const launch = (index: number, node: ChildProcess) => {
    children[index]!.process = node.on("message", (message: FromNode) => gateway.onMessage(node, message));
  };
  for (const [index, node] of nodes.entries()) launch(index, node);
  const port = takenPort ?? ((await freePorts(1))[0] as number);
  await gateway.open({ main: { host: HOST, port: 0 }, s3: { host: HOST, port } });
  /** A node without a report has ended. */
  const report = async (reports: (object | undefined)[]) => {
    for (const [index, child] of children.entries()) {
      child.report = reports[index] && { isHealthy: true, ...reports[index] };
    }
    gateway.reassign();
    const awake = children.filter((child, index) => child.report && reports[index] !== SILENT);
    await Promise.all(awake.map((child) => sync(child.process)));
  };
  return { first: nodes[0] as ChildProcess, port, report, launch };
}

/** `meanwhile` runs when all are connected. Returns the distinct nodes and turns that have accepted the connections. */
async function connectMany(port: number, count: number, meanwhile?: () => unknown) {
  const sockets = Array.from({ length: count }, () => connect(port, HOST));
  await Promise.all(sockets.map((socket) => once(socket, "connect")));
  await meanwhile?.();
  const answers = (await Promise.all(sockets.map(json))) as { node: number; turn: number }[];
  return { nodes: new Set(answers.map(({ node }) => node)), turns: new Set(answers.map(({ turn }) => turn)) };
}

beforeAll(async () => {
  machine = await openMachine(3, 1);
});
afterEach(() => void machine.first.kill("SIGCONT"));
afterAll(() => stopper.abort());

test.each([
  ["a drive with room to full ones", [FULL, {}, FULL]],
  ["a full drive to unhealthy nodes", [UNHEALTHY, FULL, FAILED]],
  ["an unhealthy node to failed drives", [FAILED, UNHEALTHY, FAILED]],
  ["an unhealthy node to those that catch up", [CATCHING_UP, UNHEALTHY, CATCHING_UP]],
  ["a node that catches up to failed drives", [FAILED, CATCHING_UP, FAILED]],
  ["a failed drive to nodes that stop", [STOPPING, FAILED, STOPPING]],
])("S3 connections prefer %s", async (_what, reports) => {
  await machine.report([{}, {}, {}]);
  await machine.report(reports);
  expect((await connectMany(machine.port, 6)).nodes).toEqual(new Set([1]));
});

test("a busy node accepts many connections in each turn of its event loop", async () => {
  await machine.report([{}, {}, {}]);
  machine.first.kill("SIGSTOP");
  const { turns } = await connectMany(machine.port, 4 * LISTENERS_PER_NODE_COUNT, () => machine.first.kill("SIGCONT"));
  expect(turns.size).toBeLessThanOrEqual(8);
});

test("connections that wait for a frozen node go to its successor", async () => {
  await machine.report([{}, {}, {}]);
  machine.first.kill("SIGSTOP");
  const { nodes } = await connectMany(machine.port, 6, () => machine.report([SILENT, {}, {}]));
  expect(nodes).toEqual(new Set([1]));
});

test("connections are refused while no node runs, and accepted when one is back", async () => {
  const { first, port, report, launch } = await openMachine(1, 1);
  first.kill("SIGKILL");
  await once(first, "close");
  await report([undefined]);
  await expect(connectMany(port, 1)).rejects.toMatchObject({ code: "ECONNREFUSED" });
  launch(0, startNode(0));
  await report([{}]);
  expect((await connectMany(port, 1)).nodes).toEqual(new Set([0]));
});

test("several nodes share the S3 port with each other, but not with a second server", async () => {
  const { port, report } = await openMachine(2, 2);
  await report([{}, {}]);
  const { nodes } = await connectMany(port, 64);
  // On other systems, the first node that wakes up may take them all.
  if (process.platform === "linux") expect(nodes).toEqual(new Set([0, 1]));
  await report([FAILED, {}]);
  expect((await connectMany(port, 64)).nodes).toEqual(new Set([1]));
  await expect(openMachine(1, 2, port)).rejects.toThrow(/EADDRINUSE.*Choose another --address/);
});
