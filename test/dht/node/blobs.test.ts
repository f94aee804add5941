import { CaskError } from "../../../src/core/errors.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { MIB } from "../../../src/core/limits.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { buildBlobs } from "../../../src/dht/node/blobs.ts";
import { thisMachine } from "../../../src/dht/node/machine.ts";
import { NO_UPPER_LAYER } from "../../../src/dht/node/upper-layer.ts";
import { MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { DHT_SETTINGS } from "../../support/fakes/bare-dht.ts";
import { FakePeer } from "../../support/fakes/fake-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { NO_EPOCHS } from "../../support/fakes/no-epochs.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";
import { viewOf } from "../../support/fakes/views.ts";
import { TemporaryFolders } from "../../support/processes/temporary-folder.ts";

const folders = new TemporaryFolders();
afterAll(() => folders.removeAll());

test("an acknowledged upload leaves the cache if the late receiver computes another key", async () => {
  const clock = new ManualClock();
  const late = new FakePeer("late");
  jest.spyOn(late, "put").mockImplementation(async () => {
    await clock.sleep(5_000);
    throw new CaskError("KEY_MISMATCH", "another key");
  });
  const view = viewOf({ peers: [new FakePeer("own"), late], self: "own", replication: 2, writeQuorum: 1 });
  const config = { ...DHT_SETTINGS, CASK_CACHE_BYTES: MIB, CASK_STATE_DIR: await folders.make() };
  const { put, cache } = await buildBlobs(
    stub({ config, machine: thisMachine, clock, random: new SeededRandom(1), log: silentLogger() }),
    stub({
      backend: new MemoryBackend(new SeededRandom(2)),
      localPeer: { getForScrub: async () => null },
      queue: { add: jest.fn() },
      gaps: { noteUpload: jest.fn() },
      writes: { makeRoom: jest.fn(), admit: jest.fn() },
      fates: NO_UPPER_LAYER.fates,
    }),
    stub({ cluster: { view: () => view }, epochs: NO_EPOCHS }),
  );

  const bytes = Buffer.from("an upload");
  const body = { whole: async () => bytes, sizeBytes: bytes.length, expected: undefined };
  const storing = put.put({ ...body, complete: async () => undefined });
  await clock.advance(1_000);
  expect(await storing).toMatchObject({ success: true });
  expect(cache.get(keyOfBytes(bytes))).toEqual(bytes);
  await clock.advance(4_000);
  expect(cache.get(keyOfBytes(bytes))).toBeUndefined();
});
