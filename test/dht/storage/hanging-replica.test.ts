import type { FileHandle } from "node:fs/promises";
import { keyOfBytes } from "../../../src/core/key.ts";
import { KIB, MIB } from "../../../src/core/limits.ts";
import { ByteBudget } from "../../../src/core/memory/byte-budget.ts";
import { READS_PER_REPLICA, ReadLimit } from "../../../src/core/threads/read-limit.ts";
import { readBytes } from "../../../src/core/threads/read-thread.ts";
import { type BlobFile, openBlobFile } from "../../../src/dht/storage/disk/blob-file.ts";
import { Layout } from "../../../src/dht/storage/fs/layout.ts";
import { settle } from "../../support/fakes/manual-clock.ts";
import { stub } from "../../support/fakes/stub.ts";

const READER_COUNT = 10;

/** A file whose reads hang until `heal` is called. */
function hangingFile() {
  const healed = Promise.withResolvers<void>();
  const read = jest.fn(async (_into: Buffer, _offset: number, length: number) => {
    await healed.promise;
    return { bytesRead: length };
  });
  const stat = async () => ({ isFile: () => true, size: BigInt(2 * MIB) });
  const handle = { read, stat, close: async () => undefined } as unknown as FileHandle;
  return { handle, read, heal: healed.resolve };
}

function opener(handle: FileHandle) {
  const options = {
    files: { open: async () => handle },
    layout: new Layout("/data"),
    readBudget: new ByteBudget(0),
    readLimit: new ReadLimit(),
  };
  return async (name: string) => (await openBlobFile(stub(options), keyOfBytes(Buffer.from(name)))) as BlobFile;
}

function firstChunkOf(blob: BlobFile) {
  return blob.chunks()[Symbol.asyncIterator]().next();
}

test("a large replica that hangs takes only two disk threads, and holds up no other replica", async () => {
  const { handle, read, heal } = hangingFile();
  const open = opener(handle);
  const readers = Array.from({ length: READER_COUNT }, () => open("hanging").then(firstChunkOf));
  await settle();
  expect(read).toHaveBeenCalledTimes(READS_PER_REPLICA);

  readers.push(open("other").then(firstChunkOf));
  await settle();
  expect(read).toHaveBeenCalledTimes(READS_PER_REPLICA + 1);

  heal();
  await Promise.all(readers);
  expect(read).toHaveBeenCalledTimes(READER_COUNT + 1);
});

test("a read that waits for its turn ends when its file is closed", async () => {
  const { handle, read, heal } = hangingFile();
  const open = opener(handle);
  const hanging = Array.from({ length: READS_PER_REPLICA }, () => open("hanging").then(firstChunkOf));
  const blob = await open("hanging");
  const refused = expect(firstChunkOf(blob)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
  await blob.close();
  await refused;

  heal();
  await Promise.all(hanging);
  expect(read).toHaveBeenCalledTimes(READS_PER_REPLICA);
});

test("a small replica that hangs takes only two disk threads, and holds up no other one of its segment", async () => {
  const { handle, read, heal } = hangingFile();
  const readers = Array.from({ length: READER_COUNT }, () => readBytes(handle, KIB, 0));
  readers.push(readBytes(handle, KIB, MIB));
  await settle();
  expect(read).toHaveBeenCalledTimes(READS_PER_REPLICA + 1);

  heal();
  await Promise.all(readers);
});
