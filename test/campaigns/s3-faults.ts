import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SystemRandom } from "../../src/core/random.ts";
import { runFaults, timingFor } from "../support/s3/s3-faults.ts";
import { largeBlobThrough } from "../support/s3/s3-large-blob.ts";
import { S3Proxy } from "../support/s3/s3-proxy.ts";
import { VERSITYGW } from "../support/s3/s3-server.ts";
import { openS3 } from "../support/s3/s3-under-test.ts";

/**
 * `npm run campaign s3-faults [-- --operations=5000 --seed=N --hang=30]`: runs operations of the S3 backend
 * on versitygw, behind a proxy that returns errors and cuts, shortens or delays responses, and
 * compares the results with a model. Then transfers a blob of 1 GiB through a node and measures its
 * memory.
 */
const { values } = parseArgs({
  options: {
    operations: { type: "string", default: "5000" },
    seed: { type: "string" },
    hang: { type: "string", default: "30" },
  },
});
if (VERSITYGW.missing !== null) {
  console.error(`s3-faults: ${VERSITYGW.missing}`);
  process.exit(1);
}
const seed = Number(values.seed ?? Math.floor(new SystemRandom().next() * 2 ** 32));
const hangMs = Number(values.hang) * 1000;
let escaped = 0;
for (const event of ["unhandledRejection", "uncaughtException"] as const) {
  process.on(event, (error) => {
    escaped++;
    console.error(`${event}: would have ended the node:`, error);
  });
}

const stateDir = await mkdtemp(join(tmpdir(), "cask-s3-faults-"));
const server = await VERSITYGW.start();
const proxy = await S3Proxy.start(server.url);
const begunMs = performance.now();
const { backend } = await openS3(proxy.url, { prefix: "n", stateDir, timing: timingFor(hangMs, 2_400) });
const report = await runFaults(backend, proxy, {
  seed,
  operations: Number(values.operations),
  atOnce: 24,
  hangMs,
  onProgress: (done) => console.log(`${done} operations, ${Math.round((performance.now() - begunMs) / 1000)} s`),
});
const { requests, retries, failures } = backend.figures();
await backend.close();
for (const wrong of report.wrong.slice(0, 20)) console.log(`WRONG: ${wrong}`);
console.log(
  `s3-faults (seed ${seed}): ${values.operations} operations, ` +
    `${JSON.stringify(report.answers)} completed, ${report.unknown} unknown, faults ` +
    `${JSON.stringify(report.faults)}, requests ${JSON.stringify(requests)}, ${retries} ` +
    `retries, ${failures} failures; ${report.wrong.length} wrong results, ${escaped} exits, ` +
    `${Math.round((performance.now() - begunMs) / 1000)} s`,
);
const large = await largeBlobThrough(server.url, 2 ** 30);
const growth = Math.round(large.growthBytes / 2 ** 20);
console.log(
  `1 GiB uploaded and downloaded: ${large.same ? "the same" : "DIFFERENT"}, ` +
    `${large.seconds.toFixed(1)} s, memory grew by ${growth} MiB`,
);
await proxy.stop();
await server.stop();
await rm(stateDir, { recursive: true, force: true });
process.exit(report.wrong.length > 0 || escaped > 0 || !large.same || growth >= 150 ? 1 : 0);
