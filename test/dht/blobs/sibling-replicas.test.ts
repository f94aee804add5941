import { copyFileSync, mkdirSync, readFileSync, rmSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { SiblingReplicas } from "../../../src/dht/blobs/sibling-replicas.ts";
import type { ViewNode } from "../../../src/dht/cluster/cluster-view.ts";
import type { BlobBody, ByteRange } from "../../../src/dht/peer/peer.ts";
import { copiesOf } from "../../../src/dht/replica/opened.ts";
import { stageUpload } from "../../../src/dht/replica/staged-upload.ts";
import type { DiskBackend } from "../../../src/dht/storage/disk/disk-backend.ts";
import { SIBLING_CALL_TIMEOUT_MS } from "../../../src/dht/storage/disk/sibling-calls.ts";
import { openSiblingDrives, type SiblingDrive } from "../../../src/dht/storage/disk/sibling-drive.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { spyLog } from "../../support/fakes/stub.ts";
import { viewOf } from "../../support/fakes/views.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";
import { openTiers } from "../../support/storage/real-tiers.ts";
import { bytesOf, collect, fetchBlob } from "../../support/storage/store-blob.ts";
import { systemError, WatchedFiles } from "../../support/storage/watched-files.ts";

const MEDIUM = bytesOf(600 * KIB, 1);
const LARGE = bytesOf(3 * MIB + 17, 2);
const SIZES = [
  ["medium", MEDIUM],
  ["large", LARGE],
] as const;

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

const openDrive = async (root: string) =>
  openTiers(root, "segments", { random: new SeededRandom(1), onNotice: () => undefined });

let layout: Layout;
let backend: DiskBackend;
let watched: WatchedFiles;
let clock: ManualClock;
let holder: FakePeer;
let drive: SiblingDrive;
let siblings: SiblingReplicas;

beforeEach(async () => {
  layout = new Layout(await folders.make());
  backend = await openDrive(layout.root);
  watched = new WatchedFiles();
  clock = new ManualClock();
  holder = new FakePeer("holder");
  const files = { open: (...args: Parameters<typeof watched.files.open>) => watched.files.open(...args) };
  const drives = openSiblingDrives({ folders: { [holder.baseUrl]: layout.root }, files, clock });
  drive = drives.get(holder.baseUrl) as SiblingDrive;
  siblings = new SiblingReplicas(drives, silentLogger());
});
afterEach(() => backend.close());

async function* inOneChunk(bytes: Buffer) {
  yield bytes;
}

function stage(chunks: AsyncIterable<Uint8Array>, sizeBytes: number, into = backend) {
  const body = { chunks, sizeBytes, expected: undefined, complete: async () => undefined };
  return stageUpload({ ...body, backend: into, maxBytes: sizeBytes });
}

/** The holder's node always has the right bytes, as if it had fetched them from others. */
async function store(bytes: Buffer) {
  const staged = await stage(inOneChunk(bytes), bytes.length);
  await staged.stage.commit(staged.key);
  await staged.stage.abort();
  holder.blobs.set(staged.key, bytes);
  return staged.key;
}

function open(bytes: Buffer, range?: ByteRange, peer = holder): Promise<BlobBody | null> {
  return siblings.sourceOf(viewOf({ peers: [peer] }).nodes[0] as ViewNode).get(keyOfBytes(bytes), range);
}

async function download(bytes: Buffer, range?: ByteRange): Promise<Buffer> {
  const body = (await open(bytes, range)) as BlobBody;
  return collect(copiesOf(body.chunks)).finally(() => body.close());
}

function flipByte(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  writeFileSync(path, bytes);
}

async function openFileCount(): Promise<number> {
  await clock.advance(0);
  const opened = watched.calls.filter(({ name }) => name === "open").length;
  return opened - watched.calls.filter(({ name }) => name === "close").length;
}

describe("a download", () => {
  test.each(SIZES)("of a %s replica needs no request, and closes its files", async (_size, bytes) => {
    await store(bytes);
    expect((await download(bytes)).equals(bytes)).toBe(true);
    expect((await download(bytes)).equals(bytes)).toBe(true);
    expect(holder.gets).toBe(0);
    expect(await openFileCount()).toBe(0);
  });

  test("of a range needs no request", async () => {
    await store(LARGE);
    const range = { start: MIB - 5, end: 2 * MIB + 5 };
    expect((await download(LARGE, range)).equals(LARGE.subarray(range.start, range.end + 1))).toBe(true);
    expect(holder.gets).toBe(0);
  });

  test("leaves it to the holder to say that a replica is absent", async () => {
    expect(await open(LARGE)).toBeNull();
    holder.onGet = "failing";
    await expect(open(LARGE)).rejects.toMatchObject({ code: "PEER_FAILED" });
  });

  test("from another machine opens no file", async () => {
    await store(LARGE);
    expect(await open(LARGE, undefined, new FakePeer("far"))).toBeNull();
    expect(watched.calls).toEqual([]);
  });

  const damages: Array<[string, (path: string, sizeBytes: number) => void]> = [
    ["a wrong first byte", (path) => flipByte(path, 0)],
    ["a wrong byte in the middle", (path, sizeBytes) => flipByte(path, sizeBytes >> 1)],
    ["a wrong last byte", (path, sizeBytes) => flipByte(path, sizeBytes - 1)],
    ["a lost end", (path, sizeBytes) => truncateSync(path, sizeBytes - 1)],
    ["no bytes left", (path) => truncateSync(path, 0)],
    [
      "a link in its place",
      (path) => {
        copyFileSync(path, join(layout.root, "elsewhere"));
        rmSync(path);
        symlinkSync(join(layout.root, "elsewhere"), path);
      },
    ],
    [
      "a folder in its place",
      (path) => {
        rmSync(path);
        mkdirSync(path);
      },
    ],
  ];
  describe.each(SIZES)("of a %s replica", (_size, bytes) => {
    test.each(damages)("with %s gets the right bytes from the holder", async (_damage, damage) => {
      const key = await store(bytes);
      await download(bytes); // the reader remembers fingerprints
      damage(layout.blob(key), bytes.length);
      expect((await download(bytes)).equals(bytes)).toBe(true);
      expect(holder.gets).toBe(1);
    });

    test.each(["open", "stat", "read"])("goes on if %s fails", async (call) => {
      await store(bytes);
      watched.fail = ({ name }) => (name === call ? systemError("EIO") : undefined);
      expect((await download(bytes)).equals(bytes)).toBe(true);
      expect(holder.gets).toBe(1);
    });
  });

  test("asks the holder for the damaged block itself, so that it finds the damage", async () => {
    const key = await store(LARGE);
    const damagedAt = 2 * MIB;
    flipByte(layout.blob(key), damagedAt);
    const get = jest.spyOn(holder, "get");
    await download(LARGE);
    const range = get.mock.calls[0]?.[1] as ByteRange;
    expect(range.start).toBeGreaterThan(0);
    expect(range.start).toBeLessThanOrEqual(damagedAt);
    expect(range.end).toBe(LARGE.length - 1);
  });

  test("leaves a large replica without fingerprints to the holder", async () => {
    rmSync(layout.fingerprintsOf(await store(LARGE)));
    expect((await download(LARGE)).equals(LARGE)).toBe(true);
    expect(watched.names()).not.toContain("read");
  });

  test("leaves damaged fingerprints to the holder, without a warning for each download", async () => {
    flipByte(layout.fingerprintsOf(await store(LARGE)), 40);
    const log = spyLog();
    siblings = new SiblingReplicas(new Map([[holder.baseUrl, drive]]), log);
    expect((await download(LARGE)).equals(LARGE)).toBe(true);
    expect(holder.gets).toBe(1);
    expect(log.warn).not.toHaveBeenCalled();
  });

  test("waits once for a drive that hangs, and then not at all", async () => {
    await store(LARGE);
    const hanging = jest.fn(() => new Promise<never>(() => undefined));
    Object.assign(watched, { files: { open: hanging } });
    const first = download(LARGE);
    await clock.advance(SIBLING_CALL_TIMEOUT_MS);
    expect((await first).equals(LARGE)).toBe(true);
    expect((await download(LARGE)).equals(LARGE)).toBe(true);
    expect(hanging).toHaveBeenCalledTimes(1);
  });
});

describe("a staged upload", () => {
  const key = keyOfBytes(LARGE);
  const sizeBytes = LARGE.length;

  test.each(["before", "after"])("is copied to another drive %s its commit", async (when) => {
    const staged = await stage(inOneChunk(LARGE), sizeBytes);
    if (when === "after") await staged.stage.commit(key);
    const other = await openDrive(await folders.make());
    const name = staged.stage.fileName as string;
    const copy = await stage(drive.readStaged({ name, key, sizeBytes }), sizeBytes, other);
    await copy.stage.commit(copy.key);
    await Promise.all([copy.stage.abort(), staged.stage.abort()]);
    expect((await fetchBlob(other, key))?.equals(LARGE)).toBe(true);
    await other.close();
  });

  test("has no name while it is in memory", async () => {
    const staged = await stage(inOneChunk(MEDIUM), MEDIUM.length);
    expect(staged.stage.fileName).toBeUndefined();
  });

  test.each(["../cask.json", "/etc/passwd", "", "ab/../../lock"])("with the name %p opens no file", async (name) => {
    await expect(collect(drive.readStaged({ name, key, sizeBytes }))).rejects.toMatchObject({ code: "BAD_REQUEST" });
    expect(watched.calls).toEqual([]);
  });

  test("that is gone or too short is an error", async () => {
    const staged = await stage(inOneChunk(LARGE), sizeBytes);
    const name = staged.stage.fileName as string;
    const read = (length: number) => collect(copiesOf(drive.readStaged({ name, key, sizeBytes: length })));
    await expect(read(sizeBytes + 1)).rejects.toThrow("shorter");
    await staged.stage.abort();
    await expect(read(sizeBytes)).rejects.toThrow("does not exist");
  });
});
