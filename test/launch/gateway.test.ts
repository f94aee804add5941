import { once } from "node:events";
import { connect } from "node:net";
import { SystemClock } from "../../src/core/async/clock.ts";
import { silentLogger } from "../../src/core/log.ts";
import { Gateway } from "../../src/launch/gateway.ts";
import { freePorts } from "../support/processes/free-ports.ts";

/** Returns the numbers of the nodes that get some of six S3 connections. */
async function chosenAmong(reports: object[]): Promise<number[]> {
  const chosen = new Set<number>();
  const stopper = new AbortController();
  const children = reports.map((report, i) => ({
    hasFailed: true,
    report: { isHealthy: true, ...report },
    process: {
      send(_message: unknown, _socket: unknown, _options: unknown, done: () => void) {
        chosen.add(i);
        done();
      },
    },
  }));
  const supervisor = { children, stopping: stopper.signal, hasServed: true, isResponsive: () => true };
  const s3 = { host: "127.0.0.1", port: (await freePorts(1))[0] as number };
  try {
    const gateway = new Gateway(supervisor as never, { clock: new SystemClock(), log: silentLogger() });
    await gateway.open({ main: { ...s3, port: 0 }, s3 });
    for (let i = 0; i < 6; i++) await once(connect(s3).resume(), "close");
    return [...chosen];
  } finally {
    stopper.abort();
  }
}

const FULL = { isShortOfSpace: true };
const UNHEALTHY = { isHealthy: false };
const CATCHING_UP = { isHealthy: false, isCatchingUp: true };
const FAILED = { isHealthy: false, hasDriveFailed: true };

test.each([
  ["a drive with room to full ones", [FULL, {}, FULL]],
  ["a full drive to unhealthy nodes", [UNHEALTHY, FULL, FAILED]],
  ["an unhealthy node to failed drives", [FAILED, UNHEALTHY, FAILED]],
  ["an unhealthy node to those that catch up", [CATCHING_UP, UNHEALTHY, CATCHING_UP]],
  ["a node that catches up to failed drives", [FAILED, CATCHING_UP, FAILED]],
])("S3 connections prefer %s", async (_what, reports) => {
  expect(await chosenAmong(reports)).toEqual([1]);
});
