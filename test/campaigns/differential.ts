import { spawnSync } from "node:child_process";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { changesNothing, DIFFERENCES, misspelledHeaders } from "../support/differential/differences.ts";
import { ROOT, startServer } from "../support/differential/servers.ts";
import { Side } from "../support/differential/side.ts";
import { SETUP, Steps } from "../support/differential/steps.ts";

/**
 * `npm run campaign differential [-- --requests 100000] [--from 1] [--seed N]`: sends the same random S3 and admin
 * requests to MinIO and to cask, and fails on any difference that the manual does not list. It needs `minio` in the PATH.
 * `--seed N` prints one sequence.
 */

const STEPS_COUNT = 120;

const { values } = parseArgs({
  options: {
    requests: { type: "string", default: "100000" },
    from: { type: "string", default: "1" },
    seed: { type: "string" },
  },
});
if (spawnSync("minio", ["--version"]).error) throw new Error("minio is not installed");

const counts = { requests: 0, successful: 0, unlisted: 0 };
const listed = new Map(Object.keys(DIFFERENCES).map((name) => [name, 0]));

async function compare(urls: readonly string[], seed: number): Promise<void> {
  const [first, second] = urls.map((url) => new Side(url)) as [Side, Side];
  const steps = new Steps(seed);
  const { done } = steps;
  let number = 0;
  for (const step of steps.all(STEPS_COUNT)) {
    const label = `@${number++}`;
    const [minio, cask] = await Promise.all([first.send(step, label), second.send(step, label)]);
    const line = () => JSON.stringify({ seed, label, ...step, who: step.who?.name, minio, cask });
    if (values.seed) console.log(line());
    counts.requests++;
    for (const name of misspelledHeaders(first.headerNames, second.headerNames)) {
      counts.unlisted++;
      console.log(`misspelled header ${name}: ${line()}`);
    }
    if (!isDeepStrictEqual(minio, cask)) {
      const [name] = Object.entries(DIFFERENCES).find(([, explains]) => explains({ step, minio, cask, done })) ?? [];
      if (name) listed.set(name, (listed.get(name) ?? 0) + 1);
      else if (++counts.unlisted) console.log(`not listed: ${line()}`);
      // The states may differ from here on.
      if (!/GET|HEAD/.test(step.method) && ![minio, cask].every(changesNothing)) break;
    }
    if (Math.max(minio.status, cask.status) >= 300) continue;
    counts.successful++;
    done.push(step);
    if (first.ids.has(label) && second.ids.has(label)) steps.labelled.set(label, step);
    if (step.operation === "DeleteBucket") break;
  }
  const removal = {
    operation: "",
    who: ROOT,
    method: "DELETE",
    path: `/seed-${seed}`,
    headers: { "x-minio-force-delete": "true" },
  };
  await Promise.all([first, second].map((side) => side.send(removal, "")));
}

const servers = [await startServer("minio")];
try {
  servers.push(await startServer(process.execPath, "dist/cli/cask.js"));
  const urls = servers.map(({ url }) => url);
  for (const url of urls) {
    for (const step of SETUP)
      if ((await new Side(url).send(step, "")).status !== 200) throw new Error(`${url} refuses ${step.operation}`);
  }
  let seed = Number(values.seed ?? values.from);
  do await compare(urls, seed++);
  while (!values.seed && counts.requests < Number(values.requests));
} finally {
  for (const { stop } of servers) await stop();
}
for (const [name, count] of listed) console.log(`${String(count).padStart(6)} ${name}`);
console.log(
  `${counts.requests} requests, ${counts.successful} successful on both: ${counts.unlisted} differences that are not listed`,
);
process.exitCode = counts.unlisted > 0 ? 1 : 0;
