import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import { BLOCKED_PORTS } from "../../../src/core/blocked-ports.ts";

/**
 * Below the range that the operating system assigns automatically. A port from that range may be
 * taken by another process before the node has started or restarted. Test files that run in
 * parallel use different parts.
 */
const FIRST_PORT = 10_000;
const PORTS_OF_ONE = 2_250;
const PARTS = 8;

/** With `MINIO_BROWSER=off`, MinIO takes this for its console port whatever it is told, and refuses to serve S3 on it. */
const MINIO_CONSOLE_PORT = 13_333;

const part = Number(process.env["JEST_WORKER_ID"] ?? 0) % PARTS;
// Two runs of Jest on one machine share the parts. A random start makes it unlikely that they pick the same ports.
let next = randomInt(PORTS_OF_ONE);

/** Returns ports on which nothing listens. Each port is returned only once by this process. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = FIRST_PORT + part * PORTS_OF_ONE + next;
    next = (next + 1) % PORTS_OF_ONE;
    if (port === MINIO_CONSOLE_PORT || BLOCKED_PORTS.has(port)) continue;
    if (await isFree(port)) ports.push(port);
  }
  return ports;
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer().listen(port, "127.0.0.1");
  try {
    await once(server, "listening");
  } catch (_taken) {
    return false;
  }
  await new Promise((done) => server.close(done));
  return true;
}
