import { crc32 } from "node:zlib";
import * as fc from "fast-check";
import { combineCrcs } from "../../../../src/api/s3/content/combine-crcs.ts";
import { CrcKind } from "../../../../src/core/hashing/crc.ts";

const CRC32 = { polynomial: 0xedb88320n, bytes: 4 } as const;

it.each([
  ["CRC-32C", 0x82f63b78n, 4, "e3069283"],
  ["CRC-64/NVME", 0x9a6c9329ac4bc9b5n, 8, "ae8b14860a799888"],
] as const)(
  "computes the published check value of %s, also right after the start",
  async (_name, polynomial, bytes, check) => {
    const crc = new CrcKind(polynomial, bytes).create();
    const reused = Buffer.from("123456789");
    crc.update(reused);
    reused.fill(0);
    expect(Buffer.from(await crc.digest()).toString("hex")).toBe(check);
  },
);

it("computes the same CRC as zlib, however the bytes of several uploads are divided and mixed", async () => {
  const kind = new CrcKind(CRC32.polynomial, 4);
  const sent = fc.array(
    fc.tuple(fc.nat(2), fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.constant(Buffer.alloc(40_001, "abc")))),
  );
  await fc.assert(
    fc.property(sent, async (pieces) => {
      const crcs = [0, 1, 2].map(() => kind.create());
      for (const [upload, piece] of pieces) crcs[upload]?.update(piece);
      const bytesOf = (i: number) => Buffer.concat(pieces.flatMap(([upload, piece]) => (upload === i ? [piece] : [])));
      const digests = await Promise.all(crcs.map(async (crc) => Buffer.from(await crc.digest())));
      expect(digests).toEqual([0, 1, 2].map((i) => crcOf(bytesOf(i))));
    }),
  );
});

const crcOf = (text: string | Uint8Array) => Buffer.from(crc32(text).toString(16).padStart(8, "0"), "hex");

it("computes the CRC of joined parts from their CRCs", async () => {
  await fc.assert(
    fc.property(fc.array(fc.string(), { minLength: 1 }), async (parts) => {
      const known = parts.map((part) => ({ bytes: crcOf(part), sizeBytes: Buffer.byteLength(part) }));
      expect(await combineCrcs(CRC32.polynomial, known)).toEqual(crcOf(parts.join("")));
    }),
  );
});
