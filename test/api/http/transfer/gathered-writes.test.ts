import { EventEmitter } from "node:events";
import type { ServerResponse } from "node:http";
import { setImmediate } from "node:timers/promises";
import { writeBody } from "../../../../src/api/http/transfer/write-body.ts";
import { KIB, MIB } from "../../../../src/core/limits.ts";

/** A response to a client that reads nothing. */
class StalledResponse extends EventEmitter {
  readonly socket = { writable: true };
  writableLength = 0;
  destroyed = false;

  write(chunk: Uint8Array): boolean {
    this.writableLength += chunk.length;
    return false;
  }
}

async function* relayedChunks(): AsyncGenerator<Uint8Array> {
  const chunk = Buffer.alloc(64 * KIB);
  for (;;) yield chunk;
}

/** Returns how many bytes each of so many stalled downloads holds, and ends them. */
async function heldByStalled(count: number): Promise<number[]> {
  const responses = Array.from({ length: count }, () => new StalledResponse());
  const writing = responses.map((res) => writeBody(res as unknown as ServerResponse, relayedChunks(), 100 * MIB));
  await setImmediate();
  const heldBytes = responses.map(({ writableLength }) => writableLength);
  for (const res of responses) {
    res.destroyed = true;
    res.emit("close");
  }
  await Promise.all(writing);
  return heldBytes;
}

test("only 32 relayed downloads at a time gather a whole MiB", async () => {
  const heldBytes = await heldByStalled(100);
  expect(heldBytes.slice(0, 32)).toEqual(Array(32).fill(MIB));
  expect(heldBytes.slice(32)).toEqual(Array(68).fill(256 * KIB));
  expect(await heldByStalled(1)).toEqual([MIB]);
});
