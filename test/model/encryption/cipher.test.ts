import { execFileSync, spawnSync } from "node:child_process";
import { hkdfSync, randomBytes } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { inspect } from "node:util";
import { BufferPool } from "../../../src/core/memory/buffer-pool.ts";
import { Cipher, encryptedSize, plainSize, segmentsOf } from "../../../src/model/encryption/cipher.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { pooledBytes } from "../../support/storage/pooled-bytes.ts";
import { bytesOf } from "../../support/storage/store-blob.ts";

const SECRET = bytesOf(32, 1);
const cipher = new Cipher(SECRET);
const random = new SeededRandom(1);
const SIZES = [1, 65_480, 131_000, 196_520].flatMap((border) => [border - 1, border, border + 1]);
const pool = new BufferPool(150_000, 2);
const below = (count: number) => Math.floor(random.next() * count);
const encrypted = (plain: Buffer) => cipher.encrypt(plain, "cask content", random);

/** They are erased at their release, and the pool runs out without one. */
function* chunksOf(bytes: Buffer) {
  for (let at = 0; at < bytes.length;) {
    const chunk = bytes.subarray(at, at + ([0, 7, 65_480, 65_536][below(6)] ?? below(150_000)));
    at += chunk.length;
    yield pooledBytes(pool, chunk);
  }
}

test.each(SIZES)("%i bytes come back, however they are cut", async (plainBytes) => {
  const plain = bytesOf(plainBytes, 2);
  for (const stored of [encrypted(plain), await buffer(cipher.encryptChunks(chunksOf(plain), random))]) {
    expect([stored.length, plainSize(stored.length)]).toEqual([encryptedSize(plainBytes), plainBytes]);
    expect(cipher.decrypt(stored, "cask content")).toEqual(plain);
    expect(await buffer(cipher.decryptChunks(chunksOf(stored), { plainBytes }))).toEqual(plain);
  }
});

test("a range needs only the header and the segments that it touches", async () => {
  const plain = bytesOf(196_522, 3);
  const stored = encrypted(plain);
  for (const range of SIZES.flatMap((start) => SIZES.filter((end) => end >= start).map((end) => ({ start, end })))) {
    const { start, end } = segmentsOf(range, plain.length);
    if (range.start === range.end) expect(end - start).toBeLessThan(65_536);
    const what = { plainBytes: plain.length, range, header: stored.subarray(0, 40) };
    expect(await buffer(cipher.decryptChunks(chunksOf(stored.subarray(start, end + 1)), what))).toEqual(
      plain.subarray(range.start, range.end + 1),
    );
  }
});

test.each<[string, (segments: Buffer[]) => unknown]>([
  ["changed", (segments) => segments[1]?.fill(0, 9, 19)],
  ["swapped", (segments) => segments.splice(1, 0, ...segments.splice(2, 1))],
  ["cut off", (segments) => segments.splice(2)],
])("yields no byte from where segments are %s", async (_how, spoil) => {
  const stored = encrypted(bytesOf(200_000, 4));
  const segments = [0, 1, 2, 3].map((i) => stored.subarray(i * 65_536, (i + 1) * 65_536));
  spoil(segments);
  const chunks = cipher.decryptChunks(segments, { plainBytes: 200_000 });
  expect((await chunks.next()).value).toHaveLength(65_480);
  await expect(chunks.next()).rejects.toMatchObject({ code: "INTERNAL" });
  expect(() => cipher.decrypt(Buffer.concat(segments), "cask content")).toThrow("was changed");
});

test("refuses another key, another purpose, and impossible sizes", () => {
  expect(() => new Cipher(randomBytes(32)).decrypt(encrypted(SECRET), "cask content")).toThrow("another key");
  expect(() => cipher.decrypt(encrypted(SECRET), "cask hashes")).toThrow("another key");
  for (const size of [0, 55, 65_537, 65_552]) expect(() => plainSize(size)).toThrow("no encrypted content");
});

test("derives by HKDF, repeats no ciphertext, and never shows its key", () => {
  expect(cipher.derive("salt", "info")).toEqual(Buffer.from(hkdfSync("sha256", SECRET, "salt", "info", 32)));
  expect(encrypted(SECRET).subarray(40)).not.toEqual(encrypted(SECRET).subarray(40));
  expect(JSON.stringify(cipher)).toBe("{}");
  expect(inspect(cipher)).toBe("Cipher {}");
});

const PYTHON = process.env["TINK_PYTHON"] ?? "python3";
const hasTink = spawnSync(PYTHON, ["-c", "import tink"]).status === 0;
if (!hasTink) process.stderr.write("skipped: the comparison with Tink needs `pip install tink`\n");

(hasTink ? test : test.skip)("Tink decrypts what cask encrypts, and the other way round", () => {
  const plains = SIZES.map((size) => bytesOf(size, 5));
  const input = [SECRET, ...plains.map(encrypted)].map((bytes) => bytes.toString("base64")).join("\n");
  const lines = execFileSync(PYTHON, ["test/support/clients/tink-peer.py"], { input, maxBuffer: 2 ** 24 })
    .toString()
    .split("\n");
  for (const [i, plain] of plains.entries()) {
    const [decrypted, ofTink] = String(lines[i])
      .split(",")
      .map((text) => Buffer.from(text, "base64"));
    expect(decrypted).toEqual(plain);
    expect(cipher.decrypt(ofTink as Buffer, "cask content")).toEqual(plain);
  }
});
