import { keyOfBytes } from "../../../src/core/key.ts";
import { silentLogger } from "../../../src/core/log.ts";
import { rowFingerprintOf } from "../../../src/dht/replica/fingerprints.ts";
import { LocalPeer } from "../../../src/dht/replica/local-peer.ts";
import { ManualClock } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";
import { IDLE } from "../../support/fakes/unwired.ts";

const BYTES = Buffer.alloc(40_000, 1);
const FLIPPED = Buffer.from(BYTES).fill(3, 20_000, 20_001);

test.each([
  ["nothing", BYTES, rowFingerprintOf(BYTES), true],
  ["the row", BYTES, rowFingerprintOf(FLIPPED), true],
  ["the replica", FLIPPED, rowFingerprintOf(BYTES), false],
])("with damage to %s, only the hash decides about quarantine", async (_, bytes, fingerprint, isGood) => {
  const backend = { tryReadSmall: async () => ({ bytes, generation: "1" }), quarantine: jest.fn(async () => true) };
  const peer = new LocalPeer(
    stub({ ...IDLE.localPeer, backend, clock: new ManualClock(), log: silentLogger(), onQuarantined: jest.fn() }),
  );
  const read = await peer.tryReadSmall(keyOfBytes(BYTES), 100, undefined, fingerprint);
  expect(fingerprint).toHaveLength(22);
  expect(read === BYTES).toEqual(isGood);
  expect(read === null).toEqual(!isGood);
  expect(backend.quarantine.mock.calls.length).toEqual(isGood ? 0 : 1);
});

test("a matching fingerprint does not count as a verification", async () => {
  const backend = { tryReadSmall: async () => ({ bytes: BYTES }), stat: async () => ({ sizeBytes: 1 }) };
  const peer = new LocalPeer(stub({ ...IDLE.localPeer, backend, clock: new ManualClock() }));
  const key = keyOfBytes(BYTES);
  await peer.tryReadSmall(key, 100, undefined, rowFingerprintOf(BYTES));
  expect(await peer.has([key])).toMatchObject([{ verifiedAtMs: null }]);
  await peer.tryReadSmall(key, 100);
  expect(await peer.has([key])).toMatchObject([{ verifiedAtMs: expect.any(Number) }]);
});
