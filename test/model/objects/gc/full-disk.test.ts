import { notReadyBecause } from "../../../../src/api/status/readiness.ts";
import { KIB, MIB } from "../../../../src/core/limits.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { collection } from "../../../../src/model/metadata/collection.ts";
import { BACKLOG_SIZES } from "../../../../src/model/metadata/store/backlog/backlog.ts";
import { MetadataStore } from "../../../../src/model/metadata/store/metadata-store.ts";
import { openTable } from "../../../../src/model/metadata/store/table.ts";
import { updateRecord } from "../../../../src/model/metadata/update-record.ts";
import { FullDisk } from "../../../../src/model/objects/gc/full-disk.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { SeededRandom } from "../../../support/fakes/seeded-random.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { hooksOf, unwiredNode } from "../../../support/fakes/unwired-node.ts";
import { chargeForMetadata } from "../../../support/sim/metadata-space.ts";
import { SimDisk } from "../../../support/sim/sim-disk.ts";

const NO_SPACE = { code: "NO_SPACE" };
const BALLAST_BYTES = 128 * KIB;

/** A node that has stored one object of its peer, and whose disk has then filled up. */
async function setUp(backlogSizes = BACKLOG_SIZES) {
  const log = silentLogger();
  const disk = new SimDisk({ totalBytes: 8 * MIB });
  const table = openTable(":memory:", "own");
  chargeForMetadata(table, disk);
  const metastore = new MetadataStore(
    {
      hooks: unwiredNode().metastore,
      path: ":memory:",
      clock: new ManualClock(),
      random: new SeededRandom(1),
      log,
      backlogSizes,
    },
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
  const writes = { volume, isLow: true, look: jest.fn() };
  const fullDisk = new FullDisk({ metastore, writes, releaseBallast, log });
  hooksOf(metastore).freeSpace = (share) => fullDisk.freeSpace(share);

  const peer = openTable(":memory:", "peer");
  const upload = (name: string, note = "n".repeat(7_000)) => {
    const id = metastore.newId();
    const details = JSON.stringify({ parts: [], metadata: { note } });
    peer.publish(id, { id, bucket: "docs", name, expiresMs: null, sizeBytes: 1, details });
    return id;
  };
  const pull = (sender = "peer") => metastore.apply([...peer.answer(table.versionVector(), 0)], table, sender);
  const firstId = upload("first");
  await pull();
  table.truncateLog();
  disk.freeBytes = 0;
  return { metastore, writes, disk, ballast, fullDisk, upload, pull, deleteFirst: () => peer.endAll([firstId]) };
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

test("a node that accepts blobs again finds room for metadata before the next check", async () => {
  const { metastore, writes, disk, fullDisk, upload, pull } = await setUp();
  upload("second");
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  writes.isLow = false;
  await fullDisk.refresh();
  expect(metastore.room.isFull).toBe(true);

  disk.freeBytes = MIB;
  await fullDisk.refresh();
  expect(metastore.room.isFull).toBe(false);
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

test("the space of a discarded backlog does not count as new room", async () => {
  const { metastore, disk, fullDisk, upload, pull } = await setUp({ ...BACKLOG_SIZES, stepCount: 100 });
  const random = new SeededRandom(1);
  for (let i = 0; i < 3_000; i++) upload(`${i}`, random.hex(200));
  disk.freeBytes = 2 * MIB;
  for (let attempt = 0; attempt < 3; attempt++) {
    await expect(pull()).rejects.toMatchObject(NO_SPACE);
    await fullDisk.check();
    expect(metastore.room.isStuck).toBe(true);
  }

  disk.freeBytes = 6 * MIB;
  await fullDisk.check();
  expect(metastore.room.isStuck).toBe(false);
});

test("the upload whose replica has filled the disk gets its row, and later ones don't", async () => {
  const { metastore, disk, upload, pull } = await setUp();
  hooksOf(metastore).isJustFilled = () => true;
  upload("second");
  await pull();
  hooksOf(metastore).isJustFilled = () => false;
  disk.freeBytes = 20 * KIB;
  upload("third");
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  expect(metastore.table.totalsOf("docs").files).toBe(2);
});

test("a full node catches up if deletions need it for their quorum", async () => {
  const { metastore, upload, pull } = await setUp();
  upload("second");
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  hooksOf(metastore).isQuorumFull = () => true;
  expect(metastore.room.isStuck).toBe(false);
  await pull();
  expect(metastore.room).toMatchObject({ isStuck: false, isFull: true });
});

test("a node that deletions need is stuck if the rows don't fit into its ballast either", async () => {
  const { metastore, upload, pull } = await setUp();
  for (let i = 0; i < 1_000; i++) upload(`${i}`);
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  hooksOf(metastore).isQuorumFull = () => true;
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  expect(metastore.room.isStuck).toBe(true);
});

test("an answer that did not fit stops counting once its sender is dead and another peer's is stored", async () => {
  const { metastore, upload, pull, deleteFirst } = await setUp();
  upload("second");
  await expect(pull()).rejects.toMatchObject(NO_SPACE);
  deleteFirst();
  await pull("other");
  hooksOf(metastore).isLive = (uuid) => uuid === "other";
  expect(metastore.room.isStuck).toBe(true);
  await pull("other");
  expect(metastore.room.isStuck).toBe(false);
});

test("the update of a record may spend the ballast, so that an access key can be disabled", async () => {
  const { metastore, disk, fullDisk } = await setUp();
  const kind = collection("example/", {});
  disk.freeBytes = MIB;
  await metastore.records.put(kind, "key", {});
  await fullDisk.check();
  disk.freeBytes = 0;
  expect(await updateRecord(stub({ metastore, replicator: { isAlone: true } }), kind, "key", () => ({}))).toBe(true);
});

test("a single node that is stuck stays ready, because no other could serve its downloads", () => {
  const cluster = { joined: true, members: () => [] };
  const others = {
    replicator: { provides: () => true, voting: () => ({ voters: [] }) },
    access: { closedBecause: null },
    declaredBuckets: {},
    put: { outcomes: {} },
  };
  expect(notReadyBecause(stub({ cluster, writes: { isMetadataStuck: true }, ...others }), "s3")).toBeNull();
});

test("a node that is stuck is not ready", () => {
  const context = { cluster: { joined: true, members: () => [{}] }, writes: { isMetadataStuck: true } };
  expect(notReadyBecause(stub(context), "s3")).toMatch(/disk is full/);
});

test("a deletion is repeated if another write has just released the last of the ballast", async () => {
  const { metastore, disk, ballast, fullDisk } = await setUp();
  const id = metastore.table.list("docs", { limit: 1 }).files[0]?.id as string;
  hooksOf(metastore).freeSpace = async (share) => {
    await fullDisk.freeSpace(share); // the other write comes first
    return fullDisk.freeSpace(share);
  };
  expect(disk.freeBytes).toBe(0);
  await metastore.endObjects([id]);
  expect(ballast.sizeBytes).toBe(0);
  expect(metastore.table.list("docs", { limit: 1 }).files).toEqual([]);
  expect(metastore.room.isStuck).toBe(false);
});
