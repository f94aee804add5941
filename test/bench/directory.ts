/**
 * `npm run campaign bench-directory [-- --files 100000]`: measures the directory of files without HTTP: disk
 * and memory for each file, and the time to write, find, list and delete.
 */

import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { SystemClock } from "../../src/core/async/clock.ts";
import { keyOfBytes } from "../../src/core/key.ts";
import { silentLogger } from "../../src/core/log.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { type ChangesPart, parseChangesPart } from "../../src/model/metadata/protocol/replication-protocol.ts";
import { MetadataStore } from "../../src/model/metadata/store/metadata-store.ts";
import { unwiredNode } from "../support/fakes/unwired-node.ts";

const { values } = parseArgs({ options: { files: { type: "string", default: "100000" } } });
const count = Number(values.files);
const AT_ONCE = 500;
const folder = mkdtempSync(join(tmpdir(), "cask-directory-"));
const path = join(folder, "files.sqlite");
const open = (file: string) =>
  MetadataStore.open({
    hooks: unwiredNode().metastore,
    path: file,
    clock: new SystemClock(),
    random: new SystemRandom(),
    log: silentLogger(),
  });
const metastore = await open(path);
const say = (line: string) => process.stdout.write(`${line}\n`);

async function timed(what: string, times: number, work: () => unknown): Promise<void> {
  const cpu = process.cpuUsage();
  const begun = performance.now();
  await work();
  const micros = (ms: number) => `${((ms * 1_000) / times).toFixed(1)} µs`;
  const { user, system } = process.cpuUsage(cpu);
  const used = (user + system) / 1_000;
  say(`${what.padEnd(44)} ${micros(performance.now() - begun)} each, ${micros(used)} of processor time`);
}

/** As if they came from another node. */
async function* parsed(parts: Iterable<ChangesPart>): AsyncGenerator<ChangesPart> {
  for (const part of parts) yield parseChangesPart(JSON.parse(JSON.stringify(part)));
}

const nameOf = (i: number) => `folder ${i % 1_000}/file ${i}.txt`;
async function each(work: (i: number) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < count; i += AT_ONCE) {
    await Promise.all(Array.from({ length: Math.min(AT_ONCE, count - i) }, (_, j) => work(i + j)));
  }
}

say(`${count} files in 1,000 folders`);
await timed(`write, ${AT_ONCE} at once`, count, () =>
  each(async (i) => {
    const id = metastore.newId();
    const parts = [{ key: keyOfBytes(Buffer.from(id)), sizeBytes: 1_000, blobBytes: 1_300 }];
    const sha1 = "0".repeat(40);
    const details = { parts, sha1, type: "text/plain", headers: {}, metadata: {}, modifiedMs: Date.now() };
    const version = { id, bucket: "docs", name: nameOf(i), expiresMs: null, sizeBytes: 1_000 };
    await metastore.write("begin", { ...version, details: JSON.stringify(details) });
    await metastore.write("publish", id);
  }),
);
say(`${"disk".padEnd(44)} ${(statSync(path).size / count).toFixed(0)} bytes each`);
await timed("find", 100_000, () => {
  for (let i = 0; i < 100_000; i++) metastore.table.find("docs", nameOf((i * 7_919) % count));
});
await timed("find a name that does not exist", 100_000, () => {
  for (let i = 0; i < 100_000; i++) metastore.table.find("docs", `none ${i}`);
});
await timed("list a folder with its files", 1_000, () => {
  for (let i = 0; i < 1_000; i++)
    metastore.table.list("docs", { prefix: `folder ${i}/`, delimiter: "/", limit: 1_000 });
});
await timed("list 1,000 folders", 10, () => {
  for (let i = 0; i < 10; i++) metastore.table.list("docs", { delimiter: "/", limit: 1_000 });
});
await timed("list 1,000 names", 100, () => {
  for (let i = 0; i < 100; i++) metastore.table.list("docs", { limit: 1_000 });
});
const other = await open(join(folder, "other.sqlite"));
await timed("fetch the whole list from another node", count, () => other.apply(parsed(metastore.changes({}))));
await other.close();
await timed("start", 1, async () => (await open(join(folder, "other.sqlite"))).close());
await timed(`delete, ${AT_ONCE} at once`, count, () => each((i) => metastore.write("remove", "docs", nameOf(i))));
say(`${"memory of the process".padEnd(44)} ${(process.memoryUsage().rss / 2 ** 20).toFixed(0)} MiB`);
await metastore.close();
rmSync(folder, { recursive: true });
