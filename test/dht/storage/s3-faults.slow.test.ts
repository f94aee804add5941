import { messageOf } from "../../../src/core/errors.ts";
import type { S3Backend } from "../../../src/dht/storage/s3/s3.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { runFaults, timingFor } from "../../support/s3/s3-faults.ts";
import { S3Proxy } from "../../support/s3/s3-proxy.ts";
import { BEST_S3, FAKE_S3, type S3Server } from "../../support/s3/s3-server.ts";
import { openS3 } from "../../support/s3/s3-under-test.ts";

const folders = new TemporaryFolders();
const OPERATIONS = 400;
const HANG_MS = 1_500;
const ATTEMPT_MS = 500;
const STARTS_MAX_COUNT = 5;

let server: S3Server;
let proxy: S3Proxy;
beforeAll(async () => {
  if (BEST_S3 === FAKE_S3)
    console.log("versitygw is not installed: the faults are injected in front of the fake S3 server");
  server = await BEST_S3.start();
  proxy = await S3Proxy.start(server.url);
});
afterAll(async () => {
  await proxy.stop();
  await server.stop();
  await folders.removeAll();
});

/** The operations may time out, and on a busy machine so may the start, which has the same short limits. */
async function openBackend(): Promise<S3Backend> {
  const options = { prefix: "n", stateDir: await folders.make(), timing: timingFor(HANG_MS, ATTEMPT_MS) };
  for (let attempt = 1; ; attempt++) {
    try {
      return (await openS3(proxy.url, options)).backend;
    } catch (error) {
      if (attempt === STARTS_MAX_COUNT || !messageOf(error).includes("no response within")) throw error;
    }
  }
}

test(`${OPERATIONS} operations through a proxy that injects errors, disconnections, wrong lengths and delays return no wrong result`, async () => {
  const seed = Math.floor(Math.random() * 2 ** 32);
  const backend = await openBackend();
  try {
    const report = await runFaults(backend, proxy, { seed, operations: OPERATIONS, atOnce: 12, hangMs: HANG_MS });
    expect({ seed, wrong: report.wrong }).toEqual({ seed, wrong: [] });
    expect(Object.keys(report.faults).sort()).toEqual(["cut", "delay", "lose", "refuse", "shorten"]);
    console.log(`seed ${seed}: ${JSON.stringify(report)}`);
  } finally {
    proxy.fault = () => undefined;
    await backend.close();
  }
}, 120_000);
