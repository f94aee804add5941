import * as fc from "fast-check";
import { decrypt, deriveGossipKey, encrypt, Keyring } from "../../../src/dht/gossip/wire/encryption.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";

const random = new SeededRandom(1);
const key = (fill: number, bytes = 32) => new Uint8Array(bytes).fill(fill);
const nothing = new Uint8Array();
const refusing = (reason: string) => expect.objectContaining({ name: "Refused", reason });

test("derives a fixed key from the secret with HKDF-SHA256 and its own label", () => {
  // This value must never change, because another key would split running clusters.
  expect(deriveGossipKey("s3cret").toString("hex")).toBe(
    "44273cd83b19f760eec924f340dd2df1651f9756b34f6355cb3d11e08cd6f9c5",
  );
  expect(deriveGossipKey("s3cret2")).not.toEqual(deriveGossipKey("s3cret"));
});

test.each([0, 15, 17, 31, 33])("rejects a key of %d bytes", (bytes) => {
  expect(() => new Keyring([key(1, bytes)])).toThrow(expect.objectContaining({ code: "BAD_CONFIG" }));
});

test("rejects an empty keyring", () => {
  expect(() => new Keyring([])).toThrow(expect.objectContaining({ code: "BAD_CONFIG" }));
});

test("encrypts with the first key and decrypts with any, so that keys can be rotated node by node", () => {
  const [before, both, after] = [[key(1)], [key(2), key(1)], [key(2)]].map((keys) => new Keyring(keys));
  const sealed = (keyring: Keyring | undefined) => encrypt(keyring as Keyring, Buffer.from("hi"), nothing, random);
  const opened = (keyring: Keyring | undefined, bytes: Uint8Array) =>
    decrypt(keyring as Keyring, bytes, nothing).toString();
  expect(opened(both, sealed(before))).toBe("hi");
  expect(opened(after, sealed(both))).toBe("hi");
  expect(() => opened(before, sealed(both))).toThrow(refusing("key"));
});

test("never reuses a nonce", () => {
  const keyring = new Keyring([key(1)]);
  const nonces = Array.from({ length: 1_000 }, () => encrypt(keyring, nothing, nothing, random).toString("hex", 1, 13));
  expect(new Set(nonces).size).toBe(1_000);
});

test("rejects a packet after any change", async () => {
  const keyring = new Keyring([key(1), key(2, 16)]);
  const changes = fc.tuple(fc.uint8Array({ maxLength: 100 }), fc.uint8Array({ maxLength: 20 }), fc.nat(), fc.nat(7));
  await fc.assert(
    fc.property(changes, ([plain, additional, at, bit]) => {
      const sealed = encrypt(keyring, plain, additional, random);
      const open = () => decrypt(keyring, sealed, additional);
      expect(new Uint8Array(open())).toEqual(plain);
      const index = at % sealed.length;
      sealed[index] = (sealed[index] as number) ^ (1 << bit);
      expect(open).toThrow(expect.objectContaining({ name: "Refused" }));
    }),
  );
});

test("rejects a version 1 packet that was relabelled as version 0", () => {
  const keyring = new Keyring([key(1)]);
  const sealed = encrypt(keyring, Buffer.alloc(64, 2), nothing, random);
  sealed[0] = 0;
  expect(() => decrypt(keyring, sealed, nothing)).toThrow(refusing("version"));
});
