import { KIB, MIB } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { MetadataStore } from "../../../src/metadata/store/metadata-store.ts";
import { openTable } from "../../../src/metadata/store/table.ts";
import { FullDisk } from "../../../src/objects/gc/full-disk.ts";
import { notReadyBecause } from "../../../src/serving/status/readiness.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { chargeForMetadata } from "../../support/sim/metadata-space.ts";
import { SimDisk } from "../../support/sim/sim-disk.ts";

const NO_SPACE = { code: "NO_SPACE" };
const BALLAST_BYTES = 128 * KIB;

/** A node that has stored one object of its peer, and whose disk has then filled up. */
async function setUp() {
  const log = silentLogger();
  const disk = new SimDisk({ totalBytes: 8 * MIB });
  const table = openTable(":memory:", "own");
  chargeForMetadata(table, disk);
  const metastore = new MetadataStore(
    { path: ":memory:", clock: new ManualClock(), random: new SeededRandom(1), log },
    table,
  );
  const ballast = { sizeBytes: BALLAST_BYTES };
  const releaseBallast = async (keptBytes: number) => {
    const releasedBytes = Math.max(0, ballast.sizeBytes - keptBytes);
    ballast.sizeBytes -= releasedBytes;
    disk.freeBytes += releasedBytes;
    return releasedBytes > 0;
  };
  const volume = { freeBytes: BALLAST_BYTES, totalBytes: 8 * MIB, keepFreeBytes: 2 * BALLAST_BYTES };
  const fullDisk = new FullDisk({ metastore, writes: { volume, isLow: true }, releaseBallast, log });
  metastore.freeSpace = (share) => fullDisk.freeSpace(share);

  const peer = openTable(":memory:", "peer");
  const upload = (name: string) => {
    const id = metastore.newId();
    const details = JSON.stringify({ parts: [], metadata: { note: "n".repeat(7_000) } });
    peer.publish(id, { id, bucket: "docs", name, expiresMs: null, sizeBytes: 1, details });
    return id;
  };
  const pull = () => metastore.apply([...peer.answer(table.versionVector(), 0)], table, "peer");
  const firstId = upload("first");
  await pull();
  table.truncateLog();
  disk.freeBytes = 0;
  return { metastore, disk, ballast, fullDisk, upload, pull, deleteFirst: () => peer.endAll([firstId]) };
}

test("a peer's upload spends no ballast, and the node is stuck until the disk has room", async () => {
  const { metastore, disk, ballast, fullDisk, upload, pull } = await setUp();
  upload("second");
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  await fullDisk.check();
  expect(ballast.sizeBytes).toBe(BALLAST_BYTES);
  expect(metastore.room.isStuck).toBe(true);
  expect(() => metastore.room.assertTakesObjects()).toThrow("no room for metadata");

  disk.freeBytes = MIB;
  await fullDisk.check();
  expect(metastore.room).toMatchObject({ isStuck: false, isFull: false });
});

test("a peer's deletion may spend half of the ballast, also behind an upload", async () => {
  const { metastore, ballast, upload, pull, deleteFirst } = await setUp();
  upload("second");
  deleteFirst();
  await pull();
  expect(metastore.find("docs", "first")).toBeNull();
  expect(ballast.sizeBytes).toBe(BALLAST_BYTES / 2);
});

test("rows that fit only into the log are refused, and leave the other half", async () => {
  const { ballast, upload, pull, deleteFirst } = await setUp();
  for (let i = 0; i < 6; i++) upload(`${i}`);
  deleteFirst();
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  expect(ballast.sizeBytes).toBe(BALLAST_BYTES / 2);
});

test("an answer that does not fit together with its log is stored in steps", async () => {
  const { metastore, disk, upload, pull } = await setUp();
  for (let i = 0; i < 100; i++) upload(`${i}`);
  disk.freeBytes = 1.75 * MIB;
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  await pull();
  expect(metastore.table.totalsOf("docs").files).toBe(101);
});

test("a full node catches up if deletions need it for their quorum", async () => {
  const { metastore, upload, pull } = await setUp();
  upload("second");
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  metastore.room.isQuorumFull = () => true;
  await pull();
  expect(metastore.room).toMatchObject({ isStuck: false, isFull: true });
});

test("a node that is stuck is not ready", () => {
  const context = { cluster: { joined: true }, writes: { isMetadataStuck: true } };
  expect(notReadyBecause(stub(context), "s3")).toMatch(/disk is full/);
});
