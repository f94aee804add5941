import type { IncomingMessage, ServerResponse } from "node:http";
import { putLocal } from "../../../../src/api/main/nodes/put-replica.ts";
import type { PeerContext } from "../../../../src/api/serving/blob-context.ts";
import { keyOfBytes } from "../../../../src/core/key.ts";
import { MIB } from "../../../../src/core/limits.ts";
import { silentLogger } from "../../../../src/core/log.ts";
import { HEADER } from "../../../../src/dht/peer/protocol.ts";
import { InTransit } from "../../../../src/dht/replica/in-transit.ts";
import { DISK_STALL_MS, SLOW_STEP_MS, WriteState } from "../../../../src/dht/replica/write-state.ts";
import { ManualClock } from "../../../support/fakes/manual-clock.ts";
import { stub } from "../../../support/fakes/stub.ts";
import { IDLE } from "../../../support/fakes/unwired.ts";

const BYTES = Buffer.alloc(2 * MIB);
const SENDER = "http://127.0.0.1:1";

const never = () => new Promise<never>(() => undefined);

async function* readStaged() {
  yield BYTES;
}

// Its interim responses count as progress of the copy, and end only when it knows of the hang.
test("a node notices that its drive hangs while it copies the file of another drive", async () => {
  const clock = new ManualClock();
  const backend = {
    stage: async () => ({ sizeBytes: 0, write: never, abort: never }),
    probe: never,
    space: async () => ({ freeBytes: 2 ** 40, totalBytes: null }),
  };
  const writes = new WriteState(
    stub({ ...IDLE.writes, backend, writeable: true, isDraining: () => false, clock, log: silentLogger() }),
  );
  await writes.look();
  const localPeer = { checkDeleted: () => undefined, inTransit: new InTransit() };
  const siblingDrives = new Map([[SENDER, { readStaged }]]);
  const context = { backend, writes, localPeer, siblingDrives, cluster: { uuid: "self" } } as unknown as PeerContext;
  const headers = { [HEADER.stagedBy]: SENDER, [HEADER.stagedName]: "ab", [HEADER.blobSize]: String(BYTES.length) };
  const req = { headers, socket: { destroyed: false } } as unknown as IncomingMessage;
  putLocal(context, req, {} as ServerResponse, keyOfBytes(BYTES)).catch(() => undefined);
  await clock.advance(DISK_STALL_MS + 2 * SLOW_STEP_MS);
  expect(writes.isHanging).toBe(true);
});
