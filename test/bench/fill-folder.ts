import { createHash } from "node:crypto";
import { SystemClock } from "../../src/core/async/clock.ts";
import { RateLimit } from "../../src/core/async/rate-limit.ts";
import { SystemRandom } from "../../src/core/random.ts";
import { DiskBackend } from "../../src/dht/storage/disk/disk-backend.ts";
import { storeBlob } from "../support/storage/store-blob.ts";

const AT_ONCE = 256;

export interface FillOptions {
  readonly count: number;
  readonly bytes: number;
  readonly say: (line: string) => void;
}

/** Returns different blobs that are cheap to create. */
export function numberedBlob(i: number, bytes: number): Buffer {
  const seed = createHash("sha1").update(`blob ${i}`).digest();
  return Buffer.alloc(bytes, seed);
}

/** Stores small blobs in a data folder without a node. */
export async function fillFolder(root: string, { count, bytes, say }: FillOptions): Promise<void> {
  const clock = new SystemClock();
  const compactionRate = new RateLimit(Number.POSITIVE_INFINITY, clock);
  const kind = { segmentBlobMaxBytes: 512 * 1024, compactionRate, clock };
  const backend = await DiskBackend.open({ root, random: new SystemRandom(), onNotice: say, ...kind });
  for await (const _key of backend.keys()); // lists the files, of which there are none
  let next = 0;
  const some = async () => {
    while (next < count) {
      await storeBlob(backend, numberedBlob(next++, bytes));
      if (next % 250_000 === 1) say(`  ${next} stored`);
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, some));
  await backend.close();
}
