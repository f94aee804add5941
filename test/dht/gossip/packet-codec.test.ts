import * as fc from "fast-check";
import type { Refused } from "../../../src/dht/gossip/codec/refused.ts";
import { deriveGossipKey, Keyring } from "../../../src/dht/gossip/wire/encryption.ts";
import { encodeMessage } from "../../../src/dht/gossip/wire/message-codec.ts";
import type { PacketMessage } from "../../../src/dht/gossip/wire/messages.ts";
import {
  decodePacket,
  encodePacket,
  makeCompound,
  packetOverheadBytes,
} from "../../../src/dht/gossip/wire/packet-codec.ts";
import { SeededRandom } from "../../support/fakes/seeded-random.ts";
import { packetMessages } from "../../support/gossip/gossip-arbitraries.ts";
import {
  hex,
  isSupported,
  keyringOf,
  makeCompounds,
  nonceOf,
  openMessages,
  VECTORS,
} from "../../support/gossip/gossip-vectors.ts";
import { compress, compressedParts } from "../../support/gossip/lzw-encoder.ts";

const random = new SeededRandom(1);
const KEYRING = new Keyring([deriveGossipKey("a")]);
const PING: PacketMessage = { type: "ping", seqNo: 42, node: "node-b" };
const refusing = (reason: string) => expect.objectContaining({ name: "Refused", reason });
const user = (text: string): PacketMessage => ({ type: "user", bytes: new Uint8Array(Buffer.from(text)) });
const sealed = (keyring: Keyring | null, messages: readonly PacketMessage[], crc = false) =>
  encodePacket(keyring, messages.map(encodeMessage), { crc }, random);

describe("a packet has the same encoding as in Go:", () => {
  const supported = VECTORS.packets.filter(isSupported);
  test.each(supported.map((vector) => [vector.name, vector] as const))("decodes %s", (_name, vector) => {
    const messages = openMessages(keyringOf(vector), hex(vector.hex), unexpected);
    const parts = messages.map(encodeMessage);
    const again = vector.message.startsWith("07") ? makeCompounds(parts) : parts;
    expect(again.map((bytes) => bytes.toString("hex"))).toEqual([vector.message]);
  });

  test.each(supported.map((vector) => [vector.name, vector] as const))("encodes %s", (_name, vector) => {
    const crc = vector.crc !== null;
    const message = hex(vector.message);
    const parts = vector.compressed ? compressedParts([message]) : [message];
    const packet = encodePacket(keyringOf(vector), parts, { crc }, nonceOf(vector.encryption));
    expect(packet.toString("hex")).toBe(vector.hex);
  });

  test("decodes a packet that is encrypted with the second key of the keyring", () => {
    const vector = VECTORS.packets.find(({ name }) => name.includes("by the second key"));
    const keyring = new Keyring([new Uint8Array(32), hex(vector?.encryption?.key ?? "")]);
    expect(openMessages(keyring, hex(vector?.hex ?? ""))).toHaveLength(1);
  });
});

test.each(VECTORS.packets.filter((vector) => !isSupported(vector)).map((vector) => [vector.name, vector] as const))(
  "rejects %s",
  (_name, vector) => {
    expect(() => openMessages(keyringOf(vector), hex(vector.hex))).toThrow(
      expect.objectContaining({ name: "Refused" }),
    );
  },
);

const keyrings = fc.constantFrom(null, KEYRING, new Keyring([new Uint8Array(16)]));

describe("an encoded packet", () => {
  test("is decoded with any key and checksum, compressed or not", async () => {
    const messages = fc.array(packetMessages, { minLength: 1, maxLength: 30 });
    await fc.assert(
      fc.property(keyrings, fc.boolean(), fc.boolean(), messages, (keyring, crc, isCompressed, sent) => {
        const parts = sent.map(encodeMessage);
        const packet = encodePacket(keyring, isCompressed ? compressedParts(parts) : parts, { crc }, random);
        expect(openMessages(keyring, packet, unexpected)).toEqual(sent);
        const lengths = sent.map((message) => encodeMessage(message).length);
        expect(decodePacket(keyring, packet).map(({ bytes }) => bytes)).toEqual(lengths);
        const length = lengths.reduce((sum, bytes) => sum + bytes, 0);
        expect(packet.length).toBeLessThanOrEqual(length + packetOverheadBytes(keyring, sent.length));
      }),
    );
  });

  test("is longer than the message by exactly the stated overhead", async () => {
    await fc.assert(
      fc.property(keyrings, fc.integer({ min: 1, max: 255 }), (keyring, count) => {
        const parts = Array.from({ length: count }, () => encodeMessage(PING));
        const packet = encodePacket(keyring, parts, { crc: true }, random);
        const length = parts.reduce((sum, part) => sum + part.length, 0);
        expect(packet.length - length).toBe(packetOverheadBytes(keyring, count));
      }),
    );
  });

  test("is rejected with another key", async () => {
    await fc.assert(
      fc.property(keyrings, keyrings, packetMessages, (from, to, message) => {
        const packet = sealed(from, [message]);
        if (to && to !== from)
          expect(() => openMessages(to, packet)).toThrow(expect.objectContaining({ name: "Refused" }));
      }),
    );
  });

  test("is rejected if a single bit changed", async () => {
    await fc.assert(
      fc.property(packetMessages, fc.nat(), fc.nat(7), (message, at, bit) => {
        const packet = sealed(KEYRING, [message], true);
        const index = at % packet.length;
        packet[index] = (packet[index] as number) ^ (1 << bit);
        expect(() => openMessages(KEYRING, packet)).toThrow(expect.objectContaining({ name: "Refused" }));
      }),
    );
  });
});

describe("with encryption enabled,", () => {
  test("unencrypted packets are rejected, whatever they contain", () => {
    for (const message of [PING, user("hi"), user("x".repeat(100))])
      expect(() => openMessages(KEYRING, sealed(null, [message]))).toThrow(
        expect.objectContaining({ name: "Refused" }),
      );
  });

  test("the packet does not contain the plain message", () => {
    const packet = sealed(KEYRING, [user("cask cask cask")]);
    expect(packet.includes("cask")).toBe(false);
  });
});

describe("the packet decoder", () => {
  const hi = encodeMessage(user("hi"));
  const compressed = (message: Uint8Array) => encodePacket(null, compressedParts([message]), { crc: false }, random);
  const nested = (times: number) => {
    let bytes: Buffer = hi;
    for (let i = 0; i < times; i++) [bytes] = makeCompounds([bytes]) as [Buffer];
    return bytes;
  };

  test("accepts 8 nested compound messages, but not 9", () => {
    expect(openMessages(null, nested(8))).toEqual([user("hi")]);
    expect(() => openMessages(null, nested(9))).toThrow(refusing("limit"));
  });

  test("accepts 1,024 messages, but not more", () => {
    const packet = (count: number) =>
      makeCompounds([
        ...Array(3).fill(makeCompounds(Array(255).fill(hi))[0]),
        makeCompounds(Array(count).fill(hi))[0],
      ])[0];
    expect(openMessages(null, packet(255) as Buffer)).toHaveLength(1_020);
    const [more] = makeCompounds([packet(255) as Buffer, packet(255) as Buffer]);
    expect(() => openMessages(null, more as Buffer)).toThrow(refusing("limit"));
  });

  test("accepts 256 KiB of decompressed data, summed over all parts, but not more", () => {
    const part = compressed(encodeMessage(user("a".repeat(100_000))));
    expect(openMessages(null, makeCompounds([part, part])[0] as Buffer)).toHaveLength(2);
    expect(() => openMessages(null, makeCompounds([part, part, part])[0] as Buffer)).toThrow(refusing("limit"));
  });

  test("rejects a packet that is longer than UDP allows", () => {
    expect(() => openMessages(null, new Uint8Array(65_537))).toThrow(refusing("limit"));
  });

  test("decodes the intact parts of a compound message with a malformed part", () => {
    const refused: Refused[] = [];
    const parts = [hi, hex("ff"), hex(""), hex("0081a178c1"), hi];
    const packet = makeCompounds(parts)[0] as Buffer;
    expect(openMessages(null, packet, (part) => refused.push(part))).toEqual([user("hi"), user("hi")]);
    expect(refused.map(({ reason }) => reason)).toEqual(["type", "short", "msgpack"]);
  });
});

test("an internal error is thrown and not treated as a malformed packet", () => {
  expect(() => encodePacket(null, [], { crc: false }, random)).toThrow(expect.objectContaining({ code: "INTERNAL" }));
});

function unexpected(refused: Refused): void {
  throw new Error(`a part was refused: ${refused.message}`);
}

test.each<[string, number, (count: number) => Uint8Array]>([
  ["bytes", 65_536, (count) => Buffer.alloc(count, 8)],
  ["decompressed bytes", 262_144, (count) => compress(Buffer.alloc(count, 8))],
  ["layers of compression", 8, (count) => Array(count).fill(0).reduce(compress, Buffer.of(8))],
  [
    "parts",
    1_024,
    (count) =>
      makeCompound([
        ...Array(4).fill(makeCompound(Array(255).fill(Buffer.of(8)))),
        ...Array(count - 1_024).fill(Buffer.of(8)),
      ]),
  ],
])("the limit for %s in a packet is exactly %i", (_name, limit, packetOf) => {
  expect(decodePacket(null, packetOf(limit))).not.toHaveLength(0);
  expect(() => decodePacket(null, packetOf(limit + 1))).toThrow(refusing("limit"));
});

test("reports how many parts of a packet are cut off", () => {
  const onRefused = jest.fn();
  expect(decodePacket(null, makeCompound(Array(3).fill(Buffer.of(8))).subarray(0, -1), onRefused)).toHaveLength(2);
  expect(onRefused.mock.calls).toMatchObject([[{ message: "1 truncated messages" }]]);
});
