import type { Key } from "../../../src/core/key.ts";
import { keyOfBytes } from "../../../src/core/key.ts";
import { inMemory, MemoryBackend } from "../../../src/dht/storage/memory.ts";
import { backendConformance } from "../../conformance/backend.ts";
import { listOf } from "../../conformance/steps.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { stub } from "../../support/fakes/stub.ts";

class DamageableMemory extends MemoryBackend {
  async damage(key: Key, bytes: Uint8Array): Promise<void> {
    this.write(key, Buffer.from(bytes));
  }
}

backendConformance("memory", async () => {
  const backend = new DamageableMemory(new SeededRandom(1));
  return { backend, damage: (key, bytes) => backend.damage(key, bytes) };
});

test("a blob in memory is read in chunks of 64 KiB, up to its last byte", async () => {
  const blob = inMemory(Buffer.alloc(65_537), stub({}));
  expect((await listOf(blob.chunks())).map(({ length }) => length)).toEqual([65_536, 1]);
  await expect(listOf(blob.chunks(0, 65_537))).rejects.toThrow("byte 65537 is missing");
});

test.each([
  ["", []],
  ["a", ["a"]],
])("the upload %j can be read after its commit, as %j", async (text, chunks) => {
  const stage = await new MemoryBackend(new SeededRandom(1)).stage();
  await stage.write(Buffer.from(text));
  await stage.commit(keyOfBytes(Buffer.from(text)));
  expect((await listOf(stage.read())).map(String)).toEqual(chunks);
});
