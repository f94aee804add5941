import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { SystemClock } from "../../../src/core/async/clock.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { MIB } from "../../../src/core/limits.ts";
import type { BlobBody } from "../../../src/dht/peer/peer.ts";
import { BLOCK_BYTES } from "../../../src/dht/replica/fingerprints.ts";
import { LocalPeer, type LocalPeerOptions } from "../../../src/dht/replica/local-peer.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import type { S3Backend } from "../../../src/dht/storage/s3/s3.ts";
import { listOf } from "../../conformance/steps.ts";
import { spyLog, streamOf, stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { FAKE_S3, type S3Server } from "../../support/s3/s3-server.ts";
import { openS3 } from "../../support/s3/s3-under-test.ts";
import { bytesOf, collect } from "../../support/storage/store-blob.ts";

const BYTES = bytesOf(3 * MIB);
const KEY = keyOfBytes(BYTES);
const RANGE = { start: 1_500_000, end: 1_500_099 };

const folders = new TemporaryFolders();
let server: S3Server;
let backend: S3Backend;
let peer: LocalPeer;
let stateDir: string;
let file: string;

async function start(): Promise<void> {
  ({ backend } = await openS3(server.url, { prefix: "n", stateDir }));
  const writes = {
    assertAccepts: () => undefined,
    charge: () => undefined,
    begun: () => undefined,
    durable: (work: unknown) => work,
  };
  peer = new LocalPeer(
    stub<LocalPeerOptions>({ ...IDLE.localPeer, uuid: "a", backend, writes, clock: new SystemClock(), log: spyLog() }),
  );
}

/** Restarts the node, and returns how many bytes it fetches from S3 for a correct range. */
async function bytesForFirstRange(): Promise<number> {
  await backend.close();
  await start();
  const before = backend.figures().bytes_in;
  const bytes = await collect(((await peer.get(KEY, RANGE)) as BlobBody).chunks);
  expect(bytes).toEqual(BYTES.subarray(RANGE.start, RANGE.end + 1));
  return backend.figures().bytes_in - before;
}

beforeEach(async () => {
  [server, stateDir] = await Promise.all([FAKE_S3.start(), folders.make()]);
  file = new Layout(stateDir).fingerprintsOf(KEY);
  await start();
  await peer.put(KEY, { sizeBytes: BYTES.length, read: () => streamOf(BYTES) });
});

afterEach(async () => {
  await backend.close();
  await server.stop();
  await folders.removeAll();
});

test("the first range after a restart fetches one block", async () => {
  expect(await bytesForFirstRange()).toBe(BLOCK_BYTES);
});

test.each([
  ["missing", () => rmSync(file)],
  ["damaged", () => writeFileSync(file, readFileSync(file).fill(0, 50, 60))],
])("%s fingerprints cost one download", async (_what, damage) => {
  damage();
  expect([await bytesForFirstRange(), await bytesForFirstRange()]).toEqual([BYTES.length + BLOCK_BYTES, BLOCK_BYTES]);
});

test("fingerprints go with their replica, or with the next whole listing", async () => {
  const stored = readFileSync(file);
  await listOf(backend.keys());
  expect(existsSync(file)).toBe(true);
  await peer.remove(KEY);
  expect(existsSync(file)).toBe(false);
  writeFileSync(file, stored);
  await listOf(backend.keys(KEY));
  expect(existsSync(file)).toBe(true);
  await listOf(backend.keys());
  expect(existsSync(file)).toBe(false);
});
