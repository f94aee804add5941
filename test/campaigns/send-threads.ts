import { parseArgs } from "node:util";
import { stressDownloads } from "../support/send-threads/stress.ts";

/**
 * `npm run campaign send-threads [-- --downloads 100000 --seed N --without-guard]`: checks every byte of large downloads
 * while clients reset, stall and pipeline, threads die, and uploads open files. `--without-guard` must fail.
 */
const { values } = parseArgs({
  options: {
    downloads: { type: "string", default: "100000" },
    seed: { type: "string", default: String(Date.now() % 2 ** 32) },
    "without-guard": { type: "boolean", default: false },
  },
});
const result = await stressDownloads({
  downloadCount: Number(values.downloads),
  seed: Number(values.seed),
  killEvery: 500,
  closesLentSockets: values["without-guard"],
});
console.log(`send-threads (seed ${values.seed}):`, result);
process.exitCode = result.faults.length > 0 || result.sentBytes === 0 ? 1 : 0;
